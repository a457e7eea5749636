//! Submits evidence, and replaces the cosignatures of convicted nodes.

use std::time::Duration;

use futures::future::{join_all, select_all};
use quorate_core::checkpoint::Checkpoint;
use quorate_core::evidence::Evidence;
use quorate_core::position::NodeId;
use quorate_proto::v1;

use super::cluster::ANSWER;
use crate::client::Client;
use crate::error::{Error, Outcome};
use crate::session::Session;
use crate::transport::{Replica, Rpc as _};

/// The pause between two requests for the same checkpoint.
const PAUSE: Duration = Duration::from_millis(50);

impl Client {
    /// Submits evidence to every replica, and returns by endpoint the nodes that each one reports as convicted by it.
    ///
    /// Each replica verifies the evidence, permanently isolates the guilty nodes and forwards the evidence to its peers. The
    /// client does this automatically with evidence that it finds itself.
    pub async fn submit_evidence(&self, evidence: &Evidence) -> Vec<(String, Result<Vec<NodeId>, Error>)> {
        let shared = &self.shared;
        // Evidence must get through even if there is no leader to list the members.
        shared.membership.update(&shared.replicas).await.ok();
        let recipients = shared.membership.convictions.recipients(&shared.replicas);
        let calls = recipients.iter().map(|replica| async move {
            let request = v1::SubmitEvidenceRequest { evidence: evidence.to_json() };
            let convicted = match request.probe(replica, shared.settings.timeout.min(ANSWER)).await {
                Ok(response) => Ok(response.convicted_nodes.into_iter().map(NodeId::new).collect()),
                Err(failure) => Err(failure.into_error(1, Outcome::Unknown)),
            };
            (replica.endpoint().to_string(), convicted)
        });
        let results = join_all(calls).await;
        shared.membership.convictions.convict(evidence);
        results
    }
}

impl Session {
    /// If a note satisfies the policy only with a convicted node, tries to replace it with one that the other nodes signed.
    pub(crate) async fn replace_convicted(&self, proof: Option<&mut v1::CheckpointProof>) {
        let Some(proof) = proof else { return };
        let Some(signed) = self.state.relies_on_convicted(&proof.note) else { return };
        let is_evidence =
            self.trusted.as_ref().is_some_and(|it| Evidence::of_notes(it, signed.opened()).is_some());
        // Boxed to keep the future of every call small.
        if !is_evidence && let Some(note) = Box::pin(self.note_without_convicted(signed.checkpoint())).await {
            proof.note = note;
        }
    }

    /// Asks all replicas for a note of this checkpoint that needs no convicted node. A replica responds with the first
    /// signatures that suffice, so the others usually arrive a moment later.
    async fn note_without_convicted(&self, checkpoint: &Checkpoint) -> Option<String> {
        let shared = &self.state.shared;
        let replicas = shared.membership.convictions.recipients(&shared.replicas);
        let polls: Vec<_> =
            replicas.iter().map(|replica| Box::pin(self.poll_note(replica, checkpoint))).collect();
        if polls.is_empty() {
            return None;
        }
        let (note, ..) =
            tokio::time::timeout(shared.settings.timeout.min(ANSWER), select_all(polls)).await.ok()?;
        Some(note)
    }

    async fn poll_note(&self, replica: &Replica, checkpoint: &Checkpoint) -> String {
        loop {
            let request = self.checkpoint_request(Some(checkpoint.size), None, Duration::ZERO);
            if let Ok(v1::GetCheckpointResponse { checkpoint: Some(proof) }) =
                request.send(replica, ANSWER).await
                && self.state.certify(&proof.note).is_ok_and(|certified| certified.checkpoint() == checkpoint)
            {
                return proof.note;
            }
            tokio::time::sleep(PAUSE).await;
        }
    }
}
