//! Exit codes and advice for errors in settings and files. Messages name the flags, which the libraries do not know.

use quorate_context::{ContextError, UserDirectory};

use super::{CliError, Exit};

impl From<ContextError> for CliError {
    fn from(error: ContextError) -> Self {
        let message = error.to_string();
        let usage = |next: &str| Self::usage(&message, next);
        match error {
            ContextError::File(error) => error.into(),
            ContextError::Client(error) => error.into(),
            ContextError::Policy { path, source } => Self::Policy { path, source },
            ContextError::Encode(_) => Self::other(message),
            ContextError::Forbidden { .. } => Self::message(
                Exit::Error,
                message,
                "set HOME to a directory of yours, or QUORATE_CONFIG to a file that you can read",
            ),
            ContextError::NoHome(directory) => usage(match directory {
                UserDirectory::Contexts => "set QUORATE_CONFIG to a file, or set HOME",
                UserDirectory::Trust => "give --trust-dir DIR (or QUORATE_TRUST_DIR), or set HOME",
                UserDirectory::DevCluster => "give --dir DIR, or set HOME",
                UserDirectory::Copies => "give --database FILE, or set HOME",
            }),
            ContextError::EmptyVariable { .. } | ContextError::InvalidVariable { .. } => {
                usage("give the variable a valid value, or unset it")
            }
            ContextError::Malformed { .. } => {
                usage("correct the file, or move it away and use `quorate dev` or flags")
            }
            ContextError::Unknown { known, .. } if known.is_empty() => {
                usage("`quorate dev` creates one, and `quorate context add` saves one")
            }
            ContextError::Unknown { .. } => usage("`quorate context list` lists them"),
            ContextError::InvalidName(_) => usage("choose a name such as prod"),
            ContextError::Exists(name) => {
                usage(&format!("choose another name, or remove it first: `quorate context remove {name}`"))
            }
            ContextError::NoEndpoints => usage(
                "`quorate dev` starts a cluster on this machine; for another one, give --endpoints (QUORATE_ENDPOINTS), \
                 --policy and --cacert",
            ),
            ContextError::Unencrypted { endpoint } => Self::usage(
                format!("{endpoint} is not encrypted, and --plaintext was not given"),
                "write https://HOST:PORT; or give --plaintext on a network that you trust",
            ),
            ContextError::NoCaCertificate => usage(
                "give --cacert FILE (or QUORATE_CACERT): `quorate init` and `quorate dev` write it to client/authority.crt",
            ),
            ContextError::IncompleteCertificate => Self::usage(
                "--cert and --cert-key go together, and one of them is missing",
                "`quorate init` and `quorate dev` write both to the operator directory",
            ),
            ContextError::ApiKey { .. } => usage(
                "copy the whole text that `quorate access add` printed; an administrator can create a new key with `quorate \
                 access key`",
            ),
            ContextError::NoPolicy => usage(
                "give --policy FILE (or QUORATE_POLICY, or a context): `quorate init` and `quorate dev` write one, and \
                 `quorate policy export` prints it on a machine that has one",
            ),
            ContextError::EmptyPolicyPath => Self::usage(
                "--policy (or QUORATE_POLICY) is empty",
                "name a policy file, or leave it out to use the context's",
            ),
            ContextError::PoliciesDiffer { .. } => {
                usage("give policies of one cluster only, all from the same time")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_context::{Context, identity, policy_files};

    use super::*;

    #[test]
    fn no_policy_says_where_to_get_one() {
        let (exit, next) = CliError::from(policy_files::load(&[]).unwrap_err()).exit();
        assert_eq!(exit.code(), 2);
        assert!(next.unwrap().contains("--policy FILE"));
    }

    #[test]
    fn without_endpoints_the_error_says_how_to_get_a_cluster() {
        let (exit, next) = CliError::from(Context::default().connect().unwrap_err()).exit();
        assert_eq!(exit.code(), 2);
        assert!(next.unwrap().contains("quorate dev"));
    }

    #[test]
    fn an_unencrypted_endpoint_names_the_flag() {
        let context = Context { endpoints: vec!["http://a:1".to_owned()], ..Context::default() };
        let error = CliError::from(context.connect().unwrap_err());
        assert!(error.to_string().contains("--plaintext"), "{error}");
    }

    #[test]
    fn an_invalid_api_key_is_a_usage_error() {
        let error = CliError::from(identity::parse("secret", "QUORATE_API_KEY").unwrap_err());
        assert_eq!(error.exit().0.code(), 2);
    }
}
