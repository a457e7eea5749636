//! `quorate inspect`: everything that is recorded about a key or an artifact.

use std::ffi::OsString;
use std::ops::Range;
use std::path::{Path, PathBuf};

use quorate_client::files::{create_directory, write_atomically};
use quorate_client::{HistoryEntry, Micros};
use quorate_notary::rule::Concern;
use quorate_notary::{Inspection, Notary, Record, Verdict, report};
use quorate_sigstore::{
    AttestationReport, Attestations, Error, ListedAttestation, LoggedEntry, Search, SignerRegistry,
};
use serde::Serialize;

use crate::args::{Global, LogArgs, TimeRangeArgs};
use crate::error::{CliError, Exit};
use crate::output::json::{Artifact, Bytes, Checkpoint, Item};
use crate::output::{Table, sigstore, text, time};
use crate::session::{Session, online};

/// Show everything recorded about a key or an artifact
#[derive(Debug, clap::Args)]
#[command(after_help = "\
For a key, shows the current value and every revision. For an artifact, shows every status that it
has been given, the claimed signer, all its SBOMs and attestations, and its entries in the Sigstore
log. `quorate explain` shows why a gate refuses it.

The argument is treated as an artifact if it is the name of an existing file, git://PATH@REV,
hash:HEX or 64 hex digits. The other forms that `notarize` accepts, such as docker://IMAGE, are also
artifacts unless a key has that name. Any other argument is treated as a key.

  quorate inspect greeting
  quorate inspect release.tar.gz --since 2026-12-01 --until 2026-12-24
  quorate inspect docker://app:1.0 --save-sbom app.cdx.json")]
pub(crate) struct Args {
    /// A key, a single artifact, or a SHA-256 hash (64 hex digits)
    #[arg(value_name = "KEY|PATH|HASH")]
    what: OsString,

    #[command(flatten)]
    times: TimeRangeArgs,

    /// Save the SBOM that was last attached to the artifact to this file
    #[arg(long, value_name = "FILE")]
    save_sbom: Option<PathBuf>,

    /// Save the artifact's attestations in this directory, unchanged, as SHA256.json
    #[arg(long, value_name = "DIR", conflicts_with = "no_verify")]
    save_attestations: Option<PathBuf>,

    #[command(flatten)]
    log: LogArgs,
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
    /// For an artifact: its verdict over all identities.
    #[serde(skip_serializing_if = "Option::is_none")]
    status_now: Option<&'static str>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    sboms: Vec<report::Document>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    concerns: Vec<Concern>,
    #[serde(flatten)]
    signed: Signed,
    verified: bool,
    checkpoint: Option<Checkpoint>,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let range = args.times.range()?;
    online(global, async |session| {
        let notary = session.notary();
        let inspection = notary.inspect(&args.what).await?;
        let Inspection { key, read, .. } = &inspection;
        if let Some(path) = &args.save_sbom {
            let sbom = notary.attached_sbom(&inspection).await?.ok_or_else(|| {
                CliError::not_found(
                    format!("no SBOM is attached to {}", text::key(key)),
                    "`quorate notarize ARTIFACT --sbom FILE` attaches one",
                )
            })?;
            write_atomically(path, &sbom)?;
        }
        let mut writes = notary.history(&inspection).await?;
        let all = writes.len();
        writes.retain(|(write, _)| write.time.is_none_or(|time| range.contains(&time)));
        if writes.len() < all {
            session.output.hint(&format!(
                "outside of these times, and not shown: {}",
                text::count(all - writes.len(), "write")
            ));
        }
        let document = Document {
            ledger: session.ledger_name.clone(),
            key: Bytes::of(key),
            now: Item::of_read(key, read),
            writes: writes.iter().map(|(entry, _)| Item::of_history(key, entry)).collect(),
            notarizations: writes
                .iter()
                .filter_map(|(entry, record)| {
                    Some(Artifact::of_record(record.as_ref()?, entry.index, entry.revision))
                })
                .collect(),
            status_now: inspection.finding.as_ref().map(|finding| finding.assessment.verdict.word()),
            sboms: sboms(&notary, &inspection).await?,
            concerns: inspection.finding.iter().flat_map(|it| it.concerns.clone()).collect(),
            signed: Signed::find(session, &inspection, &args.log, range, args.save_attestations.as_deref())
                .await?,
            verified: read.checkpoint.is_some(),
            checkpoint: read.checkpoint.as_deref().map(Checkpoint::of),
        };
        session.output.result("inspection", &document, |it| {
            table(&inspection, &writes) + &sbom_table(&it.sboms) + &it.signed.tables()
        })?;
        session.output.hint_proof(read.checkpoint.as_deref());
        Ok(if read.written.is_none() && document.signed.is_empty() { Exit::NotFound } else { Exit::Done })
    })
}

/// The SBOMs of all the artifact's identities, and the documents that cannot be read and may have been SBOMs.
async fn sboms(notary: &Notary, inspection: &Inspection) -> Result<Vec<report::Document>, CliError> {
    let Some(finding) = &inspection.finding else { return Ok(Vec::new()) };
    let profiles = notary.examine(std::slice::from_ref(&finding.artifact)).await?;
    let documents = profiles.iter().flat_map(|it| &it.documents).map(report::Document::of);
    Ok(documents.filter(|it| it.predicate_type.is_none()).collect())
}

