//! The cross-check: every replica's own checkpoint, side by side at one size.
//!
//! Contract: every checkpoint is verified like any other, so a replica with a different history is told apart from one
//! that is only behind. They are compared at the largest size that enough replicas have reached; replicas beyond it are
//! asked again for that size. Whatever one replica answers, or fails to answer, the others are still compared.
//!
//! It runs on a schedule ([`Agreement`]) and on demand ([`Ledger::compare_replicas`]).

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use quorate_base::time::clock::Deadline;
use quorate_core::agreement::{AgreementError, Comparison as Compared, compare as compare_notes};
use quorate_core::policy::CertifiedCheckpoint;
use quorate_core::position::TreeSize;

use super::cluster::ANSWER;
use crate::error::{Distrust, Error, Outcome};
use crate::ledger::{Ledger, MEMBERSHIP_CHECKS};
use crate::options::Agreement;
use crate::random;
use crate::session::{LedgerState, Session};
use crate::transport::{Replica, Rpc as _};
use crate::values::{Comparison, ReplicaCheckpoint, Standing};

impl Ledger {
    /// Asks every replica for its own checkpoint, and compares them at one size.
    ///
    /// # Errors
    /// [`Error`] if the comparison cannot be made at all. If a single replica fails, the error is in its
    /// [`ReplicaCheckpoint`].
    pub async fn compare_replicas(&self) -> Result<Comparison, Error> {
        let mut compared = self.state().await?.compare().await?;
        // While replicas are replaced, a note may satisfy the policy for the old ones alone, or for the new ones alone.
        for pause in MEMBERSHIP_CHECKS {
            let mut errors = compared.replicas.iter().filter_map(|replica| replica.checkpoint.as_ref().err());
            // Evidence convicts its signers, whose other notes then fail the policy too. Another comparison would lose it.
            if compared.evidence.is_some() || !errors.any(Error::is_unmet_policy) {
                break;
            }
            tokio::time::sleep(pause).await;
            compared = self.state().await?.compare().await?;
        }
        Ok(compared)
    }

    /// The result of the last scheduled cross-check, see [`ClientBuilder::agreement`](crate::ClientBuilder::agreement).
    /// `None` before the first one.
    ///
    /// # Errors
    /// As [`Ledger::policy`].
    pub async fn last_comparison(&self) -> Result<Option<Arc<Comparison>>, Error> {
        Ok(self
            .state()
            .await?
            .cross_check
            .lock()
            .await
            .as_ref()
            .map(|(_, comparison)| Arc::clone(comparison)))
    }
}

impl LedgerState {
    async fn compare(self: &Arc<Self>) -> Result<Comparison, Error> {
        let session = self.begin_with_checkpoint().await?;
        let replicas = self.shared.replicas.all();
        let needed = self.needed(replicas.len());
        let latest = ask_all(&session, replicas, None).await;
        let size = common_size(&latest, needed);
        let (beyond, within): (Vec<_>, Vec<_>) = latest.into_iter().partition(|(_, answer)| {
            answer.as_ref().is_ok_and(|checkpoint| checkpoint.checkpoint().size > size)
        });
        let again = beyond.into_iter().map(|(replica, _)| replica).collect();
        let mut answers = ask_all(&session, again, Some(size)).await;
        answers.extend(within);
        answers.sort_by(|(a, _), (b, _)| a.endpoint().cmp(b.endpoint()));
        let comparison = judge(answers, size, needed);
        let errors = comparison.replicas.iter().filter_map(|replica| replica.checkpoint.as_ref().err());
        errors.for_each(|error| self.keep_evidence(error));
        Ok(comparison)
    }

    /// Begins a call that trusts a checkpoint, so that every answer can be compared with it.
    async fn begin_with_checkpoint(self: &Arc<Self>) -> Result<Session, Error> {
        let session = self.begin(None).await?;
        if session.trusted_size().is_some() {
            return Ok(session);
        }
        let mut answered = session.call(&session.checkpoint_request(None, None, Duration::ZERO)).await?;
        session.replace_convicted(answered.response.checkpoint.as_mut()).await;
        let accepted = session.accept(&answered.replica, answered.response.checkpoint, None)?;
        session.finish(&accepted).await?;
        self.begin(None).await
    }

    /// How many replicas have to agree: the number in the settings, or more than half of those in the policy.
    fn needed(&self, asked: usize) -> usize {
        let replicas = Some(self.replica_count()).filter(|count| *count > 0).unwrap_or(asked);
        let required = self.shared.settings.agreement.and_then(|agreement| agreement.at_least);
        required.unwrap_or(replicas / 2 + 1)
    }

    /// Compares the replicas, unless the last comparison still counts. If two checkpoints contradict each other and a
    /// quorum signed each of them, nobody can tell which one is right: the ledger is no longer trusted at all.
    pub(crate) async fn cross_check(
        self: &Arc<Self>,
        agreement: &Agreement,
    ) -> Result<Arc<Comparison>, Error> {
        let mut last = self.cross_check.lock().await;
        if let Some((valid_until, comparison)) = last.as_ref()
            && valid_until.remaining().is_some()
        {
            return Ok(Arc::clone(comparison));
        }
        let comparison = Arc::new(self.compare().await?);
        for replica in &comparison.replicas {
            if let Err(error) = &replica.checkpoint
                && is_certified_contradiction(error)
            {
                self.stop_trusting(error);
            }
        }
        *last = Some((Deadline::after(agreement.every), Arc::clone(&comparison)));
        Ok(comparison)
    }

