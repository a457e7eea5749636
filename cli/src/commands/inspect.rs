//! `quorate inspect`: everything that is recorded about a key or an artifact.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use quorate_client::{HistoryEntry, Read, Value};
use serde::Serialize;

use super::history::writes_of;
use crate::args::{Global, TimeRangeArgs};
use crate::artifact::{Attachment, Record, Source, collect_one, sha256_of_file, wrapper_record};
use crate::error::{CliError, Exit};
use crate::files::write_atomically;
use crate::output::json::{Artifact, Bytes, Checkpoint, Item};
use crate::output::{Table, text, time};
use crate::session::{Session, online};

/// Show everything recorded about a key or an artifact
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Shows the present value and every write; for an artifact, every status it was given and by whom
(claimed). The name of an existing file, git://PATH@REV, hash:HEX and 64 hex digits mean an
artifact. So do the other forms that `notarize` takes, such as docker://IMAGE, unless a key has that
name. Anything else is a key.

  quorate inspect greeting
  quorate inspect release.tar.gz --since 2026-12-01 --until 2026-12-24
  quorate inspect docker://app:1.0 --save-sbom app.cdx.json")]
pub(crate) struct Args {
    /// A key, one artifact, or 64 hex digits
    #[arg(value_name = "KEY|PATH|HASH")]
    what: OsString,

    #[command(flatten)]
    times: TimeRangeArgs,

    /// Save the SBOM that is attached to the artifact's latest record
    #[arg(long, value_name = "FILE")]
    save_sbom: Option<PathBuf>,
}

/// The document `inspection`.
#[derive(Debug, Serialize)]
struct Document {
    ledger: String,
    key: Bytes,
    now: Item,
    /// Newest first.
    writes: Vec<Item>,
    /// For an artifact: each record, newest first.
    notarizations: Vec<Artifact>,
    verified: bool,
    checkpoint: Option<Checkpoint>,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let range = args.times.range()?;
    online(global, async |session| {
        let (key, read) = find(session, &args.what).await?;
        if let Some(path) = &args.save_sbom {
            save_sbom(session, &key, &read, path).await?;
        }
        let mut writes = writes_of(session, &key).await?;
        let all = writes.len();
        writes.retain(|write| write.time.is_none_or(|time| range.contains(&time)));
        if writes.len() < all {
            session.output.hint(&format!(
                "outside of these times, and not shown: {}",
                text::count(all - writes.len(), "write")
            ));
        }
        let records: Vec<(&HistoryEntry, Record)> = writes
            .iter()
            .filter_map(|entry| Some((entry, Record::read(&key, &entry.value.as_ref()?.value)?)))
            .collect();
        let document = Document {
            ledger: session.ledger_name.clone(),
            key: Bytes::of(&key),
            now: Item::of_read(&key, &read),
            writes: writes.iter().map(|entry| Item::of_history(&key, entry)).collect(),
            notarizations: records
                .iter()
                .map(|(entry, record)| record.document(entry.index, entry.revision))
                .collect(),
            verified: read.checkpoint.is_some(),
            checkpoint: read.checkpoint.as_deref().map(Checkpoint::of),
        };
        session.output.result("inspection", &document, |_| table(&key, &read, &writes, &records))?;
        session.output.hint(&text::proof(read.checkpoint.as_deref()));
        Ok(if read.written.is_none() { Exit::NotFound } else { Exit::Done })
    })
}

/// The key that an argument means in this ledger, and what it holds.
async fn find(session: &Session, argument: &OsString) -> Result<(Vec<u8>, Read<Option<Value>>), CliError> {
    let get = async |key: Vec<u8>| {
        let read = session.ledger.get(&key, session.read_options(None)).await?;
        Ok::<_, CliError>((key, read))
    };
    let text = argument.to_string_lossy();
    if Path::new(argument).is_file() {
        return get(key_of(argument)?).await;
    }
    if let Ok(source) = Source::parse(argument)
        && let Source::Commits { repository, .. } = &source
    {
        let commit = collect_one(source.clone(), argument)?;
        let own = get(commit.key().into_bytes()).await?;
        let other = wrapper_record(session, &commit, &own.1, Some(repository)).await?;
        return Ok(other.map_or(own, |(key, read)| (key.to_string().into_bytes(), read)));
    }
    // People use such names as keys, too.
    if text.starts_with("pkg:") || (text.contains("://") && !text.starts_with("git://")) {
        let literal = get(argument.as_encoded_bytes().to_vec()).await?;
        if literal.1.written.is_some() {
            return Ok(literal);
        }
    }
    get(key_of(argument)?).await
}

