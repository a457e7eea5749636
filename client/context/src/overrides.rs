//! Settings from flags or environment variables, which take precedence over a saved context.

use std::env;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use quorate_core::name::LedgerName;

use crate::context::{Context, Contexts, endpoint_list};
use crate::directories::contexts_file;
use crate::error::ContextError;
use crate::identity::api_key_variable;
use crate::variables::{self, Variable};

/// Settings that replace those of a saved [`Context`]. A field with its default value replaces nothing.
///
/// If the endpoints come with the policy or the CA certificate of another cluster, the identity, the policy and the ledger of
/// the context are not used.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Overrides {
    /// The context to use instead of the default one (`QUORATE_CONTEXT`).
    pub context: Option<String>,
    /// Replaces [`Context::endpoints`] (`QUORATE_ENDPOINTS`).
    pub endpoints: Vec<String>,
    /// Replaces [`Context::policy`] (`QUORATE_POLICY`).
    pub policy: Vec<PathBuf>,
    /// Replaces [`Context::cacert`] (`QUORATE_CACERT`).
    pub cacert: Option<PathBuf>,
    /// Replaces [`Context::api_key_file`] (`QUORATE_API_KEY_FILE`).
    pub api_key_file: Option<PathBuf>,
    /// Replaces [`Context::cert`] (`QUORATE_CERT`).
    pub cert: Option<PathBuf>,
    /// Replaces [`Context::cert_key`] (`QUORATE_CERT_KEY`).
    pub cert_key: Option<PathBuf>,
    /// Replaces [`Context::trust_dir`] (`QUORATE_TRUST_DIR`).
    pub trust_dir: Option<PathBuf>,
    /// Allows connections without TLS. No environment variable sets this.
    pub plaintext: bool,
    /// Replaces [`Context::ledger`] (`QUORATE_LEDGER`).
    pub ledger: Option<LedgerName>,
}

impl Context {
    /// The default context, overridden by the environment variables that [`Overrides`] lists.
    pub fn current() -> Result<Self, ContextError> {
        Ok(Overrides::from_env()?.resolve()?.0)
    }
}

impl Overrides {
    /// Reads the environment variables. [`variables`] says what an empty one means.
    pub fn from_env() -> Result<Self, ContextError> {
        Self::from_variables(|name| env::var_os(name))
    }

    fn from_variables(value_of: impl Fn(&str) -> Option<OsString>) -> Result<Self, ContextError> {
        variables::check_identity_in(&value_of)?;
        let read = |variable: Variable| variable.interpret(value_of(variable.name));
        let text =
            |variable| read(variable).map(|value| value.map(|value| value.to_string_lossy().into_owned()));
        let path = |variable| read(variable).map(|value| value.map(PathBuf::from));
        let paths = |list: String| list.split(',').map(|path| path_in_list(path.into())).collect();
        Ok(Self {
            context: text(variables::CONTEXT)?,
            endpoints: text(variables::ENDPOINTS)?.into_iter().collect(),
            policy: text(variables::POLICY)?.map_or_else(Vec::new, paths),
            cacert: path(variables::CACERT)?,
            api_key_file: path(variables::API_KEY_FILE)?,
            cert: path(variables::CERT)?,
            cert_key: path(variables::CERT_KEY)?,
            trust_dir: path(variables::TRUST_DIR)?,
            plaintext: false,
            ledger: variables::LEDGER.parse_value(value_of(variables::LEDGER.name), LedgerName::new)?,
        })
    }

    /// The settings in use, and the name of the context that they are based on.
    pub fn resolve(&self) -> Result<(Context, Option<String>), ContextError> {
        let contexts = match contexts_file() {
            Ok(path) => Contexts::load(&path)?,
            // Without a home there are no contexts, but everything can be given.
            Err(ContextError::NoHome(_)) if self.context.is_none() => Contexts::default(),
            Err(error) => return Err(error),
        };
        let (base, name) = self.base(&contexts)?;
        Ok((self.over(base), name))
    }

