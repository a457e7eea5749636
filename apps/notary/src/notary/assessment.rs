//! Applies the verdict rule to a read from the ledger, and explains the result.

use quorate_client::{Hash, KeyState, LogIndex, Read, Revision, Value};
use quorate_core::hash::sha256;

use super::attachment::Attachment;
use super::handle::bytes_in;
use crate::artifact::Artifact;
use crate::record::Record;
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
    /// The latest write of the key, if there is one.
    pub written: Option<(LogIndex, Revision)>,
    /// The SHA-256 of the value that was assessed.
    pub(super) value_sha256: Option<Hash>,
    pub(super) sbom: Option<Attachment>,
}

impl Assessment {
    pub(super) fn new(
        artifact: &Artifact,
        read: &Read<Option<Value>>,
        required_signer: Option<&str>,
    ) -> Self {
        let (mut verdict, record) = Verdict::with_record(artifact.key().as_bytes(), bytes_in(read));
        let signer = record.as_ref().and_then(Record::claimed_signer);
        if let Some(required) = required_signer {
            verdict = verdict.require_signer(signer, required);
        }
        let (claimed, required) = (signer.unwrap_or("nobody"), required_signer.unwrap_or_default());
        let mut reason = match (verdict, read.value.as_ref().map(|value| value.index)) {
            (_, None) => absence(read.state),
            (Verdict::Trusted, _) => String::new(),
            (Verdict::OtherSigner, _) => format!("its signer (claimed) is {claimed}, not {required}"),
            (Verdict::Invalid, Some(index)) => format!("the value at index {index} is not a record of it"),
            (_, Some(index)) => format!("recorded so at index {index} by {claimed} (claimed)"),
        };
        let recorded_as = record.as_ref().map(Record::status_name);
        if let Some(name) = recorded_as.filter(|name| *name != artifact.name) {
            let before = if reason.is_empty() { "recorded" } else { "," };
            reason.push_str(&format!("{before} as {name}"));
        }
        Self {
            verdict,
            reason,
            claimed_signer: signer.map(str::to_owned),
            recorded_as: recorded_as.map(str::to_owned),
            written: read.written.map(|written| (written.index, written.revision)),
            value_sha256: bytes_in(read).map(|value| sha256(&[value])),
            sbom: record.as_ref().and_then(Attachment::of),
        }
    }

    pub(super) fn require_author(&mut self, author: Option<&str>, required: &str) {
        let verdict = self.verdict.require_author(author, &[required]);
        if verdict != self.verdict {
            self.verdict = verdict;
            self.reason = format!("written by {}, not by {required}", author.unwrap_or("somebody unknown"));
        }
    }
}

fn absence(state: KeyState) -> String {
    match state {
        KeyState::NeverWritten | KeyState::Present => "no record of it".to_owned(),
        KeyState::Deleted => "its record is deleted".to_owned(),
        KeyState::Expired => "its record has expired".to_owned(),
        KeyState::Erased { at } => format!("its record was erased by transaction {at}"),
    }
}

#[cfg(test)]
mod tests {
    use quorate_client::TreeSize;

    use super::*;
    use crate::artifact::Kind;
    use crate::record::Status;

    fn artifact() -> Artifact {
        let sha256 = Hash::new([0xab; 32]);
        Artifact::new("a".into(), Kind::File, sha256)
    }

    fn read(value: Option<Vec<u8>>, state: KeyState) -> Read<Option<Value>> {
        let (index, revision) = (LogIndex::new(7), Revision::new(2));
        let value = value.map(|value| Value {
            value: value.into(),
            attributes: Vec::new().into(),
            index,
            revision,
            expires_at: None,
        });
        Read { value, state, written: None, size: TreeSize::new(9), checkpoint: None }
    }

    fn recorded(status: Status, signer: &str) -> Read<Option<Value>> {
        let record = Record::new(&artifact(), status, signer, &[]);
        read(Some(record.to_bytes()), KeyState::Present)
    }

    fn status(read: &Read<Option<Value>>, demanded: Option<&str>) -> &'static str {
        Assessment::new(&artifact(), read, demanded).verdict.word()
    }

    #[test]
    fn only_a_trusted_record_of_this_artifact_is_trusted() {
        assert_eq!(status(&recorded(Status::Trusted, "me"), None), "trusted");
        assert_eq!(status(&recorded(Status::Untrusted, "me"), None), "untrusted");
        assert_eq!(status(&recorded(Status::Unsupported, "me"), None), "unsupported");
        assert_eq!(status(&read(None, KeyState::NeverWritten), None), "unknown");
        assert_eq!(status(&read(None, KeyState::Deleted), None), "unknown");
        assert_eq!(status(&read(Some(b"{}".to_vec()), KeyState::Present), None), "invalid");
        let of_other =
            Record { hash: "cd".repeat(32), ..Record::new(&artifact(), Status::Trusted, "me", &[]) };
        assert_eq!(status(&read(Some(of_other.to_bytes()), KeyState::Present), None), "invalid");
    }

    #[test]
    fn a_demanded_signer_must_be_the_claimed_one() {
        assert_eq!(status(&recorded(Status::Trusted, "me"), Some("me")), "trusted");
        assert_eq!(status(&recorded(Status::Trusted, "you"), Some("me")), "other_signer");
        assert_eq!(status(&recorded(Status::Trusted, ""), Some("me")), "other_signer");
        assert_eq!(status(&recorded(Status::Trusted, ""), Some("nobody")), "other_signer");
        assert_eq!(status(&recorded(Status::Untrusted, "me"), Some("me")), "untrusted");
    }

    #[test]
    fn a_demanded_author_must_have_written_the_record() {
        let judged = |author: Option<&str>| {
            let mut assessment = Assessment::new(&artifact(), &recorded(Status::Trusted, "me"), None);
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
        let assessment = Assessment::new(&artifact(), &recorded(Status::Untrusted, "me"), None);
        assert_eq!(assessment.reason, "recorded so at index 7 by me (claimed)");
    }

    #[test]
    fn an_answer_about_the_same_bytes_names_the_file_that_was_recorded() {
        let other = Artifact { name: "new/a".into(), ..artifact() };
        let assessment = Assessment::new(&other, &recorded(Status::Untrusted, "me"), None);
        assert_eq!(assessment.reason, "recorded so at index 7 by me (claimed), as a");
        let assessment = Assessment::new(&other, &recorded(Status::Trusted, "me"), None);
        assert_eq!((assessment.verdict.word(), assessment.reason.as_str()), ("trusted", "recorded as a"));
        assert_eq!(assessment.recorded_as.as_deref(), Some("a"));
    }
}
