//! Keys: `quorate access add`, `key` and `certificate`.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_admin::access::{
    ClientKey, KeyMismatch, Revocation, WantedKey, add_key, must_sign, revoke, warnings,
};
use quorate_admin::hardening::{Credentials, HardenError, KeyReference, allow_unsigned};
use quorate_base::time::clock;
use quorate_client::files::{
    check_place_of_secret, create_directory, plain_file, publish, read_text, write_secret,
};
use quorate_client::{Access, ApiKey, Credential, Grant, Micros};
use quorate_context::identity;
use serde::Serialize;

use crate::args::{Global, IfNotExists, parse_nonzero_duration};
use crate::error::{CliError, Exit};
use crate::output::time;
use crate::session::Session;

/// A key that the cluster is to know.
#[derive(Debug, clap::Args)]
pub(crate) struct KeyArgs {
    /// Lifetime of the key, such as 90d [default: that of --certificate, or else until revoked]
    #[arg(long = "expires-in", value_name = "DURATION", value_parser = parse_nonzero_duration)]
    expires: Option<Duration>,
    /// Description of the key; stored permanently and shown by `access list`
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    note: String,
    /// Write the new key to this file (mode 0600) instead of stdout
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Register the public key of this certificate (PEM), regardless of its issuer, instead of creating an API key
    #[arg(long, value_name = "FILE", conflicts_with = "out")]
    certificate: Option<PathBuf>,
    /// Create a signing key, whose signatures name the principal; its other keys and logins can then no longer write [default: if
    /// the principal already has one]
    #[arg(long)]
    sign: bool,
    /// Create an ordinary key for a principal that signs; it cannot write while a signing key is valid
    #[arg(long, conflicts_with = "sign")]
    no_sign: bool,
    /// Declare the key unsigned, for an application or a key type that cannot sign; it can write, but cannot confer trust
    #[arg(long, conflicts_with = "sign")]
    unsigned: bool,
    #[command(flatten)]
    if_not_exists: IfNotExists,
}

/// The document `api_key`.
#[derive(Debug, Serialize)]
struct Document {
    principal: String,
    key_id: String,
    expires_at: Option<String>,
    file: Option<String>,
    /// The key itself, which is a secret; `null` if it is in a file, or was made elsewhere.
    api_key: Option<String>,
}

impl Document {
    fn of(credential: &Credential, args: &KeyArgs, api_key: Option<String>) -> Self {
        Self {
            principal: credential.principal.clone(),
            key_id: hex::encode(&credential.id),
            expires_at: (credential.expires_at != 0)
                .then(|| time::rfc3339(Micros::new(credential.expires_at))),
            file: args.out.as_ref().map(|path| path.display().to_string()),
            api_key,
        }
    }

    fn line(&self) -> String {
        format!("{}\n", self.api_key.as_ref().or(self.file.as_ref()).unwrap_or(&self.key_id))
    }
}

/// Makes a key known to the cluster, for a new principal with its first grant, or for one that exists.
pub(super) async fn add(
    session: &Session,
    name: &str,
    grant: Option<Grant>,
    args: &KeyArgs,
) -> Result<Exit, CliError> {
    let certificate = args.certificate.as_deref();
    let wanted = WantedKey {
        principal: name,
        grant: grant.as_ref(),
        certificate: certificate.zip(certificate.map(ClientKey::read).transpose()?),
        lifetime: args.expires,
        signs: (args.sign || args.no_sign).then_some(args.sign),
        unsigned: args.unsigned,
        note: &args.note,
    };
    if args.if_not_exists.is_set()
        && let Some(credential) = find_existing(session, &wanted, args).await?
    {
        session.output.result("api_key", &Document::of(&credential, args, None), Document::line)?;
        IfNotExists::report_unchanged(session.output, format_args!("this key of {name}"));
        // The declaration is a second transaction, which an interrupted run may not have made.
        if args.unsigned {
            declare_unsigned(session, &credential).await?;
        }
        return Ok(Exit::Done);
    }
    if let Some(path) = &args.out {
        check_place_of_secret(path)?;
    }
    let before = session.client.list_access().await?;
    let (credential, secret) = wanted.create(&before, clock::now())?;
    // The file comes first, so that no failure leaves a key that nobody holds. The reader of a pipe may use the key at once, so
    // it gets one that is valid already.
    let file = args.out.as_deref().map(plain_file).transpose()?.flatten();
    if let Some((file, key)) = file.as_ref().zip(secret.as_ref()) {
        write_key(file, key)?;
    }
    let after = register(session, &credential, grant.as_ref(), file.as_deref()).await?;
    if must_sign(&before, name) && !must_sign(&after, name) {
        session.output.warn(&format!("{name} had to sign its transactions, and no longer has to"));
    }
    if let Some(key) = secret.as_ref().filter(|_| file.is_none())
        && let Err(error) = hand_out(session, args, &credential, key)
    {
        return Err(revoke_lost(session, &credential, error).await);
    }
    tell(session, args, &credential, secret.is_some())?;
    match args.unsigned {
        true => declare_unsigned(session, &credential).await?,
        false => session.output.warn_all(warnings::of_key_type(&session.client, &credential).await),
    }
    session.output.warn_all(warnings::of_roles(&session.client, &after, name).await);
    Ok(Exit::Done)
}

