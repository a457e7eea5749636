//! What differs between the console of a node and that of a user, and what both have in common: routes and refusals.

use hyper::{HeaderMap, Method, StatusCode};
use quorate_client::{Error, Relay};

use super::page::File;

/// Whoever serves the page.
pub(crate) trait Host: Send + Sync + 'static {
    /// Asked before any work is done for a request.
    fn permit(&self, route: &Route<'_>, headers: &HeaderMap) -> Result<(), Refusal>;

    fn relay(&self) -> Relay;

    /// What the page starts with.
    fn config(&self) -> impl Future<Output = Result<serde_json::Value, Refusal>> + Send;

    /// Relays with an API key or a token from now on; with an empty text, as nobody.
    fn sign_in(&self, secret: &str) -> impl Future<Output = Result<(), Refusal>> + Send;
}

pub(crate) enum Route<'a> {
    File(&'static File),
    Config,
    Replicas,
    Call(&'a str),
    Session,
}

impl<'a> Route<'a> {
    pub(crate) fn parse(method: &Method, path: &'a str) -> Option<Self> {
        match (method.as_str(), path.strip_prefix("/console/")?) {
            ("GET" | "HEAD", "config.json") => Some(Self::Config),
            ("GET" | "HEAD", "relay") => Some(Self::Replicas),
            ("GET" | "HEAD", name) => File::named(name).map(Self::File),
            ("POST", "session") => Some(Self::Session),
            ("POST", path) => path.strip_prefix("relay/").map(Self::Call),
            _ => None,
        }
    }

    /// The form of its path, by which permissions name it.
    pub(crate) const fn form(&self) -> &'static str {
        match self {
            Self::File(_) => "/console/<file>",
            Self::Config => "/console/config.json",
            Self::Replicas => "/console/relay",
            Self::Call(_) => "/console/relay/<call>",
            Self::Session => "/console/session",
        }
    }
}

/// Why a request is not answered, in words for the page's reader.
pub(crate) struct Refusal {
    pub(crate) status: StatusCode,
    pub(crate) message: String,
}

impl Refusal {
    pub(crate) fn new(status: StatusCode, message: impl ToString) -> Self {
        Self { status, message: message.to_string() }
    }

    pub(crate) fn internal(error: impl ToString) -> Self {
        Self::new(StatusCode::INTERNAL_SERVER_ERROR, error)
    }

    pub(crate) fn forbidden(message: &str) -> Self {
        Self::new(StatusCode::FORBIDDEN, message)
    }
}

impl From<Error> for Refusal {
    fn from(error: Error) -> Self {
        match error {
            Error::Denied { message } => {
                Self::forbidden(message.split_once(": ").map_or(&message, |(_, why)| why))
            }
            Error::NotFound { message, .. } => Self::new(StatusCode::NOT_FOUND, message),
            Error::InvalidArgument { .. } | Error::Rejected(_) => Self::new(StatusCode::BAD_REQUEST, error),
            Error::Unavailable { last, .. } => Self::new(StatusCode::BAD_GATEWAY, last),
            _ => Self::new(StatusCode::BAD_GATEWAY, error),
        }
    }
}
