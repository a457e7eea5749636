//! Errors in settings, and in the files that they name.

use std::path::PathBuf;

use quorate_client::ApiKeyError;
use quorate_client::files::FileError;
use quorate_core::failure::{Diagnose, Diagnosis, Kind};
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

impl Diagnose for ContextError {
    fn diagnose(&self) -> Diagnosis<'_> {
        let next: &str = match self {
            Self::File(error) => return error.diagnose(),
            Self::Client(error) => return error.diagnose(),
            Self::Policy { source, .. } => return source.diagnose(),
            Self::Encode(_) => return Kind::Failed.diagnosis(),
            Self::Forbidden { .. } => {
                return Kind::Failed.advise(
                    "set HOME to a directory of yours, or QUORATE_CONFIG to a file that you can read",
                );
            }
            Self::NoHome(UserDirectory::Contexts) => "set QUORATE_CONFIG to a file, or set HOME",
            Self::NoHome(UserDirectory::Trust) => "give --trust-dir DIR (or QUORATE_TRUST_DIR), or set HOME",
            Self::NoHome(UserDirectory::DevCluster) => "give --dir DIR, or set HOME",
            Self::NoHome(UserDirectory::Copies) => "give --database FILE, or set HOME",
            Self::EmptyVariable { .. } | Self::InvalidVariable { .. } => {
                "give the variable a valid value, or unset it"
            }
            Self::Malformed { .. } => "correct the file, or move it away and use `quorate dev` or flags",
            Self::Unknown { known, .. } if known.is_empty() => {
                "`quorate dev` creates one, and `quorate context add` saves one"
            }
            Self::Unknown { .. } => "`quorate context list` lists them",
            Self::InvalidName(_) => "choose a name such as prod",
            Self::Exists(name) => {
                &format!("choose another name, or remove it first: `quorate context remove {name}`")
            }
            Self::NoEndpoints => {
                "`quorate dev` starts a cluster on this machine; for another one, give --endpoints (QUORATE_ENDPOINTS), \
                 --policy and --cacert"
            }
            Self::Unencrypted { .. } => {
                "write https://HOST:PORT; or give --plaintext on a network that you trust"
            }
            Self::NoCaCertificate => {
                "give --cacert FILE (or QUORATE_CACERT): `quorate init` and `quorate dev` write it to client/authority.crt"
            }
            Self::IncompleteCertificate => {
                "give both --cert and --cert-key: `quorate init` and `quorate dev` write them to the operator directory"
            }
            Self::ApiKey { .. } => {
                "copy the whole text that `quorate access add` printed; an administrator can create a new key with `quorate \
                 access key`"
            }
            Self::NoPolicy => {
                "give --policy FILE (or QUORATE_POLICY, or a context): `quorate init` and `quorate dev` write one, and \
                 `quorate policy export` prints it on a machine that has one"
            }
            Self::EmptyPolicyPath => {
                "name a policy file with --policy (or QUORATE_POLICY), or leave it out to use the context's"
            }
            Self::PoliciesDiffer { .. } => "give policies of one cluster only, all from the same time",
        };
        Kind::Config.advise(next)
    }
}

fn list_known(names: &[String]) -> String {
    if names.is_empty() { String::new() } else { format!("; known: {}", names.join(", ")) }
}

/// A directory whose default location follows the XDG Base Directory Specification.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
pub enum UserDirectory {
    /// Holds the contexts file and stored API keys.
    #[display("contexts")]
    Contexts,
    /// Holds the last verified checkpoints.
    #[display("the trust store")]
    Trust,
    /// Holds the cluster of `quorate dev`.
    #[display("the cluster")]
    DevCluster,
    /// Holds the copies that `quorate sql` queries.
    #[display("the copy of the ledger")]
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Context, identity, policy_files};

    fn advice(error: &ContextError) -> String {
        let diagnosis = error.diagnose();
        assert_eq!(diagnosis.kind, Kind::Config, "{error}");
        diagnosis.next.unwrap()
    }

    #[test]
    fn no_policy_says_where_to_get_one() {
        assert!(advice(&policy_files::load(&[]).unwrap_err()).contains("--policy FILE"));
    }

    #[test]
    fn without_endpoints_the_error_says_how_to_get_a_cluster() {
        assert!(advice(&Context::default().connect().unwrap_err()).contains("quorate dev"));
    }

    #[test]
    fn an_unencrypted_endpoint_names_the_flag() {
        let context = Context { endpoints: vec!["http://a:1".to_owned()], ..Context::default() };
        assert!(advice(&context.connect().unwrap_err()).contains("--plaintext"));
    }

    #[test]
    fn an_invalid_api_key_says_where_to_get_one() {
        assert!(
            advice(&identity::parse("secret", "QUORATE_API_KEY").unwrap_err()).contains("quorate access add")
        );
    }
}
