//! Applies what later blocks of QLDB say about earlier ones. It deletes the documents of tables that QLDB dropped, restores them if a
//! later export undrops the table, and finds imported revisions that QLDB has redacted since.
//!
//! The journal has no revisions for a drop or its reversal, and the documents may have come from an earlier export. So both steps
//! work from the ledger, and can be repeated after a crash.
//!
//! Contract: a deletion is committed together with a record, `CURSOR/dropped/HASH_OF_KEY`, whose value is the document's
//! key. The restoration deletes that record.

use std::collections::BTreeSet;
use std::mem;

use futures::TryStreamExt as _;
use quorate_client::{Entry, OpKind, Precondition, PutOptions, Query, ReadOptions, Transaction, Value};
use quorate_core::display;
use quorate_core::hash::sha256;
use quorate_keys::Key;

use crate::amendments::{Amendments, BLOCK, Redaction, TABLE_ID, TableChange, origin};
use crate::batch::Job;
use crate::error::Error;
use crate::event::Event;
use crate::report::Report;
use crate::source::put_options;

/// A transaction is committed once it has this many writes, or values with this many bytes.
const WRITES: usize = 1_000;
const BYTES: usize = 2 << 20;

/// Deletes the documents of the tables that are dropped at the end of the source.
pub(crate) async fn delete_dropped(job: &Job<'_>, cursor: &Key, report: &mut Report) -> Result<(), Error> {
    let Some(amendments) = &job.source.amendments else { return Ok(()) };
    let names = amendments.tables.iter().filter_map(|(_, change)| match change {
        TableChange::Drop { name } => Some(name),
        TableChange::Undrop { .. } => None,
    });
    for table in names.collect::<BTreeSet<_>>() {
        let message = if job.dry_run {
            format!(
                "the journal drops the table {table}: its documents would be deleted, unless it is undropped"
            )
        } else {
            match delete_table(job, cursor, (amendments, table), report).await? {
                0 => continue,
                count => format!(
                    "the table {table} was dropped in QLDB: deleted {}, whose revisions remain in the history",
                    display::count(count, "document")
                ),
            }
        };
        (job.observer)(Event::Warning(&message));
    }
    Ok(())
}

async fn delete_table(
    job: &Job<'_>,
    cursor: &Key,
    (amendments, table): (&Amendments, &str),
    report: &mut Report,
) -> Result<usize, Error> {
    let prefix = Query::Prefix(format!("{}{table}/", job.prefix).into());
    let mut documents = job.ledger.scan(prefix, ReadOptions::new()).stream();
    let (mut transaction, mut count) = (Transaction::new(), 0);
    while let Some(Entry { key, value, .. }) = documents.try_next().await? {
        let Some(((block, id), value)) = value.as_ref().and_then(origin).zip(value) else { continue };
        let Some(dropped) = amendments.dropped_in(table, &id, block) else { continue };
        let options = PutOptions::new().attribute(BLOCK, dropped.to_string()).attribute(TABLE_ID, id);
        transaction = transaction
            .delete(key.clone())
            .put_reserved(cursor.join(format!("/dropped/{}", sha256(&[&key]))), key.clone(), options)
            .precondition(Precondition::RevisionEquals(key, Some(value.revision)));
        count += 1;
        if transaction.len() >= WRITES {
            commit(job, mem::take(&mut transaction), report).await?;
        }
    }
    commit(job, transaction, report).await.map(|()| count)
}

/// Restores the documents of undropped tables. This comes before the new blocks, which may update or delete them.
#[expect(clippy::disallowed_methods, reason = "the keys come from the source")]
pub(crate) async fn restore_undropped(job: &Job<'_>, cursor: &Key, report: &mut Report) -> Result<(), Error> {
    let Some(amendments) = job.source.amendments.as_ref().filter(|_| !job.dry_run) else { return Ok(()) };
    if !amendments.tables.iter().any(|(_, change)| matches!(change, TableChange::Undrop { .. })) {
        return Ok(());
    }
    let prefix = Query::Prefix(cursor.join("/dropped/").into());
    let mut records = job.ledger.scan(prefix, ReadOptions::new()).stream();
    let (mut transaction, mut bytes) = (Transaction::new(), 0);
    while let Some(Entry { key: record, value, .. }) = records.try_next().await? {
        let Some(((dropped, id), value)) = value.as_ref().and_then(origin).zip(value) else { continue };
        if !amendments.is_undropped_after(&id, dropped) {
            continue;
        }
        transaction = transaction.delete(record);
        let mut writes = job.ledger.history(&value.value).page_size(2).stream();
        // A document that was erased or written again since then stays as it is.
        if let Some(deletion) = writes.try_next().await?.filter(|write| write.kind == OpKind::Delete)
            && let Some(last) = writes.try_next().await?.and_then(|write| write.value)
        {
            bytes += last.value.len();
            transaction = transaction
                .put_with(
                    value.value.clone(),
                    last.value.clone(),
                    put_options(&value.value, options_of(&last)),
                )
                .precondition(Precondition::RevisionEquals(value.value, Some(deletion.revision)));
        }
        if transaction.len() >= WRITES || bytes >= BYTES {
            bytes = 0;
            commit(job, mem::take(&mut transaction), report).await?;
        }
    }
    commit(job, transaction, report).await
}

fn options_of(value: &Value) -> PutOptions {
    let described = value.described().unwrap_or_default();
    PutOptions {
        content_type: Some(described.content_type),
        attributes: described.attributes.into_iter().map(|each| (each.name, each.value)).collect(),
        expires_at: value.expires_at,
    }
}

async fn commit(job: &Job<'_>, transaction: Transaction, report: &mut Report) -> Result<(), Error> {
    if !transaction.is_empty() {
        report.committed(job.ledger.commit(transaction).await?);
    }
    Ok(())
}

/// Notes each redacted revision whose data the ledger holds, or may hold.
///
/// The importer does not erase them: erasure is irreversible, and needs a role that an import does not have.
pub(crate) async fn find_redacted(job: &Job<'_>, report: &mut Report) -> Result<(), Error> {
    let redactions = job.source.amendments.iter().flat_map(|amendments| &amendments.redactions);
    for Redaction { block, document, table } in redactions {
        let Some(table) = table else {
            report.omissions.push(format!(
                "QLDB redacted the revision of the document {document} in block {block}, which is not in this export: \
                 if it was imported earlier, erase it with `quorate erase`"
            ));
            continue;
        };
        let key = format!("{}{table}/{document}", job.prefix);
        let mut writes = job.ledger.history(&key).stream();
        while let Some(write) = writes.try_next().await? {
            let value = write.value.filter(|value| !value.value.is_empty());
            if value.as_ref().and_then(origin).is_some_and(|(written_in, _)| written_in == *block) {
                report.unerased.push(format!(
                    "QLDB has redacted a revision that was imported earlier, and the ledger still holds its data: run \
                     `quorate erase {} --revision {}`",
                    display::line(&key),
                    write.revision
                ));
            }
        }
    }
    Ok(())
}
