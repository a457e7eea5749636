//! The `registries.conf` of CRI-O and Podman, in version 2, with the files in `registries.conf.d`.

use std::path::{Path, PathBuf};

use serde::Deserialize;

use super::super::reference::RegistryImage;
use super::super::route::Route;
use super::super::settings::{files, read_toml, unusable};
use crate::error::ImageError;

#[derive(Deserialize)]
struct File {
    #[serde(default)]
    registry: Vec<Registry>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
struct Registry {
    prefix: String,
    location: String,
    insecure: bool,
    blocked: bool,
    mirror_by_digest_only: bool,
    mirror: Vec<Mirror>,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Mirror {
    location: String,
    #[serde(default)]
    insecure: bool,
    #[serde(default)]
    pull_from_mirror: Pulls,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Pulls {
    #[default]
    #[serde(alias = "")]
    All,
    DigestOnly,
    TagOnly,
}

/// Returns `None` if no prefix matches the repository.
pub(super) fn routes(main: &Path, image: &RegistryImage) -> Result<Option<Vec<Route>>, ImageError> {
    let name = format!("{}/{}", image.registry, image.repository);
    let mut additions = files(&main.with_added_extension("d"))?;
    additions.retain(|path| path.extension().is_some_and(|extension| extension == "conf"));
    let mut matching: Vec<(PathBuf, Registry, &str)> = Vec::new();
    for path in [main.to_owned()].into_iter().chain(additions) {
        for registry in read_toml::<File>(&path)?.registry {
            if let Some(rest) = registry.rest_of(&name) {
                matching.push((path.clone(), registry, rest));
            }
        }
    }
    // The longest prefix wins, and among equal ones the last.
    let best = matching.into_iter().max_by_key(|(_, registry, _)| registry.prefix().len());
    let Some((path, registry, rest)) = best else { return Ok(None) };
    if registry.blocked {
        return Err(unusable(&path, format!("it blocks {name}")));
    }
    let own =
        if registry.location.is_empty() { &name[..name.len() - rest.len()] } else { &registry.location };
    let mirrors = registry.mirror.iter().map(|mirror| {
        let pulls = if registry.mirror_by_digest_only { Pulls::DigestOnly } else { mirror.pull_from_mirror };
        (mirror.location.as_str(), mirror.insecure, pulls)
    });
    let mut routes = Vec::new();
    for (location, is_insecure, pulls) in mirrors.chain([(own, registry.insecure, Pulls::All)]) {
        let target = parse_repository(&format!("{}{rest}", location.trim_end_matches('/')));
        let problem =
            || unusable(&path, format!("a location for {name} is not of the form HOST[:PORT][/PATH]"));
        let mut route = Route::direct(&target.ok_or_else(problem)?);
        route.can_pull = pulls != Pulls::TagOnly;
        route.can_resolve = pulls != Pulls::DigestOnly;
        routes.push(route.clone());
        if is_insecure && route.server.api.set_scheme("http").is_ok() {
            routes.push(route);
        }
    }
    Ok(Some(routes))
}

impl Registry {
    fn prefix(&self) -> &str {
        if self.prefix.is_empty() { &self.location } else { &self.prefix }.trim_end_matches('/')
    }

    /// What follows the prefix in `name`, if the prefix matches whole components. `*.DOMAIN` matches every subdomain.
    fn rest_of<'a>(&self, name: &'a str) -> Option<&'a str> {
        let (host, path) = name.split_at(name.find('/')?);
        match self.prefix().strip_prefix('*') {
            Some(domain) => (domain.starts_with('.') && host.ends_with(domain)).then_some(path),
            None => name.strip_prefix(self.prefix()).filter(|rest| rest.is_empty() || rest.starts_with('/')),
        }
    }
}

/// A location must name its host. By Docker's rules, a mistake such as `mirror/app` would mean a stranger's account on Docker Hub.
fn parse_repository(name: &str) -> Option<RegistryImage> {
    let (host, _) = name.split_once('/')?;
    let is_host = host == "localhost" || host.contains(['.', ':']);
    RegistryImage::parse(&format!("{name}:latest")).ok().filter(|_| is_host)
}
