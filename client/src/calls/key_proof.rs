//! State proofs of ranges of keys, for a verifier that is offline.

use std::sync::Arc;

use quorate_core::answer::{AnswerError, CertifiedState, Direction, KeyRange, LeafProof};
use quorate_core::policy::CertifiedCheckpoint;
use quorate_core::state_tree;
use quorate_proto::v1;

use crate::error::{Distrust, Error};
use crate::ledger::Ledger;
use crate::options::ReadOptions;

/// A verified proof of the newest write of every key in a range. It contains no values.
#[derive(Debug, Clone)]
pub struct KeyProof {
    /// The checkpoint whose state is proven.
    pub checkpoint: Arc<CertifiedCheckpoint>,
    /// The last leaf under the checkpoint, which has the state root.
    pub commit: LeafProof,
    /// The beginning of the requested range, or all of it.
    pub covered: KeyRange,
    /// The state proof of `covered` (`docs/reference/formats.md` §2.4).
    pub state_proof: Vec<u8>,
}

impl Ledger {
    /// Proves the first keys of a range in the latest state. `limit` is the number of keys, from 1 to 1,000.
    ///
    /// # Errors
    /// [`Error`].
    pub async fn key_proof(&self, range: &KeyRange, limit: u32) -> Result<KeyProof, Error> {
        self.record_read(|| range.query());
        let mut session = self.begin(None).await?;
        let request = v1::ScanRequest {
            ledger: session.state.name(),
            keys: Some(v1::scan_request::Keys::Range(range.clone().into())),
            limit,
            options: Some(session.read_options(ReadOptions::new().linearizable())),
            keys_only: true,
            ..v1::ScanRequest::default()
        };
        let answered = session.call(&request).await?;
        let (response, replica) = (answered.response, answered.replica);
        let accepted = self.accept(&mut session, &replica, response.checkpoint, None).await?;
        let ground = &accepted.checkpoint;
        let verified = || -> Result<KeyProof, Distrust> {
            let covered =
                response.covered.ok_or(Distrust::Missing { part: "the range that the page covers" })?;
            let covered = KeyRange::try_from(covered).map_err(|error| error.within("covered"))?;
            range.after(&covered, Direction::Ascending)?;
            let state = CertifiedState::verify((*ground.certified).clone(), &ground.commit)?;
            state_tree::verify(&state.commit().state_root, &covered.query(), &response.state_proof)
                .map_err(AnswerError::from)?;
            Ok(KeyProof {
                checkpoint: Arc::clone(&ground.certified),
                commit: ground.commit.clone(),
                covered,
                state_proof: response.state_proof.into(),
            })
        };
        let proof = session.or_reject(&replica, verified())?;
        session.finish(&accepted).await?;
        Ok(proof)
    }
}
