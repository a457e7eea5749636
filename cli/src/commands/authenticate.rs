//! `quorate authenticate`: whether artifacts are recorded as trusted.

mod outcome;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use quorate_client::{CertifiedCheckpoint, Hash, KeyState, LogIndex, Read, Revision, Value};
use quorate_core::hash::sha256;
use serde::Serialize;

use self::outcome::Outcome;
use super::notarize::LISTED;
use crate::args::{ArtifactArgs, Global, Hashed};
use crate::artifact::{
    Artifact, Attachment, Kind, Record, Sbom, Status, package_of, read_records, receipt_file, save_receipts,
    wrapper_record,
};
use crate::authorship::{not_signed_by, parse_key_id, receipt_of, signer_of, value_in};
use crate::clock::Stopwatch;
use crate::error::{CliError, Exit};
use crate::files::create_directory;
use crate::output::json::{self, Checkpoint};
use crate::output::{Table, text, time};
use crate::session::{Session, online};

/// Check that artifacts are recorded as trusted
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Exit code 0 only if all of them are; otherwise 4, and those that are not are listed with the reason.
An artifact with one changed bit is another one, and unknown. Files with the same bytes have one
record; the answer names the file that it was made for.

  quorate authenticate release.tar.gz --author ci
  quorate authenticate dist/ --receipt-dir receipts/
  quorate authenticate docker://app:1.0 --components
  quorate authenticate sbom://app.cdx.json --allow unknown
  quorate authenticate git://.@HEAD && make")]
pub(crate) struct Args {
    #[command(flatten)]
    artifacts: ArtifactArgs,

    /// Require that the latest record claims this signer
    #[arg(long, value_name = "NAME")]
    signer: Option<String>,

    /// Require that this principal wrote the latest record (`quorate access list`); a signer is only a claim
    #[arg(long, value_name = "NAME", conflicts_with = "no_verify")]
    author: Option<String>,

    /// Require that the latest record is signed with the key of this id; may be repeated, and one is enough
    #[arg(long, value_name = "KEY_ID", value_delimiter = ',', value_parser = parse_key_id, conflicts_with = "no_verify")]
    signed_by: Vec<Hash>,

    /// Also check each component of the SBOM that is attached to each artifact; one without an SBOM fails
    #[arg(long)]
    components: bool,

    /// Let components of SBOMs pass that have this status; may be repeated
    #[arg(long, value_name = "STATUS", value_delimiter = ',')]
    allow: Vec<Outcome>,

    /// In the place of exit code 4: 20 if one is untrusted, else 21 if one is unknown, else 22 for unsupported
    #[arg(long)]
    detailed_exit_codes: bool,

    /// Save a receipt for each recorded artifact here, as SHA256.tlog-proof
    #[arg(long, value_name = "DIR", conflicts_with = "no_verify")]
    receipt_dir: Option<PathBuf>,
}

/// The document `authentication`.
#[derive(Debug, Serialize)]
struct Document {
    ledger: String,
    trusted: bool,
    verdict: Outcome,
    demanded_signer: Option<String>,
    demanded_author: Option<String>,
    artifacts: Vec<Answer>,
    not_trusted: String,
    seconds: String,
    verified: bool,
    checkpoint: Option<Checkpoint>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

#[derive(Debug, Serialize)]
struct Answer {
    #[serde(flatten)]
    artifact: json::Artifact,
    /// The name in the record that the answer rests on: maybe that of another file with the same bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    recorded_as: Option<String>,
    /// The artifact whose attached SBOM lists it.
    #[serde(skip_serializing_if = "Option::is_none")]
    component_of: Option<String>,
}

/// What the ledger says about an artifact.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Verdict {
    status: &'static str,
    why: String,
    signer: Option<String>,
    recorded_as: Option<String>,
    written: Option<(LogIndex, Revision)>,
    /// SHA-256 of the value that was judged.
    record: Option<Hash>,
    sbom: Option<Attachment>,
}

