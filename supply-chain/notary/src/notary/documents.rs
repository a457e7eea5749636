//! Reads the SBOMs and attestations that a verdict needs, and only one of the SBOMs that list the same components.
//!
//! That two SBOMs have the same [listing](quorate_verdict::rule::listing_of) is known from the claim in a record, or from a
//! memo of an earlier check. Either is used only if an SBOM with that listing was really read, and if the parts of the
//! other one are still in the ledger. If not, the rule asks for the file again, and it is then read.
//!
//! A memo remembers which SBOMs of an artifact list the same components, for those whose records do not say so.
//! It holds only hashes that this machine has computed from verified files, so it keeps nothing that an erasure would have to
//! reach. It is a sequence of entries of three hashes: of the file's location, of the writes of its parts, and its listing.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt as _, TryStreamExt as _};
use quorate_client::{Hash, LogIndex, Written};
use quorate_core::hash::sha256;
use quorate_verdict::StoredFile;
use quorate_verdict::rule::{Facts, ParsedFile, Statement};
use tokio::sync::Semaphore;

use super::current::footprint;
use super::handle::{IN_FLIGHT, Notary};
use crate::batch::BatchLimit;
use crate::error::Error;
use crate::source::blocking;

/// The parts that one call reads.
const CALL: BatchLimit = BatchLimit { items: 100, bytes: 3 * StoredFile::PART_SIZE };
/// A document can take a hundred times its length while it is parsed. A longer one than this is parsed alone in the process.
const PARSED_AT_ONCE: u32 = 512 << 10;

/// A file is read once for each size with which it is stated, so one short record could otherwise cause terabytes of reads.
const MAX_SIZES: usize = 8;

static PARSING: Semaphore = Semaphore::const_new(PARSED_AT_ONCE as usize);

/// The shortcuts that have been tried.
#[derive(Debug, Default)]
pub(super) struct Documents {
    claimed: BTreeSet<StoredFile>,
    remembered: BTreeSet<StoredFile>,
}

/// A file that is expected to list the same as another.
struct Repetition {
    file: StoredFile,
    index: LogIndex,
    /// `None` if that is only a claim.
    remembered: Option<Remembered>,
}

impl Documents {
    pub(super) async fn read(
        &mut self,
        notary: &Notary,
        facts: &mut Facts,
        mut statements: BTreeMap<StoredFile, Statement>,
    ) -> Result<(), Error> {
        let files: Vec<_> = statements.keys().collect();
        if files.chunk_by(|one, other| one.sha256 == other.sha256).any(|same| same.len() > MAX_SIZES) {
            return Err(Error::TooLarge { limit: notary.max_memory });
        }
        for (file, statement) in &mut statements {
            statement.listing = statement.listing.filter(|_| self.claimed.insert(file.clone()));
        }
        let mut memos = load_memos(notary, &statements).await;
        let (unread, repetitions) = self.select(facts, &statements, &memos);
        let read = async {
            let (small, large): (Vec<_>, Vec<_>) =
                CALL.split(unread, |file| file.size).into_iter().partition(|it| it[0].size <= CALL.bytes);
            let [small, large] = [small, large]
                .map(|batches| Vec::from_iter(batches.into_iter().map(|it| notary.read_files(it))));
            let small = futures::stream::iter(small).buffered(IN_FLIGHT);
            let mut batches = small.chain(futures::stream::iter(large).buffered(1));
            while let Some(batch) = batches.try_next().await? {
                let before = facts.footprint();
                for (parsed, parts) in batch {
                    let memo = memos.get_mut(&statements[parsed.file()].subject);
                    if let Some((memo, listing)) = memo.zip(parsed.listing()) {
                        memo.insert(parsed.file(), Remembered { parts, listing });
                    }
                    facts.add_file(parsed);
                }
                notary.allowance.hold_more(facts.footprint() - before);
            }
            Ok::<_, Error>(())
        };
        let ((), present) = futures::try_join!(read, notary.present_parts(&repetitions))?;
        for (Repetition { file, remembered, .. }, parts) in repetitions.into_iter().zip(present) {
            match (remembered, parts) {
                (Some(known), Some(parts)) if known.parts == digest_of(&parts) => {
                    facts.add_known_sbom(file, known.listing);
                }
                (None, Some(parts)) => {
                    parts
                        .iter()
                        .map(|part| part.index)
                        .max()
                        .into_iter()
                        .for_each(|since| facts.add_unchanged(file.clone(), since));
                }
                _ => {}
            }
        }
        store_memos(notary, memos).await;
        Ok(())
    }

