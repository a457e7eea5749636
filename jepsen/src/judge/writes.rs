//! Each transaction is in the log as its client was told: at that index, once, and only if its conditions held.

use std::collections::HashMap;

use super::model::Model;
use crate::history::{Answer, Call, Condition, Operation, Write};

/// What is wrong.
pub fn problems(model: &Model, operations: &[Operation]) -> Vec<String> {
    let mut found: HashMap<&str, Vec<u64>> = HashMap::new();
    for (index, writes) in &model.transactions {
        found.entry(name(writes)).or_default().push(*index);
    }
    let mut problems = Vec::new();
    for operation in operations {
        let Call::Commit { writes, conditions } = &operation.call else { continue };
        let at = found.remove(name(writes)).unwrap_or_default();
        let is_as_told = match &operation.answer {
            Answer::Committed { index } => at == [*index],
            Answer::Unknown(_) | Answer::Caught(_) => at.len() <= 1,
            _ => at.is_empty(),
        };
        if !is_as_told {
            problems.push(format!(
                "client {} was told {:?}, and {writes:?} is in the log at {at:?}",
                operation.client, operation.answer
            ));
        }
        for index in at {
            if model.transactions.get(&index) != Some(writes) {
                problems.push(format!("the transaction at {index} is not {writes:?}, which was asked for"));
            }
            problems.extend(conditions.iter().filter(|condition| !held(model, condition, index)).map(
                |condition| {
                    format!(
                        "the transaction at {index} was executed although this did not hold: {condition:?}"
                    )
                },
            ));
        }
    }
    problems.extend(
        found.into_iter().map(|(name, at)| format!("nobody asked for {name:?}, in the log at {at:?}")),
    );
    problems
}

/// The first word of the first value names a transaction.
pub fn name(writes: &[Write]) -> &str {
    let value = writes.first().and_then(|(_, value)| value.as_deref()).unwrap_or_default();
    value.split(' ').next().unwrap_or_default()
}

fn held(model: &Model, condition: &Condition, index: u64) -> bool {
    let before = model.read(&condition.key, index);
    before.written.map(|(_, revision)| revision) == condition.revision && before.value == condition.value
}

#[cfg(test)]
mod tests {
    use super::*;

    fn commit(value: &str, revision: Option<u64>, answer: Answer) -> Operation {
        let condition =
            |revision| Condition { key: "k".into(), revision: Some(revision), value: Some("0-1".into()) };
        let conditions = revision.map(condition).into_iter().collect();
        let call = Call::Commit { writes: vec![("k".into(), Some(value.into()))], conditions };
        Operation { client: 0, call, answer, begun: 0, ended: 0 }
    }

    #[test]
    fn each_kind_of_wrong_answer_is_found() {
        let model = Model::of(&[&[("k", "0-1")], &[("k", "0-2")], &[("k", "0-3")]]);
        let (at, unknown) = (|index| Answer::Committed { index }, || Answer::Unknown(String::new()));
        let good =
            [commit("0-1", None, at(0)), commit("0-2", Some(1), at(2)), commit("0-3", None, unknown())];
        assert!(problems(&model, &good).is_empty(), "{:?}", problems(&model, &good));
        let with = |place: usize, other: Operation| {
            let mut all = good.to_vec();
            all[place] = other;
            problems(&model, &all).len()
        };
        assert_eq!(with(0, commit("0-1", None, at(2))), 1, "at another index");
        assert_eq!(with(0, commit("0-1", None, Answer::NotDone(String::new()))), 1, "done after all");
        assert_eq!(with(0, commit("0-1", None, Answer::Refused { condition: 0 })), 1, "refused and done");
        assert_eq!(with(2, commit("0-3", Some(1), unknown())), 1, "its condition did not hold");
        assert_eq!(with(2, commit("0-4", None, at(4))), 2, "lost, and replaced by what nobody asked for");
        let twice = Model::of(&[&[("k", "0-1")], &[("k", "0-1")]]);
        assert_eq!(problems(&twice, &[commit("0-1", None, unknown())]).len(), 1, "executed twice");
    }
}
