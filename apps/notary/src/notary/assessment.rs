//! Explains a verdict with the record on which it is based.

use quorate_client::{Hash, KeyState, LogIndex, Revision};
use quorate_core::hash::sha256;

use super::attachment::Attachment;
use super::lookup::Key;
use crate::artifact::Artifact;
use crate::identity::Identity;
use crate::record::Record;
use crate::rule::{Slot, Withdrawal};
use crate::verdict::Verdict;

/// A verdict and the record on which it is based.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Assessment {
    /// The verdict, after all requirements were applied.
    pub verdict: Verdict,
    /// An explanation for users; may be empty. It quotes the ledger, so escape it before displaying it.
    pub reason: String,
    /// The signer that the record claims.
    pub claimed_signer: Option<String>,
    /// The name in the record, which may be that of another file with the same bytes.
    pub recorded_as: Option<String>,
    /// The identity whose record decided the verdict, unless that is the artifact's own record.
    pub withdrawn_as: Option<Identity>,
    /// The key of the record that decided the verdict.
    pub key: Hash,
    /// The latest write of that key, if there is one.
    pub written: Option<(LogIndex, Revision)>,
    /// The SHA-256 of the value that was assessed.
    pub(super) value_sha256: Option<Hash>,
    pub(super) sbom: Option<Attachment>,
}

impl Assessment {
    /// Explains the verdict for the artifact's own key.
    pub(super) fn own(artifact: &Artifact, verdict: Verdict, key: Option<&Key>) -> Self {
        let mut assessment = Self::new(artifact.sha256, verdict, key);
        if let Some(name) = assessment.recorded_as.as_ref().filter(|name| **name != artifact.name) {
            let before = if assessment.reason.is_empty() { "recorded" } else { "," };
            assessment.reason.push_str(&format!("{before} as {name}"));
        }
        assessment
    }

    /// Explains a withdrawal under another identity of the artifact. `key` is the state of its slot.
    pub(super) fn withdrawn(artifact: &Artifact, withdrawal: &Withdrawal, key: Option<&Key>) -> Self {
        let Withdrawal { identity, slot, verdict } = withdrawal;
        let assessment = match slot {
            Slot::Record(digest) => Self::new(*digest, *verdict, key),
            Slot::Digest(_) | Slot::Name(_) => Self {
                reason: format!("the alias entry {slot} was erased or overwritten"),
                ..Self::new(artifact.sha256, *verdict, None)
            },
        };
        let reason = format!("as {identity}: {}", assessment.reason);
        Self { reason, withdrawn_as: Some(identity.clone()), ..assessment }
    }

    fn new(digest: Hash, verdict: Verdict, key: Option<&Key>) -> Self {
        let value = key.and_then(|key| key.value.as_ref());
        let record = value.and_then(|value| Record::read(digest.to_string().as_bytes(), &value.value));
        let signer = record.as_ref().and_then(Record::claimed_signer);
        let reason = match (verdict, value.map(|value| value.index)) {
            (_, None) => absence(verdict, key.map_or(KeyState::NeverWritten, |key| key.state)),
            (Verdict::Trusted, _) => String::new(),
            (Verdict::Invalid, Some(index)) => format!("the value at index {index} is not a record of it"),
            (_, Some(index)) => {
                let by = signer.map(|signer| format!(" by {signer} (claimed)")).unwrap_or_default();
                format!("recorded at index {index}{by}")
            }
        };
        Self {
            verdict,
            reason,
            claimed_signer: signer.map(str::to_owned),
            recorded_as: record.as_ref().map(|record| record.status_name().to_owned()),
            withdrawn_as: None,
            key: digest,
            written: key.map(|key| (key.written.index, key.written.revision)),
            value_sha256: value.map(|value| sha256(&[&value.value])),
            sbom: record.as_ref().and_then(Attachment::of),
        }
    }

