//! Finds credentials in the files that `docker login` and `podman login` write, and in the credential helpers that they name.
//!
//! Contract: no error quotes a file or the output of a helper.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use quorate_core::hash::{Hash, sha256};
use serde::Deserialize;
use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;

use super::reference::{DOCKER_HUB, RegistryImage, canonical_host};
use super::settings::{Settings, unusable};
use crate::error::ImageError;

/// A helper may ask the user to unlock a keychain.
const HELPER_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct AuthFile {
    auths: Option<BTreeMap<String, Entry>>,
    cred_helpers: Option<BTreeMap<String, String>>,
    creds_store: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Entry {
    auth: String,
    username: String,
    password: String,
    identitytoken: String,
    registrytoken: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct HelperResponse {
    username: String,
    secret: String,
}

/// Credentials for a registry. It does not implement `Debug`, so that it cannot be logged by accident.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum Credential {
    Password {
        username: String,
        password: String,
    },
    /// An OAuth 2 refresh token, which the token service exchanges for an access token.
    IdentityToken(String),
    /// An access token, which is sent to the registry as it is.
    RegistryToken(String),
}

/// The credentials in a Kubernetes pull secret. Credential helpers that it names are never run.
pub struct PullSecret {
    entries: BTreeMap<String, Entry>,
    fingerprint: Hash,
}

impl PullSecret {
    /// Parses the content of `.dockerconfigjson`, or of the older `.dockercfg`.
    pub fn parse(json: &[u8]) -> Option<Self> {
        let current = serde_json::from_slice::<AuthFile>(json).ok().and_then(|file| file.auths);
        let entries = current.or_else(|| serde_json::from_slice(json).ok())?;
        Some(Self { entries, fingerprint: sha256(&[json]) })
    }

    /// Identifies the content, so that what was obtained with it can be shared among those who have the same secret.
    pub const fn fingerprint(&self) -> Hash {
        self.fingerprint
    }

    pub(super) fn credential(&self, image: &RegistryImage) -> Option<Credential> {
        best_match(Some(&self.entries), image)?.credential().ok()?
    }
}

/// Returns the credential from the first source that has one for the repository.
pub(super) async fn find(
    settings: &Settings,
    image: &RegistryImage,
) -> Result<Option<Credential>, ImageError> {
    if let Some(path) = &settings.named_auth_file {
        let file = read(path)?
            .ok_or_else(|| unusable(path, "REGISTRY_AUTH_FILE names it, but it does not exist"))?;
        if let Some(found) = file.credential(path, settings, image).await? {
            return Ok(Some(found));
        }
    }
    if let Some(config) = &settings.auth_config {
        let name = Path::new("DOCKER_AUTH_CONFIG");
        // GitLab passes on the variable of its runner, whose helpers a job does not have. Docker does not run them either.
        let file = AuthFile { auths: parse(name, config.as_encoded_bytes())?.auths, ..AuthFile::default() };
        if let Some(found) = file.credential(name, settings, image).await? {
            return Ok(Some(found));
        }
    }
    for path in &settings.auth_files {
        if let Some(found) = read(path)?.unwrap_or_default().credential(path, settings, image).await? {
            return Ok(Some(found));
        }
    }
    Ok(None)
}

impl AuthFile {
    /// As for Docker, a helper replaces the entries of the file, which `docker logout` may have left behind.
    async fn credential(
        &self,
        path: &Path,
        settings: &Settings,
        image: &RegistryImage,
    ) -> Result<Option<Credential>, ImageError> {
        let helper = best_match(self.cred_helpers.as_ref(), image).or(self.creds_store.as_ref());
        if let Some(helper) = helper.filter(|name| !name.is_empty()) {
            let program = format!("docker-credential-{helper}");
            let found = ask_helper(&program, settings, &image.registry).await;
            return found.map_err(|problem| unusable(path, format!("{program} {problem}")));
        }
        let entry = best_match(self.auths.as_ref(), image);
        entry.map_or(Ok(None), Entry::credential).map_err(|problem| unusable(path, problem))
    }
}

fn read(path: &Path) -> Result<Option<AuthFile>, ImageError> {
    match std::fs::read(path) {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Ok(None),
        Err(error) => Err(unusable(path, error)),
        Ok(bytes) if bytes.trim_ascii().is_empty() => Ok(Some(AuthFile::default())),
        Ok(bytes) => parse(path, &bytes).map(Some),
    }
}

fn parse(path: &Path, json: &[u8]) -> Result<AuthFile, ImageError> {
    serde_json::from_slice(json).map_err(|error| {
        unusable(path, format!("it is malformed at line {}, column {}", error.line(), error.column()))
    })
}

/// A key is a host, a URL whose path is ignored, or, for Podman, a host with a namespace. The longest namespace wins.
fn best_match<'a, T>(entries: Option<&'a BTreeMap<String, T>>, image: &RegistryImage) -> Option<&'a T> {
    let rank = |key: &str| {
        let url = key.strip_prefix("https://").or(key.strip_prefix("http://"));
        let key = url.unwrap_or(key).trim_end_matches('/');
        let (host, path) = key.split_once('/').unwrap_or((key, ""));
        let namespace = if url.is_some() { "" } else { path };
        let applies = is_host(host, &image.registry) && Path::new(&image.repository).starts_with(namespace);
        applies.then_some((namespace.len(), !host.contains('*'), url.is_none()))
    };
    let ranked = entries?.iter().filter_map(|(key, entry)| Some((rank(key)?, entry)));
    ranked.max_by_key(|(rank, _)| *rank).map(|(_, entry)| entry)
}

