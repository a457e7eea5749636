//! `quorate login` and `quorate logout`: the API key that a context keeps. In a job of a build server, a token brings it.

use std::io::{self, IsTerminal as _};
use std::path::{Path, PathBuf};

use console::Term;
use quorate_client::files::read_text;
use quorate_client::{ApiKey, Hash};
use quorate_context::identity::{keep, key_in_use, parse};
use quorate_context::job::{JobLogin, LoginError};
use quorate_context::{Account, AccountError, Context, Contexts, contexts_file};
use serde::Serialize;
use zeroize::Zeroizing;

use super::access::shown_grant;
use super::context::checked;
use crate::args::Global;
use crate::clock;
use crate::error::{CliError, Exit};
use crate::output::{text, time};
use crate::session::online_as;

/// Log in by saving an API key in the context
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Reads the key from stdin, --api-key-file, QUORATE_API_KEY or QUORATE_API_KEY_FILE, asks the cluster
which principal it belongs to, and saves it in a file that only you can read (mode 0600). If there
is no context, one is created from the given settings. Administrators create keys with `quorate
access add`.

  quorate login                                # prompts for the key
  quorate login --api-key-file ci.key
  quorate login --context prod < ci.key

A CI job does not need a key. It logs in with an identity token from QUORATE_ID_TOKEN, --token-file
or GitHub Actions (see docs/operations/jobs.md).")]
pub(crate) struct Args {
    /// File containing a CI job's OpenID Connect token, to use instead of an API key
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
}

/// Remove the saved API key from the context
#[derive(Debug, clap::Args)]
#[command(after_help = "\
The key itself remains valid. To invalidate it, use `quorate access revoke`.")]
pub(crate) struct LogoutArgs {}

/// The document `login`.
#[derive(Debug, Serialize)]
struct Document {
    cluster: String,
    principal: String,
    key_id: String,
    expires_at: Option<String>,
    /// What the principal may do, in words.
    may: Vec<String>,
    context: String,
    api_key_file: String,
}

/// The document `logout`.
#[derive(Debug, Serialize)]
struct Forgotten {
    context: String,
    /// `null`: the context had no key.
    api_key_file: Option<String>,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let path = contexts()?;
    let given = if args.token_file.is_none() { given(global)? } else { None };
    let job = match (&args.token_file, &given) {
        (Some(file), _) => Some(JobLogin::with_token(&read_text(file)?, &path)?),
        (None, None) => JobLogin::from_env(&path)?,
        (None, Some(_)) => None,
    };
    let (id, file, (owner, cluster)) = match job {
        Some(job) => {
            let known = online_as(global, Some(job.key().clone()), async |session| {
                let login = job.log_in(&session.client).await?;
                Ok((Account::of_login(&session.client, login).await?, session.client.cluster().to_string()))
            })?;
            (job.key().id()?, job.key_file().to_owned(), known)
        }
        None => {
            let key = match given {
                Some(key) => key,
                None => parse(&read_key()?, "the key")?,
            };
            let id = key.id()?;
            let known = online_as(global, Some(key.clone()), async |session| {
                let account = Account::of_key(&session.client, id, clock::now()).await?;
                Ok((account, session.client.cluster().to_string()))
            })?;
            (id, keep(&key, &path)?, known)
        }
    };
    let mut contexts = Contexts::load(&path)?;
    let name = context_for(global, &mut contexts, &cluster)?;
    contexts.save_api_key(&name, Some(file.clone()), &path)?;
    let document = document(&owner, (id, cluster), name, &file);
    global.output().result("login", &document, |document| {
        let Document { cluster, principal, may, .. } = document;
        let may = if may.is_empty() { "nothing yet".to_owned() } else { may.join("; ") };
        text::lines(&format!("logged in to {cluster} as {principal}: {may}\n"))
    })
}

pub(crate) fn logout(global: &Global, _: &LogoutArgs) -> Result<Exit, CliError> {
    let path = contexts()?;
    let mut contexts = Contexts::load(&path)?;
    let Some((name, _)) = contexts.select(global.context.as_deref())? else {
        return Err(CliError::usage(
            "there is no context, so no key is saved",
            "`quorate context list` lists them",
        ));
    };
    let name = name.to_owned();
    let file = contexts.save_api_key(&name, None, &path)?;
    let document = Forgotten { context: name, api_key_file: file.map(|file| file.display().to_string()) };
    global.output().result("logout", &document, |document| match &document.api_key_file {
        Some(_) => format!("removed the API key from context {}\n", document.context),
        None => format!("context {} had no API key\n", document.context),
    })
}

