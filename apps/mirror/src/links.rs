//! Which SBOMs and attestations belong to which artifacts, by the rule that verdicts use.
//!
//! The view `artifact_documents` has only the first SBOM of each record, and ignores retractions. Its definition is part of the
//! copy's format, so the links are computed from the histories of the keys instead.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_client::{Hash, LogIndex, Revision};
use quorate_core::seal::is_amendment;
use quorate_keys::registry::{ATTESTATION, ATTESTATION_DOCUMENT, RETRACTIONS, SBOM};
use quorate_notary::rule::{Content, Fact, Retractions, Write, attached_sboms};

use crate::cell::Cell;
use crate::database::Database;
use crate::error::Error;

/// For each document, its artifacts, with the first transaction that linked them and is not retracted.
#[derive(Default)]
pub(crate) struct Links(BTreeMap<String, BTreeMap<String, LogIndex>>);

impl Links {
    pub(crate) async fn read(database: &mut Database) -> Result<Self, Error> {
        let mut decisions = histories(database, "key = $1", &[Cell::text(RETRACTIONS.prefix())]).await?;
        let retractions = Retractions::new(&decisions.remove(RETRACTIONS.prefix()).unwrap_or_default());
        let mut links = Self::default();

        let has_document = "key IN (SELECT artifact FROM artifact_documents)";
        for (key, history) in histories(database, has_document, &[]).await? {
            let Ok(digest) = Hash::from_hex(&key) else { continue };
            for (file, index) in attached_sboms(digest, &history, &retractions) {
                links.add(SBOM.key(file.sha256).to_string(), &key, index);
            }
        }

        let pattern = Cell::Text(format!("{}%", ATTESTATION.prefix()));
        for (key, history) in histories(database, "notary IS NOT NULL AND key LIKE $1", &[pattern]).await? {
            let parts = key.strip_prefix(ATTESTATION.prefix()).and_then(|rest| rest.split_once('/'));
            let Some((subject, sha256)) = parts else { continue };
            let fact = || Fact::Document(sha256.to_owned());
            let counts = |write: &&Write| {
                !retractions.covers(write.index) && !retractions.covers_fact(&key, fact, write.index)
            };
            if let Some(first) = history.iter().find(counts) {
                links.add(ATTESTATION_DOCUMENT.key(sha256).to_string(), subject, first.index);
            }
        }
        Ok(links)
    }

    pub(crate) fn documents(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    pub(crate) fn artifacts_of(&self, document: &str) -> Vec<(&String, &LogIndex)> {
        self.0.get(document).into_iter().flatten().collect()
    }

    fn add(&mut self, document: String, artifact: &str, index: LogIndex) {
        self.0.entry(document).or_default().entry(artifact.to_owned()).or_insert(index);
    }
}

/// The puts and deletes that meet a condition, by key, oldest first.
async fn histories(
    database: &mut Database,
    condition: &str,
    parameters: &[Cell],
) -> Result<BTreeMap<String, Vec<Write>>, Error> {
    let select = format!(
        "SELECT key, operation, log_index, revision, erased_at, encoded_attributes, value, value_bytes \
         FROM operations WHERE operation <> 'erase' AND {condition} ORDER BY key, revision"
    );
    let mut histories = BTreeMap::<_, Vec<_>>::new();
    for row in database.rows(&select, parameters).await? {
        let incomplete = || Error::Modified("a row of the table operations is incomplete".to_owned());
        let (key, write) = write(&row).ok_or_else(incomplete)?;
        histories.entry(key.to_owned()).or_default().push(write);
    }
    Ok(histories)
}

fn write(row: &[Cell]) -> Option<(&str, Write)> {
    let [key, operation, index, revision, erased_at, attributes, text, bytes] = row else { return None };
    let content = match erased_at.as_u64() {
        _ if operation.as_str()? == "delete" => Content::Delete,
        Some(at) => Content::Erased { at: LogIndex::new(at) },
        None => Content::Put {
            value: Bytes::copy_from_slice(text.as_bytes().or_else(|| bytes.as_bytes())?),
            is_amendment: attributes.as_bytes().is_some_and(is_amendment),
            // The expiry of a value does not end what it stated.
            has_lapsed: false,
        },
    };
    let index = LogIndex::new(index.as_u64()?);
    let revision = Revision::new(revision.as_u64()?);
    Some((key.as_str()?, Write { index, revision, time: None, content }))
}
