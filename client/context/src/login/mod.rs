//! Login with an OpenID Connect token, which makes the cluster accept a new API key for up to an hour.
//!
//! A token is good for one key only. So where the same token can be read again, its key is in a file before a node hears of it.

mod device;
mod error;
#[cfg(feature = "fuzzing")]
pub mod fuzz;
mod oauth;
mod refresh;
mod renewal;
mod source;
mod state;

use std::fs;
use std::path::{Path, PathBuf};

use prost::Message as _;
use quorate_client::files::{FileError, read_text};
use quorate_client::{ApiKey, Client, Error, Login, Micros, ReadOptions};
use quorate_core::name::LedgerName;
use quorate_core::system::login::{PROVIDERS_KEY, Provider, ProvidersRecord, audience_for};
use zeroize::Zeroizing;

pub use device::Confirmation;
pub use error::{LoginError, ProviderError};
pub use renewal::{Expired, Renewal};
use source::Source;
use state::{State, name_of};

use crate::identity::{KEPT, keep, read_key, write_key};

/// A key, and the source of the tokens that make the cluster accept it.
///
/// Build a client with [`TokenLogin::key`], and pass it to [`TokenLogin::log_in`]. Keys are stored in the directory of the
/// contexts file, whose path each constructor takes.
pub struct TokenLogin {
    source: Source,
    /// The first token, if it is known already.
    token: Option<Zeroizing<String>>,
    key: ApiKey,
    /// `None` until a new key is stored.
    key_file: Option<PathBuf>,
    contexts: PathBuf,
}

/// A completed login.
#[derive(Debug)]
pub struct LoggedIn {
    /// The first principal, and the expiry time.
    pub login: Login,
    /// The principals of a person's other groups.
    pub other_principals: Vec<String>,
    /// The file in which the key is stored.
    pub key_file: PathBuf,
}

impl TokenLogin {
    /// Prepares a login with the token in a file, or on stdin for `-`.
    pub fn from_file(path: &Path, contexts: &Path) -> Result<Self, LoginError> {
        let can_be_read_again = path.is_file() && !path.starts_with("/dev");
        let source = match can_be_read_again {
            true => Source::File(std::path::absolute(path).map_err(FileError::io("find", path))?),
            false => Source::Exhausted,
        };
        Self::new(source, Some(read_text(path)?), contexts)
    }

    /// Prepares a login with the tokens that a shell command prints. It finds their audience in the variable `AUDIENCE`.
    pub fn from_command(command: &str, contexts: &Path) -> Result<Self, LoginError> {
        Self::new(Source::Command(command.to_owned()), None, contexts)
    }

    /// Prepares a login with the token in `QUORATE_ID_TOKEN`, or with one from GitHub Actions. Returns `None` if the
    /// environment offers neither.
    pub fn from_env(contexts: &Path) -> Result<Option<Self>, LoginError> {
        let Some(source) = Source::from_env() else { return Ok(None) };
        let token = source.read()?;
        Self::new(source, token, contexts).map(Some)
    }

    /// Has a person confirm the login at this provider. `show` must tell them what to do.
    pub async fn from_provider(
        provider: &Provider,
        contexts: &Path,
        show: impl FnOnce(&Confirmation),
    ) -> Result<Self, LoginError> {
        let authorised = device::authorise(provider, show).await;
        let (token, refresh) =
            authorised.map_err(|problem| LoginError::Provider { url: provider.url.clone(), problem })?;
        Ok(Self {
            token: Some(token),
            ..Self::new(refresh.map_or(Source::Exhausted, Source::Provider), None, contexts)?
        })
    }

    fn new(source: Source, token: Option<Zeroizing<String>>, contexts: &Path) -> Result<Self, LoginError> {
        let (key, key_file) = match &token {
            Some(token) => key_for(token, contexts).map(|(key, file)| (key, Some(file)))?,
            None => (ApiKey::generate()?, None),
        };
        Ok(Self { source, token, key, key_file, contexts: contexts.to_owned() })
    }

    /// The key that the login is for.
    pub const fn key(&self) -> &ApiKey {
        &self.key
    }

