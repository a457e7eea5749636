//! Logging in with a token of an identity provider: the token buys a login for the key that the caller shows.
//!
//! Contract: a token is good for one key. Either its audience names the key, or the first announcement in `_system` did, which
//! the caller verified before it sent the token; so a node that lies cannot use what it sees for a key of its own. A login ends
//! with its token, and after an hour at the latest. Every refusal says which of this failed.

use std::{fmt::Display, time::Duration};

use bytes::Bytes;
use prost::Message;
use quorate_core::{
    access::credential_id,
    hash::Hash,
    login::{
        IssuerRecord, LoginRecord, MAX_LOGIN, MAX_TOKEN_LIFE, Token, TokenError, TokenId, is_same_issuer,
        issuer_key,
    },
    position::{Micros, NodeId, Revision},
    precondition::Precondition,
};
use quorate_ledger::outcome::{Rejection, RequestOutcome};
use quorate_proto::v1;
use serde_json::json;

use super::caller::Caller;
use crate::{
    api::{
        errors::{Problem, Reason},
        interface::Api,
        writes::commit::draw,
    },
    consensus::Role,
    oidc::KeyError,
    sequencer::{SubmitError, documents},
    store::state::ReadView,
};

/// A login that lasts no more than this much longer is not worth a transaction, microseconds.
const WORTH_US: u64 = 60 * 1_000_000;

/// The most characters of a claim that the audit trail records.
const MAX_RECORDED_CLAIM: usize = 1_024;

/// An issuer that accepts a token, and the token's principals.
struct Accepted {
    issuer: String,
    /// The revision of the issuer's record that accepted it.
    revision: u64,
    principals: Vec<String>,
}

fn refused(problem: impl Display) -> Problem {
    Reason::LoginRefused.of("token", problem).into()
}

fn refused_claims(error: &TokenError, issuer: &IssuerRecord, token: &Token<'_>) -> Problem {
    match issuer.explain_missing_claims(token) {
        Some(cause) if matches!(error, TokenError::NoRule { .. }) => refused(format!("{cause}; {error}")),
        _ => refused(error),
    }
}

impl Api {
    /// Refuses an announcement if there were too many.
    pub(in crate::api) fn admit_announcement(&self, caller: &Caller) -> Result<(), Problem> {
        if self.0.announcements.admit(caller.address, self.parts().node.clock.monotonic()) {
            return Ok(());
        }
        let problem = "too many unauthenticated callers are logging in: try again in a few seconds";
        Err(Reason::TooManyLogins.refuse(problem).into())
    }

    pub(in crate::api) async fn answer_login(
        &self,
        request: v1::LoginRequest,
        caller: &Caller,
    ) -> Result<v1::LoginResponse, Problem> {
        let key = self.key_of(&request, caller)?;
        let consensus = self.backend().consensus();
        if consensus.role != Role::Leader {
            return Err(SubmitError::NotLeader { leader: consensus.leader.map(NodeId::new) }.into());
        }
        // What the caller announced is applied here then.
        self.read_barrier().await?;
        let token = Token::read(&request.token).map_err(refused)?;
        let Accepted { issuer, revision, principals } =
            self.accept_token(&request.token, &token, &key).await?;
        let (view, now) = (self.view(), self.parts().node.clock.now());
        let announced = check_binding(&view, &token, &key)?;
        let (principal, other_principals) = with_roles(&view, principals)?;
        let login = LoginRecord {
            cluster_id: Bytes::copy_from_slice(self.parts().node.cluster.id.as_bytes()),
            public_key: request.public_key,
            principal,
            expires_at: token.id().expires_at().get().min(now.get().saturating_add(MAX_LOGIN)),
            issuer,
            other_principals,
        };
        // The margin allows for the time until the record is in a block.
        let is_long_lived =
            token.id().expires_at().get().saturating_sub(now.get()) > MAX_TOKEN_LIFE - MAX_LOGIN;
        let was_announced = announced.as_ref().is_some_and(LoginRecord::is_announcement);
        let (id, known) = match is_long_lived {
            true => (
                token.id().expiring_at(Micros::new(login.expires_at)),
                view.cluster().access.login(&key).cloned(),
            ),
            false => (token.id(), announced),
        };
        let lasts = |known: &LoginRecord| {
            known.principals().eq(login.principals())
                && known.expires_at > now.get()
                && known.expires_at.saturating_add(WORTH_US) >= login.expires_at
        };
        if let Some(known) = known.filter(lasts) {
            return Ok(response(known));
        }
        self.check_space()?;
        self.record_login(&token, &login).await?;
        self.write_login(&view, id, &login, revision).await?;
        if was_announced {
            self.0.announcements.refund(caller.address);
        }
        Ok(response(login))
    }