async fn save_sbom(
    session: &Session,
    key: &[u8],
    read: &Read<Option<Value>>,
    path: &Path,
) -> Result<(), CliError> {
    let attachment = read.value.as_ref().and_then(|value| Attachment::of(&Record::read(key, &value.value)?));
    let attachment = attachment.ok_or_else(|| {
        CliError::not_found(
            format!("no SBOM is attached to {}", text::key(key)),
            "`quorate notarize ARTIFACT --sbom FILE` attaches one",
        )
    })?;
    write_atomically(path, &attachment.fetch(session).await?)
}

/// The key that an argument names.
fn key_of(argument: &OsString) -> Result<Vec<u8>, CliError> {
    let path = Path::new(argument);
    if path.is_file() {
        return Ok(sha256_of_file(path)?.0.to_string().into_bytes());
    }
    let text = argument.to_string_lossy();
    if text.len() == 64 && text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Ok(text.to_ascii_lowercase().into_bytes());
    }
    match Source::parse(argument)? {
        Source::Path(_) => Ok(argument.as_encoded_bytes().to_vec()),
        source => Ok(collect_one(source, argument)?.key().into_bytes()),
    }
}

fn table(
    key: &[u8],
    read: &Read<Option<Value>>,
    writes: &[HistoryEntry],
    records: &[(&HistoryEntry, Record)],
) -> String {
    let mut shown = format!("key {} {}\n", text::key(key), text::key_state(read.state));
    if let Some(written) = &read.written {
        shown.push_str(&format!(
            "latest write: revision {}, index {}, {} bytes\n",
            written.revision, written.index, written.value_len
        ));
    }
    // The latest record may lie outside of the times that were asked for.
    let present = read.value.as_ref().and_then(|value| Record::read(key, &value.value));
    if let Some(present) = &present {
        shown.push_str(&format!("status now: {}\n", present.status.word()));
    }
    if let Some(newest) = present.as_ref().or(records.first().map(|(_, record)| record)) {
        shown.push_str(&format!(
            "artifact: {} ({}, {})\n",
            text::line(&newest.name),
            text::line(&newest.kind),
            text::line(&newest.size.to_string())
        ));
        for (name, value) in &newest.metadata {
            let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            shown.push_str(&format!("  {}: {}\n", text::line(name), text::line(&value)));
        }
    } else if let Some(value) = &read.value {
        shown.push_str(&format!("value: {}\n", text::value(&value.value)));
    }
    if writes.is_empty() {
        return shown;
    }
    let mut table = Table::new(["REVISION", "INDEX", "TIME", "WRITE", "STATUS", "SIGNER (CLAIMED)", "NAME"]);
    let mut records = records.iter().peekable();
    for entry in writes {
        let record = records.next_if(|(other, _)| other.index == entry.index).map(|(_, record)| record);
        table.row([
            &entry.revision.to_string(),
            &entry.index.to_string(),
            &entry.time.map(time::rfc3339).unwrap_or_default(),
            Item::of_history(key, entry).state,
            record.map_or("", |record| record.status.word()),
            record.map_or("", |record| record.signer.as_str()),
            record.map_or("", |record| record.status_name()),
        ]);
    }
    format!("{shown}\n{table}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::golden::{ARTIFACT, ITEM, artifact, compact, item};

    #[test]
    fn the_document_keeps_its_form() {
        let document = Document {
            ledger: "default".into(),
            key: Bytes::of(b"greeting"),
            now: item(),
            writes: Vec::new(),
            notarizations: vec![artifact()],
            verified: true,
            checkpoint: None,
        };
        let expected = format!(
            r#"{{"schema": 1,"kind": "inspection","ledger": "default","key": {{"utf8": "greeting"}},"now": {{{ITEM}}},"writes": [],"notarizations": [{ARTIFACT}],"verified": true,"checkpoint": null}}"#
        );
        assert_eq!(compact("inspection", &document), expected);
    }

    #[test]
    fn hashes_and_files_are_artifacts_and_everything_else_is_a_key() {
        let hex = "AB".repeat(32);
        assert_eq!(key_of(&hex.clone().into()).unwrap(), hex.to_ascii_lowercase().as_bytes());
        assert_eq!(key_of(&format!("hash:{hex}").into()).unwrap(), hex.to_ascii_lowercase().as_bytes());
        assert_eq!(key_of(&"greeting".into()).unwrap(), b"greeting");
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("f");
        std::fs::write(&path, "abc").unwrap();
        let sha256 = b"ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
        assert_eq!(key_of(&path.into()).unwrap(), sha256);
    }
}
