//! `ListAccess`: the access control configuration in its wire format.

use bytes::Bytes;
use quorate_core::{position::Revision, system::login::LoginRecord};
use quorate_proto::{convert, v1};

use crate::api::{errors::Problem, interface::Api};

impl Api {
    pub(in crate::api) fn access_now(&self) -> Result<v1::ListAccessResponse, Problem> {
        let view = self.view();
        let access = &view.cluster().access;
        let listed = convert::list_access(
            view.cluster().system_view(&self.parts().node.cluster.origin),
            access.is_closed(),
            access.logins().flat_map(shown_login),
            |key| view.system_revision(key).map(|revision| revision.map(Revision::get)),
        )?;
        Ok(v1::ListAccessResponse { unnamed: self.0.unnamed.now(), ..listed })
    }
}

/// A login as one credential for each of its principals.
fn shown_login(login: &LoginRecord) -> impl Iterator<Item = v1::Credential> {
    login.principals().map(|principal| v1::Credential {
        id: Bytes::copy_from_slice(login.credential().as_bytes()),
        principal: principal.clone(),
        public_key: login.public_key.clone(),
        expires_at: login.expires_at,
        revoked: false,
        note: format!("login by a token of {}", login.issuer),
        signs: false,
        issuer: login.issuer.clone(),
    })
}
