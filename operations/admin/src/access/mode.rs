//! Enables and disables access control.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quorate_base::time::rfc3339_secs;
use quorate_client::{Access, AccessChange, Client, Error, Micros, UnnamedCaller};

use super::error::AccessError;
use super::grants::grants_of;
use super::keys::KeyState;
use super::retry::change;

/// How many callers are listed.
const SHOWN: usize = 30;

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
    fn new(reported: impl IntoIterator<Item = UnnamedCaller>, access: &Access, now: Micros) -> Self {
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

    /// Who would be shut out: by address, who called without a known key, the latest first; and who has a key but no role.
    pub fn warnings(&self) -> Vec<String> {
        let callers = &self.callers;
        let row = |UnnamedCaller { address, calls, last_call }: &UnnamedCaller| {
            let last = rfc3339_secs(Micros::new(*last_call).as_secs());
            format!("{address} would lose access: {calls} calls without a known key, the last one at {last}")
        };
        let mut lines: Vec<String> = callers.iter().take(SHOWN).map(row).collect();
        if callers.len() > SHOWN {
            lines.push(format!("and {} more addresses", callers.len() - SHOWN));
        }
        lines.extend(self.principals.iter().map(|name| {
            format!("{name} would lose access: it has a key but no role (`quorate access grant {name}`)")
        }));
        lines.extend(
            self.unreachable
                .iter()
                .map(|(endpoint, error)| format!("{endpoint} did not report its callers: {error}")),
        );
        lines
    }
}

#[cfg(test)]
mod tests {
    use quorate_base::time::clock;
    use quorate_client::Credential;

    use super::*;

    #[test]
    fn a_cluster_is_closed_once() {
        let closed = Access { closed: true, ..Access::default() };
        assert_eq!(with_mode(&closed, true), AccessChange::default());
        assert_eq!(with_mode(&closed, false).closed, Some(false));
    }

    #[test]
    fn who_would_be_shut_out_is_named_once_with_all_calls() {
        let caller =
            |address: &str, calls, last_call| UnnamedCaller { address: address.into(), calls, last_call };
        let callers = [
            caller("10.0.0.1", 2, 1_000_000),
            caller("10.0.0.2", 1, 9_000_000),
            caller("10.0.0.1", 3, 5_000_000),
        ];
        let key = Credential { principal: "ci".into(), ..Credential::default() };
        let revoked = Credential { principal: "old".into(), revoked: true, ..Credential::default() };
        let access = Access { credentials: vec![key.clone(), key, revoked], ..Access::default() };
        let lines = Lockout::new(callers, &access, clock::now()).warnings();
        assert_eq!(lines.len(), 3, "{lines:?}");
        assert!(lines[0].starts_with("10.0.0.2"));
        assert!(
            lines[1].starts_with("10.0.0.1") && lines[1].contains("5 calls") && lines[1].contains("00:00:05")
        );
        assert!(lines[2].starts_with("ci would"));
    }
}