    /// Cross-checks on a schedule for as long as the ledger is in use.
    pub(crate) fn cross_check_on_schedule(self: &Arc<Self>) {
        let Some(agreement) = self.shared.settings.agreement else {
            return;
        };
        let state = Arc::downgrade(self);
        tokio::spawn(async move {
            loop {
                let Some(state) = state.upgrade() else { return };
                // The state keeps the result. A failure is left to the next round.
                state.cross_check(&agreement).await.ok();
                drop(state);
                // Spreads the load of clients that started together.
                let spread = u64::try_from(agreement.every.as_millis() / 8).unwrap_or(u64::MAX);
                tokio::time::sleep(agreement.every + Duration::from_millis(random::below(spread))).await;
            }
        });
    }
}

type Answer = (Arc<Replica>, Result<Arc<CertifiedCheckpoint>, Error>);

async fn ask_all(session: &Session, replicas: Vec<Arc<Replica>>, size: Option<TreeSize>) -> Vec<Answer> {
    join_all(replicas.into_iter().map(|replica| async {
        let answer = ask(session, &replica, size).await;
        (replica, answer)
    }))
    .await
}

async fn ask(
    session: &Session,
    replica: &Replica,
    size: Option<TreeSize>,
) -> Result<Arc<CertifiedCheckpoint>, Error> {
    let request = session.checkpoint_request(size, None, Duration::ZERO);
    let limit = ANSWER + Duration::from_millis(request.wait_ms.into());
    let answer = request.probe(replica, session.state.shared.settings.timeout.min(limit)).await;
    let mut response = answer.map_err(|failure| failure.into_error(1, Outcome::NotDone))?;
    session.replace_convicted(response.checkpoint.as_mut()).await;
    let accepted = session.accept(replica, response.checkpoint, None)?;
    let got = accepted.checkpoint.certified.checkpoint().size;
    if size.is_some_and(|wanted| wanted != got) {
        return Err(Error::untrusted(
            replica.endpoint(),
            Distrust::NotAsked { what: "a checkpoint of another size" },
        ));
    }
    session.finish(&accepted).await?;
    Ok(accepted.checkpoint.certified)
}

/// The largest size that `needed` replicas have reached. If fewer answered, the smallest size among the answers.
fn common_size(answers: &[Answer], needed: usize) -> TreeSize {
    let sizes = answers.iter().filter_map(|(_, answer)| Some(answer.as_ref().ok()?.checkpoint().size));
    let mut sizes: Vec<TreeSize> = sizes.collect();
    sizes.sort_unstable_by(|a, b| b.cmp(a));
    sizes.get(needed.saturating_sub(1)).or(sizes.last()).copied().unwrap_or_default()
}

fn judge(answers: Vec<Answer>, size: TreeSize, needed: usize) -> Comparison {
    let mut evidence = None;
    let mut replicas: Vec<ReplicaCheckpoint> = Vec::with_capacity(answers.len());
    for (replica, answer) in answers {
        let checkpoint = match answer {
            Ok(shown) => contradicted(&replica, &shown, &replicas).map_or(Ok(shown), Err),
            Err(error) => Err(error),
        };
        let standing = match &checkpoint {
            Ok(shown) if shown.checkpoint().size < size => Standing::Behind,
            Ok(_) => Standing::Agrees,
            Err(error) if error.is_untrusted() => Standing::Different,
            Err(_) => Standing::Silent,
        };
        if let Err(error) = &checkpoint {
            evidence = evidence.or_else(|| error.evidence().cloned());
        }
        replicas.push(ReplicaCheckpoint { endpoint: replica.endpoint().to_string(), standing, checkpoint });
    }
    let agree = replicas.iter().all(|replica| replica.standing != Standing::Different);
    Comparison { size, replicas, agree, needed, evidence }
}

/// The error if a checkpoint contradicts one of another replica.
fn contradicted(
    replica: &Replica,
    shown: &CertifiedCheckpoint,
    others: &[ReplicaCheckpoint],
) -> Option<Error> {
    let others = others.iter().filter_map(|other| other.checkpoint.as_ref().ok());
    let problem =
        others.map(|other| compare_notes(other.opened(), shown.opened())).find_map(
            |compared| match compared {
                Ok(Compared::Agreed | Compared::OtherSize) => None,
                Ok(Compared::Disagreement(evidence)) => Some(AgreementError::Contradiction(evidence)),
                Err(error) => Some(error),
            },
        );
    problem.map(|problem| Error::untrusted(replica.endpoint(), problem))
}

/// Whether an error is a contradiction between two checkpoints that were both signed by a quorum.
fn is_certified_contradiction(error: &Error) -> bool {
    let Error::Untrusted { what, .. } = error else { return false };
    matches!(**what, Distrust::Agreement(AgreementError::Contradiction(_)))
}
