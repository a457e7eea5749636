//! Attestations of logins, without which the replicas of a cluster with signed writes accept none.
//!
//! The leader sends a token or a certificate to its peers. Each one decides from its own state and its own copy of the issuer's
//! keys which login that gives, and signs only if it is the login that the leader wants to record. No token enters the log.

use bytes::Bytes;
use futures::{StreamExt as _, stream::FuturesUnordered};
use prost::Message as _;
use quorate_core::{
    position::Micros,
    system::login::{
        Attestation, LoginRecord, LoginStatement, MAX_LOGIN, Token, TokenId, attestations_needed,
    },
};
use quorate_proto::peer::v1 as pb;

use super::{identity::login_by_certificate, token::refused};
use crate::{
    api::{
        errors::{Problem, Reason},
        interface::{Api, Attester},
    },
    store::state::ReadView,
    tls::ClientChain,
};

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
