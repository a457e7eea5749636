//! `quorate access`: who may do what.

use std::path::PathBuf;

use clap::Subcommand;
use quorate_admin::access::{AccessError, MIN_KEY_ID_DIGITS};

use crate::args::Global;
use crate::error::{CliError, Exit};
use crate::session::online;

mod close;
mod document;
mod grants;
mod issuer;
mod keys;

pub(crate) use document::shown_grant;
use document::{Document, table};
use grants::{GrantArgs, RevokeArgs};
use keys::KeyArgs;

/// Manage access control: principals, roles and keys
#[derive(Debug, clap::Args)]
#[command(after_help = "\
These commands require administrator access. Pass an operator certificate with --cert and --cert-key
(`quorate init` writes one to operator/), or use the API key of a principal with the administrator
role.

  quorate access add ci --role notary --ledger builds --expires 90d --out ci.key
  quorate access grant ci --role reader --ledger 'release-*'
  quorate access grant anonymous --role reader --ledger packages          # all clients
  quorate access revoke ci --all

Roles on ledgers (--ledger NAME, 'team-*' or '*'):
  verifier       reads checkpoints and proofs, but no contents
  auditor        reads the log without its values
  reader         reads everything in the ledger
  writer         writes, and reads its own transactions; --prefix restricts the keys it can write
  notary         reads and writes, as required by notarize and authenticate
  eraser         destroys values
Cluster-wide roles:
  operator       manages members, leadership and ledger freezes, but cannot read contents
  administrator  has full access, and manages principals, roles and keys")]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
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
    /// Manage the identity providers through which CI jobs log in without a stored secret
    #[command(subcommand)]
    Issuer(issuer::Command),
    /// Export the current API key as a client certificate and private key, for applications that use mutual TLS
    #[command(after_help = "\
Writes DIR/client.crt and DIR/client.key. An application that presents them in the TLS handshake is
authenticated as the owner of the API key. Its TLS library must support Ed25519: Go does, but gRPC
for Python does not (see docs/programs.md).

  QUORATE_API_KEY_FILE=ci.key quorate access certificate --out tls")]
    Certificate {
        /// Output directory
        #[arg(long, value_name = "DIR")]
        out: PathBuf,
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

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    if let Command::Certificate { out } = &args.command {
        return keys::write_certificate(global, out);
    }
    // --ledger says where a role holds, which may be several ledgers. The session is about none of them.
    let settings = Global { ledger: None, ..global.clone() };
    online(&settings, async |session| {
        let access = match &args.command {
            Command::Add { name, grant, key } => {
                return keys::add(session, name, Some(grant.checked(global)?), key).await;
            }
            Command::Key { name, key } => return keys::add(session, name, None, key).await,
            Command::Grant { name, grant } => grants::grant(session, name, &grant.checked(global)?).await?,
            Command::Revoke(args) => grants::revoke(session, global, args).await?,
            Command::Close { yes } => close::close(session, *yes).await?,
            Command::Open => close::open(session).await?,
            Command::Issuer(command) => {
                let issuers = issuer::run(session, command).await?;
                return session.output.result("issuers", &issuers, issuer::table);
            }
            Command::List | Command::Certificate { .. } => session.client.list_access().await?,
        };
        session.output.result("access", &Document::of(&access), table)
    })
}

impl From<AccessError> for CliError {
    fn from(error: AccessError) -> Self {
        match error {
            AccessError::Client(error) => error.into(),
            AccessError::NotApplied => Self::other(error),
            AccessError::UnknownPrincipal(_) => {
                Self::not_found(error, "`quorate access list` lists the principals")
            }
            AccessError::PrincipalExists(ref name) => Self::usage(
                &error,
                format!(
                    "`quorate access grant {name}` gives it another role, `quorate access key {name}` another key"
                ),
            ),
            AccessError::NoGrants(ref name) => Self::not_found(
                &error,
                format!(
                    "`quorate access add {name} --role ROLE --ledger NAME` adds a principal with its first role and key"
                ),
            ),
            AccessError::UnknownGrant(_) => Self::not_found(
                error,
                "`quorate access list` lists the roles, each with its ledger as it was given",
            ),
            AccessError::UnknownKey { .. } => Self::not_found(error, "`quorate access list` lists the keys"),
            AccessError::AmbiguousKey(_) => {
                Self::usage(error, format!("give more digits of its id, at least {MIN_KEY_ID_DIGITS}"))
            }
            AccessError::KeyInUse { .. } => Self::usage(error, "give each principal its own key"),
            AccessError::UnknownIssuer(_) => {
                Self::not_found(error, "`quorate access issuer list` lists them")
            }
            AccessError::MissingIssuerUrl(name) => Self::usage(
                format!("--url is missing: {name} is a new identity provider"),
                "give --url as the provider's tokens have it, such as https://gitlab.example",
            ),
        }
    }
}
