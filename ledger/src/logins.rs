//! A set of logins, indexed by their keys. Pure.

use std::{collections::BTreeMap, sync::Arc};

use quorate_core::{
    hash::Hash,
    system::login::{LoginRecord, TokenId},
};

/// Logins by the ID of the key, then by token. Cheap to clone.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Logins(Arc<BTreeMap<Hash, BTreeMap<TokenId, LoginRecord>>>);

impl Logins {
    /// The IDs of the keys that have a login.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &Hash> {
        self.0.keys()
    }

    pub(crate) fn of(&self, key: &Hash) -> impl Iterator<Item = &LoginRecord> + use<'_> {
        self.0.get(key).into_iter().flat_map(BTreeMap::values)
    }

    pub(crate) fn insert(&mut self, token: TokenId, login: LoginRecord) {
        Arc::make_mut(&mut self.0).entry(login.credential()).or_default().insert(token, login);
    }

    /// Removes the logins that match, and returns them.
    pub(crate) fn remove(
        &mut self,
        matches: impl Fn(&TokenId, &LoginRecord) -> bool,
    ) -> Vec<(TokenId, LoginRecord)> {
        let mut removed = Vec::new();
        // Earlier states share the map, so it is copied only if it changes.
        if self.0.values().flatten().any(|(token, login)| matches(token, login)) {
            Arc::make_mut(&mut self.0).retain(|_, logins| {
                removed.extend(logins.extract_if(.., |token, login| matches(token, login)));
                !logins.is_empty()
            });
        }
        removed
    }
}
