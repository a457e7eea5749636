//! Writes, reads and verifies the tables of the index.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use quorate_client::{Hash, TreeSize};
use quorate_core::hash::sha256;
use quorate_notary::Artifact;

use super::outline::{Indexed, Outline, Outlines, changed, read_definition, read_entries, terms};
use super::term::Term;
use crate::cell::Cell;
use crate::database::Database;
use crate::error::Error;
use crate::rows::Row;
use crate::schema::{IDENTITIES, INDEX_STATUS, INDEX_TABLES, OUTLINES, TERMS};

/// It must change with anything that changes a row of the index, such as a parser that finds more aliases.
const INDEX_FORMAT: i64 = 3;
/// Beyond this number of components, an update forgets which ones it has written. Writing one again only takes time.
const MAX_REMEMBERED: usize = 500_000;
const TERMS_PER_QUERY: usize = 2_000;

/// Changes the index during one update. Its methods must be called in a transaction.
#[derive(Default)]
pub(crate) struct Writer {
    written: HashSet<Hash>,
    /// The components of outlines that were removed.
    orphans: BTreeSet<Hash>,
}

/// Whether this release has indexed the copy at this total size of its ledgers.
pub(crate) async fn is_current(database: &mut Database, size: TreeSize) -> Result<bool, Error> {
    Ok(database.has_table(INDEX_STATUS.name).await?
        && database.rows("SELECT format, size FROM index_status", &[]).await? == [status(size)])
}

fn status(size: TreeSize) -> Row {
    vec![Cell::Integer(INDEX_FORMAT), Cell::number(size.get())]
}

/// Replaces the index with empty tables. Must be called in a transaction.
pub(crate) async fn reset(database: &mut Database) -> Result<(), Error> {
    // An earlier release may have erased a document whose components the old tables still hold.
    if database.has_table(INDEX_STATUS.name).await? {
        database.run("UPDATE copy_status SET needs_purge = 1").await?;
    }
    for table in INDEX_TABLES {
        let create = database.dialect().create_table(&table);
        database.run(&format!("DROP TABLE IF EXISTS {}; {create}", table.name)).await?;
    }
    database.run(&database.dialect().index_histories()).await
}

impl Writer {
    /// `indexed` is `None` if the document is not intact.
    pub(crate) async fn replace(
        &mut self,
        database: &mut Database,
        document: &str,
        indexed: Option<Indexed>,
    ) -> Result<(), Error> {
        let delete = "DELETE FROM sbom_outlines WHERE document = $1 RETURNING components";
        let removed = database.rows(delete, &[Cell::text(document)]).await?;
        let Some(Indexed { outline, components }) = indexed else {
            let entries = removed.iter().flatten().filter_map(Cell::as_bytes).flat_map(read_entries);
            self.orphans.extend(entries.map(|(id, _)| id));
            return Ok(());
        };
        if self.written.len() > MAX_REMEMBERED {
            self.written.clear();
        }
        let (mut definitions, mut by_term) = (Vec::new(), Vec::new());
        for (id, definition, artifact) in components.into_iter().filter(|(id, ..)| self.written.insert(*id)) {
            by_term.extend(terms(&artifact).into_iter().map(|term| vec![Cell::Integer(term.0), blob(id)]));
            definitions.push(vec![blob(id), Cell::Text(definition)]);
        }
        for (table, rows) in [(IDENTITIES.name, definitions), (TERMS.name, by_term)] {
            database
                .run_each(&format!("INSERT INTO {table} VALUES ($1, $2) ON CONFLICT DO NOTHING"), &rows)
                .await?;
        }
        database.run_each("INSERT INTO sbom_outlines VALUES ($1, $2, $3, $4, $5)", &[outline]).await
    }

    /// Removes the components that no document lists any more, so that an erasure leaves no trace, and records the size.
    pub(crate) async fn finish(&mut self, database: &mut Database, size: TreeSize) -> Result<(), Error> {
        let mut orphans = std::mem::take(&mut self.orphans);
        if !orphans.is_empty() {
            let mut keep_listed = |row: Row| {
                for (id, _) in row.iter().filter_map(Cell::as_bytes).flat_map(read_entries) {
                    orphans.remove(&id);
                }
                Ok(())
            };
            database.for_each("SELECT components FROM sbom_outlines", &[], &mut keep_listed).await?;
            let mut rows = Vec::new();
            let mut collect = |row: Row| {
                rows.extend(hash(&row[1]).is_some_and(|id| orphans.contains(&id)).then_some(row));
                Ok(())
            };
            database.for_each("SELECT term, id FROM sbom_terms", &[], &mut collect).await?;
            database.run_each("DELETE FROM sbom_terms WHERE term = $1 AND id = $2", &rows).await?;
            let ids: Vec<_> = orphans.iter().map(|id| vec![blob(*id)]).collect();
            database.run_each("DELETE FROM sbom_identities WHERE id = $1", &ids).await?;
            self.written.retain(|id| !orphans.contains(id));
        }
        database.run("DELETE FROM index_status").await?;
        database.insert(&INDEX_STATUS, &[status(size)]).await
    }
}

