//! Who the client says it is: an API key or a certificate.
//!
//! Contract: what is given by flags and variables goes before what the context has, and there the API key that `quorate login`
//! keeps goes before a certificate ([`crate::Overrides`]). Without any of these, it is the certificate that `quorate init` and
//! `quorate dev` write beside the policies for the first client of a closed cluster. A key is never an argument: other users of
//! the machine can read those.

use std::path::{Path, PathBuf};
use std::{fs, io};

use quorate_client::files::{FileError, create_directory, read_text, write_secret};
use quorate_client::{ApiKey, ClientBuilder};
use zeroize::Zeroizing;

use crate::context::{Context, Contexts};
use crate::error::ContextError;
use crate::variables;

/// File name of the client certificate that `quorate init` writes beside the policies.
pub const CERTIFICATE: &str = "client.crt";
/// File name of the private key of [`CERTIFICATE`].
pub const KEY: &str = "client.key";
/// How the names of the files end in which `quorate login` keeps keys.
pub(crate) const KEPT: &str = "api-key";
/// The extension of the file beside such a key that says how its login is renewed.
pub(crate) const LOGIN_STATE: &str = "login";

/// Sets the identity that the settings name, if any. The client reloads it when its files change.
///
/// If permission to read the key beside the policy is denied, the client stays anonymous and `skipped` is called.
pub fn identify(
    builder: ClientBuilder,
    settings: &Context,
    skipped: impl FnOnce(&Path, &io::Error),
) -> Result<ClientBuilder, ContextError> {
    let read = |path| fs::read(path).map_err(FileError::io("read certificate", path));
    if let Some(key) = key_in_use(settings)? {
        return Ok(match settings.api_key_file.as_deref().filter(|path| *path != Path::new("-")) {
            Some(path) => builder.api_key(key).reload_api_key_from(path),
            None => builder.api_key(key),
        });
    }
    match (&settings.cert, &settings.cert_key) {
        (Some(cert), Some(key)) => {
            return Ok(builder.identity_pem(read(cert)?, read(key)?).reload_identity_from(cert, key));
        }
        (None, None) => {}
        _ => return Err(ContextError::IncompleteCertificate),
    }
    let Some((cert, key)) = beside_policy(settings) else { return Ok(builder) };
    match fs::read(&key) {
        // Whoever may read only the policies may still read what is public.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            skipped(&key, &error);
            Ok(builder)
        }
        found => {
            let found = found.map_err(FileError::io("read", &key))?;
            Ok(builder.identity_pem(read(&cert)?, found).reload_identity_from(&cert, &key))
        }
    }
}

/// Says where [`identify`] takes the identity from. It reads no key, because a pipe can be read only once.
#[must_use]
pub fn describe(settings: &Context) -> String {
    if let Some(path) = &settings.api_key_file {
        format!("the API key in {}", path.display())
    } else if let Some(path) = settings.cert.as_ref().or(settings.cert_key.as_ref()) {
        format!("the client certificate {}", path.display())
    } else if api_key_variable().is_some() {
        format!("the API key in {}", variables::API_KEY.name)
    } else if let Some((path, _)) = beside_policy(settings) {
        format!("the client certificate {}, found beside the policy", path.display())
    } else {
        "none (anonymous)".to_owned()
    }
}

/// The API key in a file, or in `QUORATE_API_KEY`. A certificate goes before the variable.
pub fn key_in_use(settings: &Context) -> Result<Option<ApiKey>, ContextError> {
    if let Some(path) = &settings.api_key_file {
        return read_key(path).map(Some);
    }
    let variable = api_key_variable().filter(|_| settings.cert.is_none() && settings.cert_key.is_none());
    variable.map(|key| parse(&key, variables::API_KEY.name)).transpose()
}

/// The certificate and the key of a cluster's first client, if they are where they were made.
fn beside_policy(settings: &Context) -> Option<(PathBuf, PathBuf)> {
    let folder = settings.policy.first()?.parent()?;
    let pair = (folder.join(CERTIFICATE), folder.join(KEY));
    (pair.0.is_file() && pair.1.is_file()).then_some(pair)
}

/// Reads an API key from a file, or from stdin for `-`.
pub fn read_key(path: &Path) -> Result<ApiKey, ContextError> {
    parse(&read_text(path)?, &path.display().to_string())
}

/// Parses an API key. An error names `from`, the source of the text, and never shows the text.
pub fn parse(text: &str, from: &str) -> Result<ApiKey, ContextError> {
    text.parse().map_err(|source| ContextError::ApiKey { from: from.to_owned(), source })
}

/// Keeps a key in a file of its own that only its owner can read, in the folder of the contexts. Gives its path.
pub fn keep(key: &ApiKey, contexts: &Path) -> Result<PathBuf, ContextError> {
    let id = key.id()?.to_string();
    let path = contexts.with_file_name(format!("{}.{KEPT}", id.get(..16).unwrap_or(&id)));
    if read_key(&path).is_ok_and(|kept| kept == *key) {
        return Ok(path);
    }
    write_key(key, &path)?;
    Ok(path)
}

