//! `quorate verify`: checks a receipt or an exported range with a policy, offline.

use std::ffi::OsString;
use std::fs::File;
use std::path::{Path, PathBuf};

use quorate_base::time::clock;
use quorate_client::files::read_receipt;
use quorate_client::{
    Checkpoint as OldCheckpoint, EventStream, Hash, Micros, Receipt, ReceiptRefusal, Signers, VerifiedReceipt,
};
use quorate_context::membership::Found;
use quorate_context::policy_files;
use quorate_core::name::Origin;
use quorate_core::policy::Stale;
use quorate_notary::authorship::{is_declared_unsigned, not_signed_by, signer_of};
use quorate_notary::{Record, Status, Verdict};
use quorate_range::{PROVE_ROTATION, Scope, Summary, VerifyError};
use serde::Serialize;

use crate::args::{ArchiveArgs, Global, KeyAs, parse_key_id, parse_since, parse_until};
use crate::commands::export::streams;
use crate::error::{CliError, Exit};
use crate::membership::{MembershipArgs, explain, unknown_signers};
use crate::output::json::{Artifact, Bytes, Checkpoint, Item};
use crate::output::range::{proof_beside, refused, show};
use crate::output::time::{self, rfc3339_secs};
use crate::output::{Table, notary, text};
use crate::session::{Session, reading};

mod status;
mod verdict;

/// Verify a receipt, a range, a saved verdict or a release's status
#[derive(Debug, clap::Args)]
#[command(override_usage = "quorate verify [OPTIONS] --receipt <FILE> [ARTIFACT]
       quorate verify [OPTIONS] --range <FILE>
       quorate verify [OPTIONS] --verdict <FILE> <ARTIFACT>
       quorate verify [OPTIONS] --status <URL> --trust <FILE> <ARTIFACT>")]
#[command(after_help = "\
Verification requires only a trust policy, or the trust file of a status. The cluster is contacted
only with --old-policy. If an artifact is given, the receipt must cover it. Exits with code 10 if
verification fails, or 4 if the artifact's record is not trusted or its author could not approve.

A receipt does not show later untrusts. --max-age requires that its cosignatures are recent, and
--ledger that it is of that ledger.

If nodes were replaced, the proofs of those changes are read from the membership file beside the
proof (see docs/ranges.md). Without it, the reason of the failure is unknown_signers.

For a range, every row must be genuine and none may be missing. A genuine export of another range
verifies too, so give the times and the --ledger that you asked for. The name of a ledger means its
whole trail. An export that is limited to streams needs the same --stream here (see docs/ranges.md).

A saved verdict also proves that nothing refused the artifact at its time (docs/offline-verdicts.md).
A status says whether the publisher still vouches for a download (docs/releases.md).

  quorate verify --receipt now.tlog-proof --policy default.policy
  quorate verify app.rpm --receipt app.tlog-proof --policy default.policy
  quorate verify --receipt absent.tlog-proof --key greeting
  quorate verify --receipt old.tlog-proof --old-policy old.policy
  quorate verify --range march.csv --since 2026-03-01 --until 2026-03-31 --policy default.policy
  quorate verify shop.tgz --verdict shop.verdict --policy _system.policy --max-age 24h
  quorate verify shop.tgz --status https://example.com/status/ --trust shop.trust")]
pub(crate) struct Args {
    /// Artifact that the receipt must cover: a file, git://PATH@REV, or hash:HEX
    #[arg(value_name = "ARTIFACT")]
    artifact: Option<OsString>,

    /// Receipt file (.tlog-proof)
    #[arg(long, value_name = "FILE", required_unless_present_any = ["range", "verdict", "status"])]
    receipt: Option<PathBuf>,

    /// Key that the receipt must cover; shows the key's value or its absence
    #[arg(long, value_name = "KEY")]
    key: Option<String>,

    #[command(flatten)]
    key_as: KeyAs,

    /// Require that the author signed the transaction using the key with this ID; may be repeated to accept any of several keys
    #[arg(long, value_name = "KEY_ID", value_delimiter = ',', value_parser = parse_key_id)]
    signed_by: Vec<Hash>,

    /// Policy of the old cluster, for a receipt issued before a restore or recovery; the current cluster must prove that it
    /// continues the old history. May be repeated
    #[arg(long, value_name = "FILE", value_delimiter = ',')]
    old_policy: Vec<PathBuf>,