/// As in Kubernetes, a `*` matches within one label of the host name, and never a port.
fn is_host(key: &str, registry: &str) -> bool {
    let key = canonical_host(key);
    let (patterns, labels) = (key.split_inclusive(['.', ':']), registry.split_inclusive(['.', ':']));
    let matches = |(pattern, label): (&str, &str)| match pattern.split_once('*') {
        Some((start, end)) => label.strip_prefix(start).is_some_and(|rest| rest.ends_with(end)),
        None => pattern == label,
    };
    patterns.clone().count() == labels.clone().count() && patterns.zip(labels).all(matches)
}

impl Entry {
    fn credential(&self) -> Result<Option<Credential>, &'static str> {
        let password = |username: &str, password: &str| Credential::Password {
            username: username.to_owned(),
            password: password.to_owned(),
        };
        if !self.registrytoken.is_empty() {
            return Ok(Some(Credential::RegistryToken(self.registrytoken.clone())));
        }
        if !self.identitytoken.is_empty() {
            return Ok(Some(Credential::IdentityToken(self.identitytoken.clone())));
        }
        if self.auth.is_empty() {
            return Ok((!self.username.is_empty()).then(|| password(&self.username, &self.password)));
        }
        let encoded: String = self.auth.trim_end().trim_end_matches('=').split_ascii_whitespace().collect();
        let decoded = STANDARD_NO_PAD.decode(encoded).ok().and_then(|bytes| String::from_utf8(bytes).ok());
        let pair = decoded.as_deref().and_then(|text| text.split_once(':'));
        let (username, secret) = pair.ok_or("its \"auth\" field is not USER:PASSWORD in Base64")?;
        Ok(Some(password(username, secret)))
    }
}

