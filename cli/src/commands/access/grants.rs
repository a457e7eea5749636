//! `quorate access grant` and `revoke`.

use clap::builder::PossibleValuesParser;
use quorate_admin::access::{self as admin, Revocation};
use quorate_client::{Access, Bytes, Grant};
use quorate_core::access::{self, Role};

use crate::args::Global;
use crate::error::CliError;
use crate::session::Session;

/// A role, and where it holds. The ledger is the global `--ledger`.
#[derive(Debug, clap::Args)]
pub(super) struct GrantArgs {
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
  quorate access revoke ci --all")]
pub(super) struct RevokeArgs {
    /// Name of the principal
    #[arg(value_name = "NAME")]
    name: String,
    #[command(flatten)]
    what: Revoked,
    /// Revoke only the grant that has this prefix
    #[arg(long, value_name = "PREFIX", requires = "role")]
    prefix: Option<String>,
}

/// One of these.
#[derive(Debug, clap::Args)]
#[group(required = true, multiple = false)]
struct Revoked {
    /// Revoke this role on the ledger given by --ledger
    #[arg(long, value_name = "ROLE", value_parser = PossibleValuesParser::new(Role::ALL.map(|(_, name)| name)))]
    role: Option<String>,
    /// Revoke the key with this ID or unique ID prefix (see `access list`)
    #[arg(long, value_name = "ID")]
    key: Option<String>,
    /// Revoke all roles and all keys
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
    Ok(access)
}

pub(super) async fn revoke(
    session: &Session,
    global: &Global,
    args: &RevokeArgs,
) -> Result<Access, CliError> {
    let what = match &args.what {
        Revoked { role: Some(role), .. } => {
            let grant = grant_of(global, role, args.prefix.as_deref().unwrap_or_default())?;
            Revocation::Role { grant, any_prefix: args.prefix.is_none() }
        }
        Revoked { key: Some(id), .. } => Revocation::Key(id.clone()),
        Revoked { all, .. } => {
            assert!(*all, "clap requires one of --role, --key and --all");
            Revocation::All
        }
    };
    Ok(admin::revoke(&session.client, &args.name, &what).await?)
}
