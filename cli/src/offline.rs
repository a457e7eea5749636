//! A client that reads one archived ledger without a cluster (`--offline`).

use quorate_admin::backup::Archives;
use quorate_archive::ArchiveError;
use quorate_archive_s3::Location;
use quorate_client::{Client, ClientBuilder};
use quorate_context::Context;
use quorate_context::membership::Found;
use quorate_core::name::LedgerName;

use crate::args::Global;
use crate::error::CliError;

/// A client for the archive at `location`, without a trust store. The user's policy must accept the archive's checkpoint.
pub(crate) fn builder(
    global: &Global,
    settings: &Context,
    (archives, location): (&Archives, &Location),
) -> Result<ClientBuilder, CliError> {
    global.check_trust_variables()?;
    if settings.policy.is_empty() {
        return Err(CliError::usage(
            "--offline needs a policy, because the one in the archive proves nothing about who signed it",
            "give the cluster's policy with --policy FILE",
        ));
    }
    let name = global.ledger_name()?;
    let export = archives.export(location, &name)?;
    if name.is_system() || !export.ledgers().contains(&name) {
        let held: Vec<_> =
            export.ledgers().iter().filter(|it| !it.is_system()).map(LedgerName::as_str).collect();
        return Err(CliError::usage(
            format!(
                "ledger {name} cannot be read from {location}, which is an archive of {}",
                held.join(", ")
            ),
            "name the archived ledger with --ledger",
        ));
    }
    let policy = global.archive_policy(|policy| export.policy_over(policy))?;
    let mut membership = Found::beside(&policy, &settings.policy);
    if let Ok(Some(file)) = export.membership_file() {
        membership.add(format_args!("the membership file in {location}"), file);
    }
    let note = export.note(&name)?;
    if let Some(unknown) = membership.signers().unknown(&note) {
        return Err(CliError::UnknownSigners(membership.explain_unknown(location, &unknown)));
    }
    let policy = membership.signers().policy_for_all(std::slice::from_ref(&note)).unwrap_or(&policy);
    policy.certify(note.clone()).map_err(|source| ArchiveError::Policy {
        path: location.to_string().into(),
        ledger: name.clone(),
        source,
    })?;
    let head = export.head(&name)?;
    let output = global.output();
    output.warn(&format!(
        "--offline: ledger {name} is read as it was archived, at size {}; later erasures and writes are not seen",
        head.size()
    ));
    let builder = Client::builder().policy(policy.clone()).timeout(global.timeout);
    Ok(builder.on_warning(move |message| output.warn(message)).offline(head, note))
}