/// All that is judged: the artifacts that were named, then the components of their SBOMs.
#[derive(Default)]
struct Findings {
    /// Each with the name of the artifact that it is a component of.
    artifacts: Vec<(Artifact, Option<String>)>,
    verdicts: BTreeMap<Hash, Verdict>,
    /// The newest that an answer rests on.
    checkpoint: Option<Arc<CertifiedCheckpoint>>,
}

const TRUSTED: &str = Status::Trusted.word();

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    online(global, async |session| {
        let watch = Stopwatch::start();
        let hashed = args.artifacts.hash(session.output).await?;
        let signer = args.signer.as_deref();
        let mut findings = Findings::of_named(session, &hashed, signer).await?;
        if args.components {
            findings.add_components(session, signer).await?;
        }
        findings.add_withdrawn_packages(session, signer).await?;
        if let Some(author) = &args.author {
            require_author(session, &mut findings.verdicts, author).await?;
        }
        if !args.signed_by.is_empty() {
            require_signature(session, &mut findings.verdicts, &args.signed_by).await?;
        }
        if let Some(directory) = &args.receipt_dir {
            fetch_receipts(session, directory, &findings.verdicts).await?;
        }
        report(session, args, &findings, hashed.warnings, watch.elapsed())
    })
}

impl Findings {
    async fn of_named(session: &Session, hashed: &Hashed, signer: Option<&str>) -> Result<Self, CliError> {
        let (mut findings, mut keys) = (Self::default(), BTreeMap::new());
        for (artifact, own) in hashed.distinct.iter().zip(read_records(session, &hashed.distinct).await?) {
            let repository = hashed.repositories.get(&artifact.sha256).map(PathBuf::as_path);
            let (sha256, read) =
                wrapper_record(session, artifact, &own, repository).await?.unwrap_or((artifact.sha256, own));
            keys.insert(artifact.sha256, sha256);
            findings.note(&Artifact { sha256, ..artifact.clone() }, &read, signer);
        }
        let keyed =
            |artifact: &Artifact| (Artifact { sha256: keys[&artifact.sha256], ..artifact.clone() }, None);
        findings.artifacts = hashed.all.iter().map(keyed).collect();
        Ok(findings)
    }

    /// An SBOM that several artifacts share is listed once, under the first.
    async fn add_components(&mut self, session: &Session, signer: Option<&str>) -> Result<(), CliError> {
        let (mut components, mut seen) = (Vec::new(), BTreeSet::new());
        for (artifact, _) in self.artifacts.iter().filter(|(artifact, _)| artifact.kind != Kind::Component) {
            match self.verdicts.get_mut(&artifact.sha256) {
                Some(Verdict { sbom: Some(sbom), .. }) if seen.insert(sbom.clone()) => {
                    let sbom = Sbom::parse(
                        format!("what is attached to {}", artifact.name),
                        &sbom.fetch(session).await?,
                    )?;
                    components
                        .extend(sbom.components.into_iter().map(|one| (one, Some(artifact.name.clone()))));
                }
                Some(verdict @ Verdict { sbom: None, status: TRUSTED, .. }) => {
                    (verdict.status, verdict.why) =
                        ("no_sbom", "no SBOM is attached to its latest record".to_owned());
                }
                _ => {}
            }
        }
        for (component, read) in self.read_new(session, &components).await? {
            self.note(&component, &read, signer);
        }
        self.artifacts.append(&mut components);
        Ok(())
    }

