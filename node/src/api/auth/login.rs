//! Logging in with a token of an identity provider: the [token](super::token) buys a login for the key that the caller shows.

use quorate_core::{
    hash::Hash,
    position::Micros,
    system::{
        access::credential_id,
        login::{LoginRecord, MAX_LOGIN, MAX_TOKEN_LIFE, Token},
    },
};
use quorate_proto::v1;
use serde_json::json;

use super::{attestation::Proof, caller::Caller, token::refused};
use crate::api::{
    errors::{Problem, Reason},
    interface::Api,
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
