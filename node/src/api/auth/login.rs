//! Logging in with a token of an identity provider: the [token](super::token) buys a login for the key that the caller shows.
//!
//! Only the leader writes the system record of a login.
//!
//! A certificate that a trusted CA has issued gets a login too.
//! Replicas never see the certificate, so they need a login to know whose key signed a write. The leader records one before the
//! first write, and again before it ends. The client takes no part in that.
//!
//! The replicas of a cluster with signed writes accept no login without attestations.
//! The leader sends a token or a certificate to its peers. Each one decides from its own state and its own copy of the issuer's
//! keys which login that gives, and signs only if it is the login that the leader wants to record. No token enters the log.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use futures::{StreamExt as _, stream::FuturesUnordered};
use prost::Message as _;
use quorate_core::{
    hash::Hash,
    position::{Micros, NodeId, Revision},
    precondition::Precondition,
    system::{
        access::credential_id,
        hardening::HardeningError,
        login::{
            Attestation, LoginRecord, LoginStatement, MAX_LOGIN, MAX_TOKEN_LIFE, Token, TokenId,
            attestations_needed, issuer_key,
        },
    },
};
use quorate_ledger::{
    access::Denial,
    outcome::{Rejection, RequestOutcome},
};
use quorate_proto::{peer::v1 as pb, v1};
use serde_json::json;

use super::{caller::Caller, identity::login_by_certificate, token::refused};
use crate::{
    api::{
        errors::{Problem, Reason},
        interface::{Api, Attester},
        writes::salts::draw,
    },
    consensus::Role,
    sequencer::{SubmitError, system_records},
    store::state::ReadView,
    tls::ClientChain,
};

/// A login that lasts no more than this much longer is not worth a transaction, microseconds.
const WORTH_US: u64 = 60 * 1_000_000;

/// The most characters of a claim that the audit trail records.
const MAX_RECORDED_CLAIM: usize = 1_024;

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
        // What the caller announced is applied here then.
        let view = self.view_as_leader().await?;
        let token = Token::read(&request.token).map_err(refused)?;
        let login = self.login_by_token(&view, (&request.token, &token), request.public_key).await?;
        let (announced, now) = (view.login(&token.id())?, self.parts().node.clock.now());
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
                && known.attestations.is_empty() != view.cluster().access.has_signed_writes()
                && known.expires_at > now.get()
                && known.expires_at.saturating_add(WORTH_US) >= login.expires_at
        };
        if let Some(known) = known.filter(lasts) {
            return Ok(response(known));
        }
        self.check_space()?;
        let login = self.attested(&view, id, login, Proof::Token(&request.token)).await?;
        self.record_login(&token, &login).await?;
        self.write_login(&view, id, &login).await?;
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
}

fn response(login: LoginRecord) -> v1::LoginResponse {
    v1::LoginResponse {
        principal: login.principal,
        expires_at: login.expires_at,
        other_principals: login.other_principals,
    }
}

impl Api {
    /// A state that includes everything that was acknowledged, if this node leads.
    pub(super) async fn view_as_leader(&self) -> Result<Arc<ReadView>, Problem> {
        let consensus = self.backend().consensus();
        if consensus.role != Role::Leader {
            return Err(SubmitError::NotLeader { leader: consensus.leader.map(NodeId::new) }.into());
        }
        self.read_barrier().await?;
        Ok(self.view())
    }