    /// The name of a package cannot make bytes trusted, but what is recorded against the name counts for them.
    async fn add_withdrawn_packages(
        &mut self,
        session: &Session,
        signer: Option<&str>,
    ) -> Result<(), CliError> {
        let packages =
            self.artifacts.iter().filter_map(|(artifact, of)| Some((package_of(artifact)?, of.clone())));
        let (mut packages, mut withdrawn) = (packages.collect::<Vec<_>>(), BTreeSet::new());
        for (package, read) in self.read_new(session, &packages).await? {
            if matches!(
                Outcome::of(judge(&package, &read, None).status),
                Outcome::Untrusted | Outcome::Unsupported
            ) {
                withdrawn.insert(package.sha256);
                self.note(&package, &read, signer);
            }
        }
        packages.retain(|(package, _)| withdrawn.contains(&package.sha256));
        self.artifacts.append(&mut packages);
        Ok(())
    }

    /// Reads the records of those that have no verdict yet, each once.
    async fn read_new(
        &self,
        session: &Session,
        artifacts: &[(Artifact, Option<String>)],
    ) -> Result<Vec<(Artifact, Read<Option<Value>>)>, CliError> {
        let mut seen = BTreeSet::new();
        let new = artifacts
            .iter()
            .filter(|(it, _)| !self.verdicts.contains_key(&it.sha256) && seen.insert(it.sha256));
        let new: Vec<Artifact> = new.map(|(artifact, _)| artifact.clone()).collect();
        let reads = read_records(session, &new).await?;
        Ok(new.into_iter().zip(reads).collect())
    }

    fn note(&mut self, artifact: &Artifact, read: &Read<Option<Value>>, signer: Option<&str>) {
        self.verdicts.insert(artifact.sha256, judge(artifact, read, signer));
        let both = self.checkpoint.take().into_iter().chain(read.checkpoint.clone());
        self.checkpoint = both.max_by_key(|checkpoint| checkpoint.checkpoint().size);
    }
}

fn judge(artifact: &Artifact, read: &Read<Option<Value>>, demanded: Option<&str>) -> Verdict {
    let written = read.written.as_ref().map(|written| (written.index, written.revision));
    let record = read.value.as_ref().map(|value| sha256(&[&value.value]));
    let verdict = |status, why: String, signer| Verdict {
        status,
        why,
        signer,
        recorded_as: None,
        written,
        record,
        sbom: None,
    };
    let Some(value) = &read.value else {
        let why = match read.state {
            KeyState::NeverWritten => "no record of it".to_owned(),
            state => format!("its record {}", text::key_state(state)),
        };
        return verdict("unknown", why, None);
    };
    let Some(record) = Record::read(artifact.key().as_bytes(), &value.value) else {
        return verdict("invalid", format!("the value at index {} is not a record of it", value.index), None);
    };
    let sbom = Attachment::of(&record);
    let recorded_as = record.status_name().to_owned();
    let signer = Some(record.signer).filter(|signer| !signer.is_empty());
    let claimed = signer.clone().unwrap_or_else(|| "nobody".to_owned());
    let mut verdict = match (record.status, demanded) {
        (Status::Trusted, Some(demanded)) if signer.as_deref() != Some(demanded) => {
            verdict("other_signer", format!("its signer (claimed) is {claimed}, not {demanded}"), signer)
        }
        (Status::Trusted, _) => verdict(TRUSTED, String::new(), signer),
        (status, _) => {
            let why = format!("recorded so at index {} by {claimed} (claimed)", value.index);
            verdict(status.word(), why, signer)
        }
    };
    if recorded_as != artifact.name {
        let before = if verdict.why.is_empty() { "recorded" } else { "," };
        verdict.why.push_str(&format!("{before} as {recorded_as}"));
    }
    verdict.sbom = sbom;
    verdict.recorded_as = Some(recorded_as);
    verdict
}

/// Distrusts records that another principal wrote. Each transaction is asked for once.
async fn require_author(
    session: &Session,
    verdicts: &mut BTreeMap<Hash, Verdict>,
    demanded: &str,
) -> Result<(), CliError> {
    let mut authors: BTreeMap<LogIndex, Option<String>> = BTreeMap::new();
    for verdict in verdicts.values_mut().filter(|verdict| verdict.status == TRUSTED) {
        let author = match verdict.written.map(|(index, _)| authors.entry(index)) {
            Some(Entry::Occupied(known)) => known.get().clone(),
            Some(Entry::Vacant(new)) => {
                let transaction = session.ledger.transaction(*new.key()).await?;
                new.insert(transaction.author).clone()
            }
            None => None,
        };
        verdict.require_author(author.as_deref(), demanded);
    }
    Ok(())
}