    #[command(flatten)]
    membership: MembershipArgs,

    #[command(flatten)]
    range: RangeArgs,

    #[command(flatten)]
    verdict: verdict::Args,

    #[command(flatten)]
    status: status::Args,

    #[command(flatten)]
    archive: ArchiveArgs,
}

impl Args {
    /// Only for a receipt, which clap requires unless a range is given.
    fn receipt(&self) -> &Path {
        self.receipt.as_deref().unwrap_or(Path::new(""))
    }
}

/// The document `receipt`.
#[derive(Debug, Serialize)]
struct Document {
    receipt: String,
    /// `transaction` or `state`.
    proves: &'static str,
    index: String,
    time: String,
    author: Option<String>,
    /// The id of the key with which the author signed.
    signed_by: Option<String>,
    /// Present if the author's credential was declared unsigned.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    declared_unsigned: bool,
    items: Vec<Item>,
    artifact: Option<Artifact>,
    verified: bool,
    checkpoint: Checkpoint,
    /// With `--old-policy`: the present cluster, whose history begins with that of the receipt.
    continued_by: Option<ContinuedBy>,
    /// If former members signed `checkpoint`: the certified checkpoint that extends it.
    #[serde(skip_serializing_if = "Option::is_none")]
    anchor: Option<Checkpoint>,
    /// If later members signed `checkpoint`: the epoch to which the membership file was followed.
    #[serde(skip_serializing_if = "Option::is_none")]
    epoch: Option<String>,
}

/// The cluster that continues the history of a receipt.
#[derive(Debug, Serialize)]
struct ContinuedBy {
    cluster: String,
    /// Number of the document in its `_system` that says so.
    lineage: String,
    /// `restored` or `recovered`.
    lineage_kind: String,
    checkpoint: Checkpoint,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    match &args.artifact {
        Some(artifact) if args.status.status.is_some() => return status::run(global, &args.status, artifact),
        Some(artifact) if args.verdict.verdict.is_some() => {
            return verdict::run(global, &args.verdict, &args.membership, artifact);
        }
        _ => {}
    }
    let policy_paths = if args.old_policy.is_empty() { &global.settings()?.policy } else { &args.old_policy };
    let policy = policy_files::load(policy_paths)?;
    let proof = args.range.proof().unwrap_or_else(|| args.receipt().to_owned());
    let beside: Vec<&Path> = policy_paths.iter().chain([&proof]).map(PathBuf::as_path).collect();
    let found = args.membership.find(&policy, &beside)?;
    if let Some(rows) = &args.range.range {
        return verify_range(global, &args.range, rows, &proof, &found);
    }
    let because = |source| CliError::Receipt { path: args.receipt().to_owned(), source };
    let receipt = Receipt::parse(&read_receipt(args.receipt())?).map_err(because)?;
    let verified = found.signers().verify_receipt(&receipt).map_err(|refusal| match refusal {
        ReceiptRefusal::UnknownSigners(unknown) => unknown_signers(&found, proof.display(), &unknown),
        ReceiptRefusal::Invalid(source) => because(source),
    })?;
    check_requirements(global, args.receipt(), args.artifact.is_some(), found.signers(), &verified)?;
    let signer = signer_of(&verified)?;
    if let Some(why) = not_signed_by(&args.signed_by, signer.as_ref()) {
        let next = "it does not show that the holder of this key wrote it; only receipts of transactions carry signatures";
        return Err(CliError::unverified(format!("what {} proves is {why}", args.receipt().display()), next));
    }
    let mut document = describe(args, &verified);
    document.anchor = found.signers().anchor_of(receipt.note()).as_ref().map(Checkpoint::of);
    document.epoch = found.signers().epoch_of(receipt.note()).map(|(epoch, _)| epoch.to_string());
    document.signed_by = signer.map(|signer| signer.key_id().to_string());
    if let Some(key) = &args.key {
        let key = args.key_as.encoding.decode(key)?;
        document.items = vec![item_of_key(args, &verified, &key)?];
    }
    let mut refusal = None;
    if let Some(argument) = &args.artifact {
        let artifact;
        (artifact, refusal) = about(args, &verified, argument)?;
        document.artifact = Some(artifact);
    }
    if !args.old_policy.is_empty() {
        let old = verified.checkpoint().checkpoint();
        document.continued_by =
            Some(reading(global, &args.archive, async |session| continued(session, old).await)?);
    }
    let output = global.output();
    output.result("receipt", &document, |document| {
        table(document, &verified, &explain(found.signers(), receipt.note()))
    })?;
    let Some(refusal) = refusal else { return Ok(Exit::Done) };
    output.warn(&format!("the receipt is valid, but {refusal}"));
    Ok(Exit::NotFound)
}

