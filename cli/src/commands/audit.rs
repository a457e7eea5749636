//! `quorate audit`: recomputes ledgers from their entries for as long as it runs, and reports what does not match.
//!
//! Contract: `quorate_audit` does the work; here are its command line, its files and its HTTP ports. Exit code 0 when it was
//! asked to stop, or with `--once` at the end of the log; 10, and a file in the evidence directory, when something does not
//! match.

use std::collections::BTreeMap;
use std::fs;
use std::future::Future;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use quorate_audit::{
    AuditError, Auditor, Bounds, FollowError, Followed, LogWitness, Options, Progress, SignatureCheck,
    Submissions, Submitted, Witness, check_values, follow,
};
use quorate_client::{Error, Ledger, LogIndex};
use quorate_core::name::LedgerName;
use quorate_core::policy::Policy;
use serde::Serialize;
use tokio::sync::mpsc;

use crate::args::{Global, parse_nonzero_duration};
use crate::error::{CliError, Exit};
use crate::files::{create_directory, write_atomically};
use crate::output::{Output, Table};
use crate::process::StopSignal;
use crate::session::{Session, online};
use crate::{evidence, policy_files};

mod http;
mod key;
mod witness;

pub(super) use http::metric_list;

/// Submissions of a ledger that wait for its audit, at most.
const SUBMISSIONS: usize = 64;

/// Recompute ledgers from their entries, and compare with what the nodes signed
#[derive(Debug, clap::Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "\
Follows the cluster until it is stopped. It computes both trees, revisions, request ids and block
times from the entries alone, and compares them with the checkpoint of each node, read over its own
connection. It verifies the signatures of authors who have a signing key. Its progress is kept in
--dir, so that it continues after a stop or a crash. If something does not match, it ends with exit
code 10 and writes a file to the evidence directory.

  quorate audit --dir /var/lib/quorate-audit --all-ledgers --listen 127.0.0.1:7490
  quorate audit --dir audit --once              recompute everything so far, then stop
  quorate audit --dir audit --once --values     read all values, too
  quorate audit key --dir audit --name auditor.example/one

With a key (`quorate audit key`), the auditor cosigns the checkpoints that it recomputed."
)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Option<Command>,

    /// Folder for the state of the audit
    #[arg(long, value_name = "DIR", required = true)]
    dir: Option<PathBuf>,

    /// Audit every ledger of the cluster, _system and _audit too, instead of --ledger
    #[arg(long)]
    all_ledgers: bool,

    /// Stop when everything that is certified was recomputed
    #[arg(long)]
    once: bool,

    /// Also read every value, and accept that one is missing only if it was erased
    #[arg(long)]
    values: bool,

    /// Serve /metrics, /readyz and, with a key, cosigned checkpoints over HTTP at this address
    #[arg(long, value_name = "IP:PORT")]
    listen: Option<SocketAddr>,

    /// Witness the logs of this policy: cosign checkpoints that are consistent with earlier ones, and for ledgers audited
    /// here also recomputed; may be repeated
    #[arg(long, value_name = "FILE", requires = "witness_listen")]
    witness_logs: Vec<PathBuf>,

    /// Serve POST /add-checkpoint (c2sp.org/tlog-witness) over HTTP at this address
    #[arg(long, value_name = "IP:PORT", requires = "witness_logs")]
    witness_listen: Option<SocketAddr>,

    /// How often to compare the nodes
    #[arg(long, value_name = "DURATION", default_value = "1s", value_parser = parse_nonzero_duration)]
    compare_every: Duration,

    /// Memory for the caches of each ledger, MiB
    #[arg(long, value_name = "MIB", default_value_t = 128, value_parser = clap::value_parser!(u32).range(16..=65_536))]
    cache: u32,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Make a key with which the audit cosigns what it recomputed, and print its public half
    Key(key::Args),
}

/// The document `audit`, at the end of `audit --once`.
#[derive(Debug, Serialize)]
struct Document {
    ledgers: Vec<Audited>,
}

#[derive(Debug, Serialize)]
struct Audited {
    ledger: String,
    size: String,
    log_root: String,
    /// How many signatures of authors this run verified; `null` if it could not check them.
    signatures: Option<String>,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    match &args.command {
        Some(Command::Key(args)) => key::run(global, args),
        None => online(global, async |session| audit(global, session, args).await),
    }
}

