//! Explains a verdict with the record on which it is based.

use bytes::Bytes;
use quorate_core::hash::{Hash, sha256};
use quorate_core::position::{LogIndex, Revision};

use super::advisory::AdvisoryRange;
use super::history::AFTER_ROTATION;
use super::judge::Withdrawal;
use super::ranges::{Cover, RangeMatch};
use super::record_state::{RecordState, Removal};
use super::slot::Slot;
use super::view::View;
use crate::artifact::Artifact;
use crate::identity::Identity;
use crate::record::Record;
use crate::shell::shell_word;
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
    /// The id of the advisory, if a version range decided the verdict.
    pub advisory: Option<String>,
    /// The key of the record that decided the verdict. For a version range, it is the key of the package that is covered.
    pub key: Hash,
    /// The latest write of that key that counts, if there is one.
    pub written: Option<(LogIndex, Revision)>,
    /// The transaction that set the status, even if its record was removed since.
    pub decided_at: Option<LogIndex>,
    /// The reason that its author gave.
    pub stated_reason: Option<String>,
    /// If the verdict is invalid only because the value is not a record: that value, after those that it amends. The interface of
    /// `immudb_wrapper` accepts them, subject to [`wrapper::check`](crate::wrapper::check). Empty if they replaced a withdrawal.
    pub free_form_values: Vec<Bytes>,
    /// The SHA-256 of the value that was assessed.
    pub value_sha256: Option<Hash>,
    /// The transaction of a retraction or a version range that cannot be read, if that is the cause of the verdict.
    unreadable: Option<LogIndex>,
}

impl View {
    /// Explains the verdict for the artifact's own key.
    pub(super) fn assess_own(&self, artifact: &Artifact, verdict: Verdict) -> Assessment {
        let mut assessment = Assessment::new(artifact.sha256, verdict, self.records.get(&artifact.sha256));
        if let Some(name) = assessment.recorded_as.as_ref().filter(|name| **name != artifact.name) {
            let before = if assessment.reason.is_empty() { "recorded" } else { "," };
            assessment.reason.push_str(&format!("{before} as {name}"));
        }
        assessment
    }

    /// Explains a withdrawal under another identity of the artifact.
    pub(super) fn assess_withdrawal(&self, artifact: &Artifact, withdrawal: &Withdrawal) -> Assessment {
        let Withdrawal { identity, slot, verdict } = withdrawal;
        let assessment = match slot {
            Slot::Record(digest) => Assessment::new(*digest, *verdict, self.records.get(digest)),
            Slot::Digest(_) | Slot::Name(_) => Assessment {
                reason: format!("the alias entry {slot} was erased or overwritten"),
                ..Assessment::new(artifact.sha256, *verdict, None)
            },
        };
        let reason = format!("as {identity}: {}", assessment.reason);
        Assessment { reason, withdrawn_as: Some(identity.clone()), ..assessment }
    }
}

impl Assessment {
    /// The assessment of an artifact whose records could not be read.
    pub fn unread(key: Hash) -> Self {
        Self::new(key, Verdict::Invalid, None)
    }

    fn new(key: Hash, verdict: Verdict, state: Option<&RecordState>) -> Self {
        let decided = state.and_then(|state| state.decided.as_deref());
        let removal = state.and_then(|state| state.removal);
        let current = decided.filter(|_| removal.is_none());
        let record = current.and_then(|decided| decided.record.as_ref());
        let signer = record.and_then(Record::claimed_signer);
        let unreadable_retraction = state
            .filter(|state| verdict == Verdict::Invalid && state.status() == Verdict::Trusted)
            .and_then(|state| state.unreadable_retraction);
        let reason = match (verdict, current.map(|decided| decided.index), unreadable_retraction) {
            (_, _, Some(index)) => format!(
                "the retraction at index {index} cannot be read, and may cover its record; see `quorate retract --help`"
            ),
            (_, None, _) => absence(verdict, removal),
            (Verdict::Trusted, ..) => String::new(),
            (Verdict::Invalid, Some(index), _) => format!("the value at index {index} is not a record of it"),
            (_, Some(index), _) => {
                let by = signer.map(|signer| format!(" by {signer} (claimed)")).unwrap_or_default();
                let why = record.and_then(Record::reason).map(|why| format!("{}; ", abbreviate(why)));
                format!("{}recorded at index {index}{by}", why.unwrap_or_default())
            }
        };
        Self {
            verdict,
            reason,
            claimed_signer: signer.map(str::to_owned),
            recorded_as: record.map(|record| record.status_name().to_owned()),
            withdrawn_as: None,
            advisory: None,
            key,
            written: state.and_then(|state| state.written),
            decided_at: decided.map(|decided| decided.index),
            stated_reason: state.and_then(|state| state.record()?.reason()).map(str::to_owned),
            free_form_values: state.map(RecordState::free_form_values).unwrap_or_default().to_vec(),
            value_sha256: current.and_then(|decided| decided.value.as_ref()).map(|value| sha256(&[value])),
            unreadable: unreadable_retraction,
        }
    }

