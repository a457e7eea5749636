//! `quorate audit`: recomputes ledgers from their entries for as long as it runs, and reports what does not match.
//!
//! Contract: `quorate_audit` does the work; here are its command line and its output. Exit code 0 when it was
//! asked to stop, or with `--once` at the end of the log; 10, and a file in the evidence directory, when something does not
//! match.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use futures::future::Either;
use quorate_audit::{
    AuditError, AuditedLedger, Bounds, Event, FollowError, Service, ServiceConfig, ServiceError,
    SigstoreConfig, Succession, SuccessionError, WitnessConfig, all_ledgers, carry_over, ensure_witness_key,
    trail_ledgers,
};
use quorate_client::files::{create_directory, write_atomically};
use quorate_context::policy_files;
use quorate_core::name::{ClusterOrigin, LedgerName};
use serde::Serialize;

use crate::args::{ArchiveArgs, Global, parse_nonzero_duration};
use crate::error::{CliError, Exit};
use crate::evidence;
use crate::output::{Output, Table, json};
use crate::process::StopSignal;
use crate::session::{Session, online, reading};

/// Recompute ledgers from their entries, and compare them with what the nodes signed
#[derive(Debug, clap::Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "\
The auditor follows the cluster until it is stopped. It recomputes both Merkle trees, revisions,
request IDs and block times from the entries alone, and compares them with each node's checkpoint,
which it reads over a separate connection. It also verifies the signatures of authors and
administrators, and the attestations of logins. Progress is saved in --dir, so the audit resumes
after a stop or a crash. On a mismatch, the auditor writes a file to the evidence directory and
exits with code 10. After a restore, restart it with the new policy: it continues if the restored
cluster has everything that it audited, and otherwise names the lost entries.

While signatures cannot be checked, or part of a dropped ledger is not audited, the auditor is not
ready, and --once exits with code 1.

  quorate audit --dir /var/lib/quorate-audit --all-ledgers --listen 127.0.0.1:7490
  quorate audit --dir audit --once              # recompute everything so far, then stop
  quorate audit --dir audit --once --values     # read all values, too
  quorate audit key --dir audit --name auditor.example/one

If the auditor has a key (see `quorate audit key`), it cosigns the checkpoints that it has
recomputed."
)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Option<Command>,

    /// Directory for the auditor's state
    #[arg(long, value_name = "DIR", required = true)]
    dir: Option<PathBuf>,

    /// Audit every ledger in the cluster, including _system, _audit and those created later, instead of --ledger
    #[arg(long)]
    all_ledgers: bool,

    /// Exit once everything certified so far has been recomputed
    #[arg(long)]
    once: bool,

    /// Also read every value, and accept a missing value only if it was erased
    #[arg(long)]
    values: bool,

    /// Do not verify the signatures of authors and administrators, which needs the policy of _system and the right to read it
    #[arg(long)]
    no_signature_check: bool,

    /// Also audit this ledger, and rebuild the tree and search index of its Sigstore log; needs the role reader
    #[arg(long, value_name = "LEDGER", value_parser = LedgerName::new)]
    sigstore_log: Option<LedgerName>,

    /// Check that the checkpoints served at this log URL are in the ledger; may be repeated
    #[arg(long, value_name = "URL", requires = "sigstore_log")]
    sigstore_url: Vec<reqwest::Url>,

    /// Serve /metrics, /readyz and, if the auditor has a key, cosigned checkpoints over HTTP at this address
    #[arg(long, value_name = "IP:PORT")]
    listen: Option<SocketAddr>,

    /// Serve the names, sizes and checkpoints of private ledgers too, to anyone who reaches --listen
    #[arg(long, requires = "listen")]
    show_private_ledgers: bool,

    /// Act as a witness for the logs in this policy: cosign checkpoints that are consistent with earlier ones and, for ledgers
    /// audited here, have been recomputed; may be repeated
    #[arg(long, value_name = "FILE", requires = "witness_listen")]
    witness_logs: Vec<PathBuf>,

    /// Serve POST /add-checkpoint (c2sp.org/tlog-witness) over HTTP at this address
    #[arg(long, value_name = "IP:PORT", requires = "witness_logs")]
    witness_listen: Option<SocketAddr>,

    /// Recompute what is missing of dropped ledgers from their archives
    #[arg(long)]
    read_archives: bool,

    /// Accept that ledgers were dropped before they were audited to their end
    #[arg(long, conflicts_with = "read_archives")]
    allow_dropped: bool,

    /// Audit a ledger from its beginning if the present cluster lacks entries that were audited in this earlier one; may be repeated
    #[arg(long, value_name = "CLUSTER", value_parser = ClusterOrigin::parse)]
    accept_loss: Vec<ClusterOrigin>,

    /// Interval between comparisons of the nodes
    #[arg(long = "interval", value_name = "DURATION", default_value = "1s", value_parser = parse_nonzero_duration)]
    compare_every: Duration,

    /// Cache size for each ledger, in MiB
    #[arg(long, value_name = "MIB", default_value_t = 128, value_parser = clap::value_parser!(u32).range(16..=65_536))]
    cache: u32,

    #[command(flatten)]
    archive: ArchiveArgs,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Generate the key with which the auditor cosigns checkpoints, and print its public key
    Key(KeyArgs),
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    match &args.command {
        Some(Command::Key(args)) => ensure_key(global, args),
        None if args.read_archives => {
            reading(global, &args.archive, async |session| audit(global, session, args).await)
        }
        None if args.archive.is_given() => Err(CliError::usage(
            "--archive and --identity have no effect without --read-archives",
            "add --read-archives",
        )),
        None => online(global, async |session| audit(global, session, args).await),
    }
}

