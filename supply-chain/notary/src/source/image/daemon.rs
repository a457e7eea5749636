//! Docker and Podman, asked for an image through their Unix socket. Both speak the Docker Engine API.
//!
//! The image is exported, as by `docker save`. What a daemon calls its ID would not do: with containerd's image store that is
//! the digest of a manifest or an index. An export may lack the manifest that was pulled, so the digests that the daemon reports
//! become aliases. They need no verification, because an alias can only withdraw trust.

use std::collections::BTreeSet;
use std::env;
use std::error::Error;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::{Buf as _, Bytes};
use quorate_core::hash::Hash;
use reqwest::{Client, Response};
use serde::Deserialize;
use tokio::runtime::{Builder, Runtime};

use super::blobs::Blobs;
use super::documents::parse_digest;
use crate::error::ImageError;

/// How long a daemon may take to say which image has a name.
const LOOKUP: Duration = Duration::from_secs(30);
/// How long it may be silent during an export: it copies the whole image before it sends the first byte.
const SILENCE: Duration = Duration::from_secs(15 * 60);

type Failure = Box<dyn Error + Send + Sync>;

pub(super) struct Export {
    pub(super) blobs: Blobs,
    /// The digests by which the daemon knows the image.
    pub(super) digests: BTreeSet<Hash>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Inspection {
    id: String,
    repo_digests: Option<Vec<String>>,
}

impl Inspection {
    fn digests(&self, reference: &str) -> BTreeSet<Hash> {
        let references = self.repo_digests.iter().flatten().map(String::as_str).chain([reference, &self.id]);
        references.filter_map(|text| parse_digest(text.rsplit('@').next()?)).collect()
    }
}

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

    /// Blocks, and must not be called within a runtime.
    pub(super) fn export(self, image: &str) -> Result<Export, ImageError> {
        let (program, variable) = self.names();
        if !is_reference(image) {
            return Err(ImageError::InvalidName { program, image: image.to_owned() });
        }
        let host = env::var_os(variable).unwrap_or_default();
        let user_dir = env::var_os("XDG_RUNTIME_DIR").filter(|_| !rustix::process::geteuid().is_root());
        let socket = self
            .socket(&host.to_string_lossy(), user_dir.map(PathBuf::from))
            .ok_or_else(|| ImageError::UnsupportedHost { program, variable, image: image.to_owned() })?;
        fetch(&socket, image).map_err(|error| {
            let cause = quorate_base::http::root_cause(&*error);
            ImageError::Export { program, variable, image: image.to_owned(), socket, cause }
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

fn fetch(socket: &Path, image: &str) -> Result<Export, Failure> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let (response, digests) = runtime.block_on(async {
        // There is no TLS, so the machine needs no certificates of authorities.
        let client = quorate_base::http::client().unix_socket(socket).no_proxy().tls_certs_only([]);
        let client = client.read_timeout(SILENCE).build()?;
        // By its ID, because the export of a name without a tag has the images of all tags.
        let found = tokio::time::timeout(LOOKUP, inspect(&client, image)).await;
        let found = found.map_err(|_| format!("no answer in {} s", LOOKUP.as_secs()))??;
        Ok::<_, Failure>((get(&client, &found.id, "get").await?, found.digests(image)))
    })?;
    Ok(Export {
        blobs: Blobs::of_archive(Body { response, piece: Bytes::new(), runtime: &runtime })?,
        digests,
    })
}

async fn inspect(client: &Client, image: &str) -> Result<Inspection, Failure> {
    let body = get(client, image, "json").await?.bytes().await?;
    Ok(serde_json::from_slice(&body)
        .map_err(|_| "the service at this socket does not speak the Docker Engine API")?)
}

async fn get(client: &Client, image: &str, call: &str) -> Result<Response, Failure> {
    let response = client.get(format!("http://localhost/images/{image}/{call}")).send().await?;
    match response.status() {
        status if status.is_success() => Ok(response),
        status => Err(message(response).await.unwrap_or_else(|| status.to_string()).into()),
    }
}

async fn message(response: Response) -> Option<String> {
    let body: serde_json::Value = serde_json::from_slice(&response.bytes().await.ok()?).ok()?;
    Some(body["message"].as_str()?.to_owned())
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
    fn the_id_the_repository_digests_and_the_reference_all_name_the_image() {
        let [id, pulled, named] = [1, 2, 3].map(|byte| Hash::new([byte; 32]));
        let body = format!(r#"{{"Id":"sha256:{id}","RepoDigests":["r.example:5000/app@sha256:{pulled}"]}}"#);
        let found: Inspection = serde_json::from_str(&body).unwrap();
        assert_eq!(found.digests(&format!("app:1@sha256:{named}")), [id, pulled, named].into());
        assert_eq!(found.digests("app:1"), [id, pulled].into());
    }

    #[test]
    fn a_name_cannot_become_another_call() {
        assert!(is_reference("registry.example:5000/team/app_1@sha256:ab"));
        for name in ["", "../containers", "a//b", "a?b", "a#b", "a b", "a%2fb"] {
            assert!(!is_reference(name), "{name}");
        }
    }
}
