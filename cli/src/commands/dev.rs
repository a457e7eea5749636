//! `quorate dev`: a cluster on this machine.
//!
//! Contract: real nodes, each a process with its own disk, keys, certificates and ports, started as
//! `quorate server --config` would start it on a server. They end with this process, however it ends: each holds the
//! end of a pipe. Data, keys and ports are kept, so that the next start continues; `--fresh` starts from nothing. A node
//! that dies is reported and restarted after a pause, as a supervisor would do: people want to see here what its death and its
//! return do to the cluster. A node that keeps dying soon after its start is given up; one that was asked to stop stays
//! stopped.
//!
//! ```text
//! DIR/dev.lock     held while the cluster runs: one `quorate dev` per folder
//! DIR/authority/   DIR/client/   DIR/node-N/    as `quorate init` makes them
//! DIR/node-N/quorate.log                        the log of the node
//! DIR/dev-log/     the key and the client files of the Sigstore log
//! DIR/trust/       the trust store of the context `dev`
//! ```

use std::path::{Path, PathBuf};

use quorate_client::ClientBuilder;
use quorate_context::identity::identify;
use quorate_context::{Context, Contexts, contexts_file, default_dev_dir};

use crate::args::Global;
use crate::error::{CliError, Exit};
use crate::output::Output;
use crate::process::{StopSignal, block_on, program};

mod folder;
mod gateway;
mod node;
mod ports;
mod report;
mod supervisor;

use folder::{Folder, NewCluster};
use gateway::DevGateway;
use report::{Document, Written};
use supervisor::{Event, Supervisor};

/// The context that is written; with a number after it if that name is taken.
const CONTEXT: &str = "dev";

/// Run a development cluster on this machine
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Starts three nodes as separate processes, each with its own data directory, keys and ports, and with
TLS enabled. Commands in other terminals connect through the dev context, which becomes the default
unless another cluster's context already is. A gateway on the loopback address serves the JSON API and
a transparency log for cosign.

Press Ctrl-C to stop the cluster, and run the same command to resume it. A node that crashes is
restarted after a short delay. A node that is shut down gracefully (`kill PID`) stays stopped.

  quorate dev
  quorate dev --dir /tmp/try --fresh     # starts from scratch in another directory")]
pub(crate) struct Args {
    /// Number of nodes in a new cluster [default: 3]
    #[arg(long, value_name = "N")]
    nodes: Option<u16>,

    /// Directory for keys and data [default: ~/.local/share/quorate/dev]
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,

    /// Delete the existing cluster in the directory, including its data and keys, and create a new one
    #[arg(long)]
    fresh: bool,

    /// Harden a new cluster, so that writes and administrative changes must be signed, as in production
    #[arg(long)]
    hardened: bool,

    /// First port of a new cluster; node N uses three ports starting at PORT + 10 × (N − 1). With 0, free ports are chosen
    #[arg(long, value_name = "PORT", default_value_t = 0)]
    base_port: u16,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let dir = args.dir.clone().map_or_else(default_dev_dir, Ok)?;
    let mut folder = Folder::lock(&dir)?;
    if args.fresh {
        folder.clear()?;
    }
    let nodes =
        folder.nodes(NewCluster { nodes: args.nodes, base_port: args.base_port, hardened: args.hardened })?;
    let executable = std::env::current_exe()
        .map_err(|error| CliError::other(format!("cannot find the path of this binary: {error}")))?;
    block_on(async {
        let mut stop = StopSignal::listen()?.or_terminal_closes()?;
        let mut nodes = Supervisor::start(&executable, nodes)?;
        let ended = watch(&mut nodes, &folder, &mut stop, global.output()).await;
        global.output().hint("stopping");
        for problem in nodes.stop().await {
            global.output().warn(&problem);
        }
        ended
    })
}

/// From the start of the nodes until they are to be stopped.
async fn watch(
    nodes: &mut Supervisor,
    folder: &Folder,
    stop: &mut StopSignal,
    output: Output,
) -> Result<Exit, CliError> {
    let program = program();
    let faults = tokio::select! {
        ready = nodes.ready() => ready?,
        _ = stop.received() => return Ok(Exit::Done),
    };
    for fault in faults {
        output.warn(&fault);
    }
    let mut document = Document::new(folder.path(), CONTEXT, &program, nodes.running());
    // Without a home there is no place for a context, and the cluster is reached by variables.
    let written =
        contexts_file().ok().map(|path| write_context(&path, folder.path(), &document)).transpose()?;
    document.tell_context(written, &program);
    // The cluster is of use without the gateway and the console.
    let gateway =
        async { DevGateway::start(operator_client(&document)?, &document.endpoints, folder.path()).await };
    document.gateway = gateway.await.inspect_err(|error| output.warn(&format!("no gateway: {error}"))).ok();
    if quorate_gateway::console::IS_BUILT {
        let served = serve_console(&document).await;
        document.console = served.inspect_err(|error| output.warn(&format!("no console: {error}"))).ok();
    }
    output.result("dev", &document, Document::text)?;
    while !nodes.all_gone() {
        tokio::select! {
            event = nodes.event() => match event? {
                Event::Ended(ended) => output.warn(&report::ended(&ended, &program)),
                Event::Restarted { id, pid } => output.warn(&format!("node {id} is running again (pid {pid})")),
            },
            _ = stop.received() => return Ok(Exit::Done),
        }
    }
    Err(CliError::other(format!("no node is left; their logs are in {}", folder.path().display())))
}

