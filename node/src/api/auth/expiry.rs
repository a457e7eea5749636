//! Finds the credentials that are [due](quorate_base::time::expiry), tells their holders, and counts them for the metrics.
//!
//! The cluster has no list of operator certificates or of those that an issuer's CA signs, so a node knows only the ones that
//! were presented to it. The counts name no principal, because the HTTP port does not authenticate its callers.

use quorate_base::time::{
    expiry::{CredentialKind, Successors, Validity},
    rfc3339_secs,
};
use quorate_core::{
    hash::Hash,
    position::Micros,
    system::access::{CredentialRecord, credential_key},
};
use tonic::{Response, metadata::MetadataMap};

use crate::{
    api::{callers::CallOrigin, errors::Problem, interface::Api, log::proofs::time_of},
    store::state::ReadView,
    tls::{ConnectionInfo, first_to_expire},
};

// The values of the metric's label `kind`.
const KEY: &str = "key";
const SHORT_LIVED_KEY: &str = "short_lived_key";
const OPERATOR_CERTIFICATE: &str = "operator_certificate";
const CLIENT_CERTIFICATE: &str = "client_certificate";
const AUTHORITY: &str = "authority";
const ISSUER_AUTHORITY: &str = "issuer_authority";

/// The headers that tell a caller which of its credentials are due.
#[derive(Debug, Default)]
pub(in crate::api) struct ExpiryHeaders(MetadataMap);

impl ExpiryHeaders {
    fn add(&mut self, kind: CredentialKind, validity: Validity) {
        self.0.insert(kind.header(), validity.until.get().into());
    }

    pub(in crate::api) fn on<T>(self, message: T) -> Response<T> {
        let mut response = Response::new(message);
        *response.metadata_mut() = self.0;
        response
    }
}

impl Api {
    /// Records the use of a credential that is due. Call it before authorization, so that attempts with an expired key count.
    pub(in crate::api) fn note_expiry(&self, origin: &CallOrigin) -> ExpiryHeaders {
        let mut headers = ExpiryHeaders::default();
        let Some(connection) = origin.connection.as_ref().filter(|info| info.encrypted) else {
            return headers;
        };
        let now = self.parts().node.clock.now();
        if let Some(validity) = self.due_authority(now) {
            headers.add(CredentialKind::Authority, validity);
        }
        let Some(id) = connection.credential else { return headers };
        let view = self.view();
        if let Some(key) = view.cluster().access.credentials().get(&id) {
            if let Some(validity) = self.due_key(&view, (&id, key), now) {
                headers.add(CredentialKind::Key, validity);
                self.note_use(id, (KEY, &key.principal), validity, connection);
            }
        } else if let Some((kind, principal, validity)) = self.due_certificate(connection, now) {
            headers.add(CredentialKind::Certificate, validity);
            self.note_use(id, (kind, &principal), validity, connection);
        }
        headers
    }

    /// How many credentials of each kind need attention.
    pub(in crate::api) fn count_expiring(&self) -> [(&'static str, usize); 6] {
        let now = self.parts().node.clock.now();
        let view = self.view();
        let access = &view.cluster().access;
        let mut uses = self.0.expiry.recent_uses(now);
        uses.retain(|id, _| !access.is_revoked(id));

        let keys = || access.credentials().iter().filter(|(id, _)| !access.is_revoked(id));
        let successors = Successors::among(keys().map(|(_, key)| (key.principal.as_str(), key.expires_at)));
        let is_needed = |(id, key): &(&Hash, &CredentialRecord)| {
            let until = Micros::new(key.expires_at);
            uses.contains_key(*id) || (now < until && !successors.replace(&key.principal.as_str(), until))
        };
        let due: Vec<_> = keys().filter(is_needed).filter_map(|key| self.due_key(&view, key, now)).collect();
        let short_lived = due.iter().filter(|validity| validity.is_short_lived()).count();

        let used = |wanted: &str| uses.values().filter(|kind| **kind == wanted).count();
        let issuers = access.issuers().values().filter_map(|issuer| first_to_expire(&issuer.certificates));
        [
            (KEY, due.len().saturating_sub(short_lived)),
            (SHORT_LIVED_KEY, short_lived),
            (OPERATOR_CERTIFICATE, used(OPERATOR_CERTIFICATE)),
            (CLIENT_CERTIFICATE, used(CLIENT_CERTIFICATE)),
            (AUTHORITY, usize::from(self.due_authority(now).is_some())),
            (ISSUER_AUTHORITY, issuers.filter(|validity| validity.is_due(now)).count()),
        ]
    }

    fn due_authority(&self, now: Micros) -> Option<Validity> {
        self.parts().activity.certificates.authority().filter(|validity| validity.is_due(now))
    }

    fn due_key(
        &self,
        view: &ReadView,
        (id, key): (&Hash, &CredentialRecord),
        now: Micros,
    ) -> Option<Validity> {
        let until = Micros::new(key.expires_at);
        if key.expires_at == 0 || key.revoked || !Validity::ending_at(until).is_due(now) {
            return None;
        }
        let known = self.0.expiry.validity_of(id).filter(|known| known.until == until);
        let validity = match known {
            Some(validity) => validity,
            None => {
                // A fault of the store stops the node.
                let from = registered_at(view, id).map_err(|problem| self.refusal(problem)).ok()??;
                self.0.expiry.set_validity(*id, Validity { from, until });
                Validity { from, until }
            }
        };
        validity.is_due(now).then_some(validity)
    }

    /// The kind, principal and validity of the caller's certificate, if it is due and its dates are enforced.
    fn due_certificate(
        &self,
        connection: &ConnectionInfo,
        now: Micros,
    ) -> Option<(&'static str, String, Validity)> {
        let validity = connection.chain.as_ref()?.validity().filter(|validity| validity.is_due(now))?;
        let caller = self.caller(Some(connection)).ok()?;
        if connection.operator {
            return Some((OPERATOR_CERTIFICATE, caller.name, validity));
        }
        let is_vouched_for = caller.chain.is_some();
        is_vouched_for.then_some((CLIENT_CERTIFICATE, caller.name, validity))
    }

    fn note_use(
        &self,
        id: Hash,
        (kind, principal): (&'static str, &str),
        validity: Validity,
        connection: &ConnectionInfo,
    ) {
        if validity.is_short_lived() {
            return;
        }
        let now = self.parts().node.clock.now();
        if self.0.expiry.note_use(id, kind, now) {
            tracing::warn!(
                kind,
                principal,
                key_id = %id,
                expires_at = %rfc3339_secs(validity.until.as_secs()),
                address = %connection.remote.ip(),
                "a credential that is due for replacement is in use"
            );
        }
    }
}

/// When the record of a key was last written.
fn registered_at(view: &ReadView, id: &Hash) -> Result<Option<Micros>, Problem> {
    let Some(system) = view.system() else { return Ok(None) };
    let Some(write) = system.newest(&credential_key(id))? else { return Ok(None) };
    time_of(system, write.index()).map(Some)
}
