//! `quorate dev`: a cluster on this machine.

use std::fmt::Write as _;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};

use quorate_client::ClientBuilder;
use quorate_client::files::{create_directory, write_secret};
use quorate_config::layout::OperatorFiles;
use quorate_context::identity::identify;
use quorate_context::{contexts_file, default_dev_dir};
use quorate_dev::{
    DevNode, Ended, Event, Folder, NewCluster, Next, SIGSTORE, Supervisor, Written, context_of, write_context,
};
use quorate_gateway::{Config, Gateway, Limits, LogConfig, console};
use quorate_sigstore::{Log, SecretKey, Setup};
use serde::Serialize;

use crate::args::Global;
use crate::commands::gateway::log_config;
use crate::error::{CliError, Exit};
use crate::output::{Output, text};
use crate::process::{StopSignal, block_on, program};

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
                Event::Ended(ended) => output.warn(&describe_end(&ended, &program)),
                Event::Restarted { id, pid } => output.warn(&format!("node {id} is running again (pid {pid})")),
            },
            _ = stop.received() => return Ok(Exit::Done),
        }
    }
    Err(CliError::other(format!("no node is left; their logs are in {}", folder.path().display())))
}

#[derive(Debug, Serialize)]
struct DevGateway {
    url: String,
    sigstore_dir: String,
}

impl DevGateway {
    /// Serves until the process ends. It prefers the fourth port of node 1, so that its URL stays the same across restarts.
    async fn start(client: ClientBuilder, endpoints: &[String], folder: &Path) -> Result<Self, CliError> {
        let preferred =
            endpoints.first().and_then(|it| it.rsplit(':').next()?.parse::<u16>().ok()?.checked_add(3));
        let candidates =
            [preferred.unwrap_or(0), 0].map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
        let listen = TcpListener::bind(candidates.as_slice())
            .and_then(|it| it.local_addr())
            .map_err(CliError::other)?;
        let directory = folder.join(SIGSTORE);
        let key = directory.join(Setup::KEY);
        if !key.exists() {
            create_directory(&directory)?;
            write_secret(&key, SecretKey::generate_pem().map_err(CliError::other)?.as_bytes())?;
        }
        // Scripts rely on which ledgers a new cluster has, so the user creates the log. That reuses this key.
        let log = Some(LogConfig { required: false, ..log_config(Log::DEFAULT_LEDGER, &key)? });
        let config = Config {
            listen,
            tls: None,
            api: true,
            console: quorate_gateway::console::IS_BUILT,
            log,
            admission: None,
            hosts: Vec::new(),
            allow_origins: Vec::new(),
            limits: Limits::DEFAULT,
        };
        // Its warnings name endpoints, which scripts extract from the output of `dev`. Callers get their errors in the responses.
        let gateway = Gateway::bind(client, config, |_| ()).await?;
        let url = gateway.url();
        tokio::spawn(gateway.serve(std::future::pending()));
        Ok(Self { url, sigstore_dir: directory.display().to_string() })
    }

    fn examples(&self) -> String {
        let (url, directory) = (&self.url, text::shell_word(&self.sigstore_dir));
        format!(
            r"Through the gateway:

  curl {url}/v1/ledgers/default/keys/greeting
  quorate sigstore create --url {url} --out {directory}
  quorate sigstore allow me --key cosign.pub
  cosign sign-blob FILE --key cosign.key --bundle FILE.sigstore.json \
    --signing-config {directory}/signing_config.json \
    --trusted-root {directory}/trusted_root.json

"
        )
    }
}

/// The document `dev`.
#[derive(Debug, Serialize)]
struct Document {
    dir: String,
    /// The context that other commands can use; `null` if there is no place for one.
    context: Option<String>,
    /// What people are told about it.
    #[serde(skip)]
    about_context: String,
    endpoints: Vec<String>,
    #[serde(flatten)]
    operator: OperatorFiles,
    trust_dir: String,
    nodes: Vec<Node>,
    /// To be pasted into any other terminal.
    first_command: String,
    /// The address of the page for browsers; `null` if the program was built without it.
    console: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    gateway: Option<DevGateway>,
}

#[derive(Debug, Serialize)]
struct Node {
    id: String,
    pid: u32,
    endpoint: String,
    http: String,
    config: String,
    data_dir: String,
    log: String,
    /// Starts this node again after it was stopped.
    restart_command: String,
}

