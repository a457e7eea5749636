//! `quorate login` and `quorate logout`: the API key that a context keeps. For people and CI jobs, a token makes it valid.

use std::io::{self, IsTerminal as _};
use std::path::{Path, PathBuf};

use console::Term;
use quorate_admin::access::GrantReport;
use quorate_base::time::clock;
use quorate_client::files::{check_room, create_directory, read_text};
use quorate_client::{ApiKey, Hash};
use quorate_context::identity::{keep, key_in_use, parse};
use quorate_context::login::{Confirmation, TokenLogin, providers};
use quorate_context::{Account, Context, Contexts, contexts_file, variables};
use quorate_core::system::login::Provider;
use serde::Serialize;
use zeroize::Zeroizing;

use super::context::checked;
use crate::args::Global;
use crate::error::{CliError, Exit};
use crate::output::{Output, text, time};
use crate::process::block_on;
use crate::session::{online_as, trusting_builder};

/// Log in through an identity provider, or save an API key in the context
#[derive(Debug, clap::Args)]
#[command(after_help = "\
If the cluster has an identity provider for people, this prints a link and a code to confirm in a
browser. Otherwise it asks for an API key, which administrators create with `quorate access add`. A
key can also come from stdin, --api-key-file, QUORATE_API_KEY or QUORATE_API_KEY_FILE. The
credentials are saved in files that only you can read (mode 0600). If there is no context, one is
created from the given settings.

  quorate login
  quorate login --api-key-file ci.key
  quorate login --context prod < ci.key

A CI job does not need a key. It logs in with an identity token from QUORATE_ID_TOKEN, --token-file,
--token-command or GitHub Actions (see docs/ci.md). Later commands renew the login
while its source has a newer token.

  quorate login --token-command 'kubectl create token ci --audience \"$AUDIENCE\"'")]
#[group(multiple = false)]
pub(crate) struct Args {
    /// File containing a CI job's OpenID Connect token, to use instead of an API key
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// Shell command that prints a token for the audience in $AUDIENCE; it runs again at each renewal
    #[arg(long, value_name = "COMMAND")]
    token_command: Option<String>,
    /// Log in through the identity provider with this name, if the cluster has several
    #[arg(long, value_name = "NAME")]
    issuer: Option<String>,
    /// Ask for an API key, even if the cluster has an identity provider
    #[arg(long)]
    prompt: bool,
}

/// How the caller proves who it is.
enum Method {
    Key(ApiKey),
    Token(TokenLogin),
}

/// Remove the saved API key from the context
#[derive(Debug, clap::Args)]
#[command(after_help = "\
The key itself remains valid. To invalidate it, use `quorate access revoke`.

  quorate logout --context prod")]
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
    let method = method(global, args, &path)?;
    if matches!(method, Method::Token(_)) {
        // A token is good for one login, which would be lost if it could not be saved.
        path.parent().map(create_directory).transpose()?;
        check_room(&path)?;
    }
    let (id, file, owner, cluster) = match method {
        Method::Token(login) => online_as(global, Some(login.key().clone()), async |session| {
            let id = login.key().id()?;
            let done = login.log_in(&session.client, clock::now()).await?;
            if !done.other_principals.is_empty() {
                let others = done.other_principals.join(", ");
                session
                    .output
                    .hint(&format!("this login also has the roles of {others}; --as chooses who writes"));
            }
            let account = Account::of_login(&session.client, done.login, &done.other_principals).await?;
            Ok((id, done.key_file, account, session.client.cluster().to_string()))
        })?,
        Method::Key(key) => online_as(global, Some(key.clone()), async |session| {
            let account = Account::of_key(&session.client, key.id()?, clock::now()).await?;
            Ok((key.id()?, keep(&key, &path)?, account, session.client.cluster().to_string()))
        })?,
    };
    if variables::CERT.read().is_ok_and(|path| path.is_some()) {
        global.output().warn(
            "other commands will not use this login while QUORATE_CERT is set: unset it and QUORATE_CERT_KEY",
        );
    }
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

