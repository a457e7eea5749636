//! Whether a run shows anything: a cluster that answers nobody is never wrong.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    history::{Answer, Operation},
    schedule::{Kind, Step},
};

/// The cluster has to do at least so many calls each second, on average over all faults.
const LEAST_RATE: u64 = 5;

/// What is known at the end of a run.
#[derive(Debug, Default)]
pub struct Findings {
    /// The database was wrong.
    pub wrong: Vec<String>,
    /// The run does not show that it was right.
    pub doubts: Vec<String>,
}

impl Findings {
    /// In a word. Only `valid` is a success.
    pub const fn verdict(&self) -> &'static str {
        match (self.wrong.is_empty(), self.doubts.is_empty()) {
            (true, true) => "valid",
            (true, false) => "unknown",
            (false, _) => "invalid",
        }
    }
}

const fn kind(answer: &Answer) -> &'static str {
    match answer {
        Answer::Committed { .. } => "committed",
        Answer::Read { .. } => "read",
        Answer::Refused { .. } => "refused",
        Answer::NotDone(_) => "not_done",
        Answer::Unknown(_) => "unknown",
        Answer::Caught(_) => "caught",
        Answer::Wrong(_) => "wrong",
    }
}

/// How many answers of each kind there were.
pub fn answers(operations: &[Operation]) -> BTreeMap<&'static str, u64> {
    let mut answers = BTreeMap::new();
    operations.iter().for_each(|operation| *answers.entry(kind(&operation.answer)).or_default() += 1);
    answers
}

/// How often each kind of fault happened.
pub fn happened(steps: &[Step]) -> BTreeMap<String, u64> {
    let mut happened = BTreeMap::new();
    steps
        .iter()
        .flat_map(|step| &step.kinds)
        .for_each(|kind| *happened.entry(kind.to_string()).or_default() += 1);
    happened
}

/// Why a run of so many seconds shows too little: faults that were asked for and did not happen, a liar that nobody met, too few
/// calls that were done, or a client that was not served after everything had healed.
pub fn doubts(
    operations: &[Operation],
    seconds: u64,
    healed_at: u64,
    asked: &[Kind],
    steps: &[Step],
) -> Vec<String> {
    let is_done = |one: &&Operation| one.answer.is_done();
    let done = operations.iter().filter(is_done).count() as u64;
    let served: BTreeSet<usize> =
        operations.iter().filter(is_done).filter(|one| one.begun > healed_at).map(|one| one.client).collect();
    let all: BTreeSet<usize> = operations.iter().map(|one| one.client).collect();
    let happened = happened(steps);
    let missing = asked.iter().map(ToString::to_string).filter(|kind| !happened.contains_key(kind));
    let mut doubts: Vec<String> =
        missing.map(|kind| format!("{kind} did not happen: the run was too short")).collect();
    let is_caught = |one: &Operation| matches!(one.answer, Answer::Caught(_));
    if happened.contains_key(&Kind::Lie.to_string()) && !operations.iter().any(is_caught) {
        doubts.push("no client was told a lie".to_owned());
    }
    if done < LEAST_RATE * seconds {
        doubts.push(format!("only {done} calls were done in {seconds} s"));
    }
    doubts.extend(all.difference(&served).map(|client| format!("client {client} was not served in the end")));
    doubts
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::{history::Call, schedule::schedule};

    #[test]
    fn a_run_that_shows_nothing_is_not_valid() {
        let read = |client, begun| Operation {
            client,
            call: Call::Get(Vec::new()),
            answer: Answer::Committed { index: 0 },
            begun,
            ended: begun,
        };
        let mut operations: Vec<Operation> = (0..40).map(|time| read(0, time)).collect();
        let (asked, fired) = ([Kind::Pause], schedule(1, 3, &[Kind::Pause], Duration::from_secs(1)));
        assert_eq!(doubts(&operations, 8, 30, &asked, &fired).len(), 0);
        assert_eq!(doubts(&operations, 9, 30, &asked, &fired).len(), 1, "too few calls");
        assert_eq!(
            doubts(&operations, 8, 30, &[Kind::Pause, Kind::Clock], &fired).len(),
            1,
            "a fault is missing"
        );
        let lied = schedule(1, 3, &[Kind::Lie], Duration::from_secs(1));
        assert_eq!(doubts(&operations, 8, 30, &[Kind::Lie], &lied), ["no client was told a lie"]);
        operations.push(read(1, 3));
        assert_eq!(doubts(&operations, 8, 30, &asked, &fired).len(), 1, "a client was not served again");
        let findings = Findings { wrong: Vec::new(), doubts: vec![String::new()] };
        assert_eq!(findings.verdict(), "unknown");
    }
}
