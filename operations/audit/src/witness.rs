//! The auditor as an outside witness: it cosigns what it recomputed, with a key of its own.
//!
//! Contract: everything up to the signed size was recomputed, states included. What is about to be signed is on
//! disk before the signature is handed out, so there are never two roots for one size, never a smaller size and
//! never an earlier time.

use quorate_base::time::clock;
use quorate_client::CertifiedCheckpoint;
use quorate_core::key::CosignerKey;
use quorate_core::note::SignedNote;
use quorate_core::policy::Policy;

use crate::auditor::{AuditError, Auditor};
use crate::submission::{Answer, Refusal, Submission, signature_line};

/// The key of a witness.
#[derive(Debug)]
pub struct Witness {
    key: CosignerKey,
}

impl Witness {
    #[must_use]
    pub const fn new(key: CosignerKey) -> Self {
        Self { key }
    }

    /// Cosigns a checkpoint at the auditor's position, and gives its note with the new signature. `None` if the
    /// checkpoint is of another size, or a later one was signed before.
    ///
    /// # Errors
    /// [`AuditError`]; a finding if the root is not the recomputed one.
    pub fn cosign(
        &self,
        auditor: &mut Auditor,
        certified: &CertifiedCheckpoint,
    ) -> Result<Option<SignedNote>, AuditError> {
        let checkpoint = certified.checkpoint();
        if checkpoint.size != auditor.size() || checkpoint.origin != auditor.origin() {
            return Ok(None);
        }
        auditor.check_root(checkpoint, "the quorum")?;
        let Some(time) = auditor.promise(clock::now().as_secs())? else {
            return Ok(None);
        };
        let mut note = certified.note().clone();
        match self.key.cosign(checkpoint, time) {
            Ok(cosignature) => note.add(cosignature.to_line()),
            Err(error) => return Err(auditor.unusable(error).into()),
        }
        Ok(Some(note))
    }

    /// Answers a submission of the audited ledger. It must pass every check of c2sp.org/tlog-witness against
    /// the audit's own record of what was signed, and have the recomputed root. `submission` must not be of a
    /// larger size than the auditor's.
    ///
    /// # Errors
    /// [`AuditError`] if the auditor's files fail. Never a finding, because anybody with the log's key can
    /// submit what they like.
    pub(crate) fn answer(
        &self,
        auditor: &Auditor,
        submission: &Submission,
        logs: &Policy,
    ) -> Result<Answer, AuditError> {
        let checkpoint = match submission.judge(logs, auditor.promised()?) {
            Ok(checkpoint) => checkpoint,
            Err(refusal) => return Ok(Answer::Refused(refusal)),
        };
        let size = checkpoint.size;
        match auditor.root_at(size) {
            Some(root) if root == checkpoint.root => {}
            Some(_) => return Ok(Answer::Refused(Refusal::OtherRoot(size))),
            None => return Ok(Answer::Refused(Refusal::NotRecomputed(size))),
        }
        let Some(time) = auditor.promise_at((size, checkpoint.root), clock::now().as_secs())? else {
            return Ok(Answer::Refused(Refusal::NotRecomputed(size)));
        };
        let line = signature_line(&self.key, checkpoint.clone(), time);
        Ok(Answer::Cosigned(line.map_err(|error| auditor.unusable(error))?))
    }
}
