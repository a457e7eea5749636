//! Finds out whether the cluster was restored, and whether that was accepted.
//!
//! Every node is asked, and one [proof](quorate_verifier::restore) decides. It bypasses the trust store and the age limits.

use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use prost::Message as _;
use quorate_core::note::SignedNote;
use quorate_core::system::restore::{RESTORE_KEY, RestoreRecord};
use quorate_proto::v1;
use quorate_verifier::{self as verify, restore_request};

use super::system_records::unreadable;
use crate::client::Client;
use crate::error::{Error, Outcome};
use crate::transport::Rpc as _;

/// How long the other nodes have to prove an acceptance, once one has proven that the restore was pending.
const ACCEPTANCE_TIMEOUT: Duration = Duration::from_secs(1);

/// What the responses of all nodes amount to.
enum Survey {
    /// The cluster was never restored, or its restore is accepted.
    Final(Option<RestoreRecord>),
    Pending(RestoreRecord),
    Undecided(String),
}

impl Client {
    /// Returns the state of the restore or recovery that created the cluster. `None` if there was none, or if an earlier release
    /// made it. Once the result can no longer change, this makes no further calls.
    ///
    /// # Errors
    /// [`Error::Unavailable`] if no node proves the result.
    pub async fn restore(&self) -> Result<Option<RestoreRecord>, Error> {
        if let Some(ledgers) = &self.pinned {
            return Box::pin(self.restore_in(ledgers)).await;
        }
        if let Some(known) = self.shared.final_restore.get() {
            return Ok(known.clone());
        }
        let mut survey = self.survey_restore().await?;
        if matches!(survey, Survey::Undecided(_)) {
            // The nodes may have been replaced.
            self.shared.membership.recheck();
            survey = self.survey_restore().await?;
        }
        match survey {
            Survey::Final(record) => Ok(self.shared.final_restore.get_or_init(|| record).clone()),
            Survey::Pending(record) => Ok(Some(record)),
            Survey::Undecided(last) => {
                let last = format!("no node proves whether the cluster was restored: {last}");
                Err(Error::unavailable(Outcome::NotDone, 2, last))
            }
        }
    }

    /// Records that the caller accepts what the restore or recovery of this cluster may have lost. Every client can read `reason`.
    ///
    /// # Errors
    /// [`Error::Denied`] if the caller is not an administrator. Another [`Error`] if no restore awaits acceptance.
    pub async fn accept_restore(&self, reason: &str) -> Result<(), Error> {
        let request = v1::AcceptRestoreRequest { reason: reason.to_owned() };
        let accepted = self.administer(request, |request, records, _| {
            let current = records.get(RESTORE_KEY).map(|_| records.record(RESTORE_KEY));
            let current: Option<RestoreRecord> = current.transpose().map_err(unreadable)?;
            let accepted = RestoreRecord::acceptance(current.as_ref(), &request.reason)
                .map_err(|error| Error::invalid("reason", error.to_string()))?;
            Ok(vec![records.next_write(RESTORE_KEY, accepted.encode_to_vec())])
        });
        accepted.await.map(drop)
    }

    async fn survey_restore(&self) -> Result<Survey, Error> {
        let shared = &self.shared;
        shared.membership.update(&shared.replicas).await?;
        let policy = self.policy();
        shared.membership.convictions.load(&policy)?;
        let nodes = policy.replicas(self.cluster()).count().max(shared.replicas.distinct().len());
        let replicas = shared.replicas.with_unlisted(nodes).await;
        let ask = async |replica| (replica, restore_request().probe(replica, shared.settings.timeout).await);
        let mut responses: FuturesUnordered<_> = replicas.iter().map(|replica| ask(&**replica)).collect();
        let mut pending = None;
        let mut last = "no node responded".to_owned();
        loop {
            let limit = if pending.is_some() { ACCEPTANCE_TIMEOUT } else { shared.settings.timeout };
            let Ok(Some((replica, response))) = tokio::time::timeout(limit, responses.next()).await else {
                break;
            };
            match response {
                Ok(response) => {
                    let parse = |note: &str| SignedNote::parse(&shared.membership.convictions.strip(note));
                    match verify::restore(&policy, self.cluster(), response, parse) {
                        Ok(Some(record)) if !record.accepted => pending = Some(record),
                        Ok(record) => return Ok(Survey::Final(record)),
                        Err(problem) => last = format!("{}: {problem}", replica.endpoint()),
                    }
                }
                // A denial carries no proof, so it never counts as the absence of a restore.
                Err(failure) => last = failure.into_error(1, Outcome::NotDone).to_string(),
            }
        }
        Ok(pending.map_or(Survey::Undecided(last), Survey::Pending))
    }
}