    /// Returns the files to read, and those that should repeat one of them or one that was read before.
    fn select(
        &mut self,
        facts: &Facts,
        statements: &BTreeMap<StoredFile, Statement>,
        memos: &BTreeMap<String, Memo>,
    ) -> (Vec<StoredFile>, Vec<Repetition>) {
        let mut unread = Vec::new();
        let mut groups = BTreeMap::<Hash, Vec<Repetition>>::new();
        for (file, Statement { subject, index, listing }) in statements {
            let remembered = memos.get(subject).and_then(|memo| memo.get(file));
            let remembered = remembered.filter(|_| self.remembered.insert(file.clone()));
            match remembered.map(|it| it.listing).or(*listing) {
                Some(listing) => {
                    groups.entry(listing).or_default().push(Repetition {
                        file: file.clone(),
                        index: *index,
                        remembered,
                    });
                }
                None => unread.push(file.clone()),
            }
        }
        let mut repetitions = Vec::new();
        for (listing, mut group) in groups {
            // The newest is the one that `inspect` shows.
            group.sort_by_key(|it| it.index);
            unread.extend(group.pop_if(|_| !facts.has_listing(&listing)).map(|it| it.file));
            repetitions.extend(group);
        }
        (unread, repetitions)
    }
}

impl Notary {
    /// Reads and parses files. Also returns the [digest](digest_of) of the writes of each.
    async fn read_files(&self, files: Vec<StoredFile>) -> Result<Vec<(ParsedFile, Hash)>, Error> {
        let _reserved = self.allowance.reserve(files.iter().map(|file| file.size).sum()).await?;
        let mut contents: Vec<_> =
            files.iter().map(|file| (Vec::with_capacity(file.size), Vec::new())).collect();
        let parts = files.iter().enumerate().flat_map(|(position, file)| {
            file.keys().map(move |key| (position, key, file.size.min(StoredFile::PART_SIZE)))
        });
        let read = |parts: Vec<(usize, String, usize)>| async move {
            // A file can be stated with several sizes, and a call must not name a key twice.
            let keys: BTreeSet<_> = parts.iter().map(|(_, key, _)| key.clone()).collect();
            Ok::<_, Error>((parts, self.get(&Vec::from_iter(keys)).await?.1))
        };
        let calls: Vec<_> = CALL.split(parts.collect(), |(.., size)| *size).into_iter().map(read).collect();
        let mut calls = futures::stream::iter(calls).buffered(IN_FLIGHT);
        let mut ended = BTreeSet::new();
        let mut excess = 0;
        while ended.len() < files.len()
            && let Some((parts, current)) = calls.try_next().await?
        {
            let mut taken: usize = current.entries.values().map(footprint).sum();
            for (position, key, size) in parts {
                let part =
                    current.entries.get(&key).and_then(|entry| entry.value.as_ref().zip(entry.written));
                let is_usable = part.is_some_and(|(part, _)| part.value.len() <= StoredFile::PART_SIZE);
                let Some((part, written)) = part.filter(|_| is_usable && !ended.contains(&position)) else {
                    ended.insert(position);
                    continue;
                };
                // A file is intact even if it is stated with too small a size. The reservation does not cover the rest.
                let kept = part.value.len().saturating_sub(size).min(taken);
                (taken, excess) = (taken - kept, excess + kept);
                contents[position].0.extend_from_slice(&part.value);
                contents[position].1.push(written);
            }
            self.allowance.give_back(taken);
        }
        drop(calls);
        let length: usize = contents.iter().map(|(bytes, _)| bytes.len()).max().unwrap_or(0);
        let turn = PARSING.acquire_many(u32::try_from(length).unwrap_or(u32::MAX).min(PARSED_AT_ONCE)).await;
        let parse = move || {
            let parse = |(file, (bytes, parts)): (_, (Vec<u8>, Vec<_>))| {
                (ParsedFile::new(file, &bytes), digest_of(&parts))
            };
            let parsed = files.into_iter().zip(contents).map(parse).collect();
            drop(turn);
            Ok(parsed)
        };
        let parsed = blocking("parsing an SBOM", parse).await;
        self.allowance.give_back(excess);
        parsed
    }