async fn audit(global: &Global, session: &Session, args: &Args) -> Result<Exit, CliError> {
    let mut stop = StopSignal::listen()?;
    let trail = (!args.all_ledgers && !global.single_ledger).then(|| global.ledger_name()).transpose()?;
    let mut lookup = Ok(());
    let mut ledgers = match &trail {
        // A lying node can make this fail, and only the audit of the first ledger would then gather the evidence against it.
        Some(trail) => trail_ledgers(&session.client, trail).await.unwrap_or_else(|error| {
            lookup = Err(error);
            vec![trail.clone()]
        }),
        None if args.all_ledgers => all_ledgers(&session.client).await?,
        None => vec![global.ledger_name()?],
    };
    let sigstore = args
        .sigstore_log
        .clone()
        .map(|ledger| SigstoreConfig { ledger, gateways: args.sigstore_url.clone() });
    ledgers.extend(args.sigstore_log.clone().filter(|ledger| !ledgers.contains(ledger)));
    let witness = match args.witness_listen {
        Some(listen) => Some(WitnessConfig { listen, logs: policy_files::load(&args.witness_logs)? }),
        None => None,
    };
    let half = usize::try_from(args.cache).unwrap_or(usize::MAX).saturating_mul(1 << 19);
    let config = ServiceConfig {
        directory: args.dir.clone().unwrap_or_else(|| ".".into()),
        ledgers,
        new_ledgers: args.all_ledgers,
        trail,
        signatures: !args.no_signature_check,
        allow_dropped: args.allow_dropped,
        once: args.once,
        values: args.values,
        compare_every: args.compare_every,
        bounds: Bounds { store_cache: half, tree_cache: half },
        witness,
        sigstore,
    };
    let has_labels = args.listen.is_some() && !args.show_private_ledgers;
    let report = |event: Event<'_>| show(session.output, event, has_labels);
    if !args.accept_loss.is_empty() {
        let steps = carry_over(&session.client, &config.directory, &config.ledgers, &args.accept_loss).await;
        let steps = steps.map_err(|error| stopped(global, error.into()))?;
        if !steps.iter().any(|step| matches!(step, Succession::SetAside { .. })) {
            session.output.hint("--accept-loss had no effect, because no audited entries are missing");
        }
        steps.iter().for_each(|step| report(Event::CarriedOver(step)));
    }
    let service =
        Service::open(&session.client, config, report).await.map_err(|error| stopped(global, error))?;
    let serving = match args.listen {
        Some(address) => Either::Left(
            quorate_audit::http::serve(address, service.overview(), args.show_private_ledgers)
                .await
                .map_err(CliError::other)?,
        ),
        None => Either::Right(std::future::pending()),
    };
    let done = tokio::select! {
        signal = stop.received() => return match args.once {
            true => Err(CliError::other(format!("interrupted by {signal}"))),
            false => Ok(Exit::Done),
        },
        () = serving => return Err(CliError::other("the HTTP server has stopped")),
        done = service.run(report) => done.map_err(|error| stopped(global, error))?,
    };
    session.output.result("audit", &json::field("ledgers", &done), |_| table(&done))?;
    lookup?;
    require_complete(args, &done)
}

fn require_complete(args: &Args, done: &[AuditedLedger]) -> Result<Exit, CliError> {
    if let Some(unchecked) = done.iter().find(|it| it.signatures.is_none() && !args.no_signature_check) {
        return Err(CliError::failed(
            format!("the audit is incomplete: the signatures in {} could not be checked", unchecked.name),
            "give the cluster's _system.policy too, and a key with the role auditor; --no-signature-check audits without them",
        ));
    }
    match done.iter().find(|it| it.unaudited_from.is_some() && !args.allow_dropped) {
        Some(partial) => Err(CliError::failed(
            format!("the audit is incomplete: {} was dropped before it was audited to its end", partial.name),
            "--read-archives audits the rest; if the archive is gone, --allow-dropped accepts that",
        )),
        None => Ok(Exit::Done),
    }
}

