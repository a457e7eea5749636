//! `quorate access grant` and `revoke`.

use std::path::PathBuf;

use clap::builder::PossibleValuesParser;
use quorate_admin::access::{self as admin, ClientKey, Revocation, warnings};
use quorate_client::{Access, Bytes, Grant, Hash};
use quorate_core::system::access::{self, ANONYMOUS, OPERATOR, Role};

use crate::args::Global;
use crate::error::CliError;
use crate::session::Session;

/// A role, and where it holds. The ledger is the global `--ledger`.
#[derive(Debug, clap::Args)]
pub(crate) struct GrantArgs {
    /// Role to grant
    #[arg(long, value_name = "ROLE", value_parser = PossibleValuesParser::new(Role::ALL.map(|(_, name)| name)))]
    role: String,
    /// Restrict the writer or eraser role to keys with this prefix
    #[arg(long, value_name = "PREFIX", default_value = "", hide_default_value = true)]
    prefix: String,
}

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Active subscriptions end within one or two seconds on every node that is in contact with a leader.

  quorate access revoke ci --role reader --ledger builds
  quorate access revoke ci --key 3f9a01bc
  quorate access revoke ci --all
  quorate access revoke operator --certificate operator/operator.crt")]
pub(crate) struct RevokeArgs {
    /// Name of the principal
    #[arg(value_name = "NAME")]
    name: String,
    #[command(flatten)]
    what: Revoked,
    /// Revoke only the grant that has this prefix
    #[arg(long, value_name = "PREFIX", requires = "role", conflicts_with_all = ["key", "certificate", "all"])]
    prefix: Option<String>,
}

/// One of these.
#[derive(Debug, clap::Args)]
#[group(required = true, multiple = false)]
struct Revoked {
    /// Revoke this role on the ledger given by --ledger
    #[arg(long, value_name = "ROLE", value_parser = PossibleValuesParser::new(Role::ALL.map(|(_, name)| name)))]
    role: Option<String>,
    /// Revoke the key with this ID or unique ID prefix (see `access list`); for operator, the full ID (see `access changes`)
    #[arg(long, value_name = "ID")]
    key: Option<String>,
    /// Revoke the key of this certificate (PEM), which can be an operator's or one that a trusted CA issued
    #[arg(long, value_name = "FILE")]
    certificate: Option<PathBuf>,
    /// Revoke all roles, keys and logins, and remove the issuer rules that map to the principal
    #[arg(long)]
    all: bool,
}

impl GrantArgs {
    /// The grant, if it can be one.
    pub(super) fn checked(&self, global: &Global) -> Result<Grant, CliError> {
        grant_of(global, &self.role, &self.prefix)
    }
}

fn grant_of(global: &Global, role: &str, prefix: &str) -> Result<Grant, CliError> {
    let named = Role::named(role).unwrap_or_default();
    let ledger = match &global.ledger {
        Some(ledger) if named.is_of_cluster() => {
            return Err(CliError::usage(
                format!("the role {role} applies to the whole cluster, not to ledger {ledger}"),
                "leave out --ledger (or QUORATE_LEDGER)",
            ));
        }
        None if !named.is_of_cluster() => {
            return Err(CliError::usage(
                format!("--ledger is missing: the role {role} applies to a ledger"),
                "give --ledger NAME, --ledger 'team-*' for all ledgers with that prefix, or --ledger '*' for all ledgers",
            ));
        }
        ledger => ledger.clone().unwrap_or_default(),
    };
    let prefix = Bytes::copy_from_slice(prefix.as_bytes());
    let wanted = access::Grant { key_prefix: prefix.clone(), ..access::Grant::new(named, ledger.clone()) };
    wanted
        .validate()
        .map_err(|problem| CliError::usage(problem, "`quorate access --help` explains the roles"))?;
    Ok(Grant { role: role.to_owned(), ledger, key_prefix: prefix })
}

pub(super) async fn grant(session: &Session, name: &str, grant: &Grant) -> Result<Access, CliError> {
    let access = admin::grant(&session.client, name, grant).await?;
    if !admin::can_authenticate(&access, name) {
        session.output.hint(&format!("{name} has no key yet: `quorate access key {name}` creates one"));
    }
    session.output.warn_all(warnings::of_roles(&session.client, &access, name).await);
    if name == ANONYMOUS {
        if let Some(warning) = warnings::of_public(grant) {
            session.output.warn(&warning);
        } else if grant.role == Role::Reader.name() {
            let ledger = &grant.ledger;
            session.output.hint(&format!(
                "`quorate policy publish --ledger {ledger} --out FILE` writes what its readers need"
            ));
        }
    }
    Ok(access)
}

pub(super) async fn revoke(
    session: &Session,
    global: &Global,
    args: &RevokeArgs,
) -> Result<Access, CliError> {
    if args.name == OPERATOR {
        return revoke_operator(session, &args.what).await;
    }
    let what = match &args.what {
        Revoked { role: Some(role), .. } => {
            let grant = grant_of(global, role, args.prefix.as_deref().unwrap_or_default())?;
            Revocation::Role { grant, any_prefix: args.prefix.is_none() }
        }
        Revoked { key: Some(id), .. } => Revocation::Key(id.clone()),
        Revoked { certificate: Some(path), .. } => Revocation::PublicKey(ClientKey::read(path)?.public_key),
        Revoked { all, .. } => {
            assert!(*all, "clap requires one of --role, --key, --certificate and --all");
            Revocation::All
        }
    };
    let (name, before) = (&args.name, session.client.list_access().await?);
    let after = admin::revoke(&session.client, name, &what).await?;
    if admin::must_sign(&before, name) && !admin::must_sign(&after, name) && !args.what.all {
        session.output.warn(&format!(
            "that was the last signing key of {name}, so its other keys and logins can now write again: \
             `quorate access key {name} --sign` creates the next one"
        ));
    }
    Ok(after)
}

async fn revoke_operator(session: &Session, what: &Revoked) -> Result<Access, CliError> {
    let unclear = || {
        CliError::usage(
            format!(
                "{OPERATOR} is every holder of an operator certificate, so only a single certificate can be revoked"
            ),
            "give --certificate FILE, or --key with all 64 digits of its ID (`quorate access changes -o json` lists them)",
        )
    };
    let key = match (&what.key, &what.certificate) {
        (Some(id), _) => Hash::from_hex(&id.to_ascii_lowercase()).map_err(|_| unclear())?,
        (_, Some(path)) => ClientKey::read(path)?.id(),
        _ => return Err(unclear()),
    };
    let access = admin::revoke_operator_key(&session.client, key).await?;
    session.output.hint(&format!(
        "what was done with it stays in effect: `quorate access changes --key {key}` lists that"
    ));
    Ok(access)
}
