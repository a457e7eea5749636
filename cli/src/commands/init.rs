//! `quorate init`: the files of a cluster on several machines.

use std::fmt::Write as _;
#[cfg(any(feature = "server", test))]
use std::path::Path;
use std::path::PathBuf;

use quorate_base::time::clock;
use quorate_config::cluster::Cluster;
use quorate_config::existing;
use quorate_config::layout::Layout;
use quorate_config::provision::{CONFIG_FILE, OPERATOR, Plan, RECOVERY, provision};

use crate::args::{Global, IfNotExists, NodesArgs};
use crate::error::{CliError, Exit};
use crate::output::text::shell_word;
use crate::process::{program, uninterrupted};

/// Generate the keys, certificates and configuration files for a new cluster
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Creates one directory for each node, which you copy to that node's machine. It also creates
directories for the first client (including its key), for the operator certificate, and for the
certificate authority, whose key must not be stored on any node. Existing files are never
overwritten. docs/operations/deployment.md explains each step.

Access control is enabled by default; add principals with `quorate access`. If applications built
for an older release must connect without a key, use --open, and enable access control later with
`quorate access close`.

The cluster is hardened: every replica verifies the signature of each write and administrative
change, so a compromised node cannot forge one. Keep the directory `recovery` offline.

  quorate init --name ledger.example/prod --out cluster \\
    --node 1=ledger-1.example --node 2=ledger-2.example --node 3=ledger-3.example")]
pub(crate) struct Args {
    /// Cluster name, which is included in everything the cluster signs: a domain that you control, followed by a path
    #[arg(long, value_name = "NAME")]
    name: String,

    #[command(flatten)]
    nodes: NodesArgs,

    /// Disable access control, so that any client that can reach the cluster can read and write every ledger
    #[arg(long)]
    open: bool,

    /// Harden the cluster, which is the default
    #[arg(long)]
    hardened: bool,

    /// Output directory
    #[arg(long, value_name = "DIR")]
    out: PathBuf,

    #[command(flatten)]
    if_not_exists: IfNotExists,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let plan = Plan { open: args.open, ..args.nodes.plan(args.name.clone())? };
    if args.if_not_exists.is_set()
        && let Some(cluster) = find_existing(&plan, args)?
    {
        global.output().result("init", &Layout::of(&args.out, &plan, &cluster), summary)?;
        IfNotExists::report_unchanged(global.output(), format_args!("cluster {}", args.name));
        return Ok(Exit::Done);
    }
    // A second run would refuse a half-written directory.
    let cluster = uninterrupted(|| provision(&plan, &args.out, clock::now()))?
        .map_err(|error| CliError::usage(error, "`quorate init --help` shows an example"))?;
    let document = Layout::of(&args.out, &plan, &cluster);
    global.output().result("init", &document, |document| {
        format!("{}\n{}", summary(document), steps(document, &program()))
    })
}

fn find_existing(plan: &Plan, args: &Args) -> Result<Option<Cluster>, CliError> {
    existing::cluster(plan, &args.out).map_err(|difference| {
        let next = "give the options with which it was created, or choose another directory";
        IfNotExists::mismatch(format_args!("a cluster in {}", args.out.display()), difference, next)
    })
}

fn summary(Layout { name, cluster, out, .. }: &Layout) -> String {
    format!("cluster {name} ({cluster}) in {out}\n")
}

/// What to do with the files of a cluster that was made, for people.
#[cfg(feature = "server")]
pub(crate) fn next_steps(out: &Path, nodes: &NodesArgs, cluster: &Cluster) -> Result<String, CliError> {
    let plan = nodes.plan(cluster.origin.name().to_owned())?;
    Ok(steps(&Layout::of(out, &plan, cluster), &program()))
}