/// A cluster without signed writes accepts the key as it is, so that one script works before and after the upgrade step.
async fn declare_unsigned(session: &Session, key: &Credential) -> Result<(), CliError> {
    let id = hex::encode(&key.id);
    let named = Credentials { keys: vec![KeyReference::Id(id.clone())], issuers: Vec::new() };
    match allow_unsigned(&session.client, &named, true).await {
        Ok(_) => session.output.hint("this key writes without a signature, so it cannot confer trust"),
        Err(HardenError::NoSignedWrites) => session.output.warn(&format!(
            "--unsigned has no effect, because this cluster does not require signed writes yet: pass `--unsigned {id}` to \
             `quorate hardening enable`"
        )),
        Err(error) => {
            session.output.warn(&format!(
                "the key is registered, but not declared unsigned: run `quorate hardening allow-unsigned {id}`"
            ));
            return Err(error.into());
        }
    }
    Ok(())
}

fn write_key(path: &Path, key: &ApiKey) -> Result<(), CliError> {
    Ok(write_secret(path, format!("{}\n", *key.reveal()).as_bytes())?)
}

/// Registers a key. Its new file is removed only if the cluster certainly does not know the key.
async fn register(
    session: &Session,
    credential: &Credential,
    grant: Option<&Grant>,
    file: Option<&Path>,
) -> Result<Access, CliError> {
    let before = session.client.changes();
    let error = match add_key(&session.client, credential, grant).await {
        Ok(access) => return Ok(access),
        Err(error) => error,
    };
    let id = hex::encode(&credential.id);
    let (done, next) = match file {
        _ if !error.is_in_doubt() && session.client.changes() == before => {
            // A file that remains holds a key without any rights.
            file.and_then(|file| fs::remove_file(file).ok());
            return Err(error.into());
        }
        Some(file) => (format!("it is in {}", file.display()), "if it does not, remove the file".to_owned()),
        None => ("no new secret was shown".to_owned(), format!("`{}` revokes it", revocation(credential))),
    };
    Err(CliError::Partly {
        done: format!("key {id} may be registered, and {done}"),
        next: format!("`quorate access list` shows whether the cluster knows the key; {next}"),
        source: Box::new(error.into()),
    })
}

fn revocation(credential: &Credential) -> String {
    format!("quorate access revoke {} --key {}", credential.principal, hex::encode(&credential.id))
}

/// Writes a new key to stdout, or to the pipe or device that `--out` names.
fn hand_out(
    session: &Session,
    args: &KeyArgs,
    credential: &Credential,
    key: &ApiKey,
) -> Result<(), CliError> {
    if let Some(path) = &args.out {
        return write_key(path, key);
    }
    let document = Document::of(credential, args, Some(key.reveal().as_str().to_owned()));
    session.output.result("api_key", &document, Document::line).map(drop).map_err(CliError::of_secret)
}

/// Revokes a key that could not be handed out, and says what remains.
async fn revoke_lost(session: &Session, credential: &Credential, error: CliError) -> CliError {
    let (name, id) = (&credential.principal, hex::encode(&credential.id));
    let again = format!("`quorate access key {name} --out FILE` creates another key");
    let (done, next) = match revoke(&session.client, name, &Revocation::Key(id.clone())).await {
        Ok(_) => (format!("key {id} was registered and is now revoked; {name} keeps its roles"), again),
        Err(failure) => (
            format!("key {id} is registered, nobody holds it, and revoking it failed: {failure}"),
            format!("run `{}`; {again}", revocation(credential)),
        ),
    };
    CliError::Partly { done, next, source: Box::new(error) }
}