async fn ask_helper(
    program: &str,
    settings: &Settings,
    registry: &str,
) -> Result<Option<Credential>, String> {
    if program.contains('/') {
        return Err("is not the name of a credential helper".to_owned());
    }
    // Docker stores its login to Docker Hub under this name.
    let server = if registry == DOCKER_HUB { "https://index.docker.io/v1/" } else { registry };
    let mut command = Command::new(program);
    command.arg("get").envs(settings.path.iter().map(|path| ("PATH", path))).kill_on_drop(true);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
    let run = async {
        let mut child = command.spawn()?;
        if let Some(mut stdin) = child.stdin.take() {
            // A helper may exit without reading. Its exit status decides.
            stdin.write_all(server.as_bytes()).await.ok();
        }
        child.wait_with_output().await
    };
    let output = tokio::time::timeout(HELPER_TIMEOUT, run).await;
    let output = output.map_err(|_| format!("did not finish within {} s", HELPER_TIMEOUT.as_secs()))?;
    let output = output.map_err(|error| format!("cannot be run: {error}"))?;
    if !output.status.success() {
        let has_none = String::from_utf8_lossy(&output.stdout).contains("credentials not found");
        return if has_none { Ok(None) } else { Err(format!("failed ({})", output.status)) };
    }
    let HelperResponse { username, secret } =
        serde_json::from_slice(&output.stdout).map_err(|_| "printed a malformed response")?;
    Ok(match username.as_str() {
        _ if secret.is_empty() => None,
        "<token>" => Some(Credential::IdentityToken(secret)),
        _ => Some(Credential::Password { username, password: secret }),
    })
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use serde_json::{Value, json};

    use super::*;

    /// Returns the user name or the identity token. The helper `sh` is a shell, which runs the script `get` on its `PATH`.
    async fn found(files: &[Value], image: &str) -> Result<Option<String>, String> {
        let dir = tempfile::tempdir().unwrap();
        symlink("/bin/bash", dir.path().join("docker-credential-sh")).unwrap();
        let script = r#"read -r server; case $server in
            https://index.docker.io/v1/) echo '{"Username":"hub","Secret":"secret"}';;
            token.example) echo '{"Username":"<token>","Secret":"refresh"}';;
            broken.example) echo secret; exit 3;;
            *) echo 'credentials not found in native keychain'; exit 1;; esac"#;
        std::fs::write(dir.path().join("get"), script).unwrap();
        let mut settings = Settings { path: Some(dir.path().into()), ..Settings::default() };
        settings.auth_files.push(dir.path().join("absent"));
        for (number, file) in files.iter().enumerate() {
            settings.auth_files.push(dir.path().join(number.to_string()));
            std::fs::write(dir.path().join(number.to_string()), file.to_string()).unwrap();
        }
        name_in(&settings, image).await
    }

    async fn name_in(settings: &Settings, image: &str) -> Result<Option<String>, String> {
        let found =
            find(settings, &RegistryImage::parse(image).unwrap()).await.map_err(|error| error.to_string())?;
        Ok(found.map(|found| match found {
            Credential::Password { username, .. } => username,
            Credential::IdentityToken(token) | Credential::RegistryToken(token) => token,
        }))
    }

    fn login(user: &str) -> Value {
        json!({"auth": base64::engine::general_purpose::STANDARD.encode(format!("{user}:se:cret"))})
    }

    #[tokio::test]
    async fn the_most_specific_entry_of_the_first_matching_file_is_used() {
        let files = [
            json!({"auths": {"r.example": login("host"), "r.example/team": login("team"), "s.example": {}}}),
            json!({"auths": {"https://index.docker.io/v1/": login("hub"), "r.example": login("late"),
                "s.example": {"auth": "MDo=", "identitytoken": "refresh"}}}),
        ];
        for (image, expected) in [
            ("r.example/team/app", Some("team")),
            ("r.example/teammate/app", Some("host")),
            ("alpine", Some("hub")),
            ("s.example/app", Some("refresh")),
            ("r.example:5000/app", None),
            ("r.example.org/app", None),
        ] {
            assert_eq!(found(&files, image).await.unwrap().as_deref(), expected, "{image}");
        }
    }

    #[tokio::test]
    async fn the_variables_come_before_the_default_files() {
        let dir = tempfile::tempdir().unwrap();
        let [named, default] = ["named", "default"].map(|name| dir.path().join(name));
        let logins = |user: &str, hosts: &[&str]| json!({"auths": BTreeMap::from_iter(hosts.iter().map(|host| (format!("{host}.example"), login(user))))});
        std::fs::write(&default, logins("default", &["a", "b", "c"]).to_string()).unwrap();
        let mut config = logins("variable", &["a", "b"]);
        config["credsStore"] = "absent".into();
        let mut settings = Settings {
            named_auth_file: Some(named.clone()),
            auth_config: Some(config.to_string().into()),
            auth_files: vec![default],
            ..Settings::default()
        };
        assert!(name_in(&settings, "a.example/app").await.unwrap_err().contains("does not exist"));
        std::fs::write(&named, logins("named", &["a"]).to_string()).unwrap();
        for (image, user) in
            [("a.example/app", "named"), ("b.example/app", "variable"), ("c.example/app", "default")]
        {
            assert_eq!(name_in(&settings, image).await.unwrap().as_deref(), Some(user));
        }
        settings.auth_config = Some("secret".into());
        let error = name_in(&settings, "c.example/app").await.unwrap_err();
        assert!(
            error.starts_with("DOCKER_AUTH_CONFIG: it is malformed") && !error.contains("secret"),
            "{error}"
        );
    }

    #[test]
    fn a_pull_secret_has_either_format_and_may_use_wildcards() {
        let auths = json!({"*.r.example": login("any"), "eu.r.example": login("eu")});
        for json in [json!({"auths": auths, "credsStore": "sh"}), auths] {
            let secret = PullSecret::parse(json.to_string().as_bytes()).unwrap();
            let user = |image| match secret.credential(&RegistryImage::parse(image).unwrap()) {
                Some(Credential::Password { username, .. }) => username,
                _ => String::new(),
            };
            assert_eq!(["us.r.example/a", "eu.r.example/a"].map(user), ["any", "eu"]);
            assert_eq!(
                ["r.example/a", "a.b.r.example/a", "us.r.example:1/a", "us.r.example.org/a"].map(user),
                [""; 4]
            );
        }
    }

    #[tokio::test]
    async fn helpers_are_asked() {
        let files = [json!({"credsStore": "sh", "credHelpers": {"gone.example": "gone"},
            "auths": {"r.example": login("stale")}})];
        for (image, expected) in
            [("alpine", Some("hub")), ("token.example/a", Some("refresh")), ("r.example/a", None)]
        {
            assert_eq!(found(&files, image).await.unwrap().as_deref(), expected, "{image}");
        }
        let error = found(&files, "gone.example/a").await.unwrap_err();
        assert!(error.contains("docker-credential-gone cannot be run"), "{error}");
    }

    #[tokio::test]
    async fn errors_do_not_quote_secrets() {
        for file in [
            json!({"credsStore": "sh"}),
            json!({"auths": {"broken.example": "secret"}}),
            json!({"auths": {"broken.example": {"auth": "secret"}}}),
        ] {
            let error = found(&[file], "broken.example/a").await.unwrap_err();
            assert!(!error.contains("secret"), "{error}");
        }
    }
}
