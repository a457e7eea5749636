//! `quorate sigstore`: creates a transparency log, manages its signers, and searches it.

mod signers;

use std::path::PathBuf;

use quorate_client::Micros;
use quorate_client::files::read_text;
use quorate_sigstore::{
    Consequences, Error, Log, LoggedEntry, Rotation, Search, Setup, SignerRegistry, Standing,
};
use serde::Serialize;
use serde_json::json;

use crate::args::{Global, LogArgs, SignerArgs, TimeRangeArgs, in_file, parse_since};
use crate::error::{CliError, Exit};
use crate::output::{Output, Table, json, sigstore, text};
use crate::session::{Session, online};

/// Manage Sigstore signers, and a transparency log for cosign
#[derive(Debug, clap::Args)]
#[command(after_help = "\
The log is stored in a ledger of its own, which --log selects, and `quorate gateway` serves it as a
Rekor v2 log. It accepts entries only from registered signers. To verify only what others have signed
with their own Sigstore instance, use `allow --trusted-root`, which needs no log.

  quorate sigstore create --url https://log.example.org --out sigstore/
  quorate sigstore allow release --key cosign.pub
  quorate sigstore search release.tar.gz
  quorate sigstore signers
  quorate sigstore untrust --key release --since 2026-12-01
  quorate sigstore retrust --key release
  quorate sigstore remove release
  quorate sigstore check checkpoint.txt
  quorate sigstore rotate-log --out sigstore/")]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Command,

    #[command(flatten)]
    log: LogArgs,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    Create(CreateArgs),
    RotateLog(RotateLogArgs),
    Allow(signers::AllowArgs),
    Rotate(signers::RotateArgs),
    UpdateRoot(signers::UpdateRootArgs),
    /// List the registered and the untrusted signers, and the trusted roots
    Signers,
    /// Remove a signer with all its keys; its signatures no longer authenticate anything
    Remove {
        /// The name that was given to `allow`
        name: String,
    },
    Untrust(UntrustArgs),
    /// Lift the untrust of a key or identity
    Retrust(SignerArgs),
    Search(SearchArgs),
    /// Check that a checkpoint signed with the log key is in the ledger
    Check(CheckArgs),
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    online(global, async |session| {
        let output = session.output;
        let log = args.log.open(&session.client);
        let registry = args.log.registry(&session.client);
        match &args.command {
            Command::Create(options) => create(session, args.log.ledger(), options).await,
            Command::RotateLog(rotate) => rotate_log(session, args.log.ledger(), rotate).await,
            Command::Allow(allow) => signers::allow(session, &args.log, allow).await,
            Command::Rotate(args) => signers::rotate(&registry.await?, args, output).await,
            Command::UpdateRoot(args) => signers::update_root(&registry.await?, args, output).await,
            Command::Signers => signers::show(&registry.await?.signers().await?, output),
            Command::Remove { name } => {
                signers::show(&registry.await?.change_signers(|it| it.remove(name)).await?, output)
            }
            Command::Untrust(args) => untrust(session, &registry.await?, args).await,
            Command::Retrust(args) => signers::retrust(&registry.await?, args, output).await,
            Command::Search(args) => search(&log.await?, args, output).await,
            Command::Check(args) => check(&log.await?, args, output).await,
        }
    })
}

/// Create a log, and write its key and the two files that configure cosign
#[derive(Debug, clap::Args)]
#[command(after_help = "\
If the log already exists, only trusted_root.json and signing_config.json are written again.

For keyless signing, pass the files that describe your Fulcio and timestamp authority.
`cosign trusted-root create` and `cosign signing-config create` write them.")]
struct CreateArgs {
    /// URL at which cosign reaches the gateways; only `rotate-log` can change its host name
    #[arg(long)]
    url: String,

    #[command(flatten)]
    files: FileArgs,
}

/// Close the log's key and start a successor with a new one, as is required after a restore
#[derive(Debug, clap::Args)]
#[command(after_help = "\
The successor continues the same tree, with the same signers and untrusts, and earlier bundles stay
valid. The old private key is not needed. If the command is interrupted, repeat it.

Gateways refuse entries until they have the new log.key, which they load without a restart. Signers
and verifiers need the new trusted_root.json.")]
struct RotateLogArgs {
    /// New URL at which cosign reaches the gateways [default: the current one]
    #[arg(long)]
    url: Option<String>,

    #[command(flatten)]
    files: FileArgs,
}

#[derive(Debug, clap::Args)]
struct FileArgs {
    /// Directory for log.key, trusted_root.json and signing_config.json
    #[arg(long, value_name = "DIR")]
    out: PathBuf,

    /// Include the authorities and logs of this trusted root
    #[arg(long, value_name = "FILE")]
    trusted_root: Option<PathBuf>,

