//! Authentication: finds the principal behind a connection, by the state that is applied on this node.
//!
//! A key that `_system` knows goes before the rules of a CA, so that registering or revoking a key always decides.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use bytes::Bytes;
use quorate_core::{
    hash::Hash,
    name::ClusterId,
    position::Micros,
    system::{
        access::OPERATOR,
        login::{LoginRecord, MAX_LOGIN},
    },
};
use quorate_ledger::{
    access::{Access, BadCredential},
    registry::NodeState,
};
use tonic::Status;

use super::caller::Caller;
use crate::{
    api::{
        errors::{Problem, Reason},
        interface::Api,
        limits::shares::Holder,
    },
    store::state::ReadView,
    tls::{ClientChain, ConnectionInfo},
};

/// A node that has not heard from a leader for so long serves only what is public.
const LONGEST_SILENCE: Duration = Duration::from_secs(60);

/// How long before its certificate expires a connection is closed, so that the client reconnects with the renewed one.
const RECONNECT_MARGIN: Duration = Duration::from_secs(2);

impl Api {
    /// Who is calling. A node that may have missed a revocation accepts only operators and other nodes.
    pub(super) fn caller(&self, connection: Option<&ConnectionInfo>) -> Result<Caller, Status> {
        let caller = self.identify(connection)?;
        if caller.shown_key.is_none()
            || caller.is_operator
            || caller.is_node
            || !self.view().cluster().access.is_closed()
        {
            return Ok(caller);
        }
        if self.backend().leader_silence() > LONGEST_SILENCE {
            self.0.is_caught_up.store(false, Ordering::Release);
        }
        match self.0.is_caught_up.load(Ordering::Acquire) {
            true => Ok(caller),
            false => Ok(Caller { is_cut_off: true, ..Caller::anonymous(connection) }),
        }
    }

    fn identify(&self, connection: Option<&ConnectionInfo>) -> Result<Caller, Status> {
        let view = self.view();
        let access = &view.cluster().access;
        let anonymous = Caller::anonymous(connection);
        let Some(info) = connection else { return Ok(anonymous) };
        if !info.encrypted {
            // Plaintext proves nothing about the caller, as its warning says.
            let problem = Some("the connection has no TLS".to_owned());
            return Ok(Caller { is_operator: !access.is_closed(), problem, ..anonymous });
        }
        // The recovery key depends on neither the CA nor the revocations, which a stolen administrator key could change.
        if access.hardening().is_some_and(|hardening| info.credential == Some(hardening.recovery_key_id())) {
            return Ok(Caller { name: OPERATOR.to_owned(), is_operator: true, ..anonymous });
        }
        if info.operator {
            return match info.credential.filter(|key| access.is_revoked(key)) {
                Some(key) => Err(Reason::Unauthenticated.refuse(format!(
                    "this operator certificate was revoked ({key}): `quorate certificates operator` issues another"
                ))),
                None => Ok(Caller { name: OPERATOR.to_owned(), is_operator: true, ..anonymous }),
            };
        }
        let is_member = |node| {
            let record = view.cluster().registry.node(node);
            record.is_some_and(|record| record.standing() != NodeState::Removed)
        };
        if info.peer.is_some_and(is_member) {
            return Ok(Caller { is_node: true, ..anonymous });
        }
        match info.credential {
            Some(key) => owner_of(access, key, info.chain.as_ref(), self.parts().node.clock.now(), anonymous),
            None => Ok(anonymous),
        }
    }

    /// How long a connection may stay open, if a CA vouches for its client. A TLS connection cannot change its certificate.
    pub(in crate::api) fn lifetime_of(&self, connection: &ConnectionInfo) -> Option<Duration> {
        let view = self.view();
        let access = &view.cluster().access;
        let (chain, key) = connection.chain.as_ref().zip(connection.credential)?;
        let mut issuers = access.issuers().values();
        if access.registered_to(&key).is_some()
            || issuers.all(|ca| ca.principal_of_certificate(chain.names()).is_none())
        {
            return None;
        }
        let left =
            Duration::from_secs(chain.expires_s().saturating_sub(self.parts().node.clock.now().as_secs()));
        Some(left.saturating_sub(RECONNECT_MARGIN).max(RECONNECT_MARGIN))
    }

