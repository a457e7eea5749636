//! Where Docker and Podman keep credentials and certificates.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::{fs, io};

use quorate_core::text::restore;
use reqwest::{Certificate, Identity};
use serde::de::DeserializeOwned;

use super::route::Server;
use super::transport::Tls;
use crate::error::ImageError;

#[derive(Clone, Default)]
pub(in super::super) struct Settings {
    /// `REGISTRY_AUTH_FILE`, which must exist.
    pub(super) named_auth_file: Option<PathBuf>,
    /// The content of `DOCKER_AUTH_CONFIG`, which comes next.
    pub(super) auth_config: Option<OsString>,
    /// The remaining files, in order of precedence.
    pub(super) auth_files: Vec<PathBuf>,
    /// Each may have a subdirectory for a registry.
    pub(super) certificate_directories: Vec<PathBuf>,
    /// Where credential helpers are searched for.
    pub(super) path: Option<OsString>,
}

impl Settings {
    pub(in super::super) fn from_environment() -> Self {
        Self::new(|name| std::env::var_os(name), rustix::process::geteuid().is_root())
    }

    fn new(variable: impl Fn(&str) -> Option<OsString>, is_root: bool) -> Self {
        let path = |name: &str| variable(name).filter(|value| !value.is_empty()).map(PathBuf::from);
        let below = |base: &Option<PathBuf>, name: &str| base.as_ref().map(|base| base.join(name));
        let home = path("HOME");
        let config = path("XDG_CONFIG_HOME").or(below(&home, ".config"));
        let (podman, docker) = (path("REGISTRY_AUTH_FILE"), below(&path("DOCKER_CONFIG"), "config.json"));
        let session = below(&path("XDG_RUNTIME_DIR"), "containers/auth.json")
            .or(is_root.then(|| "/run/containers/0/auth.json".into()));
        // A variable replaces the defaults of its tool.
        let defaults = [
            below(&home, ".docker/config.json").filter(|_| docker.is_none()),
            session.filter(|_| podman.is_none()),
            below(&config, "containers/auth.json").filter(|_| podman.is_none()),
        ];
        let directories = [
            below(&config, "containers/certs.d"),
            below(&config, "docker/certs.d"),
            below(&home, ".docker/certs.d"),
            Some("/etc/containers/certs.d".into()),
            Some("/etc/docker/certs.d".into()),
        ];
        Self {
            named_auth_file: podman,
            auth_config: variable("DOCKER_AUTH_CONFIG").filter(|value| !value.is_empty()),
            auth_files: [docker].into_iter().chain(defaults).flatten().collect(),
            certificate_directories: directories.into_iter().flatten().collect(),
            path: variable("PATH"),
        }
    }

    /// Reads the server's authorities (`*.crt`) and the first client certificate (`*.cert`, with `*.key`), after those that its
    /// configuration names.
    pub(super) fn tls(&self, server: &Server) -> Result<Tls, ImageError> {
        let mut authorities = server.authorities.clone();
        let mut identity = server.identity.clone();
        for directory in &self.certificate_directories {
            for file in files(&directory.join(&server.host))? {
                if file.extension().is_some_and(|extension| extension == "crt") {
                    authorities.push(file);
                } else if file.extension().is_some_and(|extension| extension == "cert") {
                    let key = file.with_extension("key");
                    identity.get_or_insert((file, key));
                }
            }
        }
        let mut tls = Tls::default();
        let read = |path: &Path| fs::read(path).map_err(|error| unusable(path, error));
        for file in authorities {
            let roots = Certificate::from_pem_bundle(&read(&file)?).ok().filter(|all| !all.is_empty());
            tls.roots.extend(roots.ok_or_else(|| unusable(&file, "it holds no PEM certificate"))?);
        }
        if let Some((file, key)) = identity {
            let pem = if key == file { read(&file)? } else { [read(&file)?, read(&key)?].join(&b'\n') };
            let problem = "it and its key file are not a PEM certificate and a private key";
            tls.identity = Some(Identity::from_pem(&pem).map_err(|_| unusable(&file, problem))?);
        }
        Ok(tls)
    }
}

/// The entries of a directory in order, or none if it cannot be read.
pub(super) fn files(directory: &Path) -> Result<Vec<PathBuf>, ImageError> {
    use io::ErrorKind::{NotADirectory, NotFound, PermissionDenied};
    let listed = fs::read_dir(directory).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut files: Vec<PathBuf> = match listed {
        // Often only root can read /etc/docker. Skipping it can only make fewer servers trusted.
        Err(error) if matches!(error.kind(), NotFound | NotADirectory | PermissionDenied) => Vec::new(),
        listed => listed.map_err(|error| unusable(directory, error))?,
    };
    files.sort();
    Ok(files)
}

pub(super) fn unusable(path: &Path, problem: impl ToString) -> ImageError {
    ImageError::RegistrySettings { path: path.to_owned(), problem: problem.to_string() }
}

/// Reads the TOML files that configure mirrors.
pub(super) fn read_toml<T: DeserializeOwned>(path: &Path) -> Result<T, ImageError> {
    let bytes = fs::read(path).map_err(|error| unusable(path, error))?;
    let text = restore(&bytes);
    toml::from_slice(&text).map_err(|error| {
        let before = text.iter().take(error.span().map_or(0, |span| span.start));
        let line = before.filter(|byte| **byte == b'\n').count() + 1;
        unusable(path, format!("line {line} is not valid TOML, or has a value that its key does not take"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_replace_the_default_files_unless_they_are_empty() {
        let files = |docker: &str, podman: &str| {
            let set = [
                ("HOME", "/h"),
                ("XDG_RUNTIME_DIR", "/r"),
                ("DOCKER_CONFIG", docker),
                ("REGISTRY_AUTH_FILE", podman),
            ];
            let variable =
                |name: &str| set.iter().find(|(key, _)| *key == name).map(|(_, value)| value.into());
            let settings = Settings::new(variable, false);
            Vec::from_iter(settings.named_auth_file.into_iter().chain(settings.auth_files))
        };
        let defaults =
            ["/h/.docker/config.json", "/r/containers/auth.json", "/h/.config/containers/auth.json"];
        assert_eq!(files("", ""), defaults.map(PathBuf::from));
        assert_eq!(files("/d", "/p.json"), ["/p.json", "/d/config.json"].map(PathBuf::from));
    }
}
