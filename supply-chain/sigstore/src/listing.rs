//! Lists the attestations of subjects. Any builder can add more and longer ones, so only a few are held at a time.

use std::collections::BTreeMap;

use futures::future::try_join_all;
use quorate_client::{Hash, LogIndex, Query, ReadOptions};
use quorate_notary::{BatchLimit, Lookup, Notary, StoredFile};

use crate::attestation::{Attestation, Attestations, GONE, prefix};
use crate::error::Error;

/// The attestations that are read at once.
const WAVE: BatchLimit = BatchLimit { items: 16, bytes: 2 << 20 };
/// The memory for one key of the index, including a caller's summary of it.
const BYTES_PER_KEY: usize = 2 << 10;

/// An attestation that the ledger lists for a subject.
#[derive(Debug)]
pub struct ListedAttestation {
    /// The ledger key that lists it.
    pub key: String,
    /// The transaction that wrote that key.
    pub index: LogIndex,
    /// The attestation, or why it does not count.
    pub verified: Result<Attestation, Error>,
}

/// A key of the index.
struct Listing<'a> {
    subject: &'a str,
    index: LogIndex,
    /// The length that its value claims; `None` if it has no value.
    size: Option<usize>,
}

/// The SHA-256 of a document, and the keys that list it.
type Listed<'a> = (String, Vec<Listing<'a>>);

impl Attestations {
    /// All attestations about any of these digests, which are in lowercase hex. The list is proven complete, oldest first.
    ///
    /// It holds every document. A server should use [`Attestations::for_each`].
    pub async fn list(&self, subjects: &[String]) -> Result<Vec<ListedAttestation>, Error> {
        let mut all = Vec::new();
        self.for_each(subjects, None, |listed| all.push(listed)).await.map(|()| all)
    }

    /// Passes the attestations of [`Attestations::list`] to `each` in turn, or `only` the one with this SHA-256.
    pub async fn for_each(
        &self,
        subjects: &[String],
        only: Option<Hash>,
        mut each: impl FnMut(ListedAttestation),
    ) -> Result<(), Error> {
        let memory = Notary::new(self.ledger.clone()).lookup(&[]);
        let mut documents = BTreeMap::<String, Vec<Listing<'_>>>::new();
        let mut reserved = Vec::new();
        for subject in subjects {
            let prefix = prefix(subject);
            let wanted = prefix.clone().join(only.map(|hash| hash.to_string()).unwrap_or_default());
            let mut scan = self.ledger.scan(Query::Prefix(wanted.into()), ReadOptions::new()).with_absent();
            while let Some(page) = scan.next_page().await? {
                reserved.push(memory.reserve(page.entries.len() * BYTES_PER_KEY).await?);
                for (entry, written) in page.entries.iter().filter_map(|it| Some((it, it.written?))) {
                    let document = String::from_utf8_lossy(&entry.key[prefix.as_ref().len()..]).into_owned();
                    let size =
                        entry.value.as_ref().map(|it| Self::described_by(&it.value).unwrap_or_default().0);
                    documents.entry(document).or_default().push(Listing {
                        subject,
                        index: written.index,
                        size,
                    });
                }
            }
        }
        let mut documents = Vec::from_iter(documents);
        documents.sort_by_key(|(_, listings)| listings[0].index);
        for wave in WAVE.split(documents, size_of_document) {
            self.load_wave(&memory, &wave, &mut each).await?;
        }
        Ok(())
    }

    async fn load_wave(
        &self,
        memory: &Lookup,
        wave: &[Listed<'_>],
        each: impl FnMut(ListedAttestation),
    ) -> Result<(), Error> {
        let bytes: usize = wave.iter().map(size_of_document).sum();
        let _reserved = memory.reserve((3 * bytes).min(StoredFile::MAX_CHECKED_SIZE)).await?;
        let loads: Vec<_> = wave.iter().map(|listed| self.load_first_valid(listed)).collect();
        try_join_all(loads).await?.into_iter().flatten().for_each(each);
        Ok(())
    }

    /// A document may be listed under several subjects. If it is valid under none, the result is that of the last.
    async fn load_first_valid(
        &self,
        (document, listings): &Listed<'_>,
    ) -> Result<Option<ListedAttestation>, Error> {
        let mut listed = None;
        for &Listing { subject, index, size } in listings {
            let verified = match size {
                Some(size) if size > StoredFile::MAX_CHECKED_SIZE => {
                    Err(Error::Unverified("it is too large"))
                }
                Some(_) => self.load(subject, document, index).await,
                None => Err(GONE),
            };
            if let Err(Error::Client(error)) = verified {
                return Err(error.into());
            }
            let key = prefix(subject).join(document).to_string();
            if listed.insert(ListedAttestation { key, index, verified }).verified.is_ok() {
                break;
            }
        }
        Ok(listed)
    }
}

fn size_of_document((_, listings): &Listed<'_>) -> usize {
    listings.iter().filter_map(|it| it.size).max().unwrap_or(0).min(StoredFile::MAX_CHECKED_SIZE)
}