    /// Whose share a caller takes from.
    pub(in crate::api) fn holder(&self, caller: &Caller) -> Holder {
        if caller.is_operator || !self.view().cluster().access.is_closed() {
            Holder::Unbound
        } else if caller.is_proven() {
            Holder::Principal(caller.name.as_str().into())
        } else {
            Holder::Unknown
        }
    }

    /// Whose share a connection takes from. Clients that reconnect to a restarted node must not all share that of strangers.
    pub(in crate::api) fn holder_behind(&self, connection: Option<&ConnectionInfo>) -> Holder {
        self.identify(connection).map_or(Holder::Unknown, |caller| self.holder(&caller))
    }
}

/// The caller with this key. One whose key is not accepted is anonymous, and keeps the reason for its refusals.
fn owner_of(
    access: &Access,
    key: Hash,
    chain: Option<&Arc<ClientChain>>,
    now: Micros,
    anonymous: Caller,
) -> Result<Caller, Status> {
    let login = access.login(&key);
    let problem = match access.owner(&key, now) {
        Ok(owner) => {
            return Ok(Caller {
                name: owner.to_owned(),
                other_names: login.map(|login| login.other_principals.clone()).unwrap_or_default(),
                may_choose: login
                    .and_then(|it| access.issuers().get(&it.issuer))
                    .is_some_and(|it| it.allows_choice),
                credential: Some(key),
                issuer: login.map(|login| login.issuer.clone()),
                ..anonymous
            });
        }
        Err(BadCredential::Expired) if login.is_some() => {
            format!("its login has expired ({key}), and `quorate login` renews it")
        }
        Err(BadCredential::Unknown) if access.is_revoked(&key) => {
            format!("{} ({key})", BadCredential::Revoked)
        }
        Err(why @ BadCredential::Unknown) => match chain.and_then(|chain| vouched_for(access, chain, now)) {
            Some(Ok((issuer, principal))) => {
                return Ok(Caller {
                    name: principal.to_owned(),
                    issuer: Some(issuer.to_owned()),
                    chain: chain.cloned(),
                    ..anonymous
                });
            }
            Some(Err(problem)) => problem,
            None => format!("{why} {key}"),
        },
        Err(why) => {
            let problem = format!("{why} ({key}): ask an administrator for a new one");
            // Without access control it would be served as `anonymous`, and nobody would notice that the key is invalid.
            if !access.is_closed() {
                return Err(Reason::Unauthenticated.refuse(problem));
            }
            problem
        }
    };
    Ok(Caller { problem: Some(problem), ..anonymous })
}

/// The login that a certificate gives its key in this state, without attestations.
pub(super) fn login_by_certificate(
    view: &ReadView,
    chain: &ClientChain,
    cluster: &ClusterId,
    now: Micros,
) -> Result<LoginRecord, Problem> {
    let vouched = vouched_for(&view.cluster().access, chain, now)
        .unwrap_or_else(|| Err("its certificate matches no rule of a trusted CA".to_owned()));
    let (issuer, principal) = vouched.map_err(|problem| Reason::Unauthenticated.refuse(problem))?;
    Ok(LoginRecord {
        cluster_id: Bytes::copy_from_slice(cluster.as_bytes()),
        public_key: chain.public_key().clone(),
        principal: principal.to_owned(),
        expires_at: chain.ends_at().get().min(now.get().saturating_add(MAX_LOGIN)),
        issuer: issuer.to_owned(),
        by_certificate: true,
        ..LoginRecord::default()
    })
}

/// The first CA that vouches for a certificate, with the principal, or else why the last one does not. `None` if no rule matches.
fn vouched_for<'a>(
    access: &'a Access,
    chain: &ClientChain,
    now: Micros,
) -> Option<Result<(&'a str, &'a str), String>> {
    let mut problem = None;
    for (name, ca) in access.issuers() {
        let Some(principal) = ca.principal_of_certificate(chain.names()) else { continue };
        match chain.verify(&ca.certificates, now.as_secs()) {
            Ok(()) => return Some(Ok((name, principal))),
            Err(why) => {
                problem = Some(format!("its certificate matches a rule of the issuer {name}, but {why}"))
            }
        }
    }
    problem.map(Err)
}
