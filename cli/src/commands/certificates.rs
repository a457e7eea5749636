//! `quorate certificates`: new certificates for nodes and operators, before the old ones expire.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Subcommand;
use quorate_base::time::clock;
use quorate_config::existing;
use quorate_config::renew::{PREVIOUS_CERTIFICATE, PREVIOUS_KEY, Renewal, Renewed, issue_operator};
use quorate_net::tls::Authority;
use serde::Serialize;

use crate::args::{Global, IfNotExists};
use crate::error::{CliError, Exit};
use crate::output::{Table, text, time};

/// Manage node and operator certificates
#[derive(Debug, Subcommand)]
#[command(after_help = "  quorate certificates renew --authority cluster/authority cluster/node-1
  quorate certificates operator --authority authority --cluster-file cluster.toml --out operator-2")]
pub(crate) enum Command {
    /// Renew certificates that expire soon
    #[command(after_help = "\
Renews the client-facing and peer certificates of nodes, and operator certificates. A renewed
certificate keeps its names, gets a new key, and is valid for 825 days. Certificates that do not
expire soon are left unchanged. If one directory cannot be processed, the others are still renewed.

The CA key must not be stored on any node. Run this command on the machine that holds the key, then
copy each node's tls/ directory to that node. A running node loads the new certificates within 30
seconds, or immediately on SIGHUP, without a restart. A renewed operator certificate cannot write or
administer until `quorate hardening add-key` lists it.

  quorate certificates renew --authority cluster/authority cluster/node-1 cluster/operator
  quorate certificates renew --authority cluster/authority --within 800 cluster/node-1
  quorate certificates renew --authority cluster/authority --host ledger-9.example cluster/node-1")]
    Renew {
        /// Directory containing authority.crt and authority.key
        #[arg(long, value_name = "DIR")]
        authority: PathBuf,

        /// Renew certificates that expire within this many days, as well as any that are unusable
        #[arg(long, value_name = "DAYS", default_value_t = 90)]
        within: u64,

        /// New host name or address at which clients reach the node; may be repeated. Applies to a single node only
        #[arg(long = "host", value_name = "HOST")]
        hosts: Vec<String>,

        /// Node directories (or their configuration files) and operator directories
        #[arg(value_name = "DIR", required = true)]
        folders: Vec<PathBuf>,
    },
    /// Issue an additional operator certificate, or replace a lost one
    #[command(after_help = "\
The holder of an operator certificate can change the cluster's membership and freeze ledgers. The
certificate is valid for 825 days.

  quorate certificates operator --authority cluster/authority --cluster-file node-1/cluster.toml \\
    --out operator-2")]
    Operator {
        /// Directory containing authority.crt and authority.key
        #[arg(long, value_name = "DIR")]
        authority: PathBuf,

        /// Path to the cluster.toml of any node
        #[arg(long, value_name = "FILE")]
        cluster_file: PathBuf,

        /// Output directory for operator.crt and operator.key
        #[arg(long, value_name = "DIR")]
        out: PathBuf,

        #[command(flatten)]
        if_not_exists: IfNotExists,
    },
}

/// The document `certificates`.
#[derive(Debug, Serialize)]
struct Document<'a> {
    certificates: &'a [Renewed],
}

pub(crate) fn run(global: &Global, command: &Command) -> Result<Exit, CliError> {
    match command {
        Command::Renew { authority, within, hosts, folders } => {
            if !hosts.is_empty() && folders.len() > 1 {
                return Err(wrong("--host applies to one node, but several directories were given"));
            }
            let authority = Authority::load(authority).map_err(wrong)?;
            let within = Duration::from_secs(within.saturating_mul(24 * 60 * 60));
            renew(global, &Renewal { authority: &authority, within, hosts, now: clock::now() }, folders)
        }
        Command::Operator { authority, cluster_file, out, if_not_exists } => {
            let authority = Authority::load(authority).map_err(wrong)?;
            if if_not_exists.is_set()
                && let Some(found) = find_operator(&authority, cluster_file, out)?
            {
                IfNotExists::report_unchanged(global.output(), found.file.display());
                return show(global, &[found]);
            }
            let made = issue_operator(&authority, cluster_file, out, clock::now()).map_err(wrong)?;
            global.output().hint(&format!(
                "this certificate cannot write or administer until an administrator lists it: `quorate hardening add-key {}` (not \
                 needed if the cluster is not hardened)",
                quoted(&made.file)
            ));
            show(global, &[made])
        }
    }
}

