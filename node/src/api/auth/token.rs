//! Decides which login a token gives. The leader and each node that attests the login decide that for themselves.
//!
//! Contract: a token is good for one key. Either its audience names the key, or the first announcement in `_system` did, which
//! the caller verified before it sent the token; so a node that lies cannot use what it sees for a key of its own. A login ends
//! with its token, and after an hour at the latest. Every refusal says which of this failed.

use std::fmt::Display;

use bytes::Bytes;
use quorate_core::{
    hash::Hash,
    system::{
        access::credential_id,
        login::{IssuerRecord, LoginRecord, MAX_LOGIN, Token, TokenError, is_same_issuer},
    },
};

use crate::{
    api::{
        errors::{Problem, Reason},
        interface::Api,
    },
    oidc::KeyError,
    store::state::ReadView,
};

pub(super) fn refused(problem: impl Display) -> Problem {
    Reason::LoginRefused.of("token", problem).into()
}

fn refused_claims(error: &TokenError, issuer: &IssuerRecord, token: &Token<'_>) -> Problem {
    match issuer.explain_missing_claims(token) {
        Some(cause) if matches!(error, TokenError::NoRule { .. }) => refused(format!("{cause}; {error}")),
        _ => refused(error),
    }
}

impl Api {
    /// The login that a token gives a key in this state, without attestations.
    pub(super) async fn login_by_token(
        &self,
        view: &ReadView,
        (text, token): (&str, &Token<'_>),
        public_key: Bytes,
    ) -> Result<LoginRecord, Problem> {
        let key = credential_id(&public_key);
        let (issuer, principals) = self.accept_token(view, text, token, &key).await?;
        check_binding(view, token, &key)?;
        let (principal, other_principals) = with_roles(view, principals)?;
        let node = &self.parts().node;
        Ok(LoginRecord {
            cluster_id: Bytes::copy_from_slice(node.cluster.id.as_bytes()),
            public_key,
            principal,
            expires_at: token.id().expires_at().get().min(node.clock.now().get().saturating_add(MAX_LOGIN)),
            issuer,
            other_principals,
            ..LoginRecord::default()
        })
    }

    /// Finds the issuer that accepts a token, and the principals. Several can have its URL, as Kubernetes clusters do by default.
    async fn accept_token(
        &self,
        view: &ReadView,
        text: &str,
        token: &Token<'_>,
        key: &Hash,
    ) -> Result<(String, Vec<String>), Problem> {
        let cluster = self.parts().node.cluster.origin.as_str();
        let mut issuers = issuers_of(view, token)?;
        // The refusal by an issuer with the right audience is the one that helps, so those come first.
        issuers.sort_by_key(|issuer| issuer.check_audience(token, key, cluster).is_err());
        let (mut of_claims, mut unreachable, mut of_signature) = (None, None, None);
        for issuer in issuers {
            let refusal = match self.0.issuer_keys.verify(text, issuer).await {
                Ok(()) => match issuer.principals_of(token, key, cluster, self.parts().node.clock.now()) {
                    Ok(principals) => {
                        return Ok((
                            issuer.name.clone(),
                            principals.into_iter().map(str::to_owned).collect(),
                        ));
                    }
                    Err(error) => (&mut of_claims, refused_claims(&error, issuer, token)),
                },
                Err(error @ KeyError::Unreachable { .. }) => {
                    (&mut unreachable, Reason::IssuerUnreachable.refuse(error.to_string()).into())
                }
                Err(error) => (&mut of_signature, refused(error)),
            };
            refusal.0.get_or_insert(refusal.1);
        }
        Err(of_claims.or(unreachable).or(of_signature).unwrap_or_else(|| refused("no issuer accepts it")))
    }
}

/// The enabled issuers that a token claims to come from. There is at least one.
fn issuers_of<'v>(view: &'v ReadView, token: &Token<'_>) -> Result<Vec<&'v IssuerRecord>, Problem> {
    let (access, url) = (&view.cluster().access, token.claim("iss").unwrap_or_default());
    let is_named = |issuer: &&IssuerRecord| is_same_issuer(&issuer.url, &url);
    let issuers: Vec<_> = access.issuers().values().filter(is_named).collect();
    if !issuers.is_empty() {
        return Ok(issuers);
    }
    Err(refused(match access.disabled_issuers().values().find(is_named) {
        Some(IssuerRecord { name, .. }) => format!(
            "the issuer {name} has been disabled since this cluster was restored: an administrator can enable it (`quorate \
             access issuer enable {name}`)"
        ),
        None => format!(
            "this cluster accepts no tokens of {url:?}: an administrator can allow it (`quorate access issuer add`)"
        ),
    }))
}

/// Checks that the token is tied to this key.
fn check_binding(view: &ReadView, token: &Token<'_>, key: &Hash) -> Result<(), Problem> {
    match view.login(&token.id())? {
        Some(known) if known.credential() != *key => {
            Err(refused("it is tied to another key: ask the provider for a new one"))
        }
        None if !token.is_for_key(key) => Err(refused(
            "it was not tied to the caller's key before it was sent: get a new one, and do that first",
        )),
        _ => Ok(()),
    }
}

/// The first of the principals that has a role, and the others that have one.
fn with_roles(view: &ReadView, principals: Vec<String>) -> Result<(String, Vec<String>), Problem> {
    let (access, all) = (&view.cluster().access, principals.join(" and "));
    let mut with_roles =
        principals.into_iter().filter(|name| !access.is_closed() || !access.grants(name).is_empty());
    let first = with_roles.next().ok_or_else(|| {
        Reason::NotPermitted.refuse(format!(
            "the token stands for {all}, which may do nothing here: an administrator can allow it (`quorate access grant`)"
        ))
    })?;
    Ok((first, with_roles.collect()))
}
