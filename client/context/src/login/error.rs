//! Errors of logins with a token.

use std::path::PathBuf;

use quorate_client::files::FileError;
use quorate_core::failure::{Diagnose, Diagnosis, Kind};
use quorate_core::system::login::{TokenError, UrlError};

use crate::error::ContextError;
use crate::http::HttpError;

/// A job or a person cannot log in, or a login cannot be renewed.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants and their fields")]
pub enum LoginError {
    #[error(transparent)]
    Context(#[from] ContextError),
    #[error(transparent)]
    Client(#[from] quorate_client::Error),
    #[error(transparent)]
    Malformed(#[from] TokenError),
    #[error("GitHub did not issue a token for this job: {0}")]
    GitHub(HttpError),
    #[error("the token command failed: {0}")]
    Command(String),
    #[error("the identity provider {url}: {problem}")]
    Provider { url: String, problem: ProviderError },
    #[error("the token is tied to another key: it was used before, in another place")]
    TokenUsed,
    #[error("the cluster accepts no tokens, or only those whose audience names the job's key")]
    NotAccepted,
    #[error("no newer token is available")]
    NoNewToken,
    #[error("{} is not the record of a login", .0.display())]
    State(PathBuf),
    #[error("the token command in {} is not run, because that file belongs to another user or others can write it", .0.display())]
    Foreign(PathBuf),
    #[error("the login is for the cluster {0}, and is not renewed through another")]
    OtherCluster(String),
    #[error("another process has been renewing the login for too long")]
    Locked,
}

impl Diagnose for LoginError {
    fn diagnose(&self) -> Diagnosis<'_> {
        let next = match self {
            Self::Context(error) => return error.diagnose(),
            Self::Client(error) => return error.diagnose(),
            Self::Malformed(_) => "give the token file or variable that the CI system provides",
            Self::GitHub(_) => "the job needs `permissions: { id-token: write }`",
            Self::Command(_) => "run the command by itself, with AUDIENCE set; it must print only the token",
            Self::Provider { .. } => "try again; docs/operations/login.md lists what the provider must allow",
            Self::NoNewToken | Self::State(_) => "log in again with a new token",
            Self::Foreign(_) | Self::OtherCluster(_) | Self::Locked => "log in again",
            Self::TokenUsed => "restart the job to get a new token from the CI system",
            Self::NotAccepted => {
                "an administrator sees which (`quorate access issuer list`); docs/ci.md explains it"
            }
        };
        Kind::Config.advise(next)
    }
}

/// The device flow, or a refresh, failed.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants and their fields")]
pub enum ProviderError {
    #[error(transparent)]
    Http(#[from] HttpError),
    #[error(transparent)]
    Url(#[from] UrlError),
    #[error("its metadata is that of another issuer, {0:?}")]
    OtherIssuer(String),
    #[error("it does not support the device flow")]
    NoDeviceFlow,
    #[error("it refused with {error}{}", description.as_ref().map_or_else(String::new, |text| format!(" ({text})")))]
    Refused { error: String, description: Option<String> },
    #[error("it refused with HTTP {0}")]
    Status(reqwest::StatusCode),
    #[error("the code expired before it was confirmed")]
    CodeExpired,
    #[error("it issued no ID token")]
    NoIdToken,
    #[error("its response is invalid: {0}")]
    Invalid(String),
}

impl From<FileError> for LoginError {
    fn from(error: FileError) -> Self {
        Self::Context(error.into())
    }
}
