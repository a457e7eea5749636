//! Logging in with a token of an identity provider: the token buys a login for the key that the caller shows.
//!
//! Contract: a token is good for one key. Either its audience names the key, or the first announcement in `_system` did, which
//! the caller verified before it sent the token; so a node that lies cannot use what it sees for a key of its own. A login ends
//! with its token, and after an hour at the latest. Every refusal says which of this failed.

use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use quorate_core::{
    access::credential_id,
    hash::Hash,
    login::{IssuerRecord, LoginRecord, MAX_LOGIN, Token},
    position::Revision,
    precondition::Precondition,
};
use quorate_ledger::outcome::{Rejection, RequestOutcome};
use quorate_proto::v1;

use super::access::Caller;
use crate::{
    api::{
        errors::{Problem, Reason},
        interface::Api,
        writes::commit::draw,
    },
    consensus::Role,
    oidc::KeyError,
    sequencer::documents,
};

/// A login that lasts no more than this much longer is not worth a transaction, microseconds.
const WORTH_US: u64 = 60 * 1_000_000;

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
            let leader = consensus.leader.map(quorate_core::position::NodeId::new);
            return Err(crate::sequencer::SubmitError::NotLeader { leader }.into());
        }
        // What the caller announced is applied here then.
        self.backend().read_barrier().await?;
        let refused =
            |problem: &dyn std::fmt::Display| Problem::from(Reason::LoginRefused.of("token", problem));
        let token = Token::read(&request.token).map_err(|error| refused(&error))?;
        let issuer = self.issuer_of(&token)?;
        self.0.issuer_keys.verify(&request.token, &issuer).await.map_err(|error| match error {
            KeyError::Unreachable { .. } => Reason::IssuerUnreachable.refuse(error.to_string()).into(),
            error => refused(&error),
        })?;
        let now = self.parts().node.clock.now();
        let principal = issuer.judge(&token, &key, now).map_err(|error| refused(&error))?;
        let expires_at = token.id().expires_at().get().min(now.get().saturating_add(MAX_LOGIN));
        let login = LoginRecord {
            cluster_id: Bytes::copy_from_slice(self.parts().node.cluster.id.as_bytes()),
            public_key: request.public_key,
            principal: principal.to_owned(),
            expires_at,
            issuer: issuer.name.clone(),
        };
        self.write_login(&token, &key, login).await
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
        if self.view().cluster().access.credentials().contains_key(&key) {
            let problem = "an administrator registered this key: log in with a new one";
            return Err(Reason::LoginRefused.of("public_key", problem).into());
        }
        Ok(key)
    }

    /// Who says to have issued a token.
    fn issuer_of(&self, token: &Token<'_>) -> Result<IssuerRecord, Problem> {
        let url = token.claim("iss").unwrap_or_default();
        let view = self.view();
        let issuer = view.cluster().access.issuers().values().find(|issuer| issuer.url == url);
        issuer.cloned().ok_or_else(|| {
            let problem = format!(
                "this cluster accepts no tokens of {url:?}: an administrator can allow it (`quorate access issuer add`)"
            );
            Reason::LoginRefused.of("token", problem).into()
        })
    }

    async fn write_login(
        &self,
        token: &Token<'_>,
        key: &Hash,
        login: LoginRecord,
    ) -> Result<v1::LoginResponse, Problem> {
        let refused = |problem: &str| Err(Reason::LoginRefused.of("token", problem).into());
        let view = self.view();
        let access = &view.cluster().access;
        let known = view.login(&token.id())?;
        match &known {
            Some(known) if known.credential() != *key => {
                return refused("it is tied to another key: ask the provider for a new one");
            }
            None if !token.is_for_key(key) => {
                return refused(
                    "it was not tied to the caller's key before it was sent: get a new one, and do that first",
                );
            }
            _ => {}
        }
        if access.is_closed() && access.grants(&login.principal).is_empty() {
            let problem = format!(
                "the token stands for {}, which may do nothing here: an administrator can allow it (`quorate access grant`)",
                login.principal
            );
            return Err(Reason::NotPermitted.refuse(problem).into());
        }
        let answer = |login: LoginRecord| v1::LoginResponse {
            principal: login.principal,
            expires_at: login.expires_at,
        };
        let lasts = |known: &LoginRecord| {
            known.principal == login.principal
                && known.expires_at.saturating_add(WORTH_US) >= login.expires_at
        };
        if let Some(known) = known.filter(lasts) {
            return Ok(answer(known));
        }
        let revision = view.system_revision(&token.id().key())?.map_or(0, Revision::get);
        let request = documents::request(
            Bytes::copy_from_slice(&draw()?),
            vec![(token.id().key(), login.encode_to_vec())],
            vec![Precondition::at_revision(token.id().key(), revision)],
            &self.parts().node.clock,
        );
        let request = request.map_err(|error| Reason::OutcomeUnknown.refuse(error.to_string()))?;
        self.check_space()?;
        match self.backend().submit(request, Duration::MAX).await? {
            RequestOutcome::Committed(_) | RequestOutcome::Known { .. } => Ok(answer(login)),
            RequestOutcome::Rejected(Rejection::Precondition { .. }) => {
                refused("it is being used by another login at this moment: try again")
            }
            RequestOutcome::Rejected(rejection) => Err(rejection.into()),
        }
    }
}
