//! Errors in settings, and in the files that they name.

use std::fmt;
use std::path::PathBuf;

use quorate_client::ApiKeyError;
use quorate_client::files::FileError;
use quorate_core::policy::PolicyFileError;

/// The settings cannot be loaded, saved or used.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants and their fields")]
pub enum ContextError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Client(#[from] quorate_client::Error),
    #[error("there is no directory for {0}: neither HOME nor {variable} is set", variable = .0.variable())]
    NoHome(UserDirectory),
    #[error("{name} is set, but empty; it does not count as unset, because {risk}")]
    EmptyVariable { name: &'static str, risk: &'static str },
    #[error("{name}: {problem}")]
    InvalidVariable { name: &'static str, problem: String },
    /// Permission to read the contexts file was denied.
    #[error("cannot read {}: {source}", path.display())]
    Forbidden { path: PathBuf, source: std::io::Error },
    #[error("contexts file {}: {}", path.display(), source.to_string().trim_end())]
    Malformed { path: PathBuf, source: Box<dyn std::error::Error + Send + Sync> },
    #[error("the contexts cannot be written as TOML: {0}")]
    Encode(#[source] toml::ser::Error),
    #[error("there is no context {name:?}{}", list_known(known))]
    Unknown { name: String, known: Vec<String> },
    #[error("{0:?} is not a valid context name: it must be one word")]
    InvalidName(String),
    #[error("there is already a context {0}, with other settings")]
    Exists(String),
    #[error("no cluster is set: there are no endpoints, and no context that has them")]
    NoEndpoints,
    #[error("{endpoint} is not encrypted, and the settings do not allow plaintext")]
    Unencrypted { endpoint: String },
    #[error("no CA certificate is set, so the nodes' certificates cannot be checked")]
    NoCaCertificate,
    #[error("a client certificate and its private key must be set together")]
    IncompleteCertificate,
    /// `from` names the file or variable. The key itself is never part of the error.
    #[error("{from}: {source}")]
    ApiKey { from: String, source: ApiKeyError },
    #[error("there is no trust policy, so no response can be verified")]
    NoPolicy,
    #[error("the path of the trust policy is empty")]
    EmptyPolicyPath,
    #[error("policy {}: {source}", path.display())]
    Policy { path: PathBuf, source: PolicyFileError },
    #[error("the policies {} and {} do not have the same witnesses and quorum", first.display(), other.display())]
    PoliciesDiffer { first: PathBuf, other: PathBuf },
}

fn list_known(names: &[String]) -> String {
    if names.is_empty() { String::new() } else { format!("; known: {}", names.join(", ")) }
}

/// A directory whose default location follows the XDG Base Directory Specification.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UserDirectory {
    /// Holds the contexts file and stored API keys.
    Contexts,
    /// Holds the last verified checkpoints.
    Trust,
    /// Holds the cluster of `quorate dev`.
    DevCluster,
    /// Holds the copies that `quorate sql` queries.
    Copies,
}

impl UserDirectory {
    pub(crate) const fn variable(self) -> &'static str {
        match self {
            Self::Contexts => "XDG_CONFIG_HOME",
            Self::Trust => "XDG_STATE_HOME",
            Self::DevCluster => "XDG_DATA_HOME",
            Self::Copies => "XDG_CACHE_HOME",
        }
    }
}

impl fmt::Display for UserDirectory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Contexts => "contexts",
            Self::Trust => "the trust store",
            Self::DevCluster => "the cluster",
            Self::Copies => "the copy of the ledger",
        })
    }
}