impl Document {
    fn new<'a>(dir: &Path, program: &str, nodes: impl Iterator<Item = (&'a DevNode, u32)>) -> Self {
        let nodes: Vec<Node> = nodes.map(|(node, pid)| describe(node, pid, program)).collect();
        Self {
            dir: dir.display().to_string(),
            context: None,
            about_context: "none: neither HOME nor QUORATE_CONFIG is set".to_owned(),
            endpoints: nodes.iter().map(|node| node.endpoint.clone()).collect(),
            operator: OperatorFiles::of(dir),
            trust_dir: dir.join("trust").display().to_string(),
            nodes,
            first_command: format!("{program} put greeting hello && {program} get greeting"),
            console: None,
            gateway: None,
        }
    }

    /// Tells how other commands find the cluster: by themselves, by the name of its context, or by variables.
    fn tell_context(&mut self, written: Option<Written>, program: &str) {
        let (put, get) = (format!("{program} put greeting hello"), format!("{program} get greeting"));
        match written {
            Some(Written { name, other_default: None }) => {
                self.about_context = format!("{name}, now the default");
                self.context = Some(name);
            }
            Some(Written { name, other_default: Some(other) }) => {
                self.about_context = format!(
                    "{name}; {other} is still the default. `export QUORATE_CONTEXT={name}` sets it for a terminal"
                );
                self.first_command = format!("{put} --context {name} && {get} --context {name}");
                self.context = Some(name);
            }
            None => {
                let (endpoints, policies) = (self.endpoints.join(","), self.operator.policies.join(","));
                let variables = [
                    ("ENDPOINTS", &endpoints),
                    ("POLICY", &policies),
                    ("CACERT", &self.operator.cacert),
                    ("TRUST_DIR", &self.trust_dir),
                ];
                let set = variables
                    .map(|(name, value)| format!("QUORATE_{name}={}", text::shell_word(value)))
                    .join(" ");
                self.first_command = format!("export {set}; {put} && {get}");
            }
        }
    }

    /// The same for people.
    fn text(&self) -> String {
        let mut text = format!("{} nodes are running, data in {}\n\n", self.nodes.len(), self.dir);
        for node in &self.nodes {
            let Node { id, pid, endpoint, http, .. } = node;
            writeln!(text, "  node {id}   {endpoint}   {http}   pid {pid}").unwrap_or(());
        }
        let policy = self.operator.policies.first().map_or("", String::as_str);
        write!(
            text,
            "\n  policy   {policy}\n  context  {context}\n  console  {console}\n\nIn another terminal:\n\n  \
             {command}\n\n{gateway}Ctrl-C stops the cluster; the same command resumes it.\n",
            gateway = self.gateway.as_ref().map(DevGateway::examples).unwrap_or_default(),
            console = self.console.as_deref().unwrap_or("none; `quorate console` says why"),
            context = self.about_context,
            command = self.first_command
        )
        .unwrap_or(());
        text
    }
}

fn describe(node: &DevNode, pid: u32, program: &str) -> Node {
    Node {
        id: node.id.to_string(),
        pid,
        endpoint: format!("https://{}", node.client),
        http: format!("http://{}", node.http),
        config: node.config.display().to_string(),
        data_dir: node.data_dir.display().to_string(),
        log: node.log.display().to_string(),
        restart_command: restart(node, program),
    }
}

fn restart(node: &DevNode, program: &str) -> String {
    format!("{program} server --config {}", text::shell_word(&node.config.display().to_string()))
}