/// Serves the page with the operator's rights, which the context has too. Gives its address.
async fn serve_console(document: &Document) -> Result<String, CliError> {
    Ok(quorate_gateway::console::serve_for_user(operator_client(document)?, 0, None).await?)
}

fn operator_client(document: &Document) -> Result<ClientBuilder, CliError> {
    let context = operator_context(document);
    Ok(identify(context.anonymous_builder()?, &context, |_, _| {})?)
}

fn operator_context(document: &Document) -> Context {
    Context {
        endpoints: document.endpoints.clone(),
        policy: document.policies.iter().map(PathBuf::from).collect(),
        cacert: Some(document.cacert.clone().into()),
        cert: Some(document.cert.clone().into()),
        cert_key: Some(document.cert_key.clone().into()),
        trust_dir: Some(document.trust_dir.clone().into()),
        ..Context::default()
    }
}

/// Writes the context of the cluster in the folder. It becomes the default, so that commands need no flags, unless the default is
/// another cluster: a chosen one, or one of `quorate dev` that runs.
fn write_context(path: &Path, folder: &Path, document: &Document) -> Result<Written, CliError> {
    let mut contexts = Contexts::load(path)?;
    let name = context_name(&contexts, folder);
    let of_same_cluster = contexts.contexts.get(&name).filter(|known| folder_of(known) == Some(folder));
    let context = Context {
        api_key_file: of_same_cluster.and_then(|known| known.api_key_file.clone()),
        ..operator_context(document)
    };
    let known = &contexts.contexts;
    let kept =
        contexts.default.take().filter(|default| known.get(default).is_some_and(|old| !is_stopped(old)));
    contexts.contexts.insert(name.clone(), context);
    contexts.default = Some(kept.unwrap_or_else(|| name.clone()));
    contexts.save(path)?;
    let other_default = contexts.default.filter(|default| *default != name);
    Ok(Written { name, other_default })
}

/// The name that the folder's cluster has already, or the first one that is free.
fn context_name(contexts: &Contexts, folder: &Path) -> String {
    let own = contexts.contexts.iter().find(|(_, context)| folder_of(context) == Some(folder));
    if let Some((name, _)) = own {
        return name.clone();
    }
    let numbered = (2_u32..).map(|number| format!("{CONTEXT}-{number}"));
    let mut names = std::iter::once(CONTEXT.to_owned()).chain(numbered);
    let free = names.find(|name| contexts.contexts.get(name).is_none_or(is_stopped));
    free.unwrap_or_else(|| CONTEXT.to_owned())
}

/// The folder of the cluster, if `quorate dev` has written this context.
fn folder_of(context: &Context) -> Option<&Path> {
    let folder = context.trust_dir.as_deref()?.parent()?;
    let is_ours = context.cacert.as_deref() == Some(&folder.join("client/authority.crt"))
        && context.cert.as_deref() == Some(&folder.join("operator/operator.crt"));
    is_ours.then_some(folder)
}

/// Whether the context is of a cluster of `quorate dev` that does not run.
fn is_stopped(context: &Context) -> bool {
    folder_of(context).is_some_and(|folder| !folder::is_in_use(folder))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Writes the context of the cluster in a folder.
    fn written(path: &Path, folder: &Path) -> (String, Option<String>) {
        let document = Document::new(folder, CONTEXT, "quorate", std::iter::empty());
        let Written { name, other_default } = write_context(path, folder, &document).unwrap();
        (name, other_default)
    }

    #[test]
    fn the_context_becomes_the_default_if_there_is_none() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("contexts.toml");
        assert_eq!(written(&path, Path::new("/d")), ("dev".to_owned(), None));
        let contexts = Contexts::load(&path).unwrap();
        assert_eq!(contexts.default.as_deref(), Some("dev"));
        assert_eq!(
            contexts.contexts["dev"].policy,
            [PathBuf::from("/d/client/default.policy"), "/d/client/_system.policy".into()]
        );
    }

    #[test]
    fn a_default_that_was_chosen_stays_and_so_do_other_contexts() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("contexts.toml");
        let mut contexts = Contexts::default();
        contexts.contexts.insert("prod".to_owned(), Context::default());
        contexts.contexts.insert("dev".to_owned(), Context::default());
        contexts.set_default("prod").unwrap();
        contexts.save(&path).unwrap();
        assert_eq!(written(&path, Path::new("/d")), ("dev-2".to_owned(), Some("prod".to_owned())));
        let contexts = Contexts::load(&path).unwrap();
        assert_eq!(contexts.default.as_deref(), Some("prod"));
        assert_eq!(contexts.contexts.len(), 3);
        assert_eq!(contexts.contexts["dev"], Context::default(), "it is somebody's own");
    }

    #[test]
    fn a_cluster_takes_the_place_of_a_stopped_one_only() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("contexts.toml");
        let [first, second] = ["first", "second"].map(|name| Folder::lock(&dir.path().join(name)).unwrap());
        assert_eq!(written(&path, first.path()), ("dev".to_owned(), None));
        let beside = ("dev-2".to_owned(), Some("dev".to_owned()));
        assert_eq!(written(&path, second.path()), beside);
        assert_eq!(written(&path, first.path()), ("dev".to_owned(), None), "started again");
        drop(first);
        assert_eq!(written(&path, second.path()), ("dev-2".to_owned(), None));
        assert_eq!(written(&path, Path::new("/third")), ("dev".to_owned(), Some("dev-2".to_owned())));
    }
}
