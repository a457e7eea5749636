//! Wildcard patterns, and the stricter reading of them that identities need.
//!
//! Parts of an identity are chosen by anyone who can push a branch or name a file. An identity therefore matches only if it does so part
//! by part, and [`matches_identity`] accepts nothing that [`matches_wildcard`] would refuse.

use quorate_verdict::matches_wildcard;

/// Separates the location of a CI workflow from its git ref.
const REF: &str = "@refs/";

/// The kind of alternative name that holds a certificate's identity.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NameKind {
    Email,
    /// A CI workflow, a SPIFFE ID or a Kubernetes service account.
    Uri,
    /// Fulcio's `USER!DOMAIN`.
    Username,
}

/// Whether a pattern matches an identity, and was written for its kind.
pub(crate) fn matches_identity(pattern: &str, kind: NameKind, identity: &str) -> bool {
    if pattern == identity || pattern == "*" {
        return true;
    }
    let is_for_uri = pattern.contains([':', '/']);
    match kind {
        NameKind::Uri => (is_for_uri || !pattern.contains(['@', '!'])) && matches_uri(pattern, identity),
        NameKind::Email => !is_for_uri && matches_wildcard(pattern, identity),
        NameKind::Username => !is_for_uri && pattern.contains('!') && matches_wildcard(pattern, identity),
    }
}

fn matches_uri(pattern: &str, uri: &str) -> bool {
    let Some(at) = uri.find(REF) else { return matches_location(pattern, uri) };
    let (location, reference) = (&uri[..at], &uri[at + 1..]);
    if !pattern.contains('@') {
        // Such a pattern says nothing about the ref, so it must be satisfied before the ref begins.
        return pattern.ends_with('*') && matches_location(pattern, location);
    }
    // Git allows `@refs/` in the names of branches and files, so with two of them the ref is not known.
    !reference.contains(REF)
        && pattern.match_indices('@').any(|(at, _)| {
            matches_location(&pattern[..at], location) && matches_wildcard(&pattern[at + 1..], reference)
        })
}

/// Whether an identity is that of a CI workflow, which any repository that can call the workflow gets.
pub(crate) fn is_workflow(identity: &str) -> bool {
    identity.contains("://") && identity.contains('@')
}

/// Whether the repository `source` neither contains the workflow `identity`, nor is covered by the pattern.
pub(crate) fn is_outside_call(pattern: &str, identity: &str, source: &str) -> bool {
    let repository = format!("{source}/");
    let location = pattern.split_once('@').map_or(pattern, |(location, _)| location);
    // Hosting services ignore the case of a repository's name.
    let is_own = identity.to_ascii_lowercase().starts_with(&repository.to_ascii_lowercase());
    !is_own && !matches_location(location, &repository)
}

/// Like [`matches_wildcard`], except that a path cannot supply the end of a host name, as in `https://*.example.org/*`.
pub(crate) fn matches_location(pattern: &str, location: &str) -> bool {
    let is_same_host = match host(pattern) {
        Some(wanted) if !wanted.ends_with('*') => {
            host(location).is_some_and(|it| matches_wildcard(wanted, it))
        }
        _ => true,
    };
    is_same_host && matches_wildcard(pattern, location)
}

fn host(uri: &str) -> Option<&str> {
    uri.split_once("://")?.1.split(['/', '?', '#']).next()
}