    /// Include the services of this signing configuration, except for its logs
    #[arg(long, value_name = "FILE")]
    signing_config: Option<PathBuf>,
}

/// The document `sigstore_log`.
#[derive(Debug, Serialize)]
struct Document {
    ledger: String,
    verifier_key: String,
    key_file: Option<String>,
    trusted_root: String,
    signing_config: String,
    closed: Vec<Closed>,
}

#[derive(Debug, Serialize)]
struct Closed {
    verifier_key: String,
    url: String,
    size: String,
}

async fn create(session: &Session, ledger: &str, args: &CreateArgs) -> Result<Exit, CliError> {
    let setup = Setup {
        url: args.url.clone(),
        directory: args.files.out.clone(),
        trusted_root: args.files.trusted_root.clone(),
        signing_config: args.files.signing_config.clone(),
    };
    let log = setup.run(&session.client, ledger).await?;
    show(session, ledger, &log, &args.files)?;
    if log.is_inherited().await? {
        session.output.warn(&Error::Inherited(ledger.to_owned()).to_string());
    } else {
        session.output.hint(
            "next: `quorate sigstore allow NAME --key cosign.pub`, and `quorate gateway --sigstore-key FILE`",
        );
    }
    Ok(Exit::Done)
}

async fn rotate_log(session: &Session, ledger: &str, args: &RotateLogArgs) -> Result<Exit, CliError> {
    let rotation = Rotation {
        url: args.url.clone(),
        directory: args.files.out.clone(),
        trusted_root: args.files.trusted_root.clone(),
        signing_config: args.files.signing_config.clone(),
    };
    let rotated = rotation.run(&session.client, ledger).await?;
    show(session, ledger, &rotated.log, &args.files)?;
    if rotated.was_resumed {
        session.output.warn("this finished an interrupted rotation, and did not start another");
    }
    if let Some(kept) = rotated.kept_key {
        let path = kept.display();
        session.output.warn(&format!(
            "the previous key is now {path}; delete it unless the original cluster still uses it"
        ));
    }
    session
        .output
        .hint("next: give log.key to every gateway, and the other two files to signers and verifiers");
    Ok(Exit::Done)
}

fn show(session: &Session, ledger: &str, log: &Log, files: &FileArgs) -> Result<Exit, CliError> {
    let path = |name| files.out.join(name).display().to_string();
    let closed = log.closed().iter().map(|closed| Closed {
        verifier_key: closed.descriptor.key.to_string(),
        url: closed.descriptor.url.clone(),
        size: closed.size.to_string(),
    });
    let document = Document {
        ledger: ledger.to_owned(),
        verifier_key: log.descriptor().key.to_string(),
        key_file: files.out.join(Setup::KEY).exists().then(|| path(Setup::KEY)),
        trusted_root: path(Setup::TRUSTED_ROOT),
        signing_config: path(Setup::SIGNING_CONFIG),
        closed: closed.collect(),
    };
    session.output.result("sigstore_log", &document, describe)
}

fn describe(document: &Document) -> String {
    let Document { ledger, verifier_key, key_file, trusted_root, signing_config, closed } = document;
    let key_file = key_file.as_deref().unwrap_or("written when the log got its key");
    let closed: String =
        closed.iter().map(|it| format!("  closed at size {:<7} {}\n", it.size, it.verifier_key)).collect();
    format!(
        "the log is in ledger {ledger}\n  for gateways (secret)  {key_file}\n  for signers            {signing_config}\n  \
         for verifiers          {trusted_root}\n  for monitors           {verifier_key}\n{closed}"
    )
}

/// List all entries for a digest, or all entries by a key or identity
#[derive(Debug, clap::Args)]
#[command(after_help = "\
The result is proven complete. Exits with code 4 if it is empty.

For image signatures and attestations, cosign logs only the digest of an envelope. Store their
bundles with `quorate attest`, so that `quorate inspect` finds them by artifact.")]
struct SearchArgs {
    /// A file, or a SHA-256, SHA-384 or SHA-512 digest in hex
    #[arg(value_name = "FILE|DIGEST", group = "who")]
    artifact: Option<PathBuf>,

    #[command(flatten)]
    signer: SignerArgs,

    #[command(flatten)]
    times: TimeRangeArgs,
}

#[derive(Debug, clap::Args)]
struct CheckArgs {
    /// A checkpoint as served at /api/v2/checkpoint
    file: PathBuf,
}

