//! The fuzz target of the documents that say where an image is, and what is attached to it. No registry is contacted.

use std::fs;

use reqwest::header::{HeaderMap, HeaderValue, LINK};

use super::super::documents::Manifest;
use super::auth_files::PullSecret;
use super::client::next_page;
use super::mirrors::routes;
use super::reference::RegistryImage;

/// Reads `input` as a `hosts.toml`, a `registries.conf`, a pull secret, a list of referrers and a `Link` header, each for the image
/// `r.example/team/app`. Returns whether one of them says something about it.
///
/// # Panics
/// If a mirror's URL has credentials or is not HTTP, or if the temporary directory is unusable.
pub fn fuzz_registry_documents(input: &[u8]) -> bool {
    let image = RegistryImage::parse("r.example/team/app").expect("it is a reference");
    let home = tempfile::tempdir().expect("there is a temporary directory");
    let file = home.path().join("r.example/hosts.toml");
    fs::create_dir(home.path().join("r.example")).expect("the directory is writable");
    fs::write(&file, input).expect("the directory is writable");

    let mut is_accepted = false;
    // A directory selects containerd's format, and a file that of CRI-O.
    for path in [home.path().to_owned(), file] {
        let Ok(routes) = routes(&[path], &image) else { continue };
        assert!(!routes.is_empty());
        for api in routes.iter().map(|route| &route.server.api) {
            assert!(matches!(api.scheme(), "http" | "https") && api.path().ends_with('/'), "{api}");
            assert!(api.username().is_empty() && api.password().is_none() && api.query().is_none(), "{api}");
        }
        is_accepted |= routes.len() > 1;
    }
    is_accepted |= PullSecret::parse(input).is_some_and(|secret| secret.credential(&image).is_some());
    is_accepted |= serde_json::from_slice::<Manifest>(input).is_ok_and(|list| list.manifests.is_some());
    let headers: HeaderMap = HeaderValue::from_bytes(input).into_iter().map(|value| (LINK, value)).collect();
    is_accepted || next_page(&headers).is_some()
}