/// The distinct components that have any of these terms, by id.
pub(crate) async fn components(
    database: &mut Database,
    terms: &BTreeSet<Term>,
) -> Result<BTreeMap<Hash, Artifact>, Error> {
    let mut found = BTreeMap::new();
    let mut add = |row: Row| {
        let component = hash(&row[0]).zip(row[1].as_str().and_then(read_definition));
        found.extend([component.ok_or_else(|| changed(IDENTITIES.name))?]);
        Ok(())
    };
    for terms in Vec::from_iter(terms).chunks(TERMS_PER_QUERY) {
        let list = terms.iter().map(|term| term.0.to_string()).collect::<Vec<_>>().join(",");
        let query = format!(
            "SELECT id, definition FROM sbom_identities WHERE id IN (SELECT id FROM sbom_terms WHERE term IN ({list}))"
        );
        database.for_each(&query, &[], &mut add).await?;
    }
    Ok(found)
}

/// The outlines of all intact documents, by name.
pub(crate) async fn outlines(
    database: &mut Database,
    is_wanted: impl Fn(&Hash) -> bool,
) -> Result<Outlines, Error> {
    let mut all = BTreeMap::new();
    let mut add = |row: Row| {
        let (document, outline) = Outline::read(&row, &is_wanted).ok_or_else(|| changed(OUTLINES.name))?;
        all.insert(document.to_owned(), outline);
        Ok(())
    };
    database
        .for_each(&format!("SELECT {} FROM sbom_outlines", OUTLINES.column_list()), &[], &mut add)
        .await?;
    Ok(all)
}

/// Compares the index with what the documents yield.
#[derive(Default)]
pub(crate) struct Audit {
    outlines: usize,
    ids: BTreeSet<Hash>,
    terms: BTreeSet<(i64, Hash)>,
}

impl Audit {
    pub(crate) async fn add(&mut self, database: &mut Database, indexed: Indexed) -> Result<(), Error> {
        let query = format!("SELECT {} FROM sbom_outlines WHERE document = $1", OUTLINES.column_list());
        if database.rows(&query, &indexed.outline[..1]).await? != [indexed.outline] {
            return Err(changed(OUTLINES.name));
        }
        self.outlines += 1;
        for (id, _, artifact) in indexed.components.iter().filter(|(id, ..)| self.ids.insert(*id)) {
            self.terms.extend(terms(artifact).into_iter().map(|term| (term.0, *id)));
        }
        Ok(())
    }

    /// Checks that the tables hold the components of all documents that were added, and nothing else.
    pub(crate) async fn finish(mut self, database: &mut Database) -> Result<(), Error> {
        let mut check = |row: Row| {
            let id = row[1].as_bytes().map(|definition| sha256(&[definition]));
            let is_expected = id == hash(&row[0]) && id.is_some_and(|id| self.ids.remove(&id));
            is_expected.then_some(()).ok_or_else(|| changed(IDENTITIES.name))
        };
        database.for_each("SELECT id, definition FROM sbom_identities", &[], &mut check).await?;
        let mut check = |row: Row| match (&row[0], hash(&row[1])) {
            (Cell::Integer(term), Some(id)) if self.terms.remove(&(*term, id)) => Ok(()),
            _ => Err(changed(TERMS.name)),
        };
        database.for_each("SELECT term, id FROM sbom_terms", &[], &mut check).await?;
        let outlines = database.rows("SELECT count(*) FROM sbom_outlines", &[]).await?;
        let complete = [
            (IDENTITIES.name, self.ids.is_empty()),
            (TERMS.name, self.terms.is_empty()),
            (OUTLINES.name, outlines == [[Cell::number(self.outlines)]]),
        ];
        complete
            .into_iter()
            .find(|(_, is_complete)| !is_complete)
            .map_or(Ok(()), |(table, _)| Err(changed(table)))
    }
}

fn blob(id: Hash) -> Cell {
    Cell::Blob(id.as_bytes().to_vec())
}

fn hash(cell: &Cell) -> Option<Hash> {
    let Cell::Blob(bytes) = cell else { return None };
    Hash::try_from(bytes.as_slice()).ok()
}