fn show(output: Output, event: Event<'_>, has_labels: bool) {
    match event {
        Event::CarriedOver(Succession::Continued { from, next }) => output.hint(&format!(
            "{}: this cluster was restored from {}, and has all that was audited there, up to size {next}",
            from.ledger(),
            from.cluster()
        )),
        Event::CarriedOver(Succession::SetAside { from, file, loss }) => {
            let why = loss.as_ref().map_or_else(|| format!("this cluster does not continue {from}"), ToString::to_string);
            output.warn(&format!("{why}; the earlier audit was moved to {}", file.display()));
        }
        Event::Opened { ledger, next, label } if has_labels && !ledger.is_system() => {
            output.hint(&format!("{ledger}: from log index {next} on; unless it is public, its metrics are labelled {label}"));
        }
        Event::Opened { ledger, next, .. } => output.hint(&format!("{ledger}: from log index {next} on")),
        Event::LedgersUnlisted(error) => output.warn(&format!("new ledgers cannot be found: {error}; retrying")),
        Event::Dropped { ledger, size, audited } if audited == size => {
            output.hint(&format!("{ledger}: dropped at size {size}, with the root that was recomputed"));
        }
        Event::Dropped { ledger, size, audited } => output.warn(&format!(
            "{ledger}: dropped at size {size}, but audited only up to size {audited}; --read-archives audits the rest"
        )),
        Event::Stalled { ledger, problem } => output.warn(&format!("{ledger}: {problem}; retrying")),
        Event::GatewayUnchecked(error) => output.warn(&error.to_string()),
        Event::ProgressNotSaved(error) => output.warn(&format!("cannot save the audit's progress: {error}")),
        Event::SignaturesUnchecked { ledger, error } => {
            output.warn(&format!("{ledger}: the signatures of authors cannot be checked now: {error}"));
        }
    }
}

fn stopped(global: &Global, error: ServiceError) -> CliError {
    match error {
        ServiceError::Ledger { name, source } => failed(global, &name, *source),
        ServiceError::Succession(SuccessionError::Forked { name, finding }) => {
            failed(global, &name, AuditError::from(finding).into())
        }
        error => error.into(),
    }
}

fn table(ledgers: &[AuditedLedger]) -> String {
    let mut table = Table::new(["LEDGER", "SIZE", "LOG ROOT", "SIGNATURES VERIFIED"]);
    for audited in ledgers {
        table.row([
            audited.name.as_str(),
            &audited.followed.size.to_string(),
            &audited.followed.root.to_string(),
            &audited.signatures.map_or_else(|| "not checked".to_owned(), |count| count.to_string()),
        ]);
    }
    let notes = ledgers.iter().filter_map(|audited| {
        let size = audited.unaudited_from?;
        Some(format!("{} was dropped, and is not audited beyond size {size}\n", audited.name))
    });
    let notes: String = notes.collect();
    let conclusion = match notes.is_empty() && ledgers.iter().all(|it| it.signatures.is_some()) {
        true => "all checkpoints match the recomputed entries, and all nodes agree",
        false => "the audit is partial; what it checked matches",
    };
    format!("{table}{conclusion}\n{notes}")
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
        // The audit of any ledger also checks `_system`.
        let name = if finding.ledger == LedgerName::SYSTEM { LedgerName::SYSTEM } else { name.as_str() };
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

#[derive(Debug, clap::Args)]
struct KeyArgs {
    /// Directory for the auditor's state
    #[arg(long, value_name = "DIR")]
    dir: PathBuf,

    /// Name of the witness, such as auditor.example/one
    #[arg(long, value_name = "NAME")]
    name: String,
}

/// The document `witness_key`.
#[derive(Debug, Serialize)]
struct Document {
    name: String,
    vkey: String,
}

/// Makes a key, or shows the one that is there.
fn ensure_key(global: &Global, args: &KeyArgs) -> Result<Exit, CliError> {
    let key = ensure_witness_key(&args.dir, &args.name)?;
    let document = Document { name: args.name.clone(), vkey: key.verifier().to_string() };
    global.output().result("witness_key", &document, |key| format!("{}\n", key.vkey))?;
    global.output().hint("add it to policies as: witness NAME VKEY");
    Ok(Exit::Done)
}