/// The file of the contexts. Its folder is named in it, so the path has to hold everywhere.
fn contexts() -> Result<PathBuf, CliError> {
    let path = contexts_file()?;
    std::path::absolute(&path).map_err(CliError::io("find", path))
}

/// The key that flags or variables give, whatever the context keeps.
fn given(global: &Global) -> Result<Option<ApiKey>, CliError> {
    Ok(key_in_use(&global.given())?)
}

/// Asks for the key on a terminal, without showing it; otherwise reads stdin.
fn read_key() -> Result<Zeroizing<String>, CliError> {
    if !io::stdin().is_terminal() {
        return Ok(read_text(Path::new("-"))?);
    }
    let terminal = Term::stderr();
    let typed = terminal.write_str("API key: ").and_then(|()| terminal.read_secure_line());
    typed.map(Zeroizing::new).map_err(CliError::io("read from", "the terminal"))
}

impl From<AccountError> for CliError {
    fn from(error: AccountError) -> Self {
        match error {
            AccountError::Client(error) => error.into(),
            AccountError::Record(error) => Self::other(error),
            AccountError::UnknownKey(_) | AccountError::Revoked(_) | AccountError::Expired(_) => {
                Self::usage(error, "an administrator can create a new one: `quorate access key NAME`")
            }
        }
    }
}

impl From<LoginError> for CliError {
    fn from(error: LoginError) -> Self {
        let next = match error {
            LoginError::Context(error) => return error.into(),
            LoginError::Client(error) => return error.into(),
            LoginError::Malformed(_) => "give the token file or variable that the CI system provides",
            LoginError::GitHub(_) => "the job needs `permissions: { id-token: write }`",
            LoginError::TokenUsed => "restart the job to get a new token from the CI system",
            LoginError::NotAccepted => {
                "an administrator sees which (`quorate access issuer list`); docs/operations/jobs.md explains it"
            }
        };
        Self::usage(error, next)
    }
}

/// The name of the context in use. Without one, a context is made of the given settings, named after the cluster.
fn context_for(global: &Global, contexts: &mut Contexts, cluster: &str) -> Result<String, CliError> {
    if let Some(name) = global.settings_and_context()?.1 {
        return Ok(name);
    }
    // `ledger.example/prod/0a1b2c3d` is called prod.
    let name = cluster.rsplit('/').nth(1).unwrap_or(cluster).to_owned();
    let context = Context { api_key_file: None, ..checked(global)? };
    contexts.add(&name, context)?;
    Ok(name)
}

fn document(owner: &Account, (id, cluster): (Hash, String), context: String, file: &Path) -> Document {
    Document {
        cluster,
        principal: owner.principal.clone(),
        key_id: id.to_string(),
        expires_at: owner.expires_at.map(time::rfc3339),
        may: owner.grants.iter().map(shown_grant).collect(),
        context,
        api_key_file: file.display().to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::golden::compact;

    #[test]
    fn the_documents_keep_their_form() {
        let grants = vec![quorate_core::access::Grant::new(quorate_core::access::Role::Writer, "builds")];
        let owner = Account { principal: "ci".into(), expires_at: None, grants };
        let id = Hash::from([0xab; 32]);
        let document = document(&owner, (id, "a/0a1b2c3d".into()), "prod".into(), Path::new("f"));
        let expected = format!(
            r#"{{"schema": 1,"kind": "login","cluster": "a/0a1b2c3d","principal": "ci","key_id": "{id}","expires_at": null,"may": ["writer on ledger builds"],"context": "prod","api_key_file": "f"}}"#
        );
        assert_eq!(compact("login", &document), expected);
        let expected = r#"{"schema": 1,"kind": "logout","context": "prod","api_key_file": null}"#;
        assert_eq!(compact("logout", &Forgotten { context: "prod".into(), api_key_file: None }), expected);
    }
}