async fn audit(global: &Global, session: &Session, args: &Args) -> Result<Exit, CliError> {
    let mut stop = StopSignal::listen()?;
    let directory = args.dir.as_deref().unwrap_or(Path::new("."));
    create_directory(directory)?;
    let names = ledgers(global, session, args).await?;
    let logs = (!args.witness_logs.is_empty()).then(|| policy_files::load(&args.witness_logs)).transpose()?;
    let (output, signatures) = (session.output, &SignatureCheck::new(session.client.clone(), args.once));
    let (mut audits, mut all, mut audited) = (FuturesUnordered::new(), Vec::new(), BTreeMap::new());
    for name in names {
        let ledger = session.client.ledger(name.as_str());
        let auditor = open(&ledger, &name, directory, args).await?;
        let submissions = logs.clone().map(|logs| {
            let (sender, queue) = mpsc::channel(SUBMISSIONS);
            audited.insert(auditor.origin().to_owned(), sender);
            Submissions { logs, queue }
        });
        let options = Options {
            once: args.once,
            compare_every: args.compare_every,
            witness: key::load(directory)?.map(Witness::new),
            submissions,
        };
        session.output.hint(&format!("{name}: from log index {} on", auditor.next()));
        let progress = Arc::new(Progress::new());
        all.push((name.clone(), Arc::clone(&progress)));
        audits.push(async move {
            let following = follow(&ledger, auditor, options, &progress);
            let values = check_values_of(output, &ledger, directory, args);
            let signatures = check_signatures_of(output, &name, directory, signatures);
            let audited = tokio::try_join!(following, values, signatures);
            (name, audited)
        });
    }
    let witnessing = serve_witness(directory, args, logs, audited).await?;
    let (serving, mut witnessing) = (http::serve(args.listen, all).await?, std::pin::pin!(witnessing));
    let mut serving = std::pin::pin!(serving);
    let mut done = Vec::new();
    loop {
        tokio::select! {
            _ = stop.received() => return Ok(Exit::Done),
            () = &mut witnessing => return Err(CliError::other("the witness has stopped")),
            () = &mut serving => return Err(CliError::other("the HTTP server has stopped")),
            ended = audits.next() => match ended {
                Some((name, Ok((followed, (), signatures)))) => done.push(audited_ledger(&name, &followed, signatures)),
                Some((name, Err(error))) => return Err(failed(global, &name, error)),
                None => break,
            },
        }
    }
    done.sort_by(|a, b| a.ledger.cmp(&b.ledger));
    session.output.result("audit", &Document { ledgers: done }, table)
}

/// A file that says how far a ledger was checked. Without it the check begins anew, which costs only time.
struct Bookmark(PathBuf);

impl Bookmark {
    fn read(&self) -> LogIndex {
        LogIndex::new(fs::read_to_string(&self.0).ok().and_then(|text| text.trim().parse().ok()).unwrap_or(0))
    }

    fn write(&self, output: Output, next: LogIndex) {
        if let Err(error) = write_atomically(&self.0, format!("{next}\n").as_bytes()) {
            output.warn(&format!("how far the audit is cannot be kept: {}", error.full_message()));
        }
    }
}

/// Checks the values of a ledger, if that is asked for.
async fn check_values_of(
    output: Output,
    ledger: &Ledger,
    directory: &Path,
    args: &Args,
) -> Result<(), FollowError> {
    if !args.values {
        return Ok(());
    }
    let bookmark = Bookmark(directory.join(format!("{}.values", ledger.name())));
    check_values(ledger, bookmark.read(), args.once, |next| bookmark.write(output, next)).await
}

async fn check_signatures_of(
    output: Output,
    name: &LedgerName,
    directory: &Path,
    check: &SignatureCheck,
) -> Result<Option<u64>, FollowError> {
    let bookmark = Bookmark(directory.join(format!("{name}.signatures")));
    let hindered = |error: &Error| {
        output.warn(&format!("{name}: the signatures of authors cannot be checked now: {error}"))
    };
    check.run(name, bookmark.read(), |next| bookmark.write(output, next), hindered).await
}

fn audited_ledger(name: &LedgerName, followed: &Followed, signatures: Option<u64>) -> Audited {
    Audited {
        ledger: name.to_string(),
        size: followed.size.to_string(),
        log_root: followed.root.to_string(),
        signatures: signatures.map(|count| count.to_string()),
    }
}