    /// Writes a login that was decided in the state `view`.
    pub(super) async fn write_login(
        &self,
        view: &ReadView,
        id: TokenId,
        login: &LoginRecord,
    ) -> Result<(), Problem> {
        let revision = view.system_revision(&id.key())?.map_or(0, Revision::get);
        let issuer_revision = view.system_revision(&issuer_key(&login.issuer))?.map_or(0, Revision::get);
        // An administrator who removes the rule at this moment would not see this login, and so not revoke it.
        let issuer_is_unchanged = Precondition::at_revision(issuer_key(&login.issuer), issuer_revision);
        let request = system_records::request(
            Bytes::copy_from_slice(&draw()?),
            vec![(id.key(), login.encode_to_vec())],
            vec![Precondition::at_revision(id.key(), revision), issuer_is_unchanged],
            &self.parts().node.clock,
        );
        let request = request.map_err(|error| Reason::OutcomeUnknown.refuse(error.to_string()))?;
        match self.backend().submit(request, Duration::MAX).await? {
            RequestOutcome::Committed(_) | RequestOutcome::Known { .. } => Ok(()),
            RequestOutcome::Rejected(
                Rejection::Precondition { .. }
                | Rejection::Denied(Denial::Hardening(HardeningError::TooFewAttestations { .. })),
            ) => {
                let problem = "the issuer or the cluster was changed, or the token was used, during this login: try again";
                Err(Reason::IssuerUnreachable.refuse(problem).into())
            }
            RequestOutcome::Rejected(rejection) => Err(rejection.into()),
        }
    }
}

/// A login is renewed when it has less time left, in microseconds, so that it outlasts the writes that rely on it.
const RENEW_BEFORE_US: u64 = 60 * Micros::PER_SECOND;

impl Api {
    /// Returns a caller whose key the replicas know, if a CA vouches for it and it must sign its writes.
    pub(in crate::api) async fn log_in_certificate(&self, mut caller: Caller) -> Result<Caller, Problem> {
        let view = self.view();
        let must_sign = |issuer: &String| {
            view.cluster()
                .access
                .hardening()
                .is_some_and(|it| it.signed_writes && !it.is_unsigned_issuer(issuer))
        };
        let Some(chain) = caller.chain.clone().filter(|_| caller.issuer.as_ref().is_some_and(must_sign))
        else {
            return Ok(caller);
        };
        if self.missing_login(&view, &chain)?.is_some() {
            let _turn = self.0.certificate_logins.lock().await;
            let view = self.view_as_leader().await?;
            if let Some(login) = self.missing_login(&view, &chain)? {
                self.check_space()?;
                let id = chain.login_id(Micros::new(login.expires_at));
                let login = self.attested(&view, id, login, Proof::Certificate(&chain)).await?;
                self.write_login(&view, id, &login).await?;
            }
        }
        caller.credential = caller.shown_key;
        Ok(caller)
    }

    /// The login to record, unless the recorded one will do.
    fn missing_login(&self, view: &ReadView, chain: &ClientChain) -> Result<Option<LoginRecord>, Problem> {
        let node = &self.parts().node;
        let now = node.clock.now();
        let login = login_by_certificate(view, chain, &node.cluster.id, now)?;
        let needed_until = login.expires_at.min(now.get().saturating_add(RENEW_BEFORE_US));
        let will_do = view.cluster().access.author_login(&login.credential()).is_some_and(|known| {
            (&known.issuer, &known.principal) == (&login.issuer, &login.principal)
                && known.expires_at >= needed_until
        });
        Ok((!will_do).then_some(login))
    }
}

/// How far the leader's clock may be ahead of this node's, in microseconds.
const CLOCK_MARGIN_US: u64 = 5 * 60 * Micros::PER_SECOND;

/// The most characters of a peer's refusal that are passed on to the caller.
const MAX_REFUSAL: usize = 400;