    /// Presents a token to the cluster, and stores what a [`Renewal`] needs. The client must use [`TokenLogin::key`].
    pub async fn log_in(mut self, client: &Client, now: Micros) -> Result<LoggedIn, LoginError> {
        let token = match self.token {
            Some(token) => token,
            None => {
                self.source.token(&audience_for(client.cluster().as_ref(), &self.key.id()?), None).await?
            }
        };
        let mut state = State::new(self.source);
        let (login, other_principals) = state.log_in(client, &self.key, &token, now).await?;
        let key_file = self.key_file.map_or_else(|| keep(&self.key, &self.contexts), Ok)?;
        state.save(&key_file)?;
        Ok(LoggedIn { login, other_principals, key_file })
    }
}

/// The providers through which people log in to this cluster, with a proof. The client must present a key, which can be unknown.
pub async fn providers(client: &Client) -> Result<Vec<Provider>, Error> {
    match client.ledger(LedgerName::SYSTEM).get(PROVIDERS_KEY, ReadOptions::new()).await {
        Ok(read) => Ok(read
            .value
            .and_then(|value| ProvidersRecord::decode(value.value).ok())
            .unwrap_or_default()
            .providers),
        // Nodes show the list only if there is one.
        Err(Error::Denied { .. }) => Ok(Vec::new()),
        Err(error) => Err(error),
    }
}

/// The key of a token: that of an earlier login or renewal with it, or a new one.
fn key_for(token: &str, contexts: &Path) -> Result<(ApiKey, PathBuf), LoginError> {
    let name = name_of(token)?;
    let own = contexts.with_file_name(format!("job-{name}.{KEPT}"));
    let neighbours =
        contexts.parent().and_then(|directory| fs::read_dir(directory).ok()).into_iter().flatten().flatten();
    let mut keys =
        neighbours.map(|entry| entry.path()).filter(|path| path.extension().is_some_and(|end| end == KEPT));
    let renewed = keys.find(|key_file| State::load(key_file).is_ok_and(|state| state.token == name));
    if let Some(file) = renewed.or_else(|| Some(own.clone()).filter(|own| own.exists())) {
        return Ok((read_key(&file)?, file));
    }
    let key = ApiKey::generate()?;
    write_key(&key, &own)?;
    Ok((key, own))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `{"exp":1790000000,"jti":"1"}` and the same with `"2"`.
    const TOKENS: [&str; 2] = [
        "e30.eyJleHAiOjE3OTAwMDAwMDAsImp0aSI6IjEifQ.c2ln",
        "e30.eyJleHAiOjE3OTAwMDAwMDAsImp0aSI6IjIifQ.c2ln",
    ];

    #[test]
    fn a_token_keeps_its_key() {
        let dir = tempfile::tempdir().unwrap();
        let contexts = dir.path().join("quorate/contexts.toml");
        let [one, two] = TOKENS.map(|token| key_for(token, &contexts).unwrap());
        assert!(one.0 != two.0 && one.1 != two.1);
        assert_eq!(key_for(TOKENS[0], &contexts).unwrap(), one);
        assert!(crate::identity::is_kept(&one.1, &contexts));
        // A renewal has tied the second token to the first key.
        let renewed = State { token: name_of(TOKENS[1]).unwrap(), ..State::new(Source::Variable) };
        renewed.save(&one.1).unwrap();
        assert_eq!(key_for(TOKENS[1], &contexts).unwrap(), one);
        assert!(key_for("secret", &contexts).is_err());
    }

    #[test]
    fn the_state_of_an_earlier_release_is_read_unless_others_can_change_its_command() {
        let dir = tempfile::tempdir().unwrap();
        let key_file = dir.path().join("a.api-key");
        let path = State::path(&key_file);
        let source =
            r#"{"provider":{"token_endpoint":"https://sso.example/t","client_id":"c","refresh_token":"r"}}"#;
        fs::write(
            &path,
            format!(r#"{{"source":{source},"token":"","renew_at":1,"expires_at":2,"problem":null}}"#),
        )
        .unwrap();
        let with_mode = |mode| {
            fs::set_permissions(&path, std::os::unix::fs::PermissionsExt::from_mode(mode)).unwrap();
            State::load(&key_file)
        };
        assert!(matches!(with_mode(0o600), Ok(State { source: Source::Provider(_), cluster: None, .. })));
        assert!(with_mode(0o660).is_ok());
        fs::write(&path, fs::read_to_string(&path).unwrap().replace(source, r#"{"command":"./token.sh"}"#))
            .unwrap();
        assert!(matches!(with_mode(0o620), Err(LoginError::Foreign(_))));
        let without_directory =
            State { cluster: Some("a.example/1".to_owned()), ..with_mode(0o600).unwrap() };
        assert!(!without_directory.is_complete());
    }
}
