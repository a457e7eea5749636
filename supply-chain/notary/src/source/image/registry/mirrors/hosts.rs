//! containerd's `hosts.toml`, of which a directory has one for each registry.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use reqwest::Url;
use serde::Deserialize;
use toml::Spanned;

use super::super::reference::RegistryImage;
use super::super::route::Route;
use super::super::settings::{read_toml, unusable};
use crate::error::ImageError;

#[derive(Deserialize)]
struct File {
    server: Option<String>,
    /// The order in the file is the order of preference.
    #[serde(default)]
    host: BTreeMap<Spanned<String>, Host>,
}

/// The settings of a mirror or, at the top of the file, of the server.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Host {
    capabilities: Vec<String>,
    ca: Option<OneOrMany<PathBuf>>,
    /// Files that hold a certificate and its key, or pairs of files.
    client: Option<OneOrMany<OneOrMany<PathBuf>>>,
    header: BTreeMap<String, OneOrMany<String>>,
    override_path: bool,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum OneOrMany<T> {
    Many(Vec<T>),
    One(T),
}

impl<T> OneOrMany<T> {
    fn all(&self) -> &[T] {
        match self {
            Self::Many(all) => all,
            Self::One(one) => std::slice::from_ref(one),
        }
    }
}

/// Returns `None` if the directory does not configure the registry.
pub(super) fn routes(root: &Path, image: &RegistryImage) -> Result<Option<Vec<Route>>, ImageError> {
    let escaped = image.registry.rsplit_once(':').map(|(host, port)| format!("{host}_{port}_"));
    let names = escaped.into_iter().chain([image.registry.clone(), "_default".to_owned()]);
    let Some(directory) = names.map(|name| root.join(name)).find(|it| it.is_dir()) else { return Ok(None) };
    let path = directory.join("hosts.toml");
    if !path.exists() {
        return Ok(None);
    }
    let file: File = read_toml(&path)?;
    let mut mirrors: Vec<_> = file.host.iter().collect();
    mirrors.sort_by_key(|(address, _)| address.span().start);
    let top: Host = read_toml(&path)?;
    let server = file.server.as_deref().filter(|it| !it.is_empty());
    let mirrors = mirrors.into_iter().map(|(address, host)| (Some(address.get_ref().as_str()), host));
    let routes =
        mirrors.chain([(server, &top)]).map(|(address, host)| host.route(address, &directory, image));
    routes.collect::<Result<_, _>>().map(Some).map_err(|problem| unusable(&path, problem))
}

impl Host {
    /// Without an address, the route leads to the registry itself.
    fn route(
        &self,
        address: Option<&str>,
        directory: &Path,
        image: &RegistryImage,
    ) -> Result<Route, &'static str> {
        let mut route = match address {
            Some(address) => Route::below(self.api(address)?, image),
            None => Route::direct(image),
        };
        let is_known = |it: &String| ["pull", "resolve", "push", "referrers"].contains(&&*it.to_lowercase());
        if !self.capabilities.iter().all(is_known) {
            return Err("a capability must be pull, resolve, push or referrers");
        }
        let can = |name: &str| {
            self.capabilities.is_empty() || self.capabilities.iter().any(|it| it.eq_ignore_ascii_case(name))
        };
        route.can_pull = can("pull");
        route.can_resolve = can("resolve");
        route.server.authorities =
            self.ca.iter().flat_map(OneOrMany::all).map(|it| directory.join(it)).collect();
        route.server.identity = match self.client.iter().flat_map(OneOrMany::all).next().map(OneOrMany::all) {
            None => None,
            Some([both]) => Some((directory.join(both), directory.join(both))),
            Some([certificate, key]) => {
                let key = if key.as_os_str().is_empty() { certificate } else { key };
                Some((directory.join(certificate), directory.join(key)))
            }
            Some(_) => return Err("a client must be one file, or a certificate and a key"),
        };
        for (name, values) in &self.header {
            route.headers.extend(values.all().iter().map(|value| (name.clone(), value.clone())));
        }
        Ok(route)
    }

    fn api(&self, address: &str) -> Result<Url, &'static str> {
        let scheme = if address.contains("://") { "" } else { "https://" };
        let url = Url::parse(&format!("{scheme}{address}")).ok();
        let is_plain = |it: &Url| it.username().is_empty() && it.password().is_none() && it.query().is_none();
        let url = url.filter(|it| matches!(it.scheme(), "http" | "https") && is_plain(it));
        let mut url = url.ok_or("a host or server must be an HTTP or HTTPS URL without a user or a query")?;
        let path = url.path().trim_end_matches('/').to_owned();
        let version = if self.override_path || path.ends_with("/v2") { "" } else { "/v2" };
        url.set_path(&format!("{path}{version}/"));
        Ok(url)
    }
}