async fn search(log: &Log, args: &SearchArgs, output: Output) -> Result<Exit, CliError> {
    let times = args.times.range()?;
    let entries = match &args.artifact {
        None => log.search(&Search::Signer(args.signer.resolve(&log.clone().into()).await?), times).await?,
        Some(name) => match name
            .to_string_lossy()
            .rsplit(':')
            .next()
            .and_then(Search::digest)
            .filter(|_| !name.is_file())
        {
            Some(search) => log.search(&search, times).await?,
            None => {
                log.search_artifact(&tokio::task::block_in_place(|| quorate_notary::identify(name))?, times)
                    .await?
            }
        },
    };
    output.result("sigstore_entries", &json::field("entries", &entries), |_| describe_entries(&entries))?;
    Ok(if entries.is_empty() { Exit::NotFound } else { Exit::Done })
}

fn describe_entries(entries: &[LoggedEntry]) -> String {
    format!(
        "{}{}; the list is proven complete\n",
        sigstore::entries(entries),
        text::count(entries.len(), "signature")
    )
}

async fn check(log: &Log, args: &CheckArgs, output: Output) -> Result<Exit, CliError> {
    let checkpoint = log.verify_checkpoint(&read_text(&args.file)?).await.map_err(in_file(&args.file))?;
    let document = json!({"origin": checkpoint.origin, "size": checkpoint.size.to_string()});
    output.result("sigstore_checkpoint", &document, |_| {
        format!("the checkpoint of {} at size {} is in the ledger\n", checkpoint.origin, checkpoint.size)
    })
}

/// Untrust a key or identity, and list the entries and artifacts that this affects
#[derive(Debug, clap::Args)]
#[command(after_help = "\
The log refuses new entries from the signer, and gates and `quorate authenticate --bundle` reject the
listed signatures. cosign itself still accepts them. To retire a key and keep its signatures, use
--since 0s.

Artifacts are found through the records and stored attestations of the ledger that --ledger selects.
Repeat the command to search another ledger. If no rule names the signer and none of its signatures is
found, the untrust is recorded, but the exit code is 4, because the name may be mistyped.")]
struct UntrustArgs {
    #[command(flatten)]
    signer: SignerArgs,

    /// Keep trusting signatures from before this time: 2026-12-01, 2026-12-01T09:30:00+01:00, or 7d for seven days ago
    #[arg(long, value_name = "TIME", value_parser = parse_since)]
    since: Option<Micros>,
}

/// `quorate sigstore untrust`: untrusts a signer, and then lists what it has signed.
async fn untrust(session: &Session, registry: &SignerRegistry, args: &UntrustArgs) -> Result<Exit, CliError> {
    let output = session.output;
    let signer = args.signer.resolve(registry).await?;
    let signers = registry.change_signers(|it| it.untrust(&signer, args.since.unwrap_or_default())).await?;
    output.hint(&format!("{signer} is {}", Standing::Untrusted(signers.untrusted_from(&signer))));
    for (name, rule) in signers.remaining_rules(&signer) {
        output.warn(&format!("{name} can still sign with {rule}"));
    }
    let document = registry.consequences(&signers, &signer, &session.ledger).await?;
    document.warnings.iter().for_each(|warning| output.warn(&text::line(warning)));
    let exit = output.result("sigstore_entries", &document, |document| {
        let entries = registry.log().map(|_| describe_entries(&document.entries));
        let artifacts = document.is_searched.then(|| describe_artifacts(document, &session.ledger_name));
        Vec::from_iter(entries.into_iter().chain(artifacts)).join("\n")
    })?;
    // The untrust is written all the same, because a stolen identity that a pattern admits may not have signed anything yet.
    if document.is_known {
        return Ok(exit);
    }
    Err(CliError::not_found(
        format!("no rule names {signer}, and no log entry or attestation of it was found"),
        "check that you named the right one; the untrust is recorded all the same, and `quorate sigstore retrust` lifts it",
    ))
}

fn describe_artifacts(document: &Consequences, ledger: &str) -> String {
    let mut table = Table::new(["ARTIFACT", "NAME", "STATEMENT", "LOG ENTRY"]);
    for artifact in &document.artifacts {
        table.row([
            artifact.digest.as_str(),
            artifact.name.as_deref().unwrap_or_default(),
            artifact.predicate_type.as_deref().unwrap_or_default(),
            artifact.log_entry.as_deref().unwrap_or_default(),
        ]);
    }
    let mut digests: Vec<_> = document.artifacts.iter().map(|artifact| &artifact.digest).collect();
    digests.dedup();
    let count = text::count(digests.len(), "affected artifact");
    let mut text = format!("{table}{count} in the records and stored attestations of ledger {ledger}\n");
    if !document.unresolved.is_empty() {
        text += &format!(
            "not resolved: log entry {}\n  Such an entry has the digest of a file without a record, or of a statement whose bundle \
                 is not stored.\n  Store the bundles with `quorate attest`, and repeat this command.\n",
            document.unresolved.join(", entry ")
        );
    }
    text
}
