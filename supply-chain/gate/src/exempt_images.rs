//! Validates the patterns of the images that a policy exempts from its requirements.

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