fn method(global: &Global, args: &Args, contexts: &Path) -> Result<Method, CliError> {
    let Args { token_file, token_command, issuer, prompt } = args;
    if global.has_flag("api-key-file")
        && (token_file.is_some() || token_command.is_some() || issuer.is_some() || *prompt)
    {
        return Err(CliError::usage(
            "--api-key-file and another option each say how to log in",
            "give only one of them",
        ));
    }
    let typed = || Ok(Method::Key(parse(&read_key()?, "the key")?));
    match (token_file, token_command) {
        (Some(file), _) => return Ok(Method::Token(TokenLogin::from_file(file, contexts)?)),
        (_, Some(command)) => return Ok(Method::Token(TokenLogin::from_command(command, contexts)?)),
        _ if *prompt => return typed(),
        _ => {}
    }
    if issuer.is_none() {
        if let Some(key) = given(global)? {
            return Ok(Method::Key(key));
        }
        if let Some(login) = TokenLogin::from_env(contexts)? {
            return Ok(Method::Token(login));
        }
        if let Some(piped) =
            (!io::stdin().is_terminal()).then(read_key).transpose()?.filter(|text| !text.trim().is_empty())
        {
            return Ok(Method::Key(parse(&piped, "the key")?));
        }
        // A job that lacks its token must fail at once, instead of waiting for a person.
        if std::env::var_os("CI").is_some() && !io::stdin().is_terminal() {
            return Err(CliError::usage(
                "this job has neither an identity token nor an API key (CI is set, so no person is asked)",
                "set QUORATE_ID_TOKEN or QUORATE_API_KEY (docs/ci.md); to confirm in a browser, give --issuer",
            ));
        }
    }
    log_in(global, issuer.as_deref(), contexts)?.map_or_else(typed, |login| Ok(Method::Token(login)))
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

/// The name of the context in use. Without one, a context is made of the given settings, named after the cluster.
fn context_for(global: &Global, contexts: &mut Contexts, cluster: &str) -> Result<String, CliError> {
    if let Some(name) = global.settings_and_context()?.1 {
        return Ok(name);
    }
    // `ledger.example/prod/0a1b2c3d` is called prod.
    let name = cluster.rsplit('/').nth(1).unwrap_or(cluster).to_owned();
    let context = Context { api_key_file: None, ..checked(&global.without_ledger())? };
    contexts.add(&name, context)?;
    Ok(name)
}

fn document(owner: &Account, (id, cluster): (Hash, String), context: String, file: &Path) -> Document {
    Document {
        cluster,
        principal: owner.principal.clone(),
        key_id: id.to_string(),
        expires_at: owner.expires_at.map(time::rfc3339),
        may: owner.grants.iter().map(|grant| GrantReport::of_record(grant).text()).collect(),
        context,
        api_key_file: file.display().to_string(),
    }
}

/// Gets a token through the device flow. Returns `None` if the cluster has no provider for people, and none was named.
fn log_in(global: &Global, name: Option<&str>, contexts: &Path) -> Result<Option<TokenLogin>, CliError> {
    block_on(async {
        let (builder, _) = trusting_builder(global, &global.settings()?)?;
        let client = builder.api_key(ApiKey::generate()?).build()?;
        let Some(provider) = select(providers(&client).await?, name)? else { return Ok(None) };
        // The login cannot go on without it, so --quiet does not hide it.
        let show = |Confirmation { url, code }: &Confirmation| {
            Output::new(global.output.documents(), false)
                .hint(&format!("To log in, open {url} and confirm the code {code}"));
        };
        Ok(Some(TokenLogin::from_provider(&provider, contexts, show).await?))
    })
}

fn select(mut providers: Vec<Provider>, name: Option<&str>) -> Result<Option<Provider>, CliError> {
    let names = providers.iter().map(|provider| provider.name.as_str()).collect::<Vec<_>>().join(", ");
    let next = match providers.is_empty() {
        true => "an administrator adds one with `quorate access issuer add --client-id`".to_owned(),
        false => format!("give --issuer with one of these names: {names}"),
    };
    match name {
        Some(name) => match providers.into_iter().find(|provider| provider.name == name) {
            None => Err(CliError::usage(
                format!("this cluster has no identity provider for people named {name}"),
                next,
            )),
            found => Ok(found),
        },
        None if providers.len() > 1 => {
            Err(CliError::usage("this cluster has several identity providers", next))
        }
        None => Ok(providers.pop()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::golden::compact;

    #[test]
    fn the_documents_keep_their_form() {
        let grants = vec![quorate_core::system::access::Grant::new(
            quorate_core::system::access::Role::Writer,
            "builds",
        )];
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
