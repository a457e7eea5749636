//! The subcommands of `quorate sigstore` that register and untrust signers.

use std::path::PathBuf;

use quorate_client::Micros;
use quorate_sigstore::{Log, Rule, Search, SignerId, Signers, Standing, read_public_key};
use serde_json::json;

use super::search::show_entries;
use crate::args::{SignerArgs, parse_since, read_file};
use crate::error::{CliError, Exit};
use crate::output::{Output, Table, time};

/// Register a key, or certificate identities, that may submit entries
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  quorate sigstore allow release --key cosign.pub
  quorate sigstore allow ci --ca fulcio.pem --issuer https://gitlab.example.org \\
      --identity 'https://gitlab.example.org/platform/*@refs/heads/main'")]
pub(super) struct AllowArgs {
    /// A name for the signer
    name: String,

    #[command(flatten)]
    rule: RuleArgs,
}

/// Give a registered signer another key or identity under the same name
#[derive(Debug, clap::Args)]
#[command(after_help = "\
A gate counts all keys of a signer as one party. The earlier keys stay valid until you retire them:

  quorate sigstore rotate release --key next.pub
  quorate sigstore untrust --key cosign.pub --since 0s")]
pub(super) struct RotateArgs {
    /// The name that was given to `allow`
    name: String,

    #[command(flatten)]
    rule: RuleArgs,
}

#[derive(Debug, clap::Args)]
struct RuleArgs {
    /// Public key (PEM)
    #[arg(long, value_name = "FILE", required_unless_present = "identity", conflicts_with_all = ["identity", "issuer", "ca"])]
    key: Option<PathBuf>,

    /// Email address or URI in the certificate; * matches any text
    #[arg(long, value_name = "PATTERN", requires_all = ["issuer", "ca"])]
    identity: Option<String>,

    /// OIDC issuer in the certificate
    #[arg(long, value_name = "URL")]
    issuer: Option<String>,

    /// Root and intermediate certificates of the certificate authority (PEM)
    #[arg(long, value_name = "FILE")]
    ca: Option<PathBuf>,
}

/// Untrust a key or identity, and list the entries that this affects
#[derive(Debug, clap::Args)]
#[command(after_help = "\
The log refuses new entries from the signer, and `quorate authenticate --bundle` rejects the listed
ones. cosign itself still accepts them. To retire a key and keep its signatures, use --since 0s.")]
pub(super) struct UntrustArgs {
    #[command(flatten)]
    signer: SignerArgs,

    /// Keep trusting entries logged before this time: 2026-12-01, 2026-12-01T09:30:00+01:00, or 7d for seven days ago
    #[arg(long, value_name = "TIME", value_parser = parse_since)]
    since: Option<Micros>,
}

impl RuleArgs {
    fn read(&self) -> Result<Rule, CliError> {
        match self {
            Self { key: Some(key), .. } => Ok(Rule::key(&read_file(key, |file| read_public_key(&file))?)),
            Self { identity: Some(pattern), issuer: Some(issuer), ca: Some(ca), .. } => {
                read_file(ca, |chain| Rule::identity(pattern, issuer, &chain))
            }
            _ => unreachable!("clap requires one of the two forms"),
        }
    }
}

pub(super) async fn allow(log: &Log, args: &AllowArgs, output: Output) -> Result<Exit, CliError> {
    let rule = args.rule.read()?;
    show(&log.change_signers(|signers| signers.allow(&args.name, &rule)).await?, output)
}

pub(super) async fn rotate(log: &Log, args: &RotateArgs, output: Output) -> Result<Exit, CliError> {
    let rule = args.rule.read()?;
    let exit = show(&log.change_signers(|signers| signers.rotate(&args.name, &rule)).await?, output)?;
    output.hint("earlier keys can still sign; `quorate sigstore untrust --key FILE --since 0s` retires one");
    Ok(exit)
}

pub(super) async fn untrust(log: &Log, args: &UntrustArgs, output: Output) -> Result<Exit, CliError> {
    let signer = args.signer.resolve(log).await?;
    let signers =
        log.change_signers(|signers| signers.untrust(&signer, args.since.unwrap_or_default())).await?;
    let names: Vec<&str> = signers
        .registrations()
        .filter(|(_, rule)| key_of(rule).as_ref() == Some(&signer))
        .map(|(name, _)| name)
        .collect();
    for name in &names {
        warn_of_remaining_keys(&signers, name, output);
    }
    if names.is_empty() && log.search_page(&Search::Signer(signer.clone()), u64::MAX, 1).await?.is_empty() {
        output.warn("this signer has no entry in the log and is not a registered key: check that you named the right one");
    }
    // An earlier untrust may reach further back.
    let since =
        signers.untrusted().find(|(id, _)| **id == signer).map(|(_, since)| since).unwrap_or_default();
    output.hint(&format!("{signer} is {}", Standing::Untrusted(since)));
    show_entries(&log.search(&Search::Signer(signer), since..Micros::new(u64::MAX)).await?, output)
}

fn key_of(rule: &Rule) -> Option<SignerId> {
    rule.public_key().map(|key| SignerId::key(key.id()))
}

/// An untrust covers one key, which is not enough if the signer itself is compromised.
fn warn_of_remaining_keys(signers: &Signers, name: &str, output: Output) {
    for rule in signers.rules_of(name) {
        let key = key_of(rule);
        if !signers.untrusted().any(|(id, _)| Some(id) == key.as_ref()) {
            output.warn(&format!("{name} can still sign with {rule}"));
        }
    }
}

pub(super) async fn retrust(log: &Log, args: &SignerArgs, output: Output) -> Result<Exit, CliError> {
    let signer = args.resolve(log).await?;
    show(&log.change_signers(|signers| signers.retrust(&signer)).await?, output)
}

pub(super) fn show(signers: &Signers, output: Output) -> Result<Exit, CliError> {
    if signers.rules().is_empty() {
        output.hint("no signer is registered, so the log accepts nothing; `quorate sigstore allow` adds one");
    }
    let registered: Vec<_> = signers
        .registrations()
        .map(|(name, rule)| json!({"name": name, "signer": rule.to_string()}))
        .collect();
    let untrusted: Vec<_> =
        signers.untrusted().map(|(id, since)| json!({"signer": id, "since": time::rfc3339(since)})).collect();
    output.result("sigstore_signers", &json!({"registered": registered, "untrusted": untrusted}), |_| {
        let mut table = Table::new(["NAME", "SIGNER"]);
        signers.registrations().for_each(|(name, rule)| table.row([name, &rule.to_string()]));
        let mut untrusted = Table::new(["UNTRUSTED SIGNER", "STATUS"]);
        signers.untrusted().for_each(|(id, since)| {
            untrusted.row([&id.to_string(), &Standing::Untrusted(since).to_string()])
        });
        if signers.untrusted().next().is_some() { format!("{table}\n{untrusted}") } else { table.to_string() }
    })
}
