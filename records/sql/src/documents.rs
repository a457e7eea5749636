//! Derives the tables `documents` and `sbom_components`, and the rows of the index, from the SBOMs and attestations in the ledger.
//!
//! A document is stored in parts under `PREFIX/SHA256/NUMBER`, and is named `PREFIX/SHA256` here. Its rows depend only on the
//! current values of those keys, so they are replaced whenever one of them is written or erased.

use std::collections::BTreeSet;

use quorate_client::TreeSize;
use quorate_keys::registry::{ATTESTATION_DOCUMENT, SBOM};
use quorate_notary::{Artifact, Identity, Package, Sbom, SbomError, StoredFile};
use sha2::{Digest as _, Sha256};

use crate::cell::Cell;
use crate::database::Database;
use crate::error::Error;
use crate::index::{self, Indexed, Writer};
use crate::rows::Row;
use crate::schema::{DOCUMENTS, SBOM_COMPONENTS};
use crate::scope::Scope;

const PREFIXES: [&str; 2] = [SBOM.prefix(), ATTESTATION_DOCUMENT.prefix()];
const IS_CURRENT_PART: &str = "key = $1 AND superseded_at IS NULL AND salt IS NOT NULL";

/// A document as the current values of its keys have it.
pub(crate) struct Document<'a> {
    name: &'a str,
    intact: Option<(Result<Sbom, SbomError>, Vec<u8>)>,
}

/// The document of which a key is a part.
pub(crate) fn document_of(key: &str) -> Option<&str> {
    let (document, _) = key.rsplit_once('/')?;
    let digest = PREFIXES.iter().find_map(|prefix| document.strip_prefix(prefix))?;
    (digest.len() == 64).then_some(document)
}

/// The location of a document of this size.
pub(crate) fn stored_file(document: &str, size: usize) -> Option<StoredFile> {
    [SBOM, ATTESTATION_DOCUMENT].into_iter().find_map(|family| {
        let sha256 = document.strip_prefix(family.prefix())?.to_owned();
        Some(StoredFile { prefix: family.directory(), sha256, size })
    })
}

/// The documents of which a part was ever written.
pub(crate) async fn names(database: &mut Database) -> Result<BTreeSet<String>, Error> {
    let mut names = BTreeSet::new();
    let mut visit = |row: Row| {
        names.extend(row[0].as_str().and_then(document_of).map(str::to_owned));
        Ok(())
    };
    for prefix in PREFIXES {
        // `0` follows `/`, with which a prefix ends.
        let range = [Cell::text(prefix), Cell::Text(prefix.replace('/', "0"))];
        database
            .for_each("SELECT key FROM operations WHERE key >= $1 AND key < $2", &range, &mut visit)
            .await?;
    }
    Ok(names)
}

/// Replaces the rows of these documents. Must be called in a transaction.
pub(crate) async fn refresh(
    database: &mut Database,
    index: &mut Writer,
    documents: &BTreeSet<String>,
) -> Result<(), Error> {
    // A copy of only the artifacts has such rows too if an earlier release wrote it, and an erasure must reach them.
    let names: Vec<_> = documents.iter().map(|document| vec![Cell::text(document)]).collect();
    for table in [&DOCUMENTS, &SBOM_COMPONENTS] {
        database.run_each(&format!("DELETE FROM {} WHERE document = $1", table.name), &names).await?;
    }
    let scope = Scope::read(database, Scope::Artifacts).await?;
    for name in documents {
        let document = Document::read(database, name).await?;
        // Only SQL reads these tables. They have a row for each use of a component, which would be most of the work of a search.
        if scope == Scope::Everything {
            let (row, components) = document.rows();
            database.insert(&DOCUMENTS, &[row]).await?;
            database.insert(&SBOM_COMPONENTS, &components).await?;
        }
        index.replace(database, name, document.indexed()).await?;
    }
    Ok(())
}

/// Builds the index again from the documents in the copy. Must be called in a transaction.
pub(crate) async fn rebuild_index(database: &mut Database, size: TreeSize) -> Result<(), Error> {
    index::reset(database).await?;
    let mut writer = Writer::default();
    for name in names(database).await? {
        let indexed = Document::read(database, &name).await?.indexed();
        writer.replace(database, &name, indexed).await?;
    }
    writer.finish(database, size).await
}

impl<'a> Document<'a> {
    pub(crate) async fn read(database: &mut Database, name: &'a str) -> Result<Self, Error> {
        let bytes = assemble(database, name).await?;
        Ok(Self { name, intact: bytes.map(|bytes| (Sbom::parse(&bytes), bytes)) })
    }