    /// The id of the key that the caller shows.
    fn key_of(&self, request: &v1::LoginRequest, caller: &Caller) -> Result<Hash, Problem> {
        let Some(key) = caller.shown_key else {
            let problem =
                "the caller shows no key: connect with TLS and a certificate, which can be self-signed";
            return Err(Reason::Unauthenticated.refuse(problem).into());
        };
        if credential_id(&request.public_key) != key {
            let problem = format!("it is not that of the certificate that the caller shows, {key}");
            return Err(Reason::LoginRefused.of("public_key", problem).into());
        }
        let view = self.view();
        let access = &view.cluster().access;
        if access.credentials().contains_key(&key) || access.is_revoked(&key) {
            let problem = "an administrator registered or revoked this key: log in with a new one";
            return Err(Reason::LoginRefused.of("public_key", problem).into());
        }
        Ok(key)
    }

    /// Finds the issuer that accepts a token. Several can have its URL, as Kubernetes clusters do by default.
    async fn accept_token(&self, text: &str, token: &Token<'_>, key: &Hash) -> Result<Accepted, Problem> {
        let (view, cluster) = (self.view(), self.parts().node.cluster.origin.as_str());
        let mut issuers = issuers_of(&view, token)?;
        // The refusal by an issuer with the right audience is the one that helps, so those come first.
        issuers.sort_by_key(|issuer| issuer.check_audience(token, key, cluster).is_err());
        let (mut of_claims, mut unreachable, mut of_signature) = (None, None, None);
        for issuer in issuers {
            let refusal = match self.0.issuer_keys.verify(text, issuer).await {
                Ok(()) => match issuer.principals_of(token, key, cluster, self.parts().node.clock.now()) {
                    Ok(principals) => {
                        return Ok(Accepted {
                            issuer: issuer.name.clone(),
                            revision: view
                                .system_revision(&issuer_key(&issuer.name))?
                                .map_or(0, Revision::get),
                            principals: principals.into_iter().map(str::to_owned).collect(),
                        });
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

    /// Records who logs in, before the login is granted. Without access control, anyone could read the record, so there is none.
    async fn record_login(&self, token: &Token<'_>, login: &LoginRecord) -> Result<(), Problem> {
        let Some(trail) =
            self.parts().audit_trail.as_ref().filter(|_| self.view().cluster().access.is_closed())
        else {
            return Ok(());
        };
        let claim =
            |name| token.claim(name).map(|value| value.chars().take(MAX_RECORDED_CLAIM).collect::<String>());
        // A subject identifies a person only within one provider and, in Entra ID, only for one client.
        let view = self.view();
        let issuer = view.cluster().access.issuers().get(&login.issuer);
        let record = json!({
            "issuer": login.issuer,
            "url": issuer.map(|issuer| &issuer.url),
            "audience": issuer.map(|issuer| &issuer.audience),
            "subject": claim("sub"),
            "email": claim("email"),
            "username": claim("preferred_username"),
            "principals": login.principals().collect::<Vec<_>>(),
        });
        Ok(trail.write_now(&trail.login_record(&login.credential(), record)).await?)
    }

    async fn write_login(
        &self,
        view: &ReadView,
        id: TokenId,
        login: &LoginRecord,
        issuer_revision: u64,
    ) -> Result<(), Problem> {
        let revision = view.system_revision(&id.key())?.map_or(0, Revision::get);
        // An administrator who removes the rule at this moment would not see this login, and so not revoke it.
        let issuer_is_unchanged = Precondition::at_revision(issuer_key(&login.issuer), issuer_revision);
        let request = documents::request(
            Bytes::copy_from_slice(&draw()?),
            vec![(id.key(), login.encode_to_vec())],
            vec![Precondition::at_revision(id.key(), revision), issuer_is_unchanged],
            &self.parts().node.clock,
        );
        let request = request.map_err(|error| Reason::OutcomeUnknown.refuse(error.to_string()))?;
        match self.backend().submit(request, Duration::MAX).await? {
            RequestOutcome::Committed(_) | RequestOutcome::Known { .. } => Ok(()),
            RequestOutcome::Rejected(Rejection::Precondition { .. }) => {
                let problem = "the issuer was changed, or the token was used, during this login: try again";
                Err(Reason::IssuerUnreachable.refuse(problem).into())
            }
            RequestOutcome::Rejected(rejection) => Err(rejection.into()),
        }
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

/// Checks that the token is tied to this key, and returns its record if it has one.
fn check_binding(view: &ReadView, token: &Token<'_>, key: &Hash) -> Result<Option<LoginRecord>, Problem> {
    match view.login(&token.id())? {
        Some(known) if known.credential() != *key => {
            Err(refused("it is tied to another key: ask the provider for a new one"))
        }
        None if !token.is_for_key(key) => Err(refused(
            "it was not tied to the caller's key before it was sent: get a new one, and do that first",
        )),
        known => Ok(known),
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

fn response(login: LoginRecord) -> v1::LoginResponse {
    v1::LoginResponse {
        principal: login.principal,
        expires_at: login.expires_at,
        other_principals: login.other_principals,
    }
}
