//! Judges the registers again, by a search that knows nothing of log indexes. The log says only which of the writes without an
//! answer were done.

use std::collections::{BTreeMap, HashSet};

use super::{
    linearizable::{Timed, Verdict, check},
    model::Model,
    value::{Call as Done, Value},
    writes::name,
};
use crate::history::{Answer, Call, Operation};

/// Steps of the search for each call of a register. An honest history needs few.
const STEPS: u64 = 1_000;

/// What is wrong, or could not be found out.
pub fn problems(model: &Model, operations: &[Operation]) -> Vec<String> {
    let done: HashSet<&str> = model.transactions.values().map(|writes| name(writes)).collect();
    let mut registers: BTreeMap<&str, Vec<Timed<Done>>> = BTreeMap::new();
    for operation in operations {
        for (key, call, ended) in calls(operation, &done) {
            registers.entry(key).or_default().push(Timed { call, begun: operation.begun, ended });
        }
    }
    let judged = registers.iter().map(|(key, history)| {
        let steps = STEPS * (history.len() as u64 + 100);
        (key, check(&Value, String::new(), history, steps), history.len())
    });
    let bad = judged.filter(|(_, verdict, _)| *verdict != Verdict::Linearizable);
    bad.map(|(key, verdict, calls)| format!("{key} with its {calls} calls: {verdict:?}")).collect()
}

/// What a call did to registers, and when that had ended.
fn calls<'a>(operation: &'a Operation, done: &HashSet<&str>) -> Vec<(&'a str, Done, Option<u64>)> {
    let ended = Some(operation.ended);
    match (&operation.call, &operation.answer) {
        (Call::Get(_), Answer::Read { found, .. }) => {
            let registers = found.iter().filter(|found| found.key.starts_with("register/"));
            let read = |value: &Option<String>| Done::Read(Some(value.clone().unwrap_or_default()));
            registers.map(|found| (found.key.as_str(), read(&found.value), ended)).collect()
        }
        (Call::Commit { writes, conditions }, answer) => {
            let [(key, Some(value))] = writes.as_slice() else { return Vec::new() };
            let ended = match answer {
                Answer::Committed { .. } | Answer::Refused { .. } => ended,
                Answer::Unknown(_) | Answer::Caught(_) if done.contains(name(writes)) => None,
                _ => return Vec::new(),
            };
            let is_done = !matches!(answer, Answer::Refused { .. });
            let call = match conditions.first() {
                None => Done::Write(value.clone()),
                Some(condition) => {
                    Done::Swap(condition.value.clone().unwrap_or_default(), value.clone(), Some(is_done))
                }
            };
            if key.starts_with("register/") { vec![(key, call, ended)] } else { Vec::new() }
        }
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::hash::Hash;

    use super::*;

    #[test]
    fn a_stale_read_is_found_without_its_size() {
        let model = Model::of(&[&[("register/1", "0-1")], &[("register/1", "0-2")]]);
        let write = |time, value: &str, answer| {
            let writes = vec![("register/1".to_owned(), Some(value.to_owned()))];
            let call = Call::Commit { writes, conditions: Vec::new() };
            Operation { client: 0, call, answer, begun: time, ended: time + 1 }
        };
        let read = |time, size| {
            let answer =
                Answer::Read { size: 0, root: Hash::ZERO, found: vec![model.read("register/1", size)] };
            Operation {
                client: 1,
                call: Call::Get(vec!["register/1".into()]),
                answer,
                begun: time,
                ended: time + 1,
            }
        };
        let wrong = |second: Answer, reads: [u64; 2]| {
            let first = write(0, "0-1", Answer::Committed { index: 0 });
            let all = [first, write(2, "0-2", second), read(4, reads[0]), read(6, reads[1])];
            problems(&model, &all).len()
        };
        assert_eq!(wrong(Answer::Committed { index: 2 }, [4, 4]), 0);
        assert_eq!(wrong(Answer::Committed { index: 2 }, [2, 4]), 1);
        assert_eq!(wrong(Answer::Unknown(String::new()), [2, 4]), 0, "done later");
        assert_eq!(wrong(Answer::Unknown(String::new()), [4, 2]), 1, "done and forgotten");
    }
}
