//! The environment variables of the command line and of the Python package, and what an empty one means.
//!
//! Contract: CI systems set a variable to the empty string if its value is not defined. Such a variable counts as unset,
//! and so does one that holds only white space. The exceptions are the variables without which responses would be checked
//! less strictly, or a call would go elsewhere or have other rights: [`Variable::read`] returns an error that names
//! them. `docs/clients.md` has the same list.

use std::env;
use std::ffi::OsString;
use std::time::Duration;

use quorate_core::name::LedgerName;
use quorate_core::system::access::validate_principal;

use crate::duration::parse_nonzero_duration;
use crate::error::ContextError;

/// The ledger that is used if none is named.
pub const DEFAULT_LEDGER: &str = "default";

/// An environment variable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Variable {
    /// Its name, such as `QUORATE_LEDGER`.
    pub name: &'static str,
    /// What would be lost if an empty value counted as unset. `None` if it does count as unset.
    pub risk_if_empty: Option<&'static str>,
}

macro_rules! variables {
    ($($constant:ident: $risk:expr,)*) => {
        $(
            #[doc = concat!("`QUORATE_", stringify!($constant), "`.")]
            pub const $constant: Variable =
                Variable { name: concat!("QUORATE_", stringify!($constant)), risk_if_empty: $risk };
        )*

        /// All variables, except those that override the configuration of a node.
        pub const ALL: &[Variable] = &[$($constant),*];
    };
}

const OTHER_CREDENTIAL: &str = "another credential would be used, which may have more rights";

variables! {
    POLICY: Some("another trust policy would be used, or none"),
    TRUST_DIR: Some("another trust store would be used, which may not know the ledger's history"),
    KNOWN_ONLY: Some("ledgers that the trust store does not know would be accepted"),
    CONFIG: Some("other contexts would be used, which may name another cluster"),
    CONTEXT: Some("the default context would be used, which may name another cluster"),
    ENDPOINTS: Some("the context's nodes would be used, which may be another cluster"),
    CACERT: None,
    API_KEY: Some(OTHER_CREDENTIAL),
    API_KEY_FILE: Some(OTHER_CREDENTIAL),
    CERT: Some(OTHER_CREDENTIAL),
    CERT_KEY: Some(OTHER_CREDENTIAL),
    ID_TOKEN: None,
    AS: Some("another principal would be used, which may have more rights"),
    EVIDENCE_DIR: None,
    LEDGER: Some("another ledger would be used"),
    OUTPUT: None,
    TIMEOUT: None,
    MAX_AGE: None,
    SIGNER: None,
    BREAK_GLASS: None,
    PKCS11_MODULE: None,
    PKCS11_TOKEN: None,
    PKCS11_PIN_FILE: None,
    PKCS11_KEY: None,
}

impl Variable {
    /// The variable with this name.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        ALL.iter().copied().find(|variable| variable.name == name)
    }

    /// Whether it is set, but empty.
    #[must_use]
    pub fn is_empty(self) -> bool {
        env::var_os(self.name).is_some_and(|value| is_blank(&value))
    }

    /// Its value, or `None` if it is unset or counts as unset. Call this only if no flag or argument replaces it.
    pub fn read(self) -> Result<Option<OsString>, ContextError> {
        self.interpret(env::var_os(self.name))
    }

    pub(crate) fn interpret(self, value: Option<OsString>) -> Result<Option<OsString>, ContextError> {
        match (value, self.risk_if_empty) {
            (Some(value), _) if !is_blank(&value) => Ok(Some(value)),
            (Some(_), Some(risk)) => Err(ContextError::EmptyVariable { name: self.name, risk }),
            _ => Ok(None),
        }
    }

    fn parse<T, E: ToString>(
        self,
        parse: impl FnOnce(&str) -> Result<T, E>,
    ) -> Result<Option<T>, ContextError> {
        self.parse_value(env::var_os(self.name), parse)
    }

    pub(crate) fn parse_value<T, E: ToString>(
        self,
        value: Option<OsString>,
        parse: impl FnOnce(&str) -> Result<T, E>,
    ) -> Result<Option<T>, ContextError> {
        let invalid =
            |error: E| ContextError::InvalidVariable { name: self.name, problem: error.to_string() };
        self.interpret(value)?.map(|value| parse(&value.to_string_lossy()).map_err(invalid)).transpose()
    }
}

fn is_blank(value: &OsString) -> bool {
    value.as_encoded_bytes().trim_ascii().is_empty()
}

/// Refuses variables that leave the caller in doubt: an empty one, or two that each name a credential. Call this only if no flag or
/// argument names the caller.
pub fn check_identity() -> Result<(), ContextError> {
    check_identity_in(|name| env::var_os(name))
}

pub(crate) fn check_identity_in(value_of: impl Fn(&str) -> Option<OsString>) -> Result<(), ContextError> {
    let is_set =
        |variable: Variable| variable.interpret(value_of(variable.name)).map(|it| it.map(|_| variable.name));
    let named = [is_set(API_KEY)?, is_set(API_KEY_FILE)?, is_set(CERT)?.or(is_set(CERT_KEY)?)];
    match named.into_iter().flatten().collect::<Vec<_>>()[..] {
        [name, other, ..] => Err(ContextError::InvalidVariable {
            name,
            problem: format!("{other} is set too, and each says who is calling"),
        }),
        _ => Ok(()),
    }
}

/// The ledger that [`LEDGER`] names.
pub fn ledger() -> Result<Option<LedgerName>, ContextError> {
    LEDGER.parse(LedgerName::new)
}

/// The principal that [`AS`] names, for [`ClientBuilder::act_as`](quorate_client::ClientBuilder::act_as).
pub fn act_as() -> Result<Option<String>, ContextError> {
    AS.parse(|name| validate_principal(name).map(|()| name.to_owned()))
}

/// The duration in [`TIMEOUT`], such as `30s`.
pub fn timeout() -> Result<Option<Duration>, ContextError> {
    TIMEOUT.parse(parse_nonzero_duration)
}

/// The duration in [`MAX_AGE`], such as `5m`.
pub fn max_age() -> Result<Option<Duration>, ContextError> {
    MAX_AGE.parse(parse_nonzero_duration)
}

/// Whether [`KNOWN_ONLY`] is `true`.
pub fn known_only() -> Result<bool, ContextError> {
    Ok(KNOWN_ONLY.parse(str::parse::<bool>)?.unwrap_or(false))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_variable_is_unset_unless_that_weakens_a_check() {
        for variable in ALL {
            assert_eq!(variable.interpret(None).unwrap(), None);
            assert_eq!(variable.interpret(Some(" x".into())).unwrap(), Some(" x".into()));
            for empty in ["", " ", "\r\n"] {
                let read = variable.interpret(Some(empty.into()));
                if [POLICY, TRUST_DIR, KNOWN_ONLY, CONFIG, CONTEXT, ENDPOINTS, AS, LEDGER].contains(variable)
                    || [API_KEY, API_KEY_FILE, CERT, CERT_KEY].contains(variable)
                {
                    assert!(read.unwrap_err().to_string().contains(variable.name));
                } else {
                    assert_eq!(read.unwrap(), None, "{}", variable.name);
                }
            }
        }
    }

    #[test]
    fn the_manual_says_what_each_empty_variable_means() {
        let page = include_str!("../../../docs/clients.md");
        for variable in ALL {
            let name = format!("`{}`", variable.name);
            let meaning = if variable.risk_if_empty.is_some() { "| an error" } else { "| unset" };
            assert!(page.lines().any(|row| row.contains(&name) && row.contains(meaning)), "{name}");
        }
    }
}