fn find_operator(
    authority: &Authority,
    cluster_file: &Path,
    out: &Path,
) -> Result<Option<Renewed>, CliError> {
    existing::operator(authority, cluster_file, out, clock::now()).map_err(|difference| {
        let next = "`quorate certificates renew` replaces an expired certificate; otherwise choose another directory";
        IfNotExists::mismatch(out.display(), difference, next)
    })
}

fn quoted(path: &Path) -> String {
    text::shell_word(&path.display().to_string())
}

fn wrong(error: impl ToString) -> CliError {
    CliError::usage(error, "`quorate certificates --help` shows examples")
}

/// Renews what can be renewed, and then reports what cannot.
fn renew(global: &Global, renewal: &Renewal<'_>, folders: &[PathBuf]) -> Result<Exit, CliError> {
    let (mut certificates, mut failed) = (Vec::new(), Vec::new());
    for folder in folders {
        match renewal.directory(folder) {
            Ok(renewed) => certificates.extend(renewed),
            Err(error) => failed.push(format!("{}: {error}", folder.display())),
        }
    }
    if !certificates.is_empty() {
        show(global, &certificates)?;
    }
    let (of_nodes, of_operators): (Vec<_>, Vec<_>) =
        certificates.iter().filter(|it| it.renewed).partition(|it| it.node.is_some());
    if !of_nodes.is_empty() {
        global.output().hint("copy each node's tls/ to its machine; the node loads it within 30 seconds");
    }
    for Renewed { file, .. } in &of_operators {
        global.output().hint(&format!(
            "in a hardened cluster, the new key cannot write or administer until you list it with the previous one: `quorate \
             hardening add-key {} --cert {} --cert-key {}`; then revoke the previous certificate and delete its files",
            quoted(file),
            quoted(&file.with_file_name(PREVIOUS_CERTIFICATE)),
            quoted(&file.with_file_name(PREVIOUS_KEY))
        ));
    }
    if !of_operators.is_empty() {
        global.output().hint(
            "a new operator certificate does not undo what was done with the old one: if that was stolen, review `quorate access \
             changes` and `quorate access list` (docs/operations/keys.md)",
        );
    }
    if failed.is_empty() { Ok(Exit::Done) } else { Err(wrong(failed.join("; "))) }
}

fn show(global: &Global, certificates: &[Renewed]) -> Result<Exit, CliError> {
    let mut table = Table::new(["NODE", "CERTIFICATE", "ENDS", "", "FILE"]);
    for one in certificates {
        let ends = text::or_dash(one.ends.map(|ends| time::rfc3339_secs(ends.as_secs())));
        let renewed = if one.renewed { "new" } else { "kept" };
        table.row([&text::or_dash(one.node), one.certificate, &ends, renewed, &one.file.to_string_lossy()]);
    }
    global.output().result("certificates", &Document { certificates }, |_| table.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_document_keeps_its_form() {
        let renewed = Renewed {
            node: Some(quorate_core::position::NodeId::new(2)),
            certificate: "peer",
            file: "node-2/tls/peer.crt".into(),
            renewed: true,
            ends: Some(quorate_core::position::Micros::new(1_790_000_000_000_000)),
        };
        let document = serde_json::to_string(&Document { certificates: &[renewed] }).unwrap();
        let expected = concat!(
            r#"{"certificates":[{"node":"2","certificate":"peer","file":"node-2/tls/peer.crt","#,
            r#""renewed":true,"ends":"2026-09-21T14:13:20Z"}]}"#
        );
        assert_eq!(document, expected);
    }
}
