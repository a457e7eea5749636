//! Docker and Podman, asked for an image through their Unix socket. Both speak the Docker Engine API.
//!
//! The image is exported, as by `docker save`. What a daemon calls its ID would not do: with containerd's image store that is
//! the digest of a manifest or an index.

use std::env;
use std::error::Error;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::{Buf as _, Bytes};
use reqwest::{Client, Response};
use tokio::runtime::{Builder, Runtime};

use super::blobs::Blobs;
use crate::error::ImageError;

/// How long a daemon may take to say which image has a name.
const LOOKUP: Duration = Duration::from_secs(30);
/// How long it may be silent during an export: it copies the whole image before it sends the first byte.
const SILENCE: Duration = Duration::from_secs(15 * 60);

type Failure = Box<dyn Error + Send + Sync>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Daemon {
    Docker,
    Podman,
}

impl Daemon {
    /// Its program, and the variable that names its socket.
    const fn names(self) -> (&'static str, &'static str) {
        match self {
            Self::Docker => ("docker", "DOCKER_HOST"),
            Self::Podman => ("podman", "CONTAINER_HOST"),
        }
    }

    pub(super) fn export(self, image: &str) -> Result<Blobs, ImageError> {
        let (program, variable) = self.names();
        if !is_reference(image) {
            return Err(ImageError::InvalidName { program, image: image.to_owned() });
        }
        let host = env::var_os(variable).unwrap_or_default();
        let user_dir = env::var_os("XDG_RUNTIME_DIR").filter(|_| !rustix::process::geteuid().is_root());
        let socket = self
            .socket(&host.to_string_lossy(), user_dir.map(PathBuf::from))
            .ok_or_else(|| ImageError::UnsupportedHost { program, variable, image: image.to_owned() })?;
        // On a thread of its own, because the caller may be within a runtime.
        let fetched = std::thread::scope(|scope| scope.spawn(|| fetch(&socket, image)).join());
        fetched.unwrap_or_else(|panic| std::panic::resume_unwind(panic)).map_err(|error| {
            let mut cause: &dyn Error = &*error;
            while let Some(deeper) = cause.source() {
                cause = deeper;
            }
            ImageError::Export {
                program,
                variable,
                image: image.to_owned(),
                socket,
                cause: cause.to_string(),
            }
        })
    }

    /// The usual socket is used only if none is named.
    fn socket(self, host: &str, user_dir: Option<PathBuf>) -> Option<PathBuf> {
        match (self, host) {
            (Self::Docker, "") => Some("/var/run/docker.sock".into()),
            (Self::Podman, "") => Some(user_dir.unwrap_or_else(|| "/run".into()).join("podman/podman.sock")),
            _ => host.strip_prefix("unix://").map(PathBuf::from),
        }
    }
}

/// Whether it can be a name or an ID. It becomes part of a URL, and must not make that another call.
fn is_reference(text: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "._-:@".contains(c);
    text.split('/').all(|part| part.starts_with(char::is_alphanumeric) && part.chars().all(is_allowed))
}

fn fetch(socket: &Path, image: &str) -> Result<Blobs, Failure> {
    // Only the first call has an effect.
    rustls::crypto::ring::default_provider().install_default().ok();
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let response = runtime.block_on(async {
        // There is no TLS, so the machine needs no certificates of authorities.
        let client = Client::builder().unix_socket(socket).no_proxy().tls_certs_only([]);
        let client = client.read_timeout(SILENCE).build()?;
        // By its ID, because the export of a name without a tag has the images of all tags.
        let lookup = async { field(get(&client, image, "json").await?, "Id").await };
        let id = tokio::time::timeout(LOOKUP, lookup).await;
        let id = id.map_err(|_| format!("no answer in {} s", LOOKUP.as_secs()))??;
        get(&client, &id, "get").await
    })?;
    Ok(Blobs::of_archive(Body { response, piece: Bytes::new(), runtime: &runtime })?)
}

async fn get(client: &Client, image: &str, call: &str) -> Result<Response, Failure> {
    let response = client.get(format!("http://localhost/images/{image}/{call}")).send().await?;
    match response.status() {
        status if status.is_success() => Ok(response),
        status => Err(field(response, "message").await.unwrap_or_else(|_| status.to_string()).into()),
    }
}

async fn field(response: Response, name: &str) -> Result<String, Failure> {
    let answer: serde_json::Value = serde_json::from_slice(&response.bytes().await?).unwrap_or_default();
    Ok(answer[name].as_str().ok_or("what answers there does not speak the Docker Engine API")?.to_owned())
}

struct Body<'a> {
    response: Response,
    piece: Bytes,
    runtime: &'a Runtime,
}

impl Read for Body<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        while self.piece.is_empty() {
            match self.runtime.block_on(self.response.chunk()) {
                Ok(Some(piece)) => self.piece = piece,
                Ok(None) => return Ok(0),
                Err(error) => return Err(io::Error::new(io::ErrorKind::ConnectionAborted, error)),
            }
        }
        (&mut self.piece).reader().read(into)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_that_is_named_is_never_replaced_by_the_usual_one() {
        assert_eq!(Daemon::Docker.socket("unix:///a/b.sock", None), Some("/a/b.sock".into()));
        assert_eq!(Daemon::Docker.socket("tcp://build.example:2376", None), None);
        assert_eq!(Daemon::Podman.socket("", Some("/a".into())), Some("/a/podman/podman.sock".into()));
    }

    #[test]
    fn a_name_cannot_become_another_call() {
        assert!(is_reference("registry.example:5000/team/app_1@sha256:ab"));
        for name in ["", "../containers", "a//b", "a?b", "a#b", "a b", "a%2fb"] {
            assert!(!is_reference(name), "{name}");
        }
    }
}