/// Distrusts records that none of these keys signed. Each transaction is asked for once.
async fn require_signature(
    session: &Session,
    verdicts: &mut BTreeMap<Hash, Verdict>,
    keys: &[Hash],
) -> Result<(), CliError> {
    let mut by_index: BTreeMap<LogIndex, Vec<_>> = BTreeMap::new();
    for (hash, verdict) in verdicts.iter_mut().filter(|(_, verdict)| verdict.status == TRUSTED) {
        let index = verdict.written.map(|(index, _)| index);
        by_index.entry(index.unwrap_or_default()).or_default().push((hash, verdict));
    }
    for (index, verdicts) in by_index {
        let (_, receipt) = receipt_of(session, index).await?;
        let signer = signer_of(&receipt)?;
        for (hash, verdict) in verdicts {
            // That this transaction wrote the record is otherwise only the word of the nodes.
            let wrote_it = value_in(&receipt, hash.to_string().as_bytes()).map(|value| sha256(&[value]))
                == verdict.record;
            if let Some(why) = not_signed_by(keys, signer.as_ref().filter(|_| wrote_it)) {
                (verdict.status, verdict.why) = ("other_author", why);
            }
        }
    }
    Ok(())
}

impl Verdict {
    fn require_author(&mut self, author: Option<&str>, demanded: &str) {
        if author != Some(demanded) {
            self.status = "other_author";
            self.why = format!("written by {}, not by {demanded}", author.unwrap_or("somebody unknown"));
        }
    }
}

/// Fetches the receipt of each transaction once, and saves one for each artifact.
async fn fetch_receipts(
    session: &Session,
    directory: &Path,
    verdicts: &BTreeMap<Hash, Verdict>,
) -> Result<(), CliError> {
    create_directory(directory)?;
    let mut by_index: BTreeMap<LogIndex, Vec<String>> = BTreeMap::new();
    for (hash, verdict) in verdicts {
        if let Some((index, _)) = verdict.written {
            by_index.entry(index).or_default().push(hash.to_string());
        }
    }
    for (index, keys) in by_index {
        let receipt = session.ledger.receipt_for(index).await?;
        save_receipts(directory, &receipt, &keys)?;
    }
    Ok(())
}

/// A line of the report.
struct Row<'a> {
    artifact: &'a Artifact,
    component_of: Option<&'a str>,
    verdict: &'a Verdict,
    /// After `--allow`.
    outcome: Outcome,
}

