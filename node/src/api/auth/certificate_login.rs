//! The login of a certificate that a trusted CA has issued.
//!
//! Replicas never see the certificate, so they need a login to know whose key signed a write. The leader records one before the
//! first write, and again before it ends. The client takes no part in that.

use quorate_core::{position::Micros, system::login::LoginRecord};

use super::{attestation::Proof, caller::Caller, identity::login_by_certificate};
use crate::{
    api::{errors::Problem, interface::Api},
    store::state::ReadView,
    tls::ClientChain,
};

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