/// Proves that the history of the present cluster begins with an old checkpoint.
async fn continued(session: &Session, old: &OldCheckpoint) -> Result<ContinuedBy, CliError> {
    let ledger = Origin::parse(&old.origin).map_err(CliError::other)?;
    let ledger = session.client.ledger(ledger.ledger().as_str());
    let continuation = ledger.continues(old).await?;
    Ok(ContinuedBy {
        cluster: session.client.cluster().to_string(),
        lineage: continuation.lineage.number.to_string(),
        lineage_kind: continuation.lineage.kind,
        checkpoint: Checkpoint::of(&continuation.checkpoint),
    })
}

/// The status of an artifact that is in the ledger, but not as a record with a status.
const RECORDED: &str = "recorded";

fn describe(args: &Args, verified: &VerifiedReceipt) -> Document {
    let (proves, index, at, author, items) = match verified {
        VerifiedReceipt::Transaction(receipt) => {
            let transaction = receipt.transaction();
            let (index, at) = (transaction.index(), transaction.leaf().time);
            let item = |shown| Item::of_included(index, at, shown);
            let items = transaction.operations().iter().map(item).collect();
            ("transaction", Some(index), at, receipt.author(), items)
        }
        VerifiedReceipt::State(receipt) => {
            let items: Vec<Item> = receipt.readings().iter().map(Item::of_reading).collect();
            let last = verified.checkpoint().checkpoint().size.last_index();
            ("state", last, receipt.state().time(), None, items)
        }
    };
    Document {
        receipt: args.receipt().display().to_string(),
        proves,
        index: index.unwrap_or_default().to_string(),
        time: time::rfc3339(at),
        author,
        signed_by: None,
        declared_unsigned: is_declared_unsigned(verified),
        items,
        artifact: None,
        verified: true,
        continued_by: None,
        anchor: None,
        epoch: None,
        checkpoint: Checkpoint::of(verified.checkpoint()),
    }
}

fn item_of_key(args: &Args, verified: &VerifiedReceipt, key: &[u8]) -> Result<Item, CliError> {
    let other = |reason: String| {
        CliError::unverified(
            format!("{} is not about the key {}: {reason}", args.receipt().display(), text::key(key)),
            "leave out --key to see what the receipt is about",
        )
    };
    match verified {
        VerifiedReceipt::State(receipt) => {
            let reading = receipt.get(key).map_err(|error| other(error.to_string()))?;
            Ok(Item::of_reading(&reading))
        }
        VerifiedReceipt::Transaction(receipt) => {
            let transaction = receipt.transaction();
            let shown = transaction
                .operation_on(key)
                .ok_or_else(|| other("it shows no operation on it".to_owned()))?;
            Ok(Item::of_included(transaction.index(), transaction.leaf().time, shown))
        }
    }
}

/// Checks that the receipt is about this artifact, and gives what it says, and why that is a refusal if it is one.
fn about(
    args: &Args,
    verified: &VerifiedReceipt,
    argument: &OsString,
) -> Result<(Artifact, Option<String>), CliError> {
    let quorate_notary::Artifact { name, kind, sha256: digest, .. } = quorate_notary::identify(argument)?;
    let Some(found) = verified.artifact(&digest) else {
        return Err(CliError::unverified(
            format!("{} is not about {name} (SHA-256 {digest})", args.receipt().display()),
            "the artifact was changed since it was recorded, or the receipt belongs to another one; `quorate authenticate` \
             asks the ledger",
        ));
    };
    let record = Record::in_receipt(&found);
    let (status, refusal) = match &record {
        Ok(None) => (RECORDED, None),
        Ok(Some(record)) => {
            let refusal = "it says that the artifact must not be relied on";
            (record.status.word(), (record.status != Status::Trusted).then(|| refusal.to_owned()))
        }
        Err(why) => (Verdict::Unknown.word(), Some(format!("its record confers no trust: {why}"))),
    };
    let signer = record.iter().flatten().find_map(Record::claimed_signer).map(str::to_owned);
    let artifact = Artifact {
        name,
        artifact: kind.word(),
        sha256: digest.to_string(),
        status,
        claimed_signer: signer,
        index: Some(found.write.index()),
        revision: Some(found.write.operation().revision),
        receipt: Some(args.receipt().display().to_string()),
    };
    Ok((artifact, refusal))
}