    /// For each file, the writes of its parts, unless one is missing or can expire, or their length is not that of the file.
    async fn present_parts(&self, repetitions: &[Repetition]) -> Result<Vec<Option<Vec<Written>>>, Error> {
        let read = |batch: Vec<&Repetition>| {
            let files: Vec<_> = batch.iter().map(|it| it.file.clone()).collect();
            async move {
                let keys = Vec::from_iter(files.iter().flat_map(StoredFile::keys).collect::<BTreeSet<_>>());
                let writes = match self.ledger.present_writes(&keys, self.read_options).await {
                    // A replica of release 0.3.0 sends the values, which may not fit into one response.
                    Err(error) if error.is_too_large() => Vec::new(),
                    writes => writes?,
                };
                let writes: BTreeMap<_, _> = keys.into_iter().zip(writes).collect();
                let lasting = |key| (*writes.get(&key)?).filter(|write| write.expires_at.is_none());
                let parts = |file: &StoredFile| {
                    let own: Vec<_> = file.keys().map(lasting).collect::<Option<_>>()?;
                    (own.iter().map(|it| it.value_len as usize).sum::<usize>() == file.size).then_some(own)
                };
                Ok::<_, Error>(Vec::from_iter(files.iter().map(parts)))
            }
        };
        // A replica reads each value to see whether it is erased, so the calls are sized by that work.
        let calls = CALL.split(repetitions.iter().collect(), |it| it.file.size / 16);
        let calls: Vec<_> = calls.into_iter().map(read).collect();
        futures::stream::iter(calls).buffered(4 * IN_FLIGHT).try_concat().await
    }
}

/// The SBOMs of one artifact that this machine has parsed.
#[derive(Debug, Default)]
pub(super) struct Memo {
    files: BTreeMap<Hash, Remembered>,
    has_changed: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Remembered {
    /// See [`digest_of`].
    pub(super) parts: Hash,
    pub(super) listing: Hash,
}

impl Memo {
    pub(super) fn get(&self, file: &StoredFile) -> Option<Remembered> {
        self.files.get(&id_of(file)).copied()
    }

    pub(super) fn insert(&mut self, file: &StoredFile, remembered: Remembered) {
        self.has_changed |= self.files.insert(id_of(file), remembered) != Some(remembered);
    }
}

/// Identifies the very writes that hold a file. Each has a random salt, so no other write has the same digest.
fn digest_of(parts: &[Written]) -> Hash {
    sha256(&Vec::from_iter(parts.iter().map(|part| &part.value_digest.as_bytes()[..])))
}

/// The memos of the artifacts that have several files without a claim, by the digest of the artifact.
async fn load_memos(notary: &Notary, statements: &BTreeMap<StoredFile, Statement>) -> BTreeMap<String, Memo> {
    let mut seen = BTreeSet::new();
    let mut memos = BTreeMap::new();
    for Statement { subject, listing, .. } in statements.values() {
        if listing.is_none() && !seen.insert(subject) && !memos.contains_key(subject) {
            let bytes = notary.ledger.client().load_memo(name_of(notary, subject)).await.unwrap_or_default();
            let entries =
                bytes.as_chunks::<32>().0.as_chunks::<3>().0.iter().map(|entry| entry.map(Hash::new));
            let files = entries.map(|[id, parts, listing]| (id, Remembered { parts, listing })).collect();
            memos.insert(subject.clone(), Memo { files, has_changed: false });
        }
    }
    memos
}

/// Stores the memos that would save a later check any work.
async fn store_memos(notary: &Notary, memos: BTreeMap<String, Memo>) {
    for (subject, Memo { files, has_changed }) in memos {
        let listings: BTreeSet<_> = files.values().map(|it| it.listing).collect();
        if has_changed && listings.len() < files.len() {
            let hashes =
                files.into_iter().flat_map(|(id, Remembered { parts, listing })| [id, parts, listing]);
            let bytes = hashes.flat_map(|hash| *hash.as_bytes()).collect();
            notary.ledger.client().store_memo(name_of(notary, &subject), bytes).await;
        }
    }
}

fn name_of(notary: &Notary, subject: &str) -> Hash {
    let ledger = &notary.ledger;
    sha256(&[format!("quorate memo of SBOMs v1\n{}/{}\n{subject}", ledger.client().cluster(), ledger.name())
        .as_bytes()])
}

fn id_of(StoredFile { prefix, sha256: digest, size }: &StoredFile) -> Hash {
    sha256(&[format!("{prefix}/{digest} {size}").as_bytes()])
}
