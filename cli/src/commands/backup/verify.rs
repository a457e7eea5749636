//! `quorate backup verify`: checks an archive, offline.

use quorate_admin::backup::{COMPLETE_IT, VerifiedBackup};
use quorate_archive::ArchiveError;
use quorate_archive_s3::Location;

use crate::args::{EmbeddedPolicyArgs, Global, IdentityArgs};
use crate::error::{CliError, Exit};
use crate::output::Table;

/// Verify a backup offline
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Recomputes the file digests, the log roots from the leaves, the state roots from the operations, and
the digests of the values, and checks them against the cosigned checkpoints, whose signers must
satisfy your policy. The backup must also hold every dropped ledger that has not expired, and no
value whose erasure it records. Exits with code 10 if verification fails, or 1 if the location holds
no backup.

  quorate backup verify /backup/prod --policy default.policy")]
pub(crate) struct Args {
    /// Location of the backup: a directory or s3://BUCKET/PREFIX
    #[arg(value_name = "PLACE")]
    from: Location,

    #[command(flatten)]
    identities: IdentityArgs,

    #[command(flatten)]
    embedded: EmbeddedPolicyArgs,
}

pub(super) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let archive = args.identities.open(&args.from, global.output())?;
    let extend = |policy: &_| archive.policy_over(policy);
    let (policy, origin) = args.embedded.choose(global, &archive.manifest().policy, extend)?;
    let output = global.output();
    let bar = output.progress_bar("verifying", archive.manifest().leaves());
    let verified = archive.verify(&policy, |done| bar.inc(done));
    bar.finish_and_clear();
    let verified = verified.map_err(|error| match error {
        ArchiveError::Incomplete { .. } => CliError::unverified(error, COMPLETE_IT),
        error => error.into(),
    })?;
    let document = VerifiedBackup::of(&args.from, &archive, &verified, (&policy, origin));
    output.result("backup_verified", &document, table)?;
    if document.unfinished {
        output.hint(
            "another backup to this place is running or was interrupted; its new files were not checked",
        );
    }
    Ok(Exit::Done)
}

fn table(document: &VerifiedBackup) -> String {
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
        let ledger = quorate_admin::backup::BackedUpLedger {
            ledger: "default".into(),
            checkpoint: checkpoint(),
            state_root: "cd".into(),
            time: "t".into(),
            transactions: "12".into(),
            keys: "7".into(),
            erased: "0".into(),
            bytes: "900".into(),
        };
        let document = VerifiedBackup {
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