/// The API key in `QUORATE_API_KEY`, unless it is empty. [`variables::check_identity`] decides whether it may be.
pub(crate) fn api_key_variable() -> Option<Zeroizing<String>> {
    Some(Zeroizing::new(variables::API_KEY.read().ok()??.to_string_lossy().into_owned()))
}

pub(crate) fn write_key(key: &ApiKey, path: &Path) -> Result<(), FileError> {
    create_directory(path.parent().unwrap_or(Path::new(".")))?;
    write_secret(path, format!("{}\n", *key.reveal()).as_bytes())
}

impl Contexts {
    /// Sets or clears the API key file of a context, saves the contexts to `path`, and returns the previous file.
    ///
    /// The previous file is deleted if a login created it and no context uses it any more.
    pub fn save_api_key(
        &mut self,
        name: &str,
        file: Option<PathBuf>,
        path: &Path,
    ) -> Result<Option<PathBuf>, ContextError> {
        let Some(context) = self.contexts.get_mut(name) else { return Err(self.unknown(name)) };
        let previous = std::mem::replace(&mut context.api_key_file, file);
        self.save(path)?;
        forget(previous.clone(), self, path)?;
        Ok(previous)
    }
}

/// Removes the file of a key that a context kept, unless another one keeps the same key.
fn forget(file: Option<PathBuf>, contexts: &Contexts, path: &Path) -> Result<(), FileError> {
    let in_use = |file: &PathBuf| {
        contexts.contexts.values().any(|context| context.api_key_file.as_ref() == Some(file))
    };
    let Some(file) = file.filter(|file| is_kept(file, path) && !in_use(file)) else { return Ok(()) };
    let mut files = [file.with_extension(LOGIN_STATE), file].into_iter().filter(|file| file.exists());
    files.try_for_each(|file| fs::remove_file(&file).map_err(FileError::io("remove", file)))
}

/// Whether [`keep`] made this file.
pub(crate) fn is_kept(path: &Path, contexts: &Path) -> bool {
    path.parent() == contexts.parent() && path.extension().is_some_and(|ending| ending == KEPT)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn a_key_is_kept_for_its_owner_alone() {
        let dir = tempfile::tempdir().unwrap();
        let contexts = dir.path().join("quorate").join("contexts.toml");
        let key = ApiKey::generate().unwrap();
        let path = keep(&key, &contexts).unwrap();
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(read_key(&path).unwrap(), key);
        assert_eq!(keep(&key, &contexts).unwrap(), path, "a second login finds it");
        assert!(is_kept(&path, &contexts) && !is_kept(Path::new("/run/secrets/ci.api-key"), &contexts));
    }

    #[test]
    fn a_wrong_key_is_refused_without_showing_it() {
        let text = ApiKey::generate().unwrap().reveal();
        let (key, last) = text.split_at(text.len() - 1);
        let mistyped = format!("{key}{}", if last == "0" { "1" } else { "0" });
        let error = parse(&mistyped, "QUORATE_API_KEY").unwrap_err();
        assert!(error.to_string().contains("mistyped") && !error.to_string().contains(&mistyped[12..20]));
        assert!(matches!(error, ContextError::ApiKey { .. }));
        assert!(parse("secret", "f").unwrap_err().to_string().contains("not an API key"));
    }

    #[test]
    fn the_first_client_is_found_beside_the_policy() {
        let dir = tempfile::tempdir().unwrap();
        let settings = Context { policy: vec![dir.path().join("default.policy")], ..Context::default() };
        fs::write(dir.path().join(CERTIFICATE), "c").unwrap();
        assert_eq!(beside_policy(&settings), None, "a certificate without its key is of no use");
        fs::write(dir.path().join(KEY), "k").unwrap();
        assert_eq!(beside_policy(&settings), Some((dir.path().join(CERTIFICATE), dir.path().join(KEY))));
        assert_eq!(beside_policy(&Context::default()), None);
    }

    #[test]
    fn a_key_is_forgotten_when_no_context_keeps_it() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("contexts.toml");
        let file = keep(&ApiKey::generate().unwrap(), &path).unwrap();
        let mut contexts = Contexts::default();
        let context = Context { api_key_file: Some(file.clone()), ..Context::default() };
        contexts.contexts.insert("a".into(), context);
        forget(Some(file.clone()), &contexts, &path).unwrap();
        assert!(file.exists(), "context a keeps it");
        contexts.contexts.clear();
        forget(Some(file.clone()), &contexts, &path).unwrap();
        assert!(!file.exists());
        let own = dir.path().join("own.key");
        fs::write(&own, "k").unwrap();
        forget(Some(own.clone()), &contexts, &path).unwrap();
        assert!(own.exists(), "login did not make it");
    }
}