    /// Its row of `documents`, and its rows of `sbom_components`.
    pub(crate) fn rows(&self) -> (Row, Vec<Row>) {
        // Most attestations are not SBOMs.
        let parsed = self.intact.as_ref().and_then(|(sbom, bytes)| Some((sbom.as_ref().ok()?, bytes)));
        // The format of `sbom_components` has no rows for source packages and other URLs that are inferred.
        let has_other_urls = |it: &Artifact| {
            it.aliases.iter().filter(|it| matches!(it, Identity::Package(_))).count()
                > usize::from(it.name.starts_with("pkg:"))
        };
        let binaries = parsed
            .filter(|(sbom, _)| sbom.components.iter().any(has_other_urls))
            .and_then(|(_, bytes)| Sbom::parse_without_sources(bytes).ok());
        let sbom = binaries.as_ref().or(parsed.map(|(sbom, _)| sbom));
        let format = sbom.map(|sbom| Cell::text(sbom.format));
        let components = sbom.iter().flat_map(|sbom| &sbom.components).flat_map(component_cells).enumerate();
        let row = |(position, cells): (usize, [Cell; 5])| {
            [Cell::text(self.name), Cell::number(position)].into_iter().chain(cells).collect()
        };
        let document =
            vec![Cell::text(self.name), Cell::Integer(self.intact.is_some().into()), format.into()];
        (document, components.map(row).collect())
    }

    /// Returns `None` if it is not intact.
    pub(crate) fn indexed(self) -> Option<Indexed> {
        let (sbom, bytes) = self.intact?;
        Some(Indexed::new(self.name, &stored_file(self.name, bytes.len())?, &bytes, sbom))
    }
}

/// Returns `None` unless one ledger has every part unchanged.
async fn assemble(database: &mut Database, document: &str) -> Result<Option<Vec<u8>>, Error> {
    let query = format!("SELECT ledger FROM operations WHERE {IS_CURRENT_PART}");
    for ledger in database.rows(&query, &[Cell::Text(format!("{document}/0"))]).await?.concat() {
        if let Some(bytes) = assemble_in(database, &ledger, document).await? {
            return Ok(Some(bytes));
        }
    }
    Ok(None)
}

async fn assemble_in(
    database: &mut Database,
    ledger: &Cell,
    document: &str,
) -> Result<Option<Vec<u8>>, Error> {
    // As in `schema::in_ledgers`, the expression makes SQLite use the index of the keys.
    let query =
        format!("SELECT value, value_bytes FROM operations WHERE {IS_CURRENT_PART} AND ledger || '' = $2");
    let (mut bytes, mut hasher) = (Vec::new(), Sha256::new());
    for number in 0_u64.. {
        let rows =
            database.rows(&query, &[Cell::Text(format!("{document}/{number}")), ledger.clone()]).await?;
        let part = rows.iter().flatten().find_map(Cell::as_bytes);
        let Some(part) = part.filter(|part| bytes.len() + part.len() <= StoredFile::MAX_SIZE) else { break };
        bytes.extend_from_slice(part);
        hasher.update(part);
        // Checked after each part, so that a writer cannot hide a document by appending a part to it.
        if document.ends_with(&hex::encode(hasher.clone().finalize())) {
            return Ok(Some(bytes));
        }
    }
    Ok(None)
}

/// The name, version, package URL, SHA-256 and index name of a component, once for each of its package URLs.
fn component_cells(component: &Artifact) -> Vec<[Cell; 5]> {
    let has_digest = matches!(component.identity(), Identity::Digest(_));
    let sha256: Cell = has_digest.then(|| Cell::Text(component.key())).into();
    let packages = component.aliases.iter().filter_map(|alias| match alias {
        Identity::Package(package) => Some([
            Cell::text(package.name()),
            Some(package.version()).filter(|version| !version.is_empty()).map(Cell::text).into(),
            Cell::text(&package.to_string()),
            sha256.clone(),
            Cell::text(&index_name(package)),
        ]),
        _ => None,
    });
    let mut rows: Vec<_> = packages.collect();
    if rows.is_empty() {
        rows.push([Cell::text(&component.name), Cell::Null, Cell::Null, sha256, Cell::Null]);
    }
    rows
}

/// A coarse name that all spellings of a package share. It is truncated to fit into an entry of a PostgreSQL index.
fn index_name(package: &Package) -> String {
    package.index_name().chars().take(200).collect()
}