    pub(super) fn require_signer(&mut self, required: &str) {
        let claimed = self.claimed_signer.as_deref();
        let verdict = self.verdict.require_signer(claimed, required);
        if verdict != self.verdict {
            self.verdict = verdict;
            self.reason = format!("its signer (claimed) is {}, not {required}", claimed.unwrap_or("nobody"));
        }
    }

    pub(super) fn require_author(&mut self, author: Option<&str>, required: &str) {
        let verdict = self.verdict.require_author(author, &[required]);
        if verdict != self.verdict {
            self.verdict = verdict;
            self.reason = format!("written by {}, not by {required}", author.unwrap_or("an unknown signer"));
        }
    }
}

fn absence(verdict: Verdict, state: KeyState) -> String {
    let lasting = if verdict.is_withdrawn() { ", which does not lift an untrust" } else { "" };
    match state {
        KeyState::NeverWritten | KeyState::Present => "no record of it".to_owned(),
        KeyState::Deleted => format!("its record is deleted{lasting}"),
        KeyState::Expired => format!("its record has expired{lasting}"),
        KeyState::Erased { at } => {
            format!("its record was erased by transaction {at}, and may have been an untrust")
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_client::{Value, Written};

    use super::*;
    use crate::artifact::Kind;
    use crate::record::Status;

    fn artifact() -> Artifact {
        Artifact::new("a".into(), Kind::File, Hash::new([0xab; 32]))
    }

    fn assess(artifact: &Artifact, status: Status, signer: &str) -> Assessment {
        let (index, revision) = (LogIndex::new(7), Revision::new(2));
        let value = Record::new(&self::artifact(), status, signer, &[]).to_bytes().into();
        let value = Value { value, attributes: Vec::new().into(), index, revision, expires_at: None };
        let written = Written {
            index,
            revision,
            prev_index: None,
            expires_at: None,
            value_len: 0,
            value_digest: Hash::ZERO,
        };
        let key = Key { state: KeyState::Present, value: Some(value), written };
        Assessment::own(artifact, status.into(), Some(&key))
    }

    #[test]
    fn a_demanded_signer_must_be_the_claimed_one() {
        let judged = |status, claimed, required| {
            let mut assessment = assess(&artifact(), status, claimed);
            assessment.require_signer(required);
            assessment.verdict.word()
        };
        assert_eq!(judged(Status::Trusted, "me", "me"), "trusted");
        assert_eq!(judged(Status::Trusted, "you", "me"), "other_signer");
        assert_eq!(judged(Status::Trusted, "", "me"), "other_signer");
        assert_eq!(judged(Status::Trusted, "", "nobody"), "other_signer");
        assert_eq!(judged(Status::Untrusted, "me", "me"), "untrusted");
    }

    #[test]
    fn a_demanded_author_must_have_written_the_record() {
        let judged = |author: Option<&str>| {
            let mut assessment = assess(&artifact(), Status::Trusted, "me");
            assessment.require_author(author, "ci");
            assessment.verdict.word()
        };
        assert_eq!(
            [judged(Some("ci")), judged(Some("me")), judged(None)],
            ["trusted", "other_author", "other_author"]
        );
    }

    #[test]
    fn the_reason_names_the_place_and_that_the_signer_is_claimed() {
        let assessment = assess(&artifact(), Status::Untrusted, "me");
        assert_eq!(assessment.reason, "recorded at index 7 by me (claimed)");
    }

    #[test]
    fn an_answer_about_the_same_bytes_names_the_file_that_was_recorded() {
        let other = Artifact { name: "new/a".into(), ..artifact() };
        let assessment = assess(&other, Status::Untrusted, "me");
        assert_eq!(assessment.reason, "recorded at index 7 by me (claimed), as a");
        let assessment = assess(&other, Status::Trusted, "me");
        assert_eq!((assessment.verdict.word(), assessment.reason.as_str()), ("trusted", "recorded as a"));
        assert_eq!(assessment.recorded_as.as_deref(), Some("a"));
    }
}
