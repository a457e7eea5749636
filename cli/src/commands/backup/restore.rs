//! `quorate backup restore`: from an archive to a new cluster.

use std::path::{Path, PathBuf};

use quorate_archive_s3::Location;
use quorate_base::time::clock;
use quorate_config::cluster::Cluster;
use quorate_config::layout::RecoveryFiles;
use quorate_core::system::lineage::Lineage;
use quorate_node::setup::{ContinueError, restore};
use serde::Serialize;

use super::destination::discard_on_signal;
use crate::args::{EmbeddedPolicyArgs, Global, IdentityArgs, NodesArgs};
use crate::commands::init::next_steps;
use crate::error::{CliError, Exit};
use crate::output::text;

/// Create a new cluster that continues the history in a backup
#[derive(Debug, clap::Args)]
#[command(after_help = "\
The backup is verified first. The new cluster contains every entry of the old one, but has its own
ID, origin, keys and certificates. A system record under lineage/ in _system permanently identifies
the history that it continues. Clients need the new policies and authority.crt from OUT/client.
Never start the old cluster again, because two clusters would then continue the same history.

  quorate backup restore /backup/prod --out cluster --policy old.policy \\
    --node 1=ledger-1.example --node 2=ledger-2.example --node 3=ledger-3.example

To prove that an old receipt is part of the new history, use `quorate verify --old-policy`.")]
pub(crate) struct Args {
    /// Location of the backup: a directory or s3://BUCKET/PREFIX
    #[arg(value_name = "PLACE")]
    from: Location,

    /// Output directory for the new cluster; must be empty or not exist
    #[arg(long, value_name = "DIR")]
    out: PathBuf,

    /// Name of the new cluster [default: the name of the old cluster]
    #[arg(long, value_name = "NAME")]
    name: Option<String>,

    #[command(flatten)]
    nodes: NodesArgs,

    #[command(flatten)]
    identities: IdentityArgs,

    #[command(flatten)]
    embedded: EmbeddedPolicyArgs,
}

/// The documents `restored` and, with more fields, `recovered`: a cluster that continues the history of another one.
#[derive(Debug, Serialize)]
pub(crate) struct Continued {
    out: String,
    /// `restored` or `recovered`.
    lineage_kind: String,
    cluster: String,
    /// The cluster that it continues.
    previous: String,
    /// Number of the document in `_system` that says so.
    lineage: String,
    /// `given`, or `inside`: the policy in the backup itself; `none` for `recover`.
    policy: &'static str,
    /// What is known to be lost.
    loss: Option<String>,
    /// The first client's certificate and its key, where the history is that of a closed cluster.
    client_cert: String,
    client_key: String,
    #[serde(flatten)]
    recovery: Option<RecoveryFiles>,
    ledgers: Vec<Ledger>,
}

/// Where a ledger is continued.
#[derive(Debug, Serialize)]
struct Ledger {
    ledger: String,
    size: String,
    log_root: String,
}

pub(super) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let archive = args.identities.open(&args.from, global.output())?;
    let extend = |policy: &_| archive.policy_over(policy);
    let (policy, origin) = args.embedded.choose(global, &archive.manifest().policy, extend)?;
    let name = args.name.clone().unwrap_or_else(|| archive.manifest().cluster.name().to_owned());
    let leaves = archive.manifest().ledgers.iter().map(|ledger| ledger.checkpoint().size.get());
    let bar = global.output().progress_bar("restoring", leaves.sum::<u64>());
    let plan = args.nodes.plan(name)?;
    let _cleanup = discard_on_signal(&args.out)?;
    let restored = restore(&archive, &policy, &plan, &args.out, clock::now(), |done| bar.inc(done));
    bar.finish_and_clear();
    let restored = restored.map_err(refused)?;
    let document = Continued::of(&args.out, &restored.cluster, &restored.lineage, origin);
    let steps = next_steps(&args.out, &args.nodes, &restored.cluster)?;
    let exit = global.output().result("restored", &document, |document| document.text(&steps))?;
    if !archive.manifest().dropped.is_empty() {
        global.output().hint(&format!(
            "the backup also holds {}; if their archives are lost, run `quorate backup restore-archives` afterwards",
            text::count(archive.manifest().dropped.len(), "dropped ledger")
        ));
    }
    Ok(exit)
}