/// The key that an earlier run of the same command has registered, or `None` if there is still one to register.
async fn find_existing(
    session: &Session,
    wanted: &WantedKey<'_>,
    args: &KeyArgs,
) -> Result<Option<Credential>, CliError> {
    let (path, public_key) = match (args.out.as_deref(), &wanted.certificate) {
        (Some(path), _) if args.if_not_exists.finds_file(path)? => {
            (path, identity::read_key(path)?.public_key()?)
        }
        (Some(_), _) => return Ok(None),
        (None, Some((path, certificate))) => (*path, certificate.public_key.clone()),
        (None, None) => {
            return Err(CliError::usage(
                "--if-not-exists needs a file to check, because a key that was printed cannot be shown again",
                "add --out FILE or --certificate FILE",
            ));
        }
    };
    let access = session.client.list_access().await?;
    match wanted.find(&access, &public_key, clock::now()) {
        Ok(credential) => Ok(Some(credential.clone())),
        Err(KeyMismatch::Unregistered) if args.certificate.is_some() => Ok(None),
        Err(difference) => {
            Err(IfNotExists::mismatch(path.display(), &difference, &wanted.advice(&difference)))
        }
    }
}

/// Reports a registered key.
fn tell(session: &Session, args: &KeyArgs, credential: &Credential, is_new: bool) -> Result<(), CliError> {
    let document = Document::of(credential, args, None);
    // Otherwise `hand_out` has printed the document, with the key in it.
    if args.out.is_some() || !is_new {
        session.output.result("api_key", &document, Document::line)?;
    }
    let Document { principal, expires_at, .. } = &document;
    let until = expires_at.as_ref().map_or_else(String::new, |time| format!(" until {time}"));
    session.output.hint(&match is_new {
        true => format!(
            "this key authenticates as {principal}{until}; it is not shown again. Save it with `quorate login` on the machine \
             that uses it, or set QUORATE_API_KEY_FILE there"
        ),
        false => format!("the private key of this certificate authenticates as {principal}{until}"),
    });
    if credential.signs {
        session.output.hint(&format!(
            "from now on {principal} writes only with a signing key; others check that with `--signed-by {}`",
            document.key_id
        ));
    }
    Ok(())
}

/// Writes the API key in use as two PEM files.
pub(super) fn write_certificate(
    global: &Global,
    out: &Path,
    if_not_exists: IfNotExists,
) -> Result<Exit, CliError> {
    let key = identity::key_in_use(&global.settings()?)?.ok_or_else(|| {
        let next =
            "give --api-key-file FILE (or QUORATE_API_KEY, QUORATE_API_KEY_FILE), or `quorate login` first";
        CliError::usage("there is no API key to write as a certificate", next)
    })?;
    let (certificate, private) = key.to_pem()?;
    create_directory(out)?;
    let [cert, cert_key] = [identity::CERTIFICATE, identity::KEY].map(|name| out.join(name));
    if if_not_exists.finds_file(&cert_key)? {
        if !read_text(&cert_key)?.lines().eq(private.lines())
            || ClientKey::read(&cert)?.public_key != key.public_key()?
        {
            return Err(IfNotExists::mismatch(
                out.display(),
                "it holds another key",
                "choose another directory",
            ));
        }
        IfNotExists::report_unchanged(global.output(), cert.display());
    } else {
        check_place_of_secret(&cert_key)?;
        write_secret(&cert_key, private.as_bytes())?;
        publish(&cert, certificate.as_bytes())?;
    }
    let [cert, cert_key] = [cert, cert_key].map(|path| path.display().to_string());
    let document = Certificate { key_id: key.id()?.to_string(), cert, cert_key };
    global.output().result("api_key_certificate", &document, |document| {
        format!("{}\n{}\n", document.cert, document.cert_key)
    })
}

/// The document `api_key_certificate`.
#[derive(Debug, Serialize)]
struct Certificate {
    key_id: String,
    cert: String,
    cert_key: String,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::golden::{compact, some};

    #[test]
    fn the_documents_keep_their_form() {
        let document = Document {
            principal: "ci".into(),
            key_id: "ab".into(),
            expires_at: some("2026-11-24T00:00:00Z"),
            file: None,
            api_key: some("quorate_key_00"),
        };
        let expected = concat!(
            r#"{"schema": 1,"kind": "api_key","principal": "ci","key_id": "ab","expires_at": "2026-11-24T00:00:00Z","#,
            r#""file": null,"api_key": "quorate_key_00"}"#
        );
        assert_eq!(compact("api_key", &document), expected);
        let document = Certificate { key_id: "ab".into(), cert: "c".into(), cert_key: "k".into() };
        let expected =
            r#"{"schema": 1,"kind": "api_key_certificate","key_id": "ab","cert": "c","cert_key": "k"}"#;
        assert_eq!(compact("api_key_certificate", &document), expected);
    }
}