fn sbom_table(sboms: &[report::Document]) -> String {
    if sboms.is_empty() {
        return String::new();
    }
    let mut table = Table::new(["SBOM", "INDEX", "SHA-256", "CONTENTS"]);
    for sbom in sboms {
        table.row([sbom.origin, &sbom.index, sbom.sha256.as_deref().unwrap_or("-"), &sbom.contents()]);
    }
    format!("\n{table}")
}

fn table(inspection: &Inspection, writes: &[(HistoryEntry, Option<Record>)]) -> String {
    let Inspection { key, read, .. } = inspection;
    let mut shown = format!("key {} {}\n", text::key(key), text::key_state(read));
    if let Some(written) = &read.written {
        shown.push_str(&format!(
            "latest write: revision {}, index {}, {} bytes\n",
            written.revision, written.index, written.value_len
        ));
    }
    // The latest record may lie outside of the times that were asked for.
    let present = inspection.record();
    // It does not decide the verdict if it is retracted, or only amends an untrust.
    let stated = present.as_ref().map_or(Verdict::Unknown, |record| record.status.into());
    match (inspection.finding.as_ref().map(|finding| &finding.assessment), &present) {
        (Some(it), _) if it.withdrawn_as.is_some() || it.verdict != stated => {
            shown.push_str(&format!("status now: {} ({})\n", it.verdict.word(), text::line(&it.reason)));
        }
        (_, Some(present)) => shown.push_str(&format!("status now: {}\n", present.status.word())),
        (_, None) => {}
    }
    for refusal in inspection.finding.iter().flat_map(|finding| finding.refusals.iter().skip(1)) {
        shown.push_str(&format!("also: {}\n", text::line(&refusal.reason)));
    }
    if let Some(newest) = present.as_ref().or_else(|| writes.iter().find_map(|(_, record)| record.as_ref())) {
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
    for (entry, record) in writes {
        let record = record.as_ref();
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

#[derive(Debug, Default, Serialize)]
struct Signed {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    attestations: Vec<AttestationReport>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    signatures: Vec<LoggedEntry>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

impl Signed {
    async fn find(
        session: &Session,
        inspection: &Inspection,
        log: &LogArgs,
        times: Range<Micros>,
        save_to: Option<&Path>,
    ) -> Result<Self, CliError> {
        let (mut found, digests) = (Self::default(), inspection.digests());
        let (mut saved, mut no_log) = (Ok(()), None);
        if session.verify && !digests.is_empty() {
            let registry =
                log.open_if_readable(&session.client).await?.map_err(|reason| no_log = Some(reason)).ok();
            let lookup = async {
                for search in digests.iter().filter_map(|digest| Search::digest(digest)) {
                    let Some(log) = registry.as_ref().and_then(SignerRegistry::log) else { break };
                    found.signatures.extend(log.search(&search, times.clone()).await?);
                }
                let store = Attestations::open(session.ledger.clone(), registry).await?;
                let add = |listed| {
                    if saved.is_ok() {
                        saved = found.add(listed, save_to);
                    }
                };
                store.for_each(&digests, None, add).await
            };
            match lookup.await {
                // The artifact's records are still worth showing.
                Err(error @ Error::Damaged(_)) => found.warnings.push(error.to_string()),
                result => result?,
            }
        }
        saved?;
        found.warnings.iter().for_each(|warning| session.output.warn(&text::line(warning)));
        if let Some(reason) = no_log.filter(|it| !matches!(it, Error::NoLog(_))) {
            let message =
                format!("the Sigstore log is not consulted, so signers appear as not registered: {reason}");
            if found.attestations.is_empty() {
                session.output.hint(&message)
            } else {
                session.output.warn(&message)
            }
        }
        if save_to.is_some() && found.attestations.is_empty() {
            return Err(CliError::not_found(
                format!("{} has no attestation", text::key(&inspection.key)),
                "`quorate attest FILE` stores one",
            ));
        }
        Ok(found)
    }

    fn add(
        &mut self,
        ListedAttestation { key, index, verified }: ListedAttestation,
        save_to: Option<&Path>,
    ) -> Result<(), CliError> {
        match verified {
            Ok(attestation) => {
                if let Some(directory) = save_to {
                    create_directory(directory)?;
                    let path = directory.join(format!("{}.json", attestation.sha256));
                    write_atomically(&path, attestation.document.bytes())?;
                }
                self.attestations.push((&attestation).into());
            }
            Err(error) => self.warnings.push(format!("{key}, written at index {index}, is ignored: {error}")),
        }
        Ok(())
    }

    const fn is_empty(&self) -> bool {
        self.attestations.is_empty() && self.signatures.is_empty()
    }

    fn tables(&self) -> String {
        let mut text = String::new();
        if !self.attestations.is_empty() {
            text += &format!("\n{}", sigstore::attestations(&self.attestations));
        }
        if !self.signatures.is_empty() {
            text += &format!("\n{}", sigstore::entries(&self.signatures));
        }
        text
    }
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
            status_now: None,
            sboms: Vec::new(),
            concerns: Vec::new(),
            signed: Signed::default(),
            verified: true,
            checkpoint: None,
        };
        let expected = format!(
            r#"{{"schema": 1,"kind": "inspection","ledger": "default","key": {{"utf8": "greeting"}},"now": {{{ITEM}}},"writes": [],"notarizations": [{ARTIFACT}],"verified": true,"checkpoint": null}}"#
        );
        assert_eq!(compact("inspection", &document), expected);
    }
}
