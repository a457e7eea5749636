//! `quorate sigstore untrust`: untrusts a signer, and then lists what it has signed.

use quorate_client::Micros;
use quorate_sigstore::{
    Attestations, Error, Exposure, LoggedEntry, Rule, Search, SignedArtifact, SignerId, SignerRegistry,
    Signers, Standing,
};
use serde::Serialize;

use super::search::describe_entries;
use crate::args::{SignerArgs, parse_since};
use crate::error::{CliError, Exit};
use crate::output::{Output, Table, text};
use crate::session::Session;

/// Untrust a key or identity, and list the entries and artifacts that this affects
#[derive(Debug, clap::Args)]
#[command(after_help = "\
The log refuses new entries from the signer, and gates and `quorate authenticate --bundle` reject the
listed signatures. cosign itself still accepts them. To retire a key and keep its signatures, use
--since 0s.

Artifacts are found through the records and stored attestations of the ledger that --ledger selects.
Repeat the command to search another ledger. If no rule names the signer and none of its signatures is
found, the untrust is recorded, but the exit code is 4, because the name may be mistyped.")]
pub(super) struct Args {
    #[command(flatten)]
    signer: SignerArgs,

    /// Keep trusting signatures from before this time: 2026-12-01, 2026-12-01T09:30:00+01:00, or 7d for seven days ago
    #[arg(long, value_name = "TIME", value_parser = parse_since)]
    since: Option<Micros>,
}

/// The document `sigstore_entries`, with the fields that only an untrust has.
#[derive(Debug, Serialize)]
struct Document {
    entries: Vec<LoggedEntry>,
    artifacts: Vec<SignedArtifact>,
    unresolved: Vec<String>,
    warnings: Vec<String>,
}

pub(super) async fn run(session: &Session, registry: &SignerRegistry, args: &Args) -> Result<Exit, CliError> {
    let output = session.output;
    let signer = args.signer.resolve(registry).await?;
    let signers = registry.change_signers(|it| it.untrust(&signer, args.since.unwrap_or_default())).await?;
    // An earlier untrust may reach further back.
    let since =
        signers.untrusted().find(|(id, _)| **id == signer).map(|(_, since)| since).unwrap_or_default();
    output.hint(&format!("{signer} is {}", Standing::Untrusted(since)));
    let mut is_known = signers.rules().values().any(|rule| rule.signer() == signer);
    for (name, _) in signers.registrations().filter(|(_, rule)| key_of(rule).as_ref() == Some(&signer)) {
        warn_of_remaining_keys(&signers, name, output);
    }
    let mut entries = Vec::new();
    if let Some(log) = registry.log() {
        let search = Search::Signer(signer.clone());
        entries = log.search(&search, since..Micros::new(u64::MAX)).await?;
        is_known = is_known || !log.search_page(&search, u64::MAX, 1).await?.is_empty();
    }
    let exposure = find_exposure(session, registry, &signer, &entries).await?;
    is_known |= exposure.as_ref().is_ok_and(|it| it.has_attestations);
    let is_searched = exposure.is_ok();
    let document = Document::new(entries, exposure);
    document.warnings.iter().for_each(|warning| output.warn(&text::line(warning)));
    let exit = output.result("sigstore_entries", &document, |document| {
        let entries = registry.log().map(|_| describe_entries(&document.entries));
        let artifacts = is_searched.then(|| document.describe_artifacts(&session.ledger_name));
        Vec::from_iter(entries.into_iter().chain(artifacts)).join("\n")
    })?;
    // The untrust is written all the same, because a stolen identity that a pattern admits may not have signed anything yet.
    if is_known { Ok(exit) } else { Err(CliError::unknown_signer(&signer)) }
}

/// The inner error says why the ledger was not searched. The right to untrust a signer does not include the right to read it.
async fn find_exposure(
    session: &Session,
    registry: &SignerRegistry,
    signer: &SignerId,
    entries: &[LoggedEntry],
) -> Result<Result<Exposure, String>, Error> {
    use quorate_client::Error::{Config, Denied, NotFound, TrustStore};
    let store = Attestations::with_registry(session.ledger.clone(), Some(registry.clone())).await?;
    match store.exposure(signer, entries).await {
        Err(Error::Client(error @ (Config(_) | Denied { .. } | NotFound { .. } | TrustStore(_)))) => Ok(Err(
            format!("no artifact is listed, because ledger {} cannot be read: {error}", session.ledger_name),
        )),
        exposure => exposure.map(Ok),
    }
}

impl Document {
    fn new(entries: Vec<LoggedEntry>, exposure: Result<Exposure, String>) -> Self {
        match exposure {
            Ok(Exposure { artifacts, unresolved, unreadable, .. }) => {
                let warning =
                    |(document, why)| format!("the signers of attestation {document} are not known: {why}");
                let unresolved = unresolved.iter().map(u64::to_string).collect();
                Self {
                    entries,
                    artifacts,
                    unresolved,
                    warnings: unreadable.into_iter().map(warning).collect(),
                }
            }
            Err(warning) => {
                let unresolved = entries.iter().map(|logged| logged.index.to_string()).collect();
                Self { entries, artifacts: Vec::new(), unresolved, warnings: vec![warning] }
            }
        }
    }

    fn describe_artifacts(&self, ledger: &str) -> String {
        let mut table = Table::new(["ARTIFACT", "NAME", "STATEMENT", "LOG ENTRY"]);
        for artifact in &self.artifacts {
            table.row([
                artifact.digest.as_str(),
                artifact.name.as_deref().unwrap_or_default(),
                artifact.predicate_type.as_deref().unwrap_or_default(),
                artifact.log_entry.as_deref().unwrap_or_default(),
            ]);
        }
        let mut digests: Vec<_> = self.artifacts.iter().map(|artifact| &artifact.digest).collect();
        digests.dedup();
        let count = text::count(digests.len(), "affected artifact");
        let mut text = format!("{table}{count} in the records and stored attestations of ledger {ledger}\n");
        if !self.unresolved.is_empty() {
            text += &format!(
                "not resolved: log entry {}\n  Such an entry has the digest of a file without a record, or of a statement whose bundle \
                 is not stored.\n  Store the bundles with `quorate attest`, and repeat this command.\n",
                self.unresolved.join(", entry ")
            );
        }
        text
    }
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
