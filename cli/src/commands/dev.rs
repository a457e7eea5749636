//! `quorate dev`: a cluster on this machine.

use std::path::PathBuf;

use quorate_context::identity::identify;
use quorate_context::{contexts_file, default_dev_dir};
use quorate_dev::{Event, Folder, NewCluster, Supervisor, context_of, write_context};
use quorate_gateway::console;

use crate::args::Global;
use crate::error::{CliError, Exit};
use crate::output::Output;
use crate::process::{StopSignal, block_on, program};

mod gateway;
mod report;

use gateway::DevGateway;
use report::Document;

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
        global.output().warn_all(nodes.stop().await);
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
    output.warn_all(faults);
    let mut document = Document::new(folder.path(), &program, nodes.running());
    let context = context_of(folder.path(), document.endpoints.clone());
    // Without a home there is no place for a context, and the cluster is reached by variables.
    let written = contexts_file().ok().map(|path| write_context(&path, folder.path(), context.clone()));
    document.tell_context(written.transpose()?, &program);
    let operator = identify(context.anonymous_builder()?, &context, |_, _| {})?;
    // The cluster is of use without the gateway and the console.
    let gateway = DevGateway::start(operator.clone(), &document.endpoints, folder.path()).await;
    document.gateway = gateway.inspect_err(|error| output.warn(&format!("no gateway: {error}"))).ok();
    if console::IS_BUILT {
        let served = console::serve_for_user(operator, 0, None).await;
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