/// What a caller has presented for a login.
#[derive(Clone, Copy)]
pub(super) enum Proof<'a> {
    Token(&'a str),
    Certificate(&'a ClientChain),
}

impl Api {
    /// On the leader: adds the attestations of a majority to a login, if the cluster needs them.
    pub(super) async fn attested(
        &self,
        view: &ReadView,
        id: TokenId,
        mut login: LoginRecord,
        proof: Proof<'_>,
    ) -> Result<LoginRecord, Problem> {
        if !view.cluster().access.has_signed_writes() {
            return Ok(login);
        }
        let (attester, own) = (self.attester()?, self.parts().node.id);
        let (statement, nodes) = (statement(view, id, &login)?, view.cluster().registry.nodes());
        let request = request(id, &login, proof);
        let peers = nodes.iter().filter(|(node, record)| **node != own && record.cosigns());
        let ask = |node| {
            let answer = attester.peers.attest_login(node, request.clone());
            async move { (node, answer.await) }
        };
        let mut answers: FuturesUnordered<_> = peers.map(|(node, _)| ask(*node)).collect();
        let mut problems = Vec::new();
        login.attestations.push(statement.attest(own, &attester.key));
        while statement.attesters(&login.attestations, nodes) < attestations_needed(nodes) {
            let Some((node, answer)) = answers.next().await else {
                let problem = format!("a majority of the nodes must verify a login: {}", problems.join("; "));
                return Err(Reason::IssuerUnreachable.refuse(problem).into());
            };
            match answer {
                Ok(answer) => {
                    let attestation = [Attestation { node_id: node.get(), signature: answer.signature }];
                    if statement.attesters(&attestation, nodes) > 0 {
                        login.attestations.extend(attestation);
                    } else {
                        let refusal: String = answer.refusal.chars().take(MAX_REFUSAL).collect();
                        problems.push(format!("node {node} refuses it ({})", refusal.escape_debug()));
                    }
                }
                Err(error) => problems.push(error.to_string()),
            }
        }
        Ok(login)
    }

    /// On a peer: returns this node's signature of a login, or why it refuses.
    pub(crate) async fn attest_login(&self, request: pb::AttestLoginRequest) -> Result<Bytes, String> {
        self.check_and_attest(request).await.map_err(|problem| self.refusal(problem).message().to_owned())
    }

    async fn check_and_attest(&self, request: pb::AttestLoginRequest) -> Result<Bytes, Problem> {
        let login = LoginRecord::decode(request.record).map_err(refused)?;
        let id = TokenId::of_key(&request.key).ok_or_else(|| refused("the record's key names no token"))?;
        // The token's announcement is applied here then.
        self.read_barrier().await?;
        let (view, node) = (self.view(), &self.parts().node);
        let (now, expires_at) = (node.clock.now(), Micros::new(login.expires_at));
        let (own, is_its_id, ends) = if login.by_certificate {
            let chain = ClientChain::parse(&request.certificates).ok_or_else(|| refused("no certificate"))?;
            let own = login_by_certificate(&view, &chain, &node.cluster.id, now)?;
            let is_its_id = id == chain.login_id(expires_at);
            (own, is_its_id, chain.ends_at())
        } else {
            let token = Token::read(&request.token).map_err(refused)?;
            let own = self.login_by_token(&view, (&request.token, &token), login.public_key.clone()).await?;
            (own, [token.id(), token.id().expiring_at(expires_at)].contains(&id), token.id().expires_at())
        };
        let latest = ends.get().min(now.get().saturating_add(MAX_LOGIN + CLOCK_MARGIN_US));
        if !is_its_id
            || login.expires_at > latest
            || login != (LoginRecord { expires_at: login.expires_at, ..own })
        {
            return Err(refused("it gives another login than the leader wants to record"));
        }
        let access = &view.cluster().access;
        if access.credentials().contains_key(&login.credential()) || access.is_revoked(&login.credential()) {
            return Err(refused("an administrator registered or revoked its key"));
        }
        Ok(statement(&view, id, &login)?.attest(node.id, &self.attester()?.key).signature)
    }

    fn attester(&self) -> Result<&Attester, Problem> {
        self.parts().attester.as_ref().ok_or_else(|| refused("this node attests no logins"))
    }
}

fn statement(view: &ReadView, id: TokenId, login: &LoginRecord) -> Result<LoginStatement, Problem> {
    let issuer = view.cluster().access.issuers().get(&login.issuer);
    Ok(LoginStatement::new(&id.key(), login, issuer.ok_or_else(|| refused("its issuer is not enabled"))?))
}

fn request(id: TokenId, login: &LoginRecord, proof: Proof<'_>) -> pb::AttestLoginRequest {
    let (token, certificates) = match proof {
        Proof::Token(token) => (token.to_owned(), Vec::new()),
        Proof::Certificate(chain) => (String::new(), chain.certificates()),
    };
    let (key, record) = (id.key().into(), login.encode_to_vec().into());
    pb::AttestLoginRequest { envelope: None, key, record, token, certificates }
}
