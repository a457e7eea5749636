//! `quorate sigstore untrust`: untrusts a signer, and then lists what it has signed.

use quorate_client::Micros;
use quorate_sigstore::{Consequences, SignerRegistry, Standing};

use super::search::describe_entries;
use crate::args::{SignerArgs, parse_since};
use crate::error::{CliError, Exit};
use crate::output::{Table, text};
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

pub(super) async fn run(session: &Session, registry: &SignerRegistry, args: &Args) -> Result<Exit, CliError> {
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
