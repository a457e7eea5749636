//! The bearer tokens that callers of admission control must present.
//!
//! Contract: a request is authenticated before its body is read, and the listing's token opens no webhook.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use axum::http::HeaderMap;
use axum::http::header::AUTHORIZATION;
use quorate_base::service::Reloading;
use quorate_client::Hash;
use quorate_core::hash::sha256;
use quorate_net::tls::files::read_secret;

use crate::error::GatewayError;
use crate::telemetry::Telemetry;

/// The API server's proxy removes `Authorization`, so a caller can send the token in this header instead.
const PROXIED_TOKEN: &str = "quorate-token";
const MIN_TOKEN_BYTES: usize = 16;

/// Only digests are compared, so the time that a comparison takes says nothing about a token.
pub(super) struct Tokens(Reloading<BTreeSet<Hash>>);

impl Tokens {
    /// The file has one token on each line, so that a token can be replaced without an interruption.
    pub(super) fn load(path: &Path) -> Result<Self, GatewayError> {
        let paths = [path.to_owned()];
        let digests = read(&paths).map_err(GatewayError::Kubernetes)?;
        Ok(Self(Reloading::new(digests, paths, read)))
    }

    /// The error says why the request is not authenticated.
    pub(super) fn check(&self, headers: &HeaderMap, telemetry: &Telemetry) -> Result<(), &'static str> {
        let known = self.0.current(|why| telemetry.warn(&format!("the previous tokens stay in use: {why}")));
        let header = |name: &str| headers.get(name)?.to_str().ok();
        let authorization = header(AUTHORIZATION.as_str()).and_then(|it| it.split_once(' '));
        let bearer = authorization.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"));
        match header(PROXIED_TOKEN).or(bearer.map(|(_, token)| token)) {
            Some(token) if known.contains(&sha256(&[token.trim().as_bytes()])) => Ok(()),
            Some(_) => Err("the token is not one that this path accepts"),
            None => Err("this path needs a token, in the header Authorization or Quorate-Token"),
        }
    }
}

fn read([path]: &[PathBuf; 1]) -> Result<BTreeSet<Hash>, String> {
    let text = read_secret(path).map_err(|error| error.to_string())?;
    let lines = text.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii);
    let tokens: Vec<_> = lines.filter(|line| !line.is_empty()).collect();
    let is_token = |line: &&[u8]| line.len() >= MIN_TOKEN_BYTES && line.iter().all(u8::is_ascii_graphic);
    if tokens.is_empty() || !tokens.iter().all(is_token) {
        return Err(format!(
            "{} must have one token on each line, of at least {MIN_TOKEN_BYTES} ASCII characters without spaces; \
             `openssl rand -hex 32` prints one",
            path.display()
        ));
    }
    Ok(tokens.into_iter().map(|token| sha256(&[token])).collect())
}
