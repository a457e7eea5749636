//! Image references, resolved by Docker's rules.

use std::fmt;

use quorate_core::hash::Hash;
use reqwest::Url;

use super::super::documents::parse_digest;
use crate::error::ImageError;

pub(super) const DOCKER_HUB: &str = "docker.io";

/// A reference to an image in a registry.
#[derive(Debug, Clone)]
pub struct RegistryImage {
    /// The host and the optional port, as `docker login` takes them.
    pub(super) registry: String,
    /// The root of the registry's API, with the scheme `https`.
    pub(super) api: Url,
    pub(super) repository: String,
    /// `latest` if neither a tag nor a digest was given.
    pub(super) tag: Option<String>,
    /// Takes precedence over the tag.
    pub(super) digest: Option<Hash>,
}

impl RegistryImage {
    /// Parses `[HOST[:PORT]/]NAME[:TAG][@sha256:HEX]`.
    pub fn parse(text: &str) -> Result<Self, ImageError> {
        let (name, digest) = match text.split_once('@') {
            None => (text, None),
            // The text is not repeated, because it could be USER:PASSWORD@HOST.
            Some((name, digest)) => (
                name,
                Some(parse_digest(digest).ok_or(ImageError::InvalidReference(
                    "only sha256: and 64 hex digits may follow an @".to_owned(),
                ))?),
            ),
        };
        let invalid = |part: &str| ImageError::InvalidReference(format!("{name:?} has an invalid {part}"));
        let is_host = |first: &str| {
            first == "localhost" || first.contains(|c: char| c == '.' || c == ':' || c.is_ascii_uppercase())
        };
        let (host, rest) =
            name.split_once('/').filter(|(first, _)| is_host(first)).unwrap_or((DOCKER_HUB, name));
        let (repository, tag) = rest.split_once(':').map_or((rest, None), |(path, tag)| (path, Some(tag)));
        if repository.len() > 255 || !repository.split('/').all(is_path_component) {
            return Err(invalid("repository name"));
        }
        if !tag.is_none_or(is_tag) {
            return Err(invalid("tag"));
        }
        let registry = canonical_host(host);
        let is_hub = registry == DOCKER_HUB;
        let api = format!("https://{}/v2/", if is_hub { "registry-1.docker.io" } else { &registry });
        let is_plain = host.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '[')
            && host.chars().all(|c| c.is_ascii_alphanumeric() || ".-:[]".contains(c));
        let api = Url::parse(&api).ok().filter(|_| is_plain).ok_or_else(|| invalid("host or port"))?;
        let namespace = if is_hub && !repository.contains('/') { "library/" } else { "" };
        let tag = tag.or(digest.is_none().then_some("latest")).map(str::to_owned);
        Ok(Self { registry, api, repository: format!("{namespace}{repository}"), tag, digest })
    }

    /// The host and the optional port of its registry.
    pub fn registry(&self) -> &str {
        &self.registry
    }

    /// The digest in the reference, if it has one.
    pub const fn digest(&self) -> Option<Hash> {
        self.digest
    }

    /// The same repository with this digest, and without a tag.
    #[must_use]
    pub fn at(&self, digest: Hash) -> Self {
        Self { digest: Some(digest), tag: None, ..self.clone() }
    }
}

impl fmt::Display for RegistryImage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.registry, self.repository)?;
        self.tag.iter().try_for_each(|tag| write!(f, ":{tag}"))?;
        self.digest.iter().try_for_each(|digest| write!(f, "@sha256:{digest}"))
    }
}

/// Docker Hub has several names.
pub(super) fn canonical_host(host: &str) -> String {
    match host.to_ascii_lowercase().as_str() {
        "index.docker.io" | "registry-1.docker.io" => DOCKER_HUB.to_owned(),
        host => host.to_owned(),
    }
}

fn is_path_component(text: &str) -> bool {
    let is_letter = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    let is_separator = |run: &str| matches!(run, "." | "_" | "__") || run.bytes().all(|byte| byte == b'-');
    text.starts_with(is_letter) && text.ends_with(is_letter) && text.split(is_letter).all(is_separator)
}

fn is_tag(text: &str) -> bool {
    let is_word = |c: char| c.is_ascii_alphanumeric() || c == '_';
    text.len() <= 128 && text.starts_with(is_word) && text.chars().all(|c| is_word(c) || c == '.' || c == '-')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_resolved_as_docker_resolves_them() {
        let digest = format!("sha256:{}", "ab".repeat(32));
        for (text, resolved, api) in [
            ("alpine", "docker.io/library/alpine:latest", "registry-1.docker.io"),
            ("team/app:1.0", "docker.io/team/app:1.0", "registry-1.docker.io"),
            ("index.docker.io/alpine:3", "docker.io/library/alpine:3", "registry-1.docker.io"),
            ("localhost/app", "localhost/app:latest", "localhost"),
            ("[::1]:5000/a/b__c/d--e:V_1", "[::1]:5000/a/b__c/d--e:V_1", "[::1]:5000"),
            ("Registry/app@DIGEST", "registry/app@DIGEST", "registry"),
            ("r.example:8443/app:1@DIGEST", "r.example:8443/app:1@DIGEST", "r.example:8443"),
        ] {
            let reference = RegistryImage::parse(&text.replace("DIGEST", &digest)).unwrap();
            assert_eq!(reference.to_string(), resolved.replace("DIGEST", &digest));
            assert_eq!(reference.api.as_str(), format!("https://{api}/v2/"));
        }
    }

    #[test]
    fn a_malformed_reference_is_refused_without_repeating_a_password() {
        let paths =
            ["", "r.example/", "r.example/App", "r.example/a/../b", "r.example/a?b", "r.example/a..b"];
        let others =
            ["r.example/a:", "r.example/a:b/c", "r.example:x/a", "r.example#/a", "a@sha256:12", "../a"];
        for text in paths.into_iter().chain(others).chain(["me:secret@r.example/app"]) {
            let error = RegistryImage::parse(text).unwrap_err().to_string();
            assert!(!error.contains("secret"), "{error}");
        }
    }
}
