//! Enables and disables access control.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quorate_client::{Access, AccessChange, Client, Error, Micros, UnnamedCaller};

use super::error::AccessError;
use super::grants::grants_of;
use super::keys::KeyState;
use super::retry::change;

/// Enables access control if `closed` is true, and disables it otherwise.
pub async fn set_closed(client: &Client, closed: bool) -> Result<Access, AccessError> {
    change(client, |now| Ok(with_mode(now, closed))).await
}

fn with_mode(now: &Access, closed: bool) -> AccessChange {
    AccessChange { closed: Some(closed).filter(|closed| now.closed != *closed), ..AccessChange::default() }
}

/// The clients that would lose access if access control were enabled.
#[derive(Debug)]
pub struct Lockout {
    /// Addresses that called without a registered key, most recent first.
    pub callers: Vec<UnnamedCaller>,
    /// Principals that have a valid key but no role.
    pub principals: Vec<String>,
    /// Endpoints that did not report their callers, so that `callers` may be incomplete.
    pub unreachable: Vec<(String, Error)>,
}

impl Lockout {
    /// Asks every replica for the callers that it has seen since it started.
    pub async fn preview(client: &Client, access: &Access, now: Micros) -> Self {
        let (mut callers, mut unreachable) = (Vec::new(), Vec::new());
        for (endpoint, response) in client.unnamed_callers().await {
            match response {
                Ok(reported) => callers.extend(reported),
                Err(error) => unreachable.push((endpoint, error)),
            }
        }
        Self { unreachable, ..Self::new(callers, access, now) }
    }

    /// Merges the callers that replicas have reported, by address.
    pub fn new(reported: impl IntoIterator<Item = UnnamedCaller>, access: &Access, now: Micros) -> Self {
        let mut merged = BTreeMap::<String, (u64, u64)>::new();
        for caller in reported {
            let (calls, last) = merged.entry(caller.address).or_default();
            (*calls, *last) = (calls.saturating_add(caller.calls), caller.last_call.max(*last));
        }
        let mut callers: Vec<_> = merged
            .into_iter()
            .map(|(address, (calls, last_call))| UnnamedCaller { address, calls, last_call })
            .collect();
        callers.sort_by_key(|caller| Reverse(caller.last_call));
        let valid = access.credentials.iter().filter(|key| KeyState::of(key, now) == KeyState::Valid);
        let mut principals: Vec<_> = valid
            .map(|key| key.principal.clone())
            .filter(|name| grants_of(access, name).is_empty())
            .collect();
        principals.dedup();
        Self { callers, principals, unreachable: Vec::new() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_is_closed_once() {
        let closed = Access { closed: true, ..Access::default() };
        assert_eq!(with_mode(&closed, true), AccessChange::default());
        assert_eq!(with_mode(&closed, false).closed, Some(false));
    }
}