/// What is reported about a node that has ended.
fn describe_end(ended: &Ended, program: &str) -> String {
    let Ended { node, pid, how, log_end, next } = ended;
    let mut text = format!("node {} (pid {pid}) has ended {how}", node.id);
    if !how.contains("signal") {
        write!(text, "; {} ends with:\n{log_end}", node.log.display()).unwrap_or(());
    }
    let by_hand = restart(node, program);
    match next {
        Next::RestartAfter(pause) => write!(text, "\nit is started again in {} s", pause.as_secs()),
        Next::StaysStopped => write!(text, "\nto start it again, in another terminal:\n  {by_hand}"),
        Next::GivenUp(times) => write!(
            text,
            "\nit died {times} times soon after its start and is not restarted any more; its log is {}; to start it again, in \
             another terminal:\n  {by_hand}",
            node.log.display()
        ),
    }
    .unwrap_or(());
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(id: u64) -> DevNode {
        let folder = format!("/d/node-{id}");
        DevNode {
            id,
            client: format!("127.0.0.1:74{id}0"),
            http: format!("127.0.0.1:74{id}2"),
            config: format!("{folder}/quorate.toml").into(),
            data_dir: format!("{folder}/data").into(),
            log: format!("{folder}/quorate.log").into(),
        }
    }

    #[test]
    fn the_document_keeps_its_fields_and_their_order() {
        let nodes = [node(1)];
        let mut report = Document::new(Path::new("/d"), "quorate", nodes.iter().map(|node| (node, 17)));
        report.tell_context(Some(Written { name: "dev".into(), other_default: None }), "quorate");
        let expected = r#"{
  "schema": 1,
  "kind": "dev",
  "dir": "/d",
  "context": "dev",
  "endpoints": [
    "https://127.0.0.1:7410"
  ],
  "policies": [
    "/d/client/default.policy",
    "/d/client/_system.policy"
  ],
  "cacert": "/d/client/authority.crt",
  "cert": "/d/operator/operator.crt",
  "cert_key": "/d/operator/operator.key",
  "trust_dir": "/d/trust",
  "nodes": [
    {
      "id": "1",
      "pid": 17,
      "endpoint": "https://127.0.0.1:7410",
      "http": "http://127.0.0.1:7412",
      "config": "/d/node-1/quorate.toml",
      "data_dir": "/d/node-1/data",
      "log": "/d/node-1/quorate.log",
      "restart_command": "quorate server --config /d/node-1/quorate.toml"
    }
  ],
  "first_command": "quorate put greeting hello && quorate get greeting",
  "console": null
}
"#;
        assert_eq!(crate::output::json::document("dev", &report).unwrap(), expected);
    }

    #[test]
    fn people_read_endpoints_pids_policy_and_a_first_command() {
        let nodes = [node(1), node(2)];
        let report = Document::new(Path::new("/d"), "quorate", nodes.iter().map(|node| (node, 17)));
        let text = report.text();
        for words in
            ["https://127.0.0.1:7420", "pid 17", "/d/client/default.policy", "\n  quorate put greeting hello"]
        {
            assert!(text.contains(words), "{words} is not in:\n{text}");
        }
    }

    #[test]
    fn the_first_command_finds_the_cluster() {
        let nodes = [node(1)];
        let told = |written: Option<(&str, Option<&str>)>| {
            let mut report = Document::new(Path::new("/d"), "quorate", nodes.iter().map(|node| (node, 17)));
            let written = written.map(|(name, other)| Written {
                name: name.to_owned(),
                other_default: other.map(str::to_owned),
            });
            report.tell_context(written, "quorate");
            report.text()
        };
        let by_default = told(Some(("dev", None)));
        assert!(
            by_default.contains("dev, now the default") && !by_default.contains("--context"),
            "{by_default}"
        );
        let by_name = told(Some(("dev-2", Some("prod"))));
        for words in ["prod is still the default", "quorate put greeting hello --context dev-2 &&"] {
            assert!(by_name.contains(words), "{by_name}");
        }
        let by_variables = told(None);
        for words in ["QUORATE_ENDPOINTS=https://127.0.0.1:7410 ", "QUORATE_TRUST_DIR=/d/trust; quorate put"]
        {
            assert!(by_variables.contains(words), "{by_variables}");
        }
    }

    #[test]
    fn a_death_comes_with_what_is_done_about_it() {
        let mut node = node(2);
        node.config = "/my data/quorate.toml".into();
        let told = |next| {
            let (how, log_end) = ("by signal 9".to_owned(), "x".to_owned());
            describe_end(&Ended { node: node.clone(), pid: 9, how, log_end, next }, "quorate")
        };
        let again = told(Next::RestartAfter(std::time::Duration::from_secs(4)));
        assert_eq!(again, "node 2 (pid 9) has ended by signal 9\nit is started again in 4 s");
        for next in [Next::StaysStopped, Next::GivenUp(6)] {
            assert!(
                told(next).ends_with("quorate server --config '/my data/quorate.toml'"),
                "{}",
                told(next)
            );
        }
        assert!(told(Next::GivenUp(6)).contains("died 6 times"));
    }
}