fn table(document: &Document, verified: &VerifiedReceipt, membership: &str) -> String {
    let origin = text::line(&document.checkpoint.origin);
    let what = match verified {
        VerifiedReceipt::Transaction(_) => {
            let author = notary::author(document.author.as_deref(), document.signed_by.as_deref());
            let declared = notary::declaration(document.declared_unsigned);
            format!(
                "transaction {} of {origin}, {}, author {author}{declared}",
                document.index, document.time
            )
        }
        VerifiedReceipt::State(_) => {
            format!("state of {origin} at size {}, {}", document.checkpoint.size, document.time)
        }
    };
    let mut lines = format!("verified: {what}\n{}\n", text::certified_by(verified.checkpoint()));
    lines.push_str(membership);
    if let Some(by) = &document.continued_by {
        lines.push_str(&format!(
            "in the history of {} ({} under lineage/{} in its _system), at size {}\n",
            text::line(&by.cluster),
            text::line(&by.lineage_kind),
            by.lineage,
            by.checkpoint.size
        ));
    }
    if let Some(artifact) = &document.artifact {
        let signer = artifact.claimed_signer.as_deref().map_or_else(|| "nobody".to_owned(), text::line);
        let name = text::line(&artifact.name);
        lines.push_str(&format!("artifact {name}: {}, signer (claimed): {signer}\n", artifact.status));
    }
    let mut table = Table::new(["KEY", "STATE", "REVISION", "INDEX", "VALUE"]);
    for item in &document.items {
        table.row([
            &item.key.cell(),
            &item.state.replace('_', " "),
            item.revision.as_deref().unwrap_or_default(),
            item.index.as_deref().unwrap_or_default(),
            &item.value.as_ref().map(Bytes::cell).unwrap_or_default(),
        ]);
    }
    if document.items.is_empty() {
        lines.push_str("it shows no values; --key KEY asks for one\n");
        return lines;
    }
    lines.push_str(&table.to_string());
    lines
}

/// What `--ledger` and `--max-age` require of a receipt that is genuine.
fn check_requirements(
    global: &Global,
    receipt: &Path,
    is_for_artifact: bool,
    signers: &Signers,
    verified: &VerifiedReceipt,
) -> Result<(), CliError> {
    let (receipt, certified) = (receipt.display(), verified.checkpoint());
    // The variable and the context choose the ledger to work in, whereas a receipt may come from anywhere.
    if global.has_flag("ledger") {
        let origin = Origin::parse(&certified.checkpoint().origin).map_err(CliError::other)?;
        let wanted = global.ledger_name()?;
        if *origin.ledger() != wanted {
            return Err(CliError::unverified(
                format!(
                    "{receipt} is genuine, but it is of the ledger {}, and not of {wanted}",
                    origin.ledger()
                ),
                "ask for a receipt of the ledger that you need",
            ));
        }
    }
    // The variable limits the age of verdicts, and only an artifact gets one.
    let Some(limit) = global.max_age.filter(|_| is_for_artifact || global.has_flag("max-age")) else {
        return Ok(());
    };
    signers.check_age(certified, clock::now().as_secs(), limit.as_secs()).map_err(|stale| {
        let problem = match stale {
            Stale::Undated => {
                "no quorum of known cosigners dates it, or their times are in the future".to_owned()
            }
            Stale::TooOld { signed, age_secs, .. } => {
                format!("it was cosigned at {}, {age_secs} s ago", rfc3339_secs(signed))
            }
        };
        CliError::unverified(
            format!("{receipt} is genuine, but does not meet --max-age (or QUORATE_MAX_AGE): {problem}"),
            "ask for a newer receipt, or ask the ledger with `quorate authenticate`",
        )
    })
}