/// Why no cluster was made, with its exit code.
pub(crate) fn refused(error: ContinueError) -> CliError {
    match error {
        ContinueError::Archive(error) => error.into(),
        error @ (ContinueError::Occupied { .. } | ContinueError::Plan(_)) => {
            CliError::usage(error, "`quorate backup restore --help` shows an example")
        }
        error @ ContinueError::Import(_) => CliError::unverified(
            error,
            "nothing was created; use another copy of the backup, and keep this one for examination",
        ),
        error => CliError::other(error),
    }
}

impl Continued {
    pub(crate) fn of(out: &Path, cluster: &Cluster, lineage: &Lineage, policy: &'static str) -> Self {
        let ledgers = lineage.ledgers.iter().map(|ledger| Ledger {
            ledger: ledger.name.clone(),
            size: ledger.size.to_string(),
            log_root: hex::encode(&ledger.root),
        });
        Self {
            out: out.display().to_string(),
            lineage_kind: lineage.kind.clone(),
            cluster: cluster.origin.to_string(),
            previous: lineage.previous.clone(),
            lineage: lineage.number.to_string(),
            policy,
            loss: Some(lineage.loss.clone()).filter(|loss| !loss.is_empty()),
            client_cert: out.join("client/client.crt").display().to_string(),
            client_key: out.join("client/client.key").display().to_string(),
            recovery: RecoveryFiles::of(out, cluster),
            ledgers: ledgers.collect(),
        }
    }

    /// The same for people, with what to do next.
    pub(crate) fn text(&self, steps: &str) -> String {
        let Self { out, lineage_kind, cluster, previous, lineage, ledgers, .. } = self;
        let ledgers = ledgers.len();
        format!(
            "{lineage_kind} in {out}: the cluster {cluster} continues {previous} ({ledgers} ledgers), as recorded in _system \
             under lineage/{lineage}\n\n{steps}\nClients of {previous} do not trust it until they are given the policies \
             and authority.crt in {out}/client.\n\nPrincipals keep their roles and their duty to sign, but no key of {previous} is \
             valid here: create new ones with `quorate access key NAME`. Its issuers (identity providers and CAs) are disabled: \
             review them with `quorate access issuer list`, then run `quorate access issuer enable NAME`.\nThe cluster is \
             hardened, and every credential must sign its writes. The new operator certificate and the new recovery key are its only \
             administrator keys.\n\n\
             Untrusts, erasures and revocations that {previous} made later are lost. Reapply them with `quorate backup reconcile`, \
             then run `quorate backup accept`. Until then, gates may refuse everything (docs/operations/restore.md).\n"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::golden::compact;

    #[test]
    fn the_document_keeps_its_form() {
        let ledger = Ledger { ledger: "default".into(), size: "26".into(), log_root: "ab".into() };
        let document = Continued {
            out: "new".into(),
            lineage_kind: "restored".into(),
            cluster: "a/11111111".into(),
            previous: "a/0a1b2c3d".into(),
            lineage: "1".into(),
            policy: "inside",
            loss: None,
            client_cert: "c".into(),
            client_key: "k".into(),
            recovery: None,
            ledgers: vec![ledger],
        };
        let expected = r#"{"schema": 1,"kind": "restored","out": "new","lineage_kind": "restored","cluster": "a/11111111","previous": "a/0a1b2c3d","lineage": "1","policy": "inside","loss": null,"client_cert": "c","client_key": "k","ledgers": [{"ledger": "default","size": "26","log_root": "ab"}]}"#;
        assert_eq!(compact("restored", &document), expected);
    }
}
