//! The newest certified checkpoint that any node has.
//!
//! A node that is silent, refuses, lags or sends an uncertified checkpoint is ignored. All certified checkpoints must belong to
//! one history. The consistency proofs for that are requested from every node, so a single node cannot withhold or spoil them.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::{join_all, try_join_all};
use futures::stream::FuturesUnordered;
use quorate_core::agreement::AgreementError;
use quorate_core::evidence::{Evidence, EvidenceKind};
use quorate_core::hash::Hash;
use quorate_core::note::OpenedNote;
use quorate_core::policy::CertifiedCheckpoint;
use quorate_core::position::TreeSize;
use quorate_core::proof::consistency;
use quorate_proto::convert::{CheckpointParts, path_from_wire, path_to_wire};
use quorate_proto::v1;

use crate::error::{Distrust, Error};
use crate::ledger::Ledger;
use crate::session::Session;
use crate::transport::{Replica, Rpc as _};

/// How long a node has to respond. This covers a distant node that first tries to renew its cosignatures.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// A certified checkpoint that has not been compared with any other yet.
struct Offer {
    replica: Arc<Replica>,
    certified: Arc<CertifiedCheckpoint>,
    proof: v1::CheckpointProof,
}

struct Survey {
    session: Session,
    replicas: Vec<Arc<Replica>>,
}

impl Ledger {
    /// Asks all nodes for their latest certified checkpoint, waits at most a second for them, and returns the newest. Later
    /// linearizable reads are at least as new. It may be older than one that the client has seen. `None` if no node offers one.
    ///
    /// # Errors
    /// [`Error::Untrusted`] if certified checkpoints contradict each other, or no node proves that they are consistent.
    pub async fn newest_of_all(
        &self,
        min_cosigners: Option<u32>,
    ) -> Result<Option<Arc<CertifiedCheckpoint>>, Error> {
        let session = self.begin(None).await?;
        // The final checkpoint of a dropped ledger is already proven.
        if session.state.is_archived.load(Ordering::Acquire) {
            return session.confirm_unrotated().await.map(|()| None);
        }
        let replicas = session.state.shared.replicas.with_unlisted(session.state.replica_count()).await;
        let mut survey = Survey { session, replicas };
        let offers = join_all(survey.replicas.iter().map(|replica| survey.ask(replica, min_cosigners))).await;
        survey.session.confirm_unrotated().await?;
        // Concurrent calls may have advanced the trusted checkpoint meanwhile.
        survey.session = survey.session.state.begin(None).await?;
        survey.session.limits.follows_change = self.limits.follows_change;
        survey.session.limits.defers_store = self.limits.defers_store;
        survey.accept_newest(offers.into_iter().flatten().collect()).await
    }
}

impl Survey {
    async fn ask(&self, replica: &Arc<Replica>, min_cosigners: Option<u32>) -> Option<Offer> {
        let state = &self.session.state;
        let mut request = self.session.checkpoint_request(None, min_cosigners, Duration::ZERO);
        // A node with a shorter history would otherwise refuse, and that history may be the other side of a fork.
        request.trusted_size = 0;
        let timeout = RESPONSE_TIMEOUT.min(state.shared.settings.timeout);
        let proof = request.probe(replica, timeout).await.ok()?.checkpoint?;
        let parts = CheckpointParts::try_from(&proof).ok()?;
        let certified = state.notes.open(&parts.note).ok()?;
        let is_usable = certified.checkpoint().origin == state.origin.as_str()
            && certified.checkpoint().size > TreeSize::ZERO
            && certified.cosigners().count() >= usize::try_from(min_cosigners.unwrap_or(0)).ok()?;
        is_usable.then(|| Offer { replica: Arc::clone(replica), certified, proof })
    }

    async fn accept_newest(&self, offers: Vec<Offer>) -> Result<Option<Arc<CertifiedCheckpoint>>, Error> {
        let session = &self.session;
        let rank = |offer: &&Offer| (offer.certified.checkpoint().size, offer.certified.cosigners().count());
        let Some(newest) = offers.iter().max_by_key(rank) else { return Ok(None) };
        try_join_all(offers.iter().map(|offer| self.prove_consistent(offer, newest.certified.opened())))
            .await?;
        let mut proof = newest.proof.clone();
        if let Some(trusted) = &session.trusted {
            proof.consistency = path_to_wire(&self.prove_consistent(newest, trusted).await?);
        }
        let size = newest.certified.checkpoint().size;
        if size < session.trusted_size().unwrap_or_default() {
            return Ok(Some(Arc::clone(&newest.certified)));
        }
        session.replace_convicted(Some(&mut proof)).await;
        let accepted = session.accept(&newest.replica, Some(proof), None)?;
        if size > session.least_size() {
            // The node that served the last read may be unable to serve this state.
            session.state.shared.replicas.prefer(&newest.replica);
        }
        session.finish(&accepted).await?;
        Ok(Some(accepted.checkpoint.certified))
    }

    /// Returns the verified consistency proof between an offer and another certified checkpoint.
    async fn prove_consistent(&self, offer: &Offer, other: &OpenedNote) -> Result<Vec<Hash>, Error> {
        let state = &self.session.state;
        let mut notes = [offer.certified.opened(), other];
        notes.sort_by_key(|note| note.checkpoint().size);
        let [small, large] = notes;
        if small.checkpoint() == large.checkpoint() {
            return Ok(Vec::new());
        }
        let endpoint = offer.replica.endpoint();
        let proven = match Evidence::of_notes(small, large) {
            // One node can produce this alone, by misdating its own cosignature. The histories may still agree.
            Some(evidence) if evidence.kind() == EvidenceKind::Rollback => {
                state.keep_evidence(&Error::untrusted(endpoint, contradiction(evidence)));
                self.fetch_proof(small, large).await
            }
            Some(evidence) => Err(contradiction(evidence)),
            None => self.fetch_proof(small, large).await,
        };
        proven.map_err(|what| Error::untrusted(endpoint, what)).inspect_err(|error| {
            if error.evidence().is_some() {
                state.stop_trusting(error);
            }
        })
    }

    /// Returns the first proof that verifies. Every node that cosigned the larger tree is able to provide it.
    async fn fetch_proof(&self, small: &OpenedNote, large: &OpenedNote) -> Result<Vec<Hash>, Distrust> {
        let state = &self.session.state;
        let old = small.checkpoint();
        let new = large.checkpoint();
        let request = v1::ConsistencyProofRequest {
            ledger: state.name(),
            old_size: old.size.get(),
            new_size: new.size.get(),
        };
        let timeout = state.shared.settings.timeout;
        let mut responses: FuturesUnordered<_> =
            self.replicas.iter().map(|replica| request.clone().probe(replica, timeout)).collect();
        while let Some(response) = responses.next().await {
            let Some(path) = response.ok().and_then(|it| path_from_wire("path", &it.path).ok()) else {
                continue;
            };
            if consistency::verify(old.size, &old.root, new.size, &new.root, &path).is_ok() {
                return Ok(path);
            }
            if let Ok(roots) = consistency::roots_from_path(old.size, &old.root, new.size, &path)
                && let Some(evidence) = Evidence::of_rewrite(small, large, roots.old, &path)
            {
                return Err(contradiction(evidence));
            }
        }
        Err(Distrust::Missing {
            part: "a proof, from any node, that the certified checkpoints belong to one history",
        })
    }
}

fn contradiction(evidence: Evidence) -> Distrust {
    AgreementError::Contradiction(Box::new(evidence)).into()
}