    /// Explains a withdrawal that a version range causes.
    pub(super) fn of_cover(
        artifact: &Artifact,
        Withdrawal { identity, verdict, .. }: &Withdrawal,
        cover: &Cover,
    ) -> Self {
        let mut assessment = Self::new(identity.key().unwrap_or(artifact.sha256), *verdict, None);
        assessment.withdrawn_as = Some(identity.clone());
        if let Some((package, index)) = cover.unreadable.first().filter(|_| *verdict == Verdict::Invalid) {
            let key = AdvisoryRange::key(package);
            assessment.reason = format!(
                "as {identity}: the version ranges that transaction {index} wrote to {key} cannot be read"
            );
            assessment.unreadable = Some(*index);
        } else if let Some(RangeMatch { stated, index, doubt, .. }) = cover.decisive() {
            let AdvisoryRange { advisory, range, reason, .. } = stated;
            let doubt = doubt.map(|doubt| format!(", because {doubt}")).unwrap_or_default();
            assessment.reason = format!(
                "as {identity}: advisory {advisory} covers {}{doubt}",
                abbreviate(&range.to_string())
            );
            if !reason.is_empty() {
                assessment.reason.push_str(&format!(": {}", abbreviate(reason)));
            }
            assessment.advisory = Some(advisory.clone());
            assessment.decided_at = Some(*index);
            assessment.stated_reason = Some(reason.clone()).filter(|reason| !reason.is_empty());
        }
        assessment
    }

    /// The command that lifts this verdict, if it is a withdrawal.
    pub fn lift_command(&self) -> Option<String> {
        // Retracting the transaction of a range would also remove the others that were imported with it.
        match (self.unreadable, &self.withdrawn_as, &self.advisory) {
            (Some(_), Some(package), _) => {
                return Some(format!("quorate retract {} --erased", shell_word(&package.to_string())));
            }
            (Some(index), None, _) => return Some(format!("quorate retract --transaction {index}")),
            (None, _, Some(advisory)) => {
                return Some(format!("quorate advisory withdraw {}", shell_word(advisory)));
            }
            (None, _, None) => {}
        }
        self.verdict.is_withdrawn().then(|| format!("quorate notarize hash:{} --retrust", self.key))
    }
}

/// A feed can list thousands of versions, and a reason can be as long as a record.
fn abbreviate(text: &str) -> String {
    const MAX_CHARS: usize = 200;
    text.char_indices()
        .nth(MAX_CHARS)
        .map_or_else(|| text.to_owned(), |(end, _)| format!("{}...", &text[..end]))
}

fn absence(verdict: Verdict, removal: Option<Removal>) -> String {
    let lasting = match verdict {
        Verdict::Unsupported => ", which does not lift its status",
        _ if verdict.is_withdrawn() => ", which does not lift an untrust",
        _ => "",
    };
    match removal {
        None => "no record of it".to_owned(),
        Some(Removal::Deleted) => format!("its record is deleted{lasting}"),
        Some(Removal::Expired) => format!("its record has expired{lasting}"),
        Some(Removal::Erased { at: AFTER_ROTATION }) => {
            "its record was erased after the ledger was rotated, and may have been an untrust".to_owned()
        }
        Some(Removal::Erased { at }) => {
            format!("its record was erased by transaction {at}, and may have been an untrust")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::artifact::Kind;
    use crate::record::Status;
    use crate::rule::view::Stored;

    fn artifact() -> Artifact {
        Artifact::new("a".into(), Kind::File, Hash::new([0xab; 32]))
    }

    fn assess(artifact: &Artifact, status: Status, signer: &str) -> Assessment {
        let value = Record::new(&self::artifact(), status, signer, &[]).to_bytes();
        let mut view = View::default();
        view.insert(Slot::Record(artifact.sha256), Stored::Present(&value));
        view.assess_own(artifact, status.into())
    }

    #[test]
    fn the_reason_names_the_place_and_that_the_signer_is_claimed() {
        let assessment = assess(&artifact(), Status::Untrusted, "me");
        assert_eq!(assessment.reason, "recorded at index 0 by me (claimed)");
    }

    #[test]
    fn an_answer_about_the_same_bytes_names_the_file_that_was_recorded() {
        let other = Artifact { name: "new/a".into(), ..artifact() };
        let assessment = assess(&other, Status::Untrusted, "me");
        assert_eq!(assessment.reason, "recorded at index 0 by me (claimed), as a");
        let assessment = assess(&other, Status::Trusted, "me");
        assert_eq!((assessment.verdict.word(), assessment.reason.as_str()), ("trusted", "recorded as a"));
        assert_eq!(assessment.recorded_as.as_deref(), Some("a"));
    }
}
