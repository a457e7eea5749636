//! Which claims of a token say whose it is.
//!
//! On a public service, a stranger's job can have any branch, environment or audience. A rule is therefore safe only if it requires a
//! claim that names an owner. The claims are listed, so an unknown one never counts. One list serves all providers, because a claim
//! that a provider does not issue matches nobody.

use super::issuer::is_same_issuer;

/// Providers at which anyone can get a token.
const PUBLIC_PROVIDERS: [&str; 11] = [
    "https://token.actions.githubusercontent.com",
    "https://gitlab.com",
    "https://agent.buildkite.com",
    "https://oidc.circleci.com",
    "https://oidc.codefresh.io",
    "https://app.terraform.io",
    "https://accounts.google.com",
    "https://appleid.apple.com",
    "https://issuer.enforce.dev",
    "https://oauth2.sigstore.dev/auth",
    // The tenant of personal Microsoft accounts.
    "https://login.microsoftonline.com/9188040d-6c67-4c5b-b112-36a304b66dad/v2.0",
];

/// Claims whose whole value names an owner. `actor` and its like do not: people can trigger jobs in a stranger's repository.
const NAMES: &[&str] = &[
    // GitHub
    "repository_id",
    "repository_owner",
    "repository_owner_id",
    "enterprise",
    "enterprise_id",
    // GitLab
    "project_id",
    "namespace_id",
    "job_project_id",
    "job_namespace_id",
    // Buildkite, Codefresh and CircleCI
    "organization_slug",
    "organization_id",
    "pipeline_id",
    "account_id",
    "oidc.circleci.com/org-id",
    "oidc.circleci.com/project-id",
    "oidc.circleci.com/context-ids",
    // HCP Terraform
    "terraform_organization_id",
    "terraform_organization_name",
    "terraform_project_id",
    "terraform_workspace_id",
    // People
    "email",
    "hd",
    "oid",
];

/// Claims whose value is a path that begins with an owner. `job_workflow_ref` and `ci_config_ref_uri` are not among them, because a
/// stranger's job can call the workflow that they name.
const PATHS: [&str; 7] = [
    "repository",
    "workflow_ref",
    "project_path",
    "namespace_path",
    "job_project_path",
    "job_namespace_path",
    "groups_direct",
];

/// What precedes the owner in a subject, besides the name of one of those claims and a colon.
const SUBJECT_LABELS: [&str; 5] = ["repo:", "organization:", "account:", "org/", "system:serviceaccount:"];

/// A GitHub repository can have its subject begin with one of these claims, also on a private server.
const JOB_LABELS: [&str; 5] = ["environment", "ref", "job_workflow_ref", "workflow", "actor"];

/// The last words of claims that the administrator of a private provider assigns, as in `realm_access.roles`.
const ASSIGNED: [&str; 5] = ["groups", "roles", "namespace", "preferred_username", "client_id"];

/// Whether anyone is known to be able to get a token from the provider with this URL.
#[must_use]
pub fn is_public_provider(url: &str) -> bool {
    let url = url.to_ascii_lowercase();
    PUBLIC_PROVIDERS.iter().any(|public| is_same_issuer(public, &url))
}

/// Whether only the tokens of one owner can match all of these claims and their patterns, at the provider with this URL.
///
/// With an exact `iss`, an administrator states that a provider serves nobody else.
#[must_use]
pub fn names_owner(url: &str, claims: &[(&str, &str)]) -> bool {
    // Some providers let people enter any address.
    let is_verified = claims.contains(&("email_verified", "true"));
    claims.iter().any(|&(claim, pattern)| (claim != "email" || is_verified) && is_owner(url, claim, pattern))
}

fn is_owner(url: &str, claim: &str, pattern: &str) -> bool {
    let is_public = is_public_provider(url);
    match claim {
        "sub" => subject_names_owner(pattern, is_public),
        "iss" => !is_public && is_exact(pattern),
        _ if NAMES.contains(&claim) => is_exact(pattern),
        _ if PATHS.contains(&claim) => fixes_first_part(pattern),
        _ => {
            let last_word = claim.rsplit(['.', '/', ':']).next().unwrap_or(claim);
            !is_public && ASSIGNED.contains(&last_word) && fixes_first_part(pattern)
        }
    }
}

fn subject_names_owner(pattern: &str, is_public: bool) -> bool {
    if let Some(rest) = SUBJECT_LABELS.iter().find_map(|label| pattern.strip_prefix(label)) {
        return fixes_first_part(rest);
    }
    match pattern.split_once(':') {
        Some((label, rest)) if NAMES.contains(&label) || PATHS.contains(&label) => fixes_first_part(rest),
        Some((label, rest)) => !is_public && !JOB_LABELS.contains(&label) && fixes_first_part(rest),
        None => fixes_first_part(pattern),
    }
}

fn is_exact(pattern: &str) -> bool {
    !pattern.ends_with('*')
}

/// `team/*` does, whereas `team*` also matches `team-x`.
fn fixes_first_part(pattern: &str) -> bool {
    is_exact(pattern) || pattern.trim_start_matches('/').contains(['/', ':'])
}

#[cfg(test)]
mod tests {
    use super::*;

    const GITHUB: &str = "https://token.actions.githubusercontent.com";
    const GOOGLE: &str = "https://accounts.google.com";
    const OTHER: &str = "https://ci.example";

    #[track_caller]
    fn check(url: &str, expected: bool, claims: &str) {
        for (claim, pattern) in claims.split_whitespace().map(|it| it.split_once('=').unwrap()) {
            assert_eq!(names_owner(url, &[(claim, pattern)]), expected, "{url} {claim}={pattern}");
        }
    }

    #[test]
    fn a_claim_that_a_stranger_can_have_names_no_owner_at_any_provider() {
        for url in [GITHUB, "https://gitlab.com", GOOGLE, OTHER] {
            check(url, false, "ref=refs/heads/main environment=prod ref_protected=true pipeline_slug=app");
            check(url, false, "aud=q azp=q email_verified=true actor=ada unheard_of=x");
            check(url, false, "sub=environment:prod email=ada@acme.example");
            assert!(names_owner(url, &[("email", "ada@acme.example"), ("email_verified", "true")]));
            check(url, false, "job_workflow_ref=acme/app/.github/workflows/a.yml@refs/heads/main");
            check(url, true, "repository=acme/app repository_owner=acme project_id=7 hd=acme.example sub=42");
        }
    }

    #[test]
    fn a_wildcard_must_follow_the_whole_name_of_the_owner() {
        for url in [GITHUB, OTHER] {
            check(url, false, "sub=repo:* sub=repo:acme* sub=re* sub=org/* sub=project_path:acme* sub=new:*");
            check(
                url,
                false,
                "repository=acme* repository_owner=acme* hd=acme.example* groups=/* iss=https://*",
            );
            check(url, false, "sub=system:serviceaccount:* sub=google-oauth2|*");
            check(url, true, "sub=repo:acme/* sub=repo:acme/app:* sub=organization:acme:* sub=org/7/*");
            check(url, true, "repository=acme/* project_path=acme/app* sub=repository_owner_id:7:*");
        }
    }

    #[test]
    fn only_a_private_provider_can_be_trusted_as_a_whole() {
        let claims = "iss=https://ci.example groups=eng realm_access.roles=ops kubernetes.io.namespace=ci \
                      sub=spiffe://corp/*";
        check(OTHER, true, claims);
        for url in [GITHUB, "https://GitLab.com/", GOOGLE] {
            check(url, false, claims);
        }
    }
}
