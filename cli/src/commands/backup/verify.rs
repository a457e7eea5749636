//! `quorate backup verify`: checks an archive, offline.

use quorate_archive::{Archive, ArchiveError, VerifiedLedger};
use quorate_archive_s3::Location;
use serde::Serialize;

use super::destination::COMPLETE_IT;
use crate::args::{EmbeddedPolicyArgs, Global, IdentityArgs};
use crate::error::{CliError, Exit};
use crate::output::json::Checkpoint;
use crate::output::{Table, time};

/// Verify a backup offline
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Recomputes the file digests, the log roots from the leaves, the state roots from the operations, and
the digests of the values, and checks them against the cosigned checkpoints, whose signers must
satisfy your policy. The backup must also hold every dropped ledger that has not expired, and no
value whose erasure it records. Exits with code 10 if verification fails, or 1 if the location holds
no backup.

  quorate backup verify /backup/prod --policy default.policy")]
pub(super) struct Args {
    /// Location of the backup: a directory or s3://BUCKET/PREFIX
    #[arg(value_name = "PLACE")]
    from: Location,

    #[command(flatten)]
    identities: IdentityArgs,

    #[command(flatten)]
    embedded: EmbeddedPolicyArgs,
}

/// The document `backup_verified`.
#[derive(Debug, Serialize)]
struct Document {
    directory: String,
    cluster: String,
    /// `given`, or `inside`: the policy in the backup itself.
    policy: &'static str,
    policy_fingerprint: String,
    /// Whether another backup to the same place is running or was interrupted.
    unfinished: bool,
    leaves: String,
    ledgers: Vec<Ledger>,
    /// What a backup of a cluster without signed writes lacks, or keeps although it was erased.
    gaps: Vec<String>,
}

#[derive(Debug, Serialize)]
struct Ledger {
    ledger: String,
    #[serde(flatten)]
    checkpoint: Checkpoint,
    state_root: String,
    /// Time of the last block.
    time: String,
    transactions: String,
    keys: String,
    /// Values that were erased and are not in the backup.
    erased: String,
    bytes: String,
}

pub(super) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let archive = args.identities.open(&args.from, global.output())?;
    let extend = |policy: &_| archive.policy_over(policy);
    let (policy, origin) = args.embedded.choose(global, &archive.manifest().policy, extend)?;
    let (output, leaves) = (global.output(), leaves(&archive));
    let bar = output.progress_bar("verifying", usize::try_from(leaves).unwrap_or(usize::MAX));
    let verified = archive.verify(&policy, |done| bar.inc(done));
    bar.finish_and_clear();
    let verified = verified.map_err(|error| match error {
        ArchiveError::Incomplete { .. } => CliError::unverified(error, COMPLETE_IT),
        error => error.into(),
    })?;
    let ledger = |ledger: &VerifiedLedger| Ledger {
        ledger: ledger.name().to_string(),
        checkpoint: Checkpoint::of(ledger.certified()),
        state_root: ledger.state_root().to_string(),
        time: time::rfc3339(ledger.time()),
        transactions: ledger.transactions().to_string(),
        keys: ledger.keys().to_string(),
        erased: ledger.erased().to_string(),
        bytes: ledger.bytes().to_string(),
    };
    let document = Document {
        directory: args.from.to_string(),
        cluster: verified.cluster().to_string(),
        policy: origin,
        policy_fingerprint: policy.fingerprint().to_string(),
        unfinished: archive.is_unfinished(),
        leaves: leaves.to_string(),
        ledgers: verified.ledgers().iter().map(ledger).collect(),
        gaps: verified.gaps().iter().map(ToString::to_string).collect(),
    };
    output.result("backup_verified", &document, table)?;
    if document.unfinished {
        output.hint(
            "another backup to this place is running or was interrupted; its new files were not checked",
        );
    }
    Ok(Exit::Done)
}

/// Leaves of all ledgers.
pub(super) fn leaves(archive: &Archive) -> u64 {
    archive.manifest().all_ledgers().map(|ledger| ledger.checkpoint().size.get()).sum()
}

fn table(document: &Document) -> String {
    let mut rows = Table::new(["LEDGER", "LEAVES", "TRANSACTIONS", "KEYS", "COSIGNERS", "STATE ROOT"]);
    for ledger in &document.ledgers {
        rows.row([
            &ledger.ledger,
            &ledger.checkpoint.size,
            &ledger.transactions,
            &ledger.keys,
            &ledger.checkpoint.cosigners.len().to_string(),
            &ledger.state_root,
        ]);
    }
    let gaps: String = document.gaps.iter().map(|gap| format!("\nincomplete: {gap}")).collect();
    format!(
        "verified: {} holds {} leaves of {}; every root follows from them{gaps}\n\n{rows}",
        document.directory, document.leaves, document.cluster
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::golden::{CHECKPOINT, checkpoint, compact};

    #[test]
    fn the_document_keeps_its_form() {
        let ledger = Ledger {
            ledger: "default".into(),
            checkpoint: checkpoint(),
            state_root: "cd".into(),
            time: "t".into(),
            transactions: "12".into(),
            keys: "7".into(),
            erased: "0".into(),
            bytes: "900".into(),
        };
        let document = Document {
            directory: "/b".into(),
            cluster: "a/0a1b2c3d".into(),
            policy: "given",
            policy_fingerprint: "ef".into(),
            unfinished: false,
            leaves: "26".into(),
            ledgers: vec![ledger],
            gaps: Vec::new(),
        };
        let expected = format!(
            r#"{{"schema": 1,"kind": "backup_verified","directory": "/b","cluster": "a/0a1b2c3d","policy": "given","policy_fingerprint": "ef","unfinished": false,"leaves": "26","ledgers": [{{"ledger": "default",{CHECKPOINT},"state_root": "cd","time": "t","transactions": "12","keys": "7","erased": "0","bytes": "900"}}],"gaps": []}}"#
        );
        assert_eq!(compact("backup_verified", &document), expected);
    }
}
