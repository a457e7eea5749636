//! One place from which a repository can be read: its own registry, or a mirror.

use std::path::PathBuf;

use reqwest::Url;

use super::reference::{RegistryImage, canonical_host};

/// A server, and everything that determines how connections to it are made.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Server {
    /// The root of its API, usually `https://HOST/v2/`.
    pub(super) api: Url,
    /// The host and the optional port, under which its certificates and credentials are stored.
    pub(super) host: String,
    /// Files of certificate authorities, in addition to those in `certs.d`.
    pub(super) authorities: Vec<PathBuf>,
    /// The files of a client certificate and of its key, which may be the same.
    pub(super) identity: Option<(PathBuf, PathBuf)>,
}

/// It does not implement `Debug`, because a header can be a credential.
#[derive(Clone)]
pub(super) struct Route {
    pub(super) server: Server,
    /// The name of the repository on that server.
    pub(super) repository: String,
    /// The registry that a mirror is asked to stand in for, in containerd's query parameter `ns`.
    pub(super) namespace: Option<String>,
    pub(super) headers: Vec<(String, String)>,
    /// Whether it may be asked for content by digest, which is hashed.
    pub(super) can_pull: bool,
    /// Whether it may be asked what a tag names, which cannot be verified.
    pub(super) can_resolve: bool,
}

impl Route {
    /// The registry that the reference names.
    pub(super) fn direct(image: &RegistryImage) -> Self {
        let server = Server {
            api: image.api.clone(),
            host: image.registry.clone(),
            authorities: Vec::new(),
            identity: None,
        };
        Self {
            server,
            repository: image.repository.clone(),
            namespace: None,
            headers: Vec::new(),
            can_pull: true,
            can_resolve: true,
        }
    }

    /// A server that provides the repositories of the reference's registry below `api`, which ends with a slash.
    pub(super) fn below(mut api: Url, image: &RegistryImage) -> Self {
        let mut route = Self::direct(image);
        // In `/v2/PROJECT/`, the project is part of the repository's name, and so of a token's scope.
        if let Some(project) = api.path().strip_prefix("/v2/") {
            route.repository.insert_str(0, project);
            api.set_path("/v2/");
        }
        let port = api.port().map(|port| format!(":{port}")).unwrap_or_default();
        route.server.host = canonical_host(&format!("{}{port}", api.host_str().unwrap_or_default()));
        route.server.api = api;
        route.namespace = (route.server.host != image.registry).then(|| image.registry.clone());
        route
    }

    /// The name under which credentials are looked up. It is the mirror's own, so a mirror never gets those of the registry.
    pub(super) fn name(&self) -> RegistryImage {
        RegistryImage {
            registry: self.server.host.clone(),
            api: self.server.api.clone(),
            repository: self.repository.clone(),
            tag: None,
            digest: None,
        }
    }
}
