//! Fetches a status from a web server or a local copy, within limits of size and time.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_base::http;
use quorate_client::files::FileError;
use reqwest::header::CACHE_CONTROL;
use reqwest::{StatusCode, Url};

use crate::check::{MAX_STATUS_BYTES, Refusal};
use crate::error::Error;

const ADVICE: &str = "write https://HOST/DIRECTORY/, or the path of a local copy";

/// Where a status file is.
#[derive(Debug, Clone)]
pub enum Location {
    /// On a web server.
    Url(Url),
    /// On this machine.
    Path(PathBuf),
}

impl Location {
    /// Reads the URL or the path of the status of `product`, or of the directory that has it.
    pub fn parse(text: &str, product: &str) -> Result<Self, Error> {
        let name = format!("{product}.status");
        if !text.is_empty() && !text.contains("://") {
            let path = Path::new(text);
            if !path.exists() {
                return Err(Error::invalid(format!("--status {text} is not a file or a directory"), ADVICE));
            }
            return Ok(Self::Path(if path.is_dir() { path.join(name) } else { path.to_owned() }));
        }
        let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
        let mut url =
            url.ok_or_else(|| Error::invalid("--status is neither a web address nor a path", ADVICE))?;
        if !url.path().ends_with(".status") {
            // S3 reads a plus sign as a space.
            url.set_path(&format!("{}/{}", url.path().trim_end_matches('/'), name.replace('+', "%2B")));
        }
        Ok(Self::Url(url))
    }

    /// Whether others on the network could answer in the server's place. They cannot forge a status, but can replay one.
    pub fn is_exposed(&self) -> bool {
        matches!(self, Self::Url(url) if url.scheme() == "http" && !http::is_loopback(url))
    }

    /// Its name for messages, without the parts of a URL that may be secret.
    pub(super) fn shown(&self) -> String {
        match self {
            Self::Url(url) => format!("{}{}", url.origin().ascii_serialization(), url.path()),
            Self::Path(path) => path.display().to_string(),
        }
    }

    pub(super) async fn fetch(&self, timeout: Duration) -> Result<Vec<u8>, Error> {
        let url = match self {
            Self::Path(path) => {
                return Ok(read_bounded(path, MAX_STATUS_BYTES).map_err(FileError::io("read", path))?);
            }
            Self::Url(url) => url,
        };
        let failed = |problem, is_temporary| Error::Fetch { place: self.shown(), problem, is_temporary };
        let broken = |error: reqwest::Error| {
            failed(http::root_cause(&error), !error.is_redirect() && !error.is_builder())
        };
        let client =
            http::client().timeout(timeout).redirect(http::https_redirects()).build().map_err(broken)?;
        let response =
            client.get(url.clone()).header(CACHE_CONTROL, "no-cache").send().await.map_err(broken)?;
        let code = response.status();
        if code != StatusCode::OK {
            let is_temporary = code.is_server_error() || code == StatusCode::TOO_MANY_REQUESTS;
            return Err(failed(format!("the server responded with {code}"), is_temporary));
        }
        http::read_body(response, MAX_STATUS_BYTES).await.map_err(broken)?.ok_or_else(|| {
            let refusal = Refusal::Malformed(format!("it is longer than {MAX_STATUS_BYTES} bytes"));
            Error::Refused { place: self.shown(), refusal }
        })
    }
}

/// Reads at most one byte more than `limit`, so that the parser refuses a file that is too long.
pub(crate) fn read_bounded(path: &Path, limit: usize) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(limit as u64 + 1).read_to_end(&mut bytes)?;
    Ok(bytes)
}