    /// The saved settings that these overrides apply to, and the name of their context.
    pub fn base(&self, contexts: &Contexts) -> Result<(Context, Option<String>), ContextError> {
        let Some((name, context)) = contexts.select(self.context.as_deref())? else {
            return Ok((Context::default(), None));
        };
        if !self.endpoints.is_empty() && context.is_of_another_cluster(&self.policy, self.cacert.as_deref()) {
            // A trust store holds any number of clusters, and clusters may share an authority. Neither says who the caller is.
            let Context { trust_dir, cacert, .. } = context.clone();
            return Ok((Context { trust_dir, cacert, ..Context::default() }, None));
        }
        Ok((context.clone(), Some(name.to_owned())))
    }

    /// Applies the overrides to `base`.
    pub fn over(&self, base: Context) -> Context {
        // An empty name is what follows the last comma. Alone it is a mistake and stays, so that the context's policy is not
        // taken instead.
        let named: Vec<PathBuf> =
            self.policy.iter().filter(|path| !path.as_os_str().is_empty()).cloned().collect();
        let given = if named.is_empty() { self.policy.clone() } else { named };
        let base = self.without_other_identity(base);
        Context {
            endpoints: if self.endpoints.is_empty() {
                base.endpoints
            } else {
                endpoint_list(&self.endpoints)
            },
            policy: if given.is_empty() { base.policy } else { given },
            cacert: self.cacert.clone().or(base.cacert),
            cert: self.cert.clone().or(base.cert),
            cert_key: self.cert_key.clone().or(base.cert_key),
            api_key_file: self.api_key_file.clone().filter(|_| !self.has_certificate()).or(base.api_key_file),
            trust_dir: self.trust_dir.clone().or(base.trust_dir),
            plaintext: self.plaintext || base.plaintext,
            ledger: self.ledger.clone().or(base.ledger),
        }
    }

    const fn has_certificate(&self) -> bool {
        self.cert.is_some() || self.cert_key.is_some()
    }

    /// The context, without what it says about who is calling if flags or variables say it. A certificate in a flag goes before an
    /// API key, so that one command can be an operator's where a variable holds the key of a build machine.
    fn without_other_identity(&self, base: Context) -> Context {
        if self.has_certificate() {
            return Context { api_key_file: None, ..base };
        }
        if self.api_key_file.is_some() || api_key_variable().is_some() {
            return Context { api_key_file: None, cert: None, cert_key: None, ..base };
        }
        base
    }
}

/// A file of a list that may have spaces after its commas, or a line feed at its end.
pub fn path_in_list(text: OsString) -> PathBuf {
    match text.to_str() {
        Some(text) if !Path::new(text).exists() => text.trim().into(),
        _ => text.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_replace_only_what_they_set() {
        let saved = Context {
            endpoints: vec!["a:1".into()],
            cacert: Some("a.crt".into()),
            ledger: LedgerName::new("builds").ok(),
            ..Context::default()
        };
        let with = |set: &str, value: &str| {
            Overrides::from_variables(|name| (name == set).then(|| value.into())).unwrap().over(saved.clone())
        };
        let policy = vec!["a.policy".into(), "b.policy".into()];
        assert_eq!(with("QUORATE_POLICY", "a.policy, b.policy,"), Context { policy, ..saved.clone() });
        assert_eq!(with("QUORATE_ENDPOINTS", "b:1, c:1").endpoints, ["b:1", "c:1"]);
        assert_eq!(with("QUORATE_LEDGER", "default").ledger_name(), "default");
        assert_eq!(with("QUORATE_CACERT", ""), saved);
    }

    #[test]
    fn the_variables_must_name_one_caller_or_none() {
        let with = |set: &[(&str, &str)]| {
            let value_of = |name: &str| set.iter().find(|it| name.strip_prefix("QUORATE_") == Some(it.0));
            Overrides::from_variables(|name| value_of(name).map(|it| it.1.into()))
                .map_err(|it| it.to_string())
        };
        for name in ["API_KEY", "API_KEY_FILE", "CERT", "CERT_KEY"] {
            assert!(
                with(&[(name, " ")]).unwrap_err().starts_with(&format!("QUORATE_{name} is set, but empty"))
            );
        }
        with(&[("CERT", "a.crt"), ("CERT_KEY", "a.key")]).unwrap();
        with(&[("API_KEY", ""), ("CERT", "a.crt"), ("CERT_KEY", "a.key")]).unwrap_err();
        for other in ["API_KEY_FILE", "CERT"] {
            assert!(
                with(&[("API_KEY", "a"), (other, "b")]).unwrap_err().contains("each says who is calling")
            );
        }
    }
}
