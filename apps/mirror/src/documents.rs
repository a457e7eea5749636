//! Derives the tables `documents` and `sbom_components` from the SBOMs and attestations in the ledger.
//!
//! A document is stored in parts under `PREFIX/SHA256/NUMBER`, and is named `PREFIX/SHA256` here. Its rows depend only on the
//! current values of those keys, so they are replaced whenever one of them is written or erased.

use quorate_keys::registry::{ATTESTATION_DOCUMENT, SBOM};
use quorate_notary::{Artifact, Identity, Package, Sbom, StoredFile};
use sha2::{Digest as _, Sha256};

use crate::cell::Cell;
use crate::database::Database;
use crate::error::Error;
use crate::rows::Row;
use crate::schema::{DOCUMENTS, SBOM_COMPONENTS};

pub(crate) const PREFIXES: [&str; 2] = [SBOM.prefix(), ATTESTATION_DOCUMENT.prefix()];

/// The rows of one document.
pub(crate) struct Derived {
    pub(crate) document: Row,
    pub(crate) components: Vec<Row>,
}

/// The document of which a key is a part.
pub(crate) fn document_of(key: &str) -> Option<&str> {
    let (document, _) = key.rsplit_once('/')?;
    let digest = PREFIXES.iter().find_map(|prefix| document.strip_prefix(prefix))?;
    (digest.len() == 64).then_some(document)
}

/// Replaces the rows of a document. Must be called in a transaction.
pub(crate) async fn refresh(database: &mut Database, document: &str) -> Result<(), Error> {
    let derived = derive(database, document).await?;
    for table in [&DOCUMENTS, &SBOM_COMPONENTS] {
        let statement = format!("DELETE FROM {} WHERE document = $1", table.name);
        database.run_each(&statement, &[vec![Cell::text(document)]]).await?;
    }
    database.insert(&DOCUMENTS, &[derived.document]).await?;
    database.insert(&SBOM_COMPONENTS, &derived.components).await
}

pub(crate) async fn derive(database: &mut Database, document: &str) -> Result<Derived, Error> {
    let bytes = assemble(database, document).await?;
    // Most attestations are not SBOMs.
    let sbom = bytes.as_deref().and_then(|bytes| Sbom::parse(bytes).ok());
    let format = sbom.as_ref().map(|sbom| Cell::text(sbom.format));
    let components = sbom.iter().flat_map(|sbom| &sbom.components).flat_map(component_cells).enumerate();
    let row = |(position, cells): (usize, [Cell; 5])| {
        [Cell::text(document), Cell::number(position)].into_iter().chain(cells).collect()
    };
    Ok(Derived {
        components: components.map(row).collect(),
        document: vec![Cell::text(document), Cell::Integer(bytes.is_some().into()), format.into()],
    })
}

/// Returns `None` if a part is missing or has been changed.
async fn assemble(database: &mut Database, document: &str) -> Result<Option<Vec<u8>>, Error> {
    let query = "SELECT value, value_bytes FROM operations WHERE key = $1 AND superseded_at IS NULL AND salt IS NOT NULL";
    let (mut bytes, mut hasher) = (Vec::new(), Sha256::new());
    for number in 0_u64.. {
        let rows = database.rows(query, &[Cell::Text(format!("{document}/{number}"))]).await?;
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
pub(crate) fn index_name(package: &Package) -> String {
    package.index_name().chars().take(200).collect()
}
