//! `quorate access`: who may do what.

mod changes;
mod grants;
mod issuer;
mod keys;
mod list;
mod logins;

use std::path::PathBuf;

use clap::Subcommand;
use quorate_admin::access::{AccessReport, Lockout, grants_of, set_closed, warnings};
use quorate_base::time::clock;
use quorate_client::Access;
use quorate_core::system::access::ANONYMOUS;

use crate::args::{Global, IfNotExists};
use crate::confirm::ask_yes;
use crate::error::{CliError, Exit};
use crate::session::{Session, online};
use grants::{GrantArgs, RevokeArgs};
use keys::KeyArgs;

/// Manage access control: principals, roles and keys
#[derive(Debug, Subcommand)]
#[command(after_help = "\
These commands require administrator access. Pass an operator certificate with --cert and --cert-key
(`quorate init` writes one to operator/), or use the API key of a principal with the administrator
role.

  quorate access add ci --role builder --ledger builds --expires-in 90d --out ci.key
  quorate access grant ci --role reader --ledger 'release-*'
  quorate access grant anonymous --role reader --ledger packages  # all clients
  quorate access revoke ci --all
  quorate access key ci --out ci-2.key --if-not-exists
  quorate access list --cert operator/operator.crt --cert-key operator/operator.key
  quorate access close
  quorate access open

Roles on ledgers (--ledger NAME, 'team-*' or '*'):
  verifier       reads checkpoints and proofs, but no contents
  auditor        reads the log without its values
  reader         reads everything in the ledger
  writer         writes, and reads its own transactions; --prefix restricts the keys it can write
  builder        reads and adds, as notarize requires, but cannot replace or delete values
  notary         reads and writes, as required to untrust an artifact or to trust it again
  eraser         destroys values
Cluster-wide roles:
  operator       manages members, leadership and ledger freezes, but cannot read contents
  administrator  has full access, and manages principals, roles and keys")]
pub(crate) enum Command {
    /// List principals with their roles and keys
    List,
    /// Add a principal with a role and a new API key, which is shown only once
    Add {
        /// Name of the principal (letters, digits and ._:/-); it is stored permanently, so do not use an email address
        #[arg(value_name = "NAME")]
        name: String,
        #[command(flatten)]
        grant: GrantArgs,
        #[command(flatten)]
        key: KeyArgs,
    },
    /// Grant a role to a principal, or to anonymous (all clients)
    Grant {
        /// Name of the principal
        #[arg(value_name = "NAME")]
        name: String,
        #[command(flatten)]
        grant: GrantArgs,
    },
    /// Revoke a role, a key, or all access of a principal
    Revoke(RevokeArgs),
    /// Create another API key for a principal, or register the public key of a certificate
    Key {
        /// Name of the principal
        #[arg(value_name = "NAME")]
        name: String,
        #[command(flatten)]
        key: KeyArgs,
    },
    /// Manage issuers: the identity providers and certificate authorities that vouch for people and jobs
    #[command(
        subcommand,
        after_help = "  quorate access issuer add sso --url https://sso.example --client-id quorate \\
    --name developers --claim groups=engineering
  quorate access issuer list
  quorate access issuer enable sso
  quorate access issuer remove sso"
    )]
    Issuer(issuer::Command),
    Changes(changes::Args),
    Logins(logins::Args),
    /// Export the current API key as a client certificate and private key, for applications that use mutual TLS
    #[command(after_help = "\
Writes DIR/client.crt and DIR/client.key. An application that presents them in the TLS handshake is
authenticated as the owner of the API key. Its TLS library must support Ed25519: Go does, but gRPC
for Python does not (see docs/programs.md). An application that does not sign its writes needs a key
that was created with --unsigned.

  QUORATE_API_KEY_FILE=ci.key quorate access certificate --out tls")]
    Certificate {
        /// Output directory
        #[arg(long, value_name = "DIR")]
        out: PathBuf,
        #[command(flatten)]
        if_not_exists: IfNotExists,
    },
    /// Enable access control, after showing which clients would lose access
    Close {
        /// Skip the confirmation prompt
        #[arg(long)]
        yes: bool,
    },
    /// Disable access control, so that any client that can reach the cluster can read and write every ledger
    Open,
}

pub(crate) fn run(global: &Global, command: &Command) -> Result<Exit, CliError> {
    if let Command::Certificate { out, if_not_exists } = command {
        return keys::write_certificate(global, out, *if_not_exists);
    }
    // --ledger says where a role holds, which may be several ledgers. The session is about none of them.
    let settings = global.without_ledger();
    online(&settings, async |session| {
        let access = match command {
            Command::Add { name, grant, key } => {
                return keys::add(session, name, Some(grant.checked(global)?), key).await;
            }
            Command::Key { name, key } => return keys::add(session, name, None, key).await,
            Command::Grant { name, grant } => grants::grant(session, name, &grant.checked(global)?).await?,
            Command::Revoke(args) => grants::revoke(session, global, args).await?,
            Command::Changes(args) => return changes::run(session, args).await,
            Command::Logins(args) => return logins::run(session, args).await,
            Command::Close { yes } => close(session, *yes).await?,
            Command::Open => open(session).await?,
            Command::Issuer(command) => return issuer::run(session, command).await,
            Command::List | Command::Certificate { .. } => session.client.list_access().await?,
        };
        if let Command::List = command {
            session.output.warn_all(grants_of(&access, ANONYMOUS).iter().filter_map(warnings::of_public));
            session.output.warn_all(warnings::of_builders(&access, ANONYMOUS));
        }
        // A listing has established whether the cluster is hardened.
        let hardening =
            if session.client.is_known_hardened() { session.client.hardening().await? } else { None };
        let report = AccessReport::of(&access, &hardening.unwrap_or_default());
        session.output.result("access", &report, list::table)
    })
}

/// Closes the cluster, after showing who would be shut out.
async fn close(session: &Session, yes: bool) -> Result<Access, CliError> {
    let now = session.client.list_access().await?;
    if now.closed {
        session.output.hint("access control is already enabled");
        return Ok(now);
    }
    session.output.warn_all(Lockout::preview(&session.client, &now, clock::now()).await.warnings());
    let question = "Each node reports only the callers since its last start. Enable access control?";
    if !yes && !ask_yes(session.output, question)? {
        return Err(CliError::usage("nothing was changed", "--yes enables access control without asking"));
    }
    let closed = set_closed(&session.client, true).await?;
    session.output.hint(
        "access control is enabled: only known principals are served; `quorate access open` disables it",
    );
    Ok(closed)
}

async fn open(session: &Session) -> Result<Access, CliError> {
    let opened = set_closed(&session.client, false).await?;
    session.output.warn(
        "access control is disabled: any client that can reach the cluster can read and write every ledger",
    );
    Ok(opened)
}
