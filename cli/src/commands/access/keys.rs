//! Keys: `quorate access add`, `key` and `certificate`.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_admin::access::{
    AccessError, ClientKey, KeyMismatch, Revocation, WantedKey, add_key, credential, must_sign,
    next_key_signs, revoke,
};
use quorate_base::time::clock;
use quorate_client::files::{
    check_place_of_secret, create_directory, plain_file, publish, read_text, write_secret,
};
use quorate_client::{Access, ApiKey, Credential, Error, Grant, Micros, Outcome};
use quorate_context::identity;
use quorate_core::system::access::ed25519_key;
use serde::Serialize;

use super::builders::warn_of_unrestricted_builders;
use super::{unlisted, unsigned};
use crate::args::{Global, IfNotExists, parse_nonzero_duration};
use crate::error::{CliError, Exit};
use crate::output::time;
use crate::session::Session;

/// A key that the cluster is to know.
#[derive(Debug, clap::Args)]
pub(super) struct KeyArgs {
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

impl KeyArgs {
    /// When a key that is created now expires.
    ///
    /// Nodes know only the key, so the end of its certificate has no effect unless it is recorded as the key's.
    fn expires_at(&self, certificate: Option<&ClientKey>) -> Option<Micros> {
        let Some(lifetime) = self.expires else { return certificate?.expires_at };
        let lifetime = u64::try_from(lifetime.as_micros()).unwrap_or(u64::MAX);
        Some(Micros::new(clock::now().get().saturating_add(lifetime)))
    }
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
    if args.if_not_exists.is_set()
        && let Some(credential) = find_existing(session, name, grant.as_ref(), args).await?
    {
        session.output.result("api_key", &Document::of(&credential, args, None), Document::line)?;
        IfNotExists::report_unchanged(session.output, format_args!("this key of {name}"));
        // The declaration is a second transaction, which an interrupted run may not have made.
        if args.unsigned {
            unsigned::declare(session, &credential).await?;
        }
        return Ok(Exit::Done);
    }
    if let Some(path) = &args.out {
        check_place_of_secret(path)?;
    }
    let before = session.client.list_access().await?;
    let signs = args.sign || (!args.no_sign && grant.is_none() && next_key_signs(&before, name));
    if args.unsigned && (signs || must_sign(&before, name)) {
        return Err(CliError::usage(
            format!("--unsigned: {name} writes only with a signing key"),
            "give the application a principal of its own, or revoke the signing keys and add --no-sign",
        ));
    }
    let certificate = args.certificate.as_deref().map(|path| usable_key_in(path, name, signs)).transpose()?;
    let (public_key, secret) = match &certificate {
        Some(certificate) => (certificate.public_key.clone(), None),
        None => {
            let key = ApiKey::generate()?;
            let key = if signs { key.signing_as(name)? } else { key };
            (key.public_key()?, Some(key))
        }
    };
    let expires_at = args.expires_at(certificate.as_ref()).map_or(0, Micros::get);
    let credential =
        Credential { expires_at, note: args.note.clone(), signs, ..credential(name, public_key) };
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
        true => unsigned::declare(session, &credential).await?,
        false => unsigned::warn_if_it_cannot_sign(session, &credential).await,
    }
    unlisted::warn(session, &after, name).await;
    warn_of_unrestricted_builders(session, &after, name);
    Ok(Exit::Done)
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
    let is_in_doubt = matches!(
        error,
        AccessError::Client(
            Error::Unavailable { outcome: Outcome::Unknown, .. }
                | Error::Untrusted { .. }
                | Error::Server { .. }
        )
    );
    let id = hex::encode(&credential.id);
    let (done, next) = match file {
        _ if !is_in_doubt && session.client.changes() == before => {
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
    name: &str,
    grant: Option<&Grant>,
    args: &KeyArgs,
) -> Result<Option<Credential>, CliError> {
    let certificate = args.certificate.as_deref().map(client_key_in).transpose()?;
    let (path, public_key) = match (&args.out, args.certificate.as_ref().zip(certificate.as_ref())) {
        (Some(path), _) if args.if_not_exists.finds_file(path)? => {
            (path, identity::read_key(path)?.public_key()?)
        }
        (Some(_), _) => return Ok(None),
        (None, Some((path, certificate))) => (path, certificate.public_key.clone()),
        (None, None) => {
            return Err(CliError::usage(
                "--if-not-exists needs a file to check, because a key that was printed cannot be shown again",
                "add --out FILE or --certificate FILE",
            ));
        }
    };
    let access = session.client.list_access().await?;
    let wanted = WantedKey {
        principal: name,
        grant,
        expires_by: args.expires_at(certificate.as_ref()),
        signs: (args.sign || args.no_sign).then_some(args.sign),
        note: &args.note,
    };
    let difference = match wanted.find(&access, &public_key, clock::now()) {
        Ok(credential) => return Ok(Some(credential.clone())),
        Err(KeyMismatch::Unregistered) if args.certificate.is_some() => return Ok(None),
        Err(difference) => difference,
    };
    let next = match difference {
        KeyMismatch::NoGrants(_) | KeyMismatch::MissingGrant(_) => {
            format!("`quorate access grant {name}` gives it a role")
        }
        KeyMismatch::ValidLonger if args.certificate.is_some() => format!(
            "`quorate access key {name} --certificate FILE`, without --if-not-exists, sets the expiry time of the key"
        ),
        _ => format!(
            "`quorate access list` shows the keys, and `quorate access key {name} --out FILE` writes a new one to another file"
        ),
    };
    Err(IfNotExists::mismatch(path.display(), difference, &next))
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

/// The public key of a certificate, or one in a file of its own.
pub(crate) fn client_key_in(path: &Path) -> Result<ClientKey, CliError> {
    let next = "give a file that begins with -----BEGIN CERTIFICATE----- or -----BEGIN PUBLIC KEY-----";
    let file = fs::read(path).map_err(CliError::io("read certificate", path))?;
    ClientKey::from_pem(&file)
        .map_err(|problem| CliError::usage(format!("{}: {problem}", path.display()), next))
}

fn usable_key_in(path: &Path, name: &str, signs: bool) -> Result<ClientKey, CliError> {
    let key = client_key_in(path)?;
    let refused =
        |problem: String, next: &str| CliError::usage(format!("{}: {problem}", path.display()), next);
    key.check_usable().map_err(|problem| {
        refused(problem.to_string(), "no client could connect with it: issue another certificate")
    })?;
    if let Some(end) = key.expires_at.filter(|end| *end <= clock::now()) {
        let problem = format!("the certificate expired on {}", time::rfc3339_secs(end.as_secs()));
        return Err(refused(problem, "issue a new certificate"));
    }
    if signs && ed25519_key(&key.public_key).is_none() {
        let problem = format!("the key of {name} is to be a signing key, and only an Ed25519 key can be");
        return Err(refused(
            problem,
            "give an Ed25519 certificate, or --no-sign for a key that does not sign",
        ));
    }
    Ok(key)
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
            || client_key_in(&cert)?.public_key != key.public_key()?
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

    #[test]
    fn a_certificate_gives_the_key_that_its_owner_shows() {
        let dir = tempfile::tempdir().unwrap();
        let key = ApiKey::generate().unwrap();
        let (certificate, private) = key.to_pem().unwrap();
        let path = dir.path().join("a.crt");
        fs::write(&path, certificate.replace('\n', "\r\n")).unwrap();
        assert_eq!(client_key_in(&path).unwrap().public_key, key.public_key().unwrap());
        fs::write(&path, private.as_bytes()).unwrap();
        assert!(client_key_in(&path).unwrap_err().to_string().contains("PRIVATE KEY"));
        fs::write(&path, "no certificate").unwrap();
        assert!(client_key_in(&path).is_err());
    }
}