fn report(
    session: &Session,
    args: &Args,
    findings: &Findings,
    warnings: Vec<String>,
    elapsed: Duration,
) -> Result<Exit, CliError> {
    let checkpoint = findings.checkpoint.as_deref();
    let rows = findings.artifacts.iter().map(|(artifact, of)| {
        let verdict = &findings.verdicts[&artifact.sha256];
        let outcome = Outcome::of(verdict.status);
        let is_allowed = artifact.kind == Kind::Component && args.allow.contains(&outcome);
        Row {
            artifact,
            component_of: of.as_deref(),
            verdict,
            outcome: if is_allowed { Outcome::Passed } else { outcome },
        }
    });
    let rows: Vec<Row<'_>> = rows.collect();
    let not_trusted = rows.iter().filter(|row| row.verdict.status != TRUSTED).count();
    let refused = rows.iter().filter(|row| row.outcome != Outcome::Passed).count();
    let verdict = rows.iter().map(|row| row.outcome).max().unwrap_or(Outcome::Unknown);
    let document = Document {
        ledger: session.ledger_name.clone(),
        trusted: not_trusted == 0,
        verdict,
        demanded_signer: args.signer.clone(),
        demanded_author: args.author.clone(),
        artifacts: rows.iter().map(|row| entry(row, args)).collect(),
        not_trusted: not_trusted.to_string(),
        seconds: time::seconds_exact(elapsed),
        verified: checkpoint.is_some(),
        checkpoint: checkpoint.map(Checkpoint::of),
        warnings,
    };
    session.output.result("authentication", &document, |_| {
        let proof = text::proof(checkpoint);
        let count = text::count(rows.len(), "artifact");
        let allowed = text::thousands(not_trusted - refused);
        let summary = match (refused, not_trusted - refused) {
            (0, 0) => format!("authenticated {count}: all trusted"),
            (0, _) => format!("authenticated {count}: {allowed} not trusted but allowed"),
            (_, 0) => format!("{} of {count} NOT trusted", text::thousands(refused)),
            _ => format!("{} of {count} NOT trusted, besides {allowed} allowed", text::thousands(refused)),
        };
        format!("{}{summary}, in {}; {proof}\n", table(&rows), time::seconds(elapsed))
    })?;
    Ok(verdict.exit(args.detailed_exit_codes))
}

fn entry(row: &Row<'_>, args: &Args) -> Answer {
    let Row { artifact, verdict, .. } = row;
    let directory = args.receipt_dir.as_deref().filter(|_| verdict.written.is_some());
    let artifact = json::Artifact {
        name: artifact.name.clone(),
        artifact: artifact.kind.word(),
        sha256: artifact.key(),
        status: verdict.status,
        claimed_signer: verdict.signer.clone(),
        index: verdict.written.map(|(index, _)| index.to_string()),
        revision: verdict.written.map(|(_, revision)| revision.to_string()),
        receipt: directory.map(|directory| receipt_file(directory, &artifact.key()).display().to_string()),
    };
    Answer {
        artifact,
        recorded_as: verdict.recorded_as.clone(),
        component_of: row.component_of.map(str::to_owned),
    }
}

