//! The images that a policy exempts from its requirements, but not from withdrawals.
//!
//! Only admission control applies the exemption, because only there is the name of an artifact the place that it is pulled from.

use quorate_sigstore::matches_wildcard;

use crate::policy::{Action, Components, GatePolicy};

impl GatePolicy {
    /// Whether `exempt_images` covers a repository. It must be normalised, as in `docker.io/library/auto`.
    pub fn exempts_repository(&self, repository: &str) -> bool {
        self.exempt_images.iter().any(|pattern| matches_wildcard(pattern, repository))
    }

    /// The policy for exempt images. It demands nothing in their favour, and keeps every rule that speaks against them.
    #[must_use]
    pub fn without_requirements(&self) -> Self {
        let mut policy = self.clone();
        policy.unknown = Action::Allow;
        policy.unknown_components = Action::Allow;
        policy.approvals = None;
        policy.attestations.clear();
        if policy.components == Components::Require {
            policy.components = Components::Check;
        }
        policy
    }
}

/// The host is literal and ends with a slash, so a wildcard cannot match another registry.
pub(crate) fn validate(pattern: &str) -> Result<(), String> {
    let (host, path) = pattern.split_once('/').unwrap_or(("", pattern));
    let consists_of = |text: &str, others: &str| {
        text.chars().all(|it| it.is_ascii_lowercase() || it.is_ascii_digit() || others.contains(it))
    };
    let problem = if host.contains('*') {
        "has a wildcard in its host; list each registry"
    } else if host != "localhost" && !host.contains(['.', ':']) {
        "must begin with a registry's host, as in docker.io/library/auto"
    } else if path.contains([':', '@']) {
        "must not have a tag or a digest, because a runtime ignores the tag of an image that has a digest"
    } else if !consists_of(host, ".-:[]") || !consists_of(path, "._-/*") || path.split('/').any(str::is_empty)
    {
        "is not the lowercase name of a repository, in which * matches any text"
    } else if matches!(host, "index.docker.io" | "registry-1.docker.io") {
        "would match nothing; write the host as docker.io"
    } else if host == "docker.io" && !path.contains(['/', '*']) {
        "would match nothing; official images are below docker.io/library/"
    } else {
        return Ok(());
    };
    Err(format!("exempt_images: {pattern:?} {problem}"))
}
