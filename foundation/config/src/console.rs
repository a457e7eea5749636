//! The section `[console]`: where the node's process serves the page for browsers, and to whom.

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
};

use hyper::http::uri::Authority;
use serde::{Deserialize, Serialize};

use crate::ValidationError;

/// The console port.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Console {
    /// Plain HTTP.
    pub listen: SocketAddr,
    /// Host names by which browsers reach it, besides addresses and `localhost`.
    #[serde(default)]
    pub hosts: Vec<String>,
    /// Other sites whose pages may read through it; `*` for all.
    #[serde(default)]
    pub allow_origins: Vec<String>,
    /// The policies that the page verifies with; without any, a majority of the nodes.
    #[serde(default)]
    pub policy: Vec<PathBuf>,
}

impl Console {
    pub(super) fn relative_to(&mut self, base: &Path) {
        self.policy.iter_mut().for_each(|path| *path = base.join(&*path));
    }

    /// Refuses what no request could ever match.
    pub(super) fn check(&self) -> Result<(), ValidationError> {
        let authority = |text: &str| text.parse::<Authority>().ok().filter(|_| !text.contains(['*', '@']));
        let is_host = |host: &str| authority(host).is_some_and(|parsed| parsed.host() == host);
        if let Some(host) = self.hosts.iter().find(|host| !is_host(host)) {
            return Err(ValidationError::value(
                "console.hosts",
                format!("{host:?} is not a host name: write it like \"ledger.example\""),
            ));
        }
        let is_origin = |origin: &str| match origin.trim_end_matches('/').split_once("://") {
            Some(("http" | "https", rest)) => authority(rest).is_some(),
            _ => origin == "*",
        };
        match self.allow_origins.iter().find(|origin| !is_origin(origin)) {
            Some(origin) => Err(ValidationError::value(
                "console.allow_origins",
                format!(
                    "{origin:?} is not an origin: write it like \"https://downloads.example\", without a \
                 path, or \"*\" for all"
                ),
            )),
            None => Ok(()),
        }
    }
}