/// The artifacts that do not pass; if there are few, the others too.
fn table(rows: &[Row<'_>]) -> String {
    let all = rows.len() <= LISTED;
    let mut table = Table::new(["STATUS", "NAME", "SIGNER (CLAIMED)", "WHY", "SHA-256"]);
    for Row { artifact, verdict, component_of, .. } in
        rows.iter().filter(|row| all || row.outcome != Outcome::Passed)
    {
        table.row([
            &verdict.status.replace('_', " "),
            &component_of.map_or_else(|| artifact.name.clone(), |of| format!("{} in {of}", artifact.name)),
            verdict.signer.as_deref().unwrap_or_default(),
            &verdict.why,
            &artifact.key(),
        ]);
    }
    table.to_string()
}

#[cfg(test)]
mod tests {
    use quorate_client::TreeSize;

    use super::*;
    use crate::output::golden::{self, ARTIFACT, CHECKPOINT, compact};

    #[test]
    fn the_document_keeps_its_form() {
        let document = Document {
            ledger: "default".into(),
            trusted: true,
            verdict: Outcome::Passed,
            demanded_signer: None,
            demanded_author: None,
            artifacts: vec![Answer { artifact: golden::artifact(), recorded_as: None, component_of: None }],
            not_trusted: "0".into(),
            seconds: "0.213".into(),
            verified: true,
            checkpoint: Some(golden::checkpoint()),
            warnings: Vec::new(),
        };
        let expected = format!(
            r#"{{"schema": 1,"kind": "authentication","ledger": "default","trusted": true,"verdict": "passed","demanded_signer": null,"demanded_author": null,"artifacts": [{ARTIFACT}],"not_trusted": "0","seconds": "0.213","verified": true,"checkpoint": {{{CHECKPOINT}}}}}"#
        );
        assert_eq!(compact("authentication", &document), expected);
    }

    fn artifact() -> Artifact {
        let sha256 = Hash::new([0xab; 32]);
        Artifact { name: "a".into(), kind: Kind::File, size: 1, sha256, metadata: BTreeMap::new() }
    }

    fn read(value: Option<Vec<u8>>, state: KeyState) -> Read<Option<Value>> {
        let (index, revision) = (LogIndex::new(7), Revision::new(2));
        let value = value.map(|value| Value {
            value: value.into(),
            attributes: Vec::new().into(),
            index,
            revision,
            expires_at: None,
        });
        Read { value, state, written: None, size: TreeSize::new(9), checkpoint: None }
    }

    fn recorded(status: Status, signer: &str) -> Read<Option<Value>> {
        let record = Record::new(&artifact(), status, signer, &[]);
        read(Some(record.to_bytes().unwrap()), KeyState::Present)
    }

    fn status(read: &Read<Option<Value>>, demanded: Option<&str>) -> &'static str {
        judge(&artifact(), read, demanded).status
    }

    #[test]
    fn only_a_trusted_record_of_this_artifact_is_trusted() {
        assert_eq!(status(&recorded(Status::Trusted, "me"), None), "trusted");
        assert_eq!(status(&recorded(Status::Untrusted, "me"), None), "untrusted");
        assert_eq!(status(&recorded(Status::Unsupported, "me"), None), "unsupported");
        assert_eq!(status(&read(None, KeyState::NeverWritten), None), "unknown");
        assert_eq!(status(&read(None, KeyState::Deleted), None), "unknown");
        assert_eq!(status(&read(Some(b"{}".to_vec()), KeyState::Present), None), "invalid");
        let of_other =
            Record { hash: "cd".repeat(32), ..Record::new(&artifact(), Status::Trusted, "me", &[]) };
        assert_eq!(status(&read(Some(of_other.to_bytes().unwrap()), KeyState::Present), None), "invalid");
    }

    #[test]
    fn a_demanded_signer_must_be_the_claimed_one() {
        assert_eq!(status(&recorded(Status::Trusted, "me"), Some("me")), "trusted");
        assert_eq!(status(&recorded(Status::Trusted, "you"), Some("me")), "other_signer");
        assert_eq!(status(&recorded(Status::Trusted, ""), Some("me")), "other_signer");
        assert_eq!(status(&recorded(Status::Trusted, ""), Some("nobody")), "other_signer");
        assert_eq!(status(&recorded(Status::Untrusted, "me"), Some("me")), "untrusted");
    }

    #[test]
    fn a_demanded_author_must_have_written_the_record() {
        let judged = |author: Option<&str>| {
            let mut verdict = judge(&artifact(), &recorded(Status::Trusted, "me"), None);
            verdict.require_author(author, "ci");
            verdict.status
        };
        assert_eq!(
            [judged(Some("ci")), judged(Some("me")), judged(None)],
            ["trusted", "other_author", "other_author"]
        );
    }

    #[test]
    fn the_reason_names_the_place_and_that_the_signer_is_claimed() {
        let verdict = judge(&artifact(), &recorded(Status::Untrusted, "me"), None);
        assert_eq!(verdict.why, "recorded so at index 7 by me (claimed)");
    }

    #[test]
    fn an_answer_about_the_same_bytes_names_the_file_that_was_recorded() {
        let other = Artifact { name: "new/a".into(), ..artifact() };
        let verdict = judge(&other, &recorded(Status::Untrusted, "me"), None);
        assert_eq!(verdict.why, "recorded so at index 7 by me (claimed), as a");
        let verdict = judge(&other, &recorded(Status::Trusted, "me"), None);
        assert_eq!((verdict.status, verdict.why.as_str()), ("trusted", "recorded as a"));
        assert_eq!(verdict.recorded_as.as_deref(), Some("a"));
    }
}