#[derive(Debug, clap::Args)]
#[group(id = "of_range", conflicts_with_all = ["receipt", "artifact", "key", "signed_by", "old_policy"])]
struct RangeArgs {
    /// Rows of a range that `quorate export` wrote
    #[arg(long, value_name = "FILE")]
    range: Option<PathBuf>,

    /// Proof of the range [default: FILE.proof]
    #[arg(long, value_name = "FILE", requires = "range")]
    proof: Option<PathBuf>,

    /// Require that the range is complete from this time: 2026-12-01 or 2026-12-01T09:30:00+01:00; UTC unless a time zone is given
    #[arg(long, value_name = "TIME", value_parser = parse_since, requires = "range")]
    since: Option<Micros>,

    /// Require that the range is complete up to this time; a date without a time includes that whole day
    #[arg(long, value_name = "TIME", value_parser = parse_until, requires = "range")]
    until: Option<Micros>,

    /// Require a range that is limited to exactly these streams; can be repeated. Without it, the range must have all keys
    #[arg(long = "stream", value_name = "NAME", value_parser = EventStream::new, requires = "range")]
    streams: Vec<EventStream>,
}

impl RangeArgs {
    /// The proof file, if a range is to be verified.
    fn proof(&self) -> Option<PathBuf> {
        self.proof.clone().or_else(|| self.range.as_deref().map(proof_beside))
    }
}

/// `quorate verify --range`: checks an exported range with a policy, offline.
fn verify_range(
    global: &Global,
    args: &RangeArgs,
    rows: &Path,
    proof: &Path,
    found: &Found,
) -> Result<Exit, CliError> {
    let scope = Scope {
        ledger: global.ledger.is_some().then(|| global.ledger_name()).transpose()?,
        single_ledger: global.single_ledger,
        streams: streams(&args.streams)?,
    };
    let summary = verify_rows(rows, proof, found, &scope)?;
    // Either option alone must lie within the range too.
    if let Some(difference) =
        args.since.into_iter().chain(args.until).find_map(|time| summary.shortfall(time))
    {
        let message = format!("{} is genuine, but {difference}", rows.display());
        let ends_early = args.until.is_some_and(|until| until > summary.complete_until);
        let next = match summary.is_rotation_unknown && ends_early {
            true => PROVE_ROTATION,
            false => "ask for an export of the range that you need",
        };
        return Err(CliError::unverified(message, next));
    }
    let output = global.output();
    show(output, (rows, proof), &summary, "verified", &explain(found.signers(), summary.checkpoint.note()))?;
    if args.since.is_none() || args.until.is_none() {
        output
            .hint("check that this is the range that you asked for, or require it with --since and --until");
    }
    Ok(Exit::Done)
}

fn verify_rows(rows: &Path, proof: &Path, found: &Found, scope: &Scope) -> Result<Summary, CliError> {
    let open = |path: &Path| File::open(path).map_err(CliError::io("read", path));
    let verified = quorate_range::verify_scope(found.signers(), scope, open(rows)?, open(proof)?);
    // A pipe cannot be read a second time.
    if matches!(verified, Err(VerifyError::Policy(_))) && rows.is_file() && proof.is_file() {
        let unknown = quorate_range::unknown_signers(found.signers(), scope, open(rows)?, open(proof)?);
        if let Some(unknown) = unknown.map_err(refused(rows, proof))? {
            return Err(unknown_signers(found, proof.display(), &unknown));
        }
    }
    verified.map_err(refused(rows, proof))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::golden::{ARTIFACT, CHECKPOINT, ITEM, artifact, checkpoint, compact, item, some};

    #[test]
    fn the_document_keeps_its_form() {
        let document = Document {
            receipt: "r".into(),
            proves: "transaction",
            index: "17".into(),
            time: "t".into(),
            author: some("anonymous"),
            signed_by: None,
            declared_unsigned: false,
            items: vec![item()],
            artifact: Some(artifact()),
            verified: true,
            checkpoint: checkpoint(),
            continued_by: None,
            anchor: None,
            epoch: None,
        };
        let expected = format!(
            r#"{{"schema": 1,"kind": "receipt","receipt": "r","proves": "transaction","index": "17","time": "t","author": "anonymous","signed_by": null,"items": [{{{ITEM}}}],"artifact": {ARTIFACT},"verified": true,"checkpoint": {{{CHECKPOINT}}},"continued_by": null}}"#
        );
        assert_eq!(compact("receipt", &document), expected);
    }
}
