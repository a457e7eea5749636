//! Builds a client from a context.

use std::fs;
use std::path::{Path, PathBuf};

use quorate_client::files::FileError;
use quorate_client::{Client, ClientBuilder, EvidenceDir};

use crate::context::Context;
use crate::directories::{default_trust_dir, trust_dir_of_account};
use crate::error::ContextError;
use crate::identity::identify;
use crate::policy_files;
use crate::trust::Trust;

impl Context {
    /// Builds a client, which connects on its first call. This must run within a Tokio runtime.
    pub fn connect(&self) -> Result<Client, ContextError> {
        Ok(self.builder()?.build()?)
    }

    /// A builder with all settings of this context. If they name no identity, `QUORATE_API_KEY` is used.
    ///
    /// The client reloads the CA certificate, the identity and the policy when their files change.
    ///
    /// Options that are not part of a context, such as [`ClientBuilder::timeout`] and [`ClientBuilder::known_only`], are
    /// not read from the environment. Set them on the builder. The trust store must be writable, because there is no way to
    /// show a warning here; [`Context::trust`] also opens a read-only one.
    pub fn builder(&self) -> Result<ClientBuilder, ContextError> {
        if self.api_key_file.is_none() && self.cert.is_none() {
            crate::variables::check_identity()?;
        }
        let builder = identify(self.anonymous_builder()?, self, |_, _| {})?;
        let builder = builder.evidence_dir(self.evidence_dir()?.path());
        Ok(Trust::named(&self.trust_path()?, false)?.configure(builder))
    }

    /// A builder with only the endpoints, the policy and the transport security. It has no identity, and writes no files.
    pub fn anonymous_builder(&self) -> Result<ClientBuilder, ContextError> {
        check_endpoints(self)?;
        let policy = policy_files::load(&self.policy)?;
        let encrypted = |endpoint: &String| endpoint.starts_with("https://") || !self.plaintext;
        if self.cacert.is_none() && self.endpoints.iter().any(encrypted) {
            return Err(ContextError::NoCaCertificate);
        }
        let mut builder = Client::builder()
            .endpoints(self.endpoints.iter().cloned())
            .policy(policy)
            .reload_policies_from(&self.policy);
        if let Some(path) = &self.cacert {
            let pem = fs::read(path).map_err(FileError::io("read certificate", path))?;
            builder = builder.ca_pem(pem).reload_ca_from(path);
        }
        Ok(if self.plaintext { builder.plaintext() } else { builder })
    }

    /// Opens the trust store. Unless `known_only` is set, the default store need not be writable.
    pub fn trust(&self, known_only: bool) -> Result<Trust, ContextError> {
        match (&self.trust_dir, default_trust_dir()) {
            (Some(named), _) => Trust::named(named, known_only),
            (None, Ok(default)) => Trust::by_default(&default, known_only),
            (None, Err(_)) => Trust::without_home(trust_dir_of_account(), known_only),
        }
    }

    /// The directory `evidence` beside the trust store.
    pub fn evidence_dir(&self) -> Result<EvidenceDir, ContextError> {
        Ok(EvidenceDir::new(self.trust_path()?.parent().unwrap_or(Path::new(".")).join("evidence")))
    }

    /// The directory of the trust store.
    pub fn trust_path(&self) -> Result<PathBuf, ContextError> {
        self.trust_dir.clone().map_or_else(default_trust_dir, Ok)
    }
}

/// Refuses to start without endpoints, and to give up encryption without the setting `plaintext`.
fn check_endpoints(settings: &Context) -> Result<(), ContextError> {
    if settings.endpoints.is_empty() {
        return Err(ContextError::NoEndpoints);
    }
    let unencrypted = settings.endpoints.iter().find(|endpoint| endpoint.starts_with("http://"));
    match unencrypted.filter(|_| !settings.plaintext) {
        Some(endpoint) => Err(ContextError::Unencrypted { endpoint: endpoint.clone() }),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn to(endpoint: &str, plaintext: bool) -> Context {
        Context { endpoints: vec![endpoint.to_owned()], plaintext, ..Context::default() }
    }

    #[test]
    fn encryption_is_given_up_by_an_explicit_flag_only() {
        assert!(check_endpoints(&to("https://a:1", false)).is_ok());
        assert!(check_endpoints(&to("http://a:1", true)).is_ok());
        let error = check_endpoints(&to("http://a:1", false)).unwrap_err();
        assert!(matches!(error, ContextError::Unencrypted { .. }), "{error}");
    }
}
