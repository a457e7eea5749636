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

/// Decide who may do what: names, roles and keys
#[derive(Debug, clap::Args)]
#[command(after_help = "\
For administrators: give an operator certificate with --cert and --cert-key (`quorate init` writes one
to operator/), or the key of somebody with the role administrator.

  quorate access add ci --role notary --ledger builds --expires 90d --out ci.key
  quorate access grant ci --role reader --ledger 'release-*'
  quorate access grant anonymous --role reader --ledger packages          # anybody
  quorate access revoke ci --all

Roles on ledgers (--ledger NAME, 'team-*' or '*'):
  verifier       checkpoints and proofs, no contents
  auditor        the log without its values
  reader         everything in the ledger
  writer         writes, and reads its own transactions; --prefix keeps it to some keys
  notary         reads and writes, as notarize and authenticate need it
  eraser         destroys values
Roles in the cluster:
  operator       members, leadership, frozen ledgers; no contents
  administrator  everything, and who else may do what")]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// List who may do what, and their keys
    List,
    /// Add a person or a program: a name, a role, and a new API key, which is shown once
    Add {
        /// Name: letters, digits and ._:/- ; it is kept permanently, so no mail address
        #[arg(value_name = "NAME")]
        name: String,
        #[command(flatten)]
        grant: GrantArgs,
        #[command(flatten)]
        key: KeyArgs,
    },
    /// Give one more role, to a name or to anonymous (everybody)
    Grant {
        /// Name
        #[arg(value_name = "NAME")]
        name: String,
        #[command(flatten)]
        grant: GrantArgs,
    },
    /// Take back a role, a key, or everything
    Revoke(RevokeArgs),
    /// Make another API key for a name, or register the key of a certificate
    Key {
        /// Name
        #[arg(value_name = "NAME")]
        name: String,
        #[command(flatten)]
        key: KeyArgs,
    },
    /// Let the jobs of a build server log in without a secret
    #[command(subcommand)]
    Issuer(issuer::Command),
    /// Write the API key in use as a certificate and its private key, for programs that show one
    #[command(after_help = "\
Writes DIR/client.crt and DIR/client.key. A program that shows them in the TLS handshake is known by the
API key, if its TLS library signs with Ed25519: Go does, gRPC for Python does not (docs/programs.md).

  QUORATE_API_KEY_FILE=ci.key quorate access certificate --out tls")]
    Certificate {
        /// Directory to write to
        #[arg(long, value_name = "DIR")]
        out: PathBuf,
    },
    /// Let in only those who are known, after showing who would be shut out
    Close {
        /// Do not ask
        #[arg(long)]
        yes: bool,
    },
    /// Let everybody who reaches the client ports read and write every ledger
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
                Self::not_found(error, "`quorate access list` lists the names")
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
                    "`quorate access add {name} --role ROLE --ledger NAME` adds a name with its first role and key"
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
            AccessError::KeyInUse { .. } => Self::usage(error, "give everybody a key of their own"),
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
