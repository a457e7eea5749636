//! Calls for administrators: who may do what. The answers are not proven; the documents in `_system` are.

use futures::future::join_all;
use quorate_proto::v1;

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
        Ok(answered.map_err(Error::of_read)?.response)
    }

    /// Changes who may do what, in one transaction of `_system`, and returns its log index.
    ///
    /// If a [`Principal`] names its `revision`, the change is refused when somebody else has changed its grants since. An
    /// attempt without an answer may have changed them too: list them again before you decide.
    ///
    /// # Errors
    /// [`Error::Denied`] if the caller is not an administrator. [`Error::Rejected`] with the reason `access_changed` if a
    /// revision is another one, or `nodes_too_old` if a replica runs a release without permissions.
    pub async fn change_access(&self, change: AccessChange) -> Result<u64, Error> {
        Ok(self.shared.replicas.call(&change, self.deadline()).await?.response.index)
    }

    /// Records a completed backup in the cluster's audit trail, if it has one.
    ///
    /// # Errors
    /// [`Error::Denied`] if the caller cannot read all ledgers. [`Error::Server`] if the leader runs an earlier release.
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
