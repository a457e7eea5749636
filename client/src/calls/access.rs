//! Calls for administrators: who may do what. The results are proven only in a hardened cluster.

use std::sync::atomic::Ordering;

use futures::future::join_all;
use quorate_core::system::access::{ACCESS_KEY, AccessRecord, credential_id};
use quorate_core::system::hardening::SystemRecords;
use quorate_proto::{convert, v1};

use super::admin_records;
use super::system_records::unreadable;
use crate::client::Client;
use crate::error::{Error, Outcome};
use crate::transport::Rpc as _;

pub use quorate_proto::v1::{
    ChangeAccessRequest as AccessChange, ClaimPattern, Credential, Grant, Issuer,
    ListAccessResponse as Access, LoginRule, Principal, ReportBackupRequest as BackupReport, UnnamedCaller,
};

impl Client {
    /// Lists who may do what, and by which keys they are known.
    ///
    /// # Errors
    /// [`Error::Denied`] if the caller is not an administrator.
    pub async fn list_access(&self) -> Result<Access, Error> {
        let answered = self.shared.replicas.call(&v1::ListAccessRequest {}, self.deadline()).await;
        let claimed = answered.map_err(Error::of_read)?.response;
        let is_hardened = self.must_sign().await;
        let listing =
            if is_hardened { proven_listing(&self.system_records().await?, claimed)? } else { claimed };
        self.shared.has_unproven_listing.store(!is_hardened, Ordering::Release);
        Ok(listing)
    }

    /// Changes who may do what, in one transaction of `_system`, and returns its log index.
    ///
    /// If a [`Principal`] names its `revision`, the change is refused when somebody else has changed its grants since. An
    /// attempt without an answer may have changed them too: list them again before you decide.
    ///
    /// # Errors
    /// [`Error::Denied`] if the caller is not an administrator. [`Error::Rejected`] with the reason `access_changed` if a
    /// revision is another one, or `nodes_too_old` if the change needs a feature that a replica lacks.
    pub async fn change_access(&self, change: AccessChange) -> Result<u64, Error> {
        let response = self.administer(change, |change, records, _| {
            // Callers copy grants and rules from a listing, so a node could otherwise have its inventions signed.
            if self.shared.has_unproven_listing.load(Ordering::Acquire) {
                let message =
                    "the cluster is hardened, but the last listing of access was not proven: list it again";
                return Err(Error::rejected("access_changed", "", message.to_owned()));
            }
            let cluster = admin_records::cluster_id(records)?;
            admin_records::planned(convert::access_records(change.clone(), &cluster, records.view()), records)
        });
        Ok(response.await?.index)
    }

    /// Records a completed backup in the cluster's audit trail, if it has one.
    ///
    /// # Errors
    /// [`Error::Denied`] if the caller cannot read all ledgers.
    pub async fn report_backup(&self, report: BackupReport) -> Result<(), Error> {
        self.shared.replicas.call(&report, self.deadline()).await.map(drop)
    }

    /// Asks every replica who called it without a known key while the cluster was open ([`Access::unnamed`]), and returns
    /// the answers by endpoint. These callers would be shut out if it were closed.
    pub async fn unnamed_callers(&self) -> Vec<(String, Result<Vec<UnnamedCaller>, Error>)> {
        let timeout = self.shared.settings.timeout;
        let replicas = self.shared.replicas.all().into_iter().filter(|replica| !replica.has_left());
        join_all(replicas.map(|replica| async move {
            let answer = v1::ListAccessRequest {}.send(&replica, timeout).await;
            let callers = answer.map(|access| access.unnamed);
            let callers = callers.map_err(|failure| failure.into_error(1, Outcome::NotDone));
            (replica.endpoint().to_string(), callers)
        }))
        .await
    }
}

/// Takes only the logins and the unnamed callers from a node's listing. Both are claims of nodes in any case.
fn proven_listing(records: &SystemRecords, claimed: Access) -> Result<Access, Error> {
    let view = records.view();
    // Revoking a false login must not revoke a real key.
    let is_login = |login: &Credential| {
        let is_listed = view
            .hardening
            .is_some_and(|hardening| hardening.keys.iter().any(|key| key.public_key == login.public_key));
        let id = credential_id(&login.public_key);
        !login.issuer.is_empty()
            && *login.id == *id.as_bytes()
            && !is_listed
            && !view.credentials.contains_key(&id)
    };
    let logins = claimed.credentials.into_iter().filter(is_login);
    let closed = records.record::<AccessRecord>(ACCESS_KEY).map_err(unreadable)?.closed;
    let listing = convert::list_access::<Error>(view, closed, logins, |key| Ok(Some(records.revision(key))))?;
    Ok(Access { unnamed: claimed.unnamed, ..listing })
}