fn steps(made: &Layout, program: &str) -> String {
    let mut text = String::new();
    let mut line = |words: String| writeln!(text, "{words}").unwrap_or(());
    line("Each node's directory holds its secret keys. Copy it to that node's machine and start the node there:".to_owned());
    for node in &made.nodes {
        line(format!("  scp -rp {} {}", local_path(&node.folder), remote_home(&node.host)));
        line(format!("  {program} server --config node-{}/{CONFIG_FILE}        # on {}", node.id, node.host));
    }
    match &made.client_key {
        Some(key) => line(format!(
            "\nThe first client needs the client directory and these settings. Keep {key} secret: it grants read and write \
             access to every ledger. Lifting a refusal needs the operator certificate or the role notary."
        )),
        None => line(
            "\nClients need the client directory, which holds no secrets, and these settings. Any client that can reach the \
             cluster can read and write every ledger."
                .to_owned(),
        ),
    }
    line(format!("  export QUORATE_ENDPOINTS={}", shell_word(&made.endpoints.join(","))));
    line(format!("  export QUORATE_POLICY={}", shell_word(&made.operator.policies.join(","))));
    line(format!("  export QUORATE_CACERT={}", shell_word(&made.operator.cacert)));
    if made.out.contains(',') {
        line("  # QUORATE_POLICY treats commas as separators: rename the directory first".to_owned());
    }
    line(format!("  {program} put greeting hello"));
    line(format!(
        "\n{}/{OPERATOR} grants full access: use it to add and remove nodes (`{program} member --help`), and to give users \
         and applications their own keys (`{program} access --help`).",
        made.out
    ));
    line(format!("Keep {}/authority off the nodes: its key signs certificates for new ones.", made.out));
    if made.recovery.is_some() {
        line(format!(
            "The cluster is hardened. Move {}/{RECOVERY} to offline storage: if every administrator key is lost, only this \
             key can add another.",
            made.out
        ));
    }
    text
}

/// A path that scp takes neither for an option nor for one on another machine.
fn local_path(path: &str) -> String {
    let is_clear = !path.starts_with('-') && !path.split('/').next().unwrap_or_default().contains(':');
    shell_word(&if is_clear { path.to_owned() } else { format!("./{path}") })
}

/// The home directory on a machine, for scp.
fn remote_home(host: &str) -> String {
    shell_word(&if host.contains(':') { format!("[{host}]:") } else { format!("{host}:") })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::NodeSpec;

    #[test]
    fn what_is_printed_names_every_next_step() {
        let dir = tempfile::tempdir().unwrap();
        let nodes = ["1=a.example", "2=b.example", "3=c.example"]
            .map(|text| NodeSpec::parse(text).unwrap().plan(None));
        let plan = Plan {
            name: "ledger.example/prod".to_owned(),
            nodes: nodes.to_vec(),
            data_dir: "data".into(),
            settings: Default::default(),
            open: false,
        };
        let out = dir.path().join("cluster");
        let cluster = provision(&plan, &out, clock::now()).unwrap();
        let made = Layout::of(Path::new("cluster"), &plan, &cluster);
        let text = steps(&made, "quorate");
        for words in [
            "scp -rp cluster/node-2 b.example:",
            "quorate server --config node-2/quorate.toml",
            "QUORATE_ENDPOINTS=https://a.example:7400,https://b.example:7400,https://c.example:7400",
            "QUORATE_POLICY=cluster/client/default.policy,cluster/client/_system.policy",
        ] {
            assert!(text.contains(words), "{words} is not in:\n{text}");
        }
        for file in made
            .operator
            .policies
            .iter()
            .chain([&made.operator.cacert])
            .chain(&made.client_cert)
            .chain(&made.client_key)
            .chain(made.nodes.iter().map(|node| &node.config))
        {
            assert!(dir.path().join(file).is_file(), "{file} was not made");
        }
    }
    #[test]
    fn what_is_printed_can_be_pasted_whatever_the_folder_is_called() {
        for out in ["my cluster", "it's", "$HOME", "a;b & (c)"] {
            let made = Layout {
                out: out.into(),
                endpoints: vec!["https://[::1]:7400".into()],
                operator: quorate_config::layout::OperatorFiles::of(Path::new(out)),
                ..Layout::default()
            };
            let text = steps(&made, "quorate");
            let settings =
                text.lines().filter(|line| line.starts_with("  export ")).collect::<Vec<_>>().join("\n");
            let script = format!(
                "{settings}\nprintf '%s|' \"$QUORATE_ENDPOINTS\" \"$QUORATE_POLICY\" \"$QUORATE_CACERT\""
            );
            let ran = std::process::Command::new("sh").args(["-c", &script]).output().unwrap();
            let expected = format!(
                "{}|{}|{}|",
                made.endpoints[0],
                made.operator.policies.join(","),
                made.operator.cacert
            );
            assert_eq!(String::from_utf8_lossy(&ran.stdout), expected);
        }
    }

    #[test]
    fn scp_gets_paths_and_machines_it_understands() {
        assert_eq!(local_path("cluster/node-1"), "cluster/node-1");
        assert_eq!(local_path("a:b/node 1"), "'./a:b/node 1'");
        assert_eq!(local_path("/a:b/node-1"), "/a:b/node-1");
        assert_eq!((remote_home("a.example"), remote_home("::1")), ("a.example:".into(), "'[::1]:'".into()));
    }
}
