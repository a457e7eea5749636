//! Keeps other sites out. A browser lets any site send requests to any port that it reaches, also behind a firewall.

use std::net::IpAddr;

use axum::http::header::{HOST, HeaderMap, HeaderValue, ORIGIN};
use axum::http::uri::Authority;

use super::host::Refusal;

/// Whom a port answers besides its own page at an address or at `localhost`.
#[derive(Clone, Default)]
pub(crate) struct Guard {
    pub(crate) hosts: Vec<String>,
    pub(crate) origins: Vec<String>,
}

impl Guard {
    /// Admits a request. Gives its origin if that is another site which may read the answer.
    pub(crate) fn admit(&self, headers: &HeaderMap) -> Result<Option<HeaderValue>, Refusal> {
        let host = headers.get(HOST).and_then(|host| Authority::try_from(host.as_bytes()).ok());
        // A site can point its own name at this address (DNS rebinding), and would then be of the same origin.
        let host = host.filter(|host| self.is_own(host.host())).ok_or_else(|| {
            Refusal::forbidden("this console is not known by this host name: use its address; on a node, console.hosts lists names, and on a gateway --host")
        })?;
        let Some(header) = headers.get(ORIGIN) else { return Ok(None) };
        let origin = header.to_str().unwrap_or_default();
        if self
            .origins
            .iter()
            .any(|allowed| allowed == "*" || allowed.trim_end_matches('/').eq_ignore_ascii_case(origin))
        {
            return Ok(Some(header.clone()));
        }
        let from = origin.split_once("://").and_then(|(_, rest)| rest.parse::<Authority>().ok());
        // A proxy may have replaced the host.
        match from.is_some_and(|from| from == host || self.is_listed(from.host())) {
            true => Ok(None),
            false => Err(Refusal::forbidden(
                "other sites may not read through this console; on a node, console.allow_origins lists those that may, and \
                 console.hosts its own names (on a gateway: --allow-origin and --host)",
            )),
        }
    }

    fn is_own(&self, host: &str) -> bool {
        host == "localhost" || host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok() || self.is_listed(host)
    }

    fn is_listed(&self, host: &str) -> bool {
        self.hosts.iter().any(|own| own.eq_ignore_ascii_case(host))
    }
}