/// Serves as a witness, if that is asked for; never ends by itself.
async fn serve_witness(
    directory: &Path,
    args: &Args,
    logs: Option<Policy>,
    audited: BTreeMap<String, mpsc::Sender<Submitted>>,
) -> Result<impl Future<Output = ()> + use<>, CliError> {
    let serving = match (logs, args.witness_listen) {
        (Some(logs), Some(listen)) => {
            let key = key::load(directory)?.ok_or_else(|| {
                CliError::usage("a witness needs a key, and there is none", "`quorate audit key` makes one")
            })?;
            let others = LogWitness::open(directory, key, logs).map_err(CliError::other)?;
            Some(witness::serve(listen, witness::Witnesses { others, audited }).await?)
        }
        _ => None,
    };
    Ok(async move {
        match serving {
            Some(serving) => serving.await,
            None => std::future::pending().await,
        }
    })
}

fn table(document: &Document) -> String {
    let mut table = Table::new(["LEDGER", "SIZE", "LOG ROOT", "SIGNATURES VERIFIED"]);
    for audited in &document.ledgers {
        table.row([
            &audited.ledger,
            &audited.size,
            &audited.log_root,
            audited.signatures.as_deref().unwrap_or("not checked"),
        ]);
    }
    format!("{table}everything follows from the entries, and every node shows the same\n")
}

async fn ledgers(global: &Global, session: &Session, args: &Args) -> Result<Vec<LedgerName>, CliError> {
    if !args.all_ledgers {
        return Ok(vec![global.ledger_name()?]);
    }
    let mut names = vec![LedgerName::system()];
    match session.client.ledger(LedgerName::AUDIT).policy().await {
        Ok(_) => names.push(LedgerName::audit()),
        Err(Error::NotFound { .. }) => {}
        Err(error) => return Err(error.into()),
    }
    for ledger in session.client.list_ledgers().await? {
        names.extend(LedgerName::new(&ledger.name).ok().filter(|name| !name.is_system()));
    }
    Ok(names)
}

async fn open(
    ledger: &Ledger,
    name: &LedgerName,
    directory: &Path,
    args: &Args,
) -> Result<Auditor, CliError> {
    let origin = origin_of(ledger, name).await?;
    let half = usize::try_from(args.cache).unwrap_or(usize::MAX).saturating_mul(1 << 19);
    let bounds = Bounds { store_cache: half, tree_cache: half };
    let path = directory.join(format!("{name}.audit"));
    let opened = tokio::task::spawn_blocking(move || Auditor::open(&path, &origin, bounds)).await;
    opened.map_err(CliError::other)?.map_err(CliError::other)
}

/// The origin of a ledger, from the policy by which its checkpoints are verified.
async fn origin_of(ledger: &Ledger, name: &LedgerName) -> Result<String, CliError> {
    let policy = ledger.policy().await?;
    let mut origins = policy.logs().iter().map(|log| log.key().name());
    let ending = format!("/{name}");
    let found = origins.find(|origin| origin.ends_with(&ending)).map(str::to_owned);
    found.ok_or_else(|| CliError::other(format!("the policy does not list the log of ledger {name}")))
}

/// Why an audit ended; what does not match is saved first.
fn failed(global: &Global, name: &LedgerName, error: FollowError) -> CliError {
    let (finding, note) = match error {
        FollowError::Client(error) => return error.into(),
        FollowError::Audit { source, note } => match *source {
            AuditError::Store(error) => return CliError::other(error),
            AuditError::Finding(finding) => (finding, note),
        },
    };
    let save = || -> Result<PathBuf, CliError> {
        let directory = evidence::directory(global, &global.settings()?)?;
        create_directory(directory.path())?;
        let path = directory.path().join(format!("audit-{name}-{}.json", finding.index));
        write_atomically(&path, finding.to_json(note.as_deref()).as_bytes())?;
        Ok(path)
    };
    let next = match save() {
        Ok(path) => format!(
            "the finding is saved in {}; stop relying on this cluster until it is explained, and keep its entries",
            path.display()
        ),
        Err(error) => format!("the finding cannot be saved: {}; keep this message", error.full_message()),
    };
    CliError::unverified(finding, next)
}
