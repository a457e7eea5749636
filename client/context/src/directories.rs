//! Default locations of a user's files.

use std::env;
use std::path::PathBuf;

use crate::error::{ContextError, UserDirectory};
use crate::variables;

/// The contexts file: `$QUORATE_CONFIG`, or `quorate/contexts.toml` in `$XDG_CONFIG_HOME` or `~/.config`.
pub fn contexts_file() -> Result<PathBuf, ContextError> {
    match variables::CONFIG.read()? {
        Some(path) => Ok(path.into()),
        None => Ok(user_directory(UserDirectory::Contexts, ".config")?.join("quorate/contexts.toml")),
    }
}

/// The default trust store: `quorate/trust` in `$XDG_STATE_HOME` or `~/.local/state`.
pub fn default_trust_dir() -> Result<PathBuf, ContextError> {
    Ok(user_directory(UserDirectory::Trust, ".local/state")?.join("quorate/trust"))
}

/// The default trust store in the home directory that the user database has for this user.
pub(crate) fn trust_dir_of_account() -> Option<PathBuf> {
    env::home_dir().filter(|home| home.is_absolute()).map(|home| home.join(".local/state/quorate/trust"))
}

/// The default directory of `quorate dev`: `quorate/dev` in `$XDG_DATA_HOME` or `~/.local/share`.
pub fn default_dev_dir() -> Result<PathBuf, ContextError> {
    Ok(user_directory(UserDirectory::DevCluster, ".local/share")?.join("quorate/dev"))
}

/// The default directory of `quorate sql`: `quorate/sql` in `$XDG_CACHE_HOME` or `~/.cache`.
pub fn default_copies_dir() -> Result<PathBuf, ContextError> {
    Ok(user_directory(UserDirectory::Copies, ".cache")?.join("quorate/sql"))
}

/// The default directory of `quorate impact` and the other searches for artifacts: `quorate/artifacts` in the same place.
pub fn default_artifacts_dir() -> Result<PathBuf, ContextError> {
    Ok(user_directory(UserDirectory::Copies, ".cache")?.join("quorate/artifacts"))
}

fn user_directory(which: UserDirectory, below_home: &str) -> Result<PathBuf, ContextError> {
    base_directory(variable(which.variable()), variable("HOME"), below_home)
        .ok_or(ContextError::NoHome(which))
}

/// By the specification, a relative path in the variable is ignored.
fn base_directory(set: Option<PathBuf>, home: Option<PathBuf>, below_home: &str) -> Option<PathBuf> {
    set.filter(|path| path.is_absolute()).or_else(|| Some(home?.join(below_home)))
}

fn variable(name: &str) -> Option<PathBuf> {
    env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::context::Contexts;

    #[test]
    fn a_directory_that_is_not_absolute_counts_as_unset() {
        let place = |set: Option<&str>, home: Option<&str>| {
            base_directory(set.map(Into::into), home.map(Into::into), "x")
        };
        assert_eq!(place(Some("/c"), Some("/h")), Some("/c".into()));
        assert_eq!(place(Some("c"), Some("/h")), Some("/h/x".into()));
        assert_eq!(place(None, Some("/h")), Some("/h/x".into()));
        assert_eq!(place(Some("c"), None), None);
        assert_eq!(
            Contexts::load(Path::new("/dev/null/.config/contexts.toml")).unwrap(),
            Contexts::default()
        );
    }
}
