//! What remains of a run: its history, for Jepsen's tools and for others, and its verdict.

use std::{
    collections::BTreeMap,
    fmt::Write as _,
    fs::{self, File},
    io::{self, BufWriter, Write as _},
    path::Path,
};

use serde_json::{Value, json};

use crate::history::{Answer, Call, Found, Operation};

/// The file that says how a run ended. It is written last.
pub const VERDICT: &str = "verdict.json";

/// Writes `history.jsonl`, a call with its answer per line, and `history.edn`, for Jepsen's checkers: transactions of reads `:r` and
/// writes `:w`.
///
/// # Errors
/// What the file system says.
pub fn write_history(folder: &Path, operations: &[Operation]) -> io::Result<()> {
    let mut lines = BufWriter::new(File::create(folder.join("history.jsonl"))?);
    let mut events: Vec<(u64, bool, &Operation)> = Vec::with_capacity(operations.len() * 2);
    for operation in operations {
        writeln!(lines, "{}", line(operation))?;
        events.extend([(operation.begun, false, operation), (operation.ended, true, operation)]);
    }
    lines.flush()?;
    events.sort_by_key(|(time, is_end, operation)| (*time, *is_end, operation.client));
    let mut edn = BufWriter::new(File::create(folder.join("history.edn"))?);
    for (time, is_end, operation) in events {
        writeln!(edn, "{}", event(time, is_end, operation))?;
    }
    edn.flush()
}

fn line(operation: &Operation) -> Value {
    let call = match &operation.call {
        Call::Commit { writes, conditions } => {
            let conditions: Vec<Value> =
                conditions.iter().map(|one| json!({ "key": one.key, "revision": one.revision })).collect();
            json!({ "commit": writes, "if": conditions })
        }
        Call::Get(keys) => json!({ "get": keys }),
        Call::Scan(prefix) => json!({ "scan": prefix }),
        Call::History(key) => json!({ "history": key }),
    };
    let answer = match &operation.answer {
        Answer::Committed { index } => json!({ "index": index }),
        Answer::Read { size, root, found } => {
            let found = found.iter().map(|Found { key, written, value }| json!([key, written, value]));
            json!({ "size": size, "root": root.to_string(), "found": found.collect::<Vec<_>>() })
        }
        Answer::Refused { condition } => json!({ "refused": condition }),
        Answer::NotDone(why) => json!({ "not_done": why }),
        Answer::Unknown(why) => json!({ "unknown": why }),
        Answer::Caught(what) => json!({ "caught": what }),
        Answer::Wrong(what) => json!({ "wrong": what }),
    };
    json!({
        "client": operation.client, "begun_us": operation.begun, "ended_us": operation.ended,
        "call": call, "answer": answer,
    })
}

fn event(time: u64, is_end: bool, operation: &Operation) -> String {
    let kind = match &operation.answer {
        _ if !is_end => "invoke",
        Answer::Committed { .. } | Answer::Read { .. } => "ok",
        Answer::Refused { .. } | Answer::NotDone(_) => "fail",
        Answer::Unknown(_) | Answer::Caught(_) | Answer::Wrong(_) => "info",
    };
    let mut parts = String::new();
    let mut part = |function: &str, key: &str, value: Option<&String>| {
        let value = value.map_or_else(|| "nil".to_owned(), |value| format!("{value:?}"));
        write!(parts, "[:{function} {key:?} {value}]").expect("text can be written");
    };
    match (&operation.call, &operation.answer) {
        (Call::Commit { writes, conditions }, _) => {
            conditions.iter().for_each(|one| part("r", &one.key, one.value.as_ref()));
            writes.iter().for_each(|(key, value)| part("w", key, value.as_ref()));
        }
        (call, Answer::Read { found, .. }) if is_end => {
            // A list of writes shows older values too, and only the newest is a read.
            let shown = if matches!(call, Call::History(_)) { 1 } else { found.len() };
            found.iter().take(shown).for_each(|Found { key, value, .. }| part("r", key, value.as_ref()));
        }
        (Call::Get(keys), _) => keys.iter().for_each(|key| part("r", key, None)),
        (Call::Scan(key) | Call::History(key), _) => part("r", key, None),
    }
    format!("{{:process {}, :type :{kind}, :f :txn, :time {time}000, :value [{parts}]}}", operation.client)
}

/// One line for all runs of a commit whose verdicts are below a folder.
///
/// # Errors
/// What the file system says, or a verdict that cannot be read.
pub fn summary(folder: &Path) -> io::Result<String> {
    let mut commits: BTreeMap<String, Vec<Value>> = BTreeMap::new();
    for run in fs::read_dir(folder)? {
        let Ok(text) = fs::read_to_string(run?.path().join(VERDICT)) else { continue };
        let verdict: Value = serde_json::from_str(&text)?;
        commits.entry(verdict["commit"].as_str().unwrap_or_default().to_owned()).or_default().push(verdict);
    }
    let mut table = "| commit | runs | nodes | minutes | operations | faults | without a finding |\n|---|---|---|---|---|---|---|\n".to_owned();
    for (commit, runs) in commits {
        let sum = |name: &str| runs.iter().filter_map(|run| run[name].as_u64()).sum::<u64>();
        let mut faults: BTreeMap<&str, u64> = BTreeMap::new();
        for (kind, count) in runs.iter().filter_map(|run| run["faults"].as_object()).flatten() {
            *faults.entry(kind).or_default() += count.as_u64().unwrap_or_default();
        }
        let valid = runs.iter().filter(|run| run["verdict"] == "valid").count();
        let faults: Vec<String> = faults.iter().map(|(kind, count)| format!("{count} {kind}")).collect();
        let nodes = runs.iter().filter_map(|run| run["nodes"].as_u64()).max().unwrap_or_default();
        writeln!(
            table,
            "| {commit} | {} | {nodes} | {} | {} | {} | {valid} |",
            runs.len(),
            sum("seconds") / 60,
            sum("operations"),
            faults.join(", ")
        )
        .expect("text can be written");
    }
    Ok(table)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jepsen_reads_what_was_asked_and_answered() {
        let call =
            Call::Commit { writes: vec![("register/1".into(), Some("0-7".into()))], conditions: Vec::new() };
        let operation =
            Operation { client: 3, call, answer: Answer::Committed { index: 5 }, begun: 1, ended: 2 };
        let expected = "{:process 3, :type :ok, :f :txn, :time 2000, :value [[:w \"register/1\" \"0-7\"]]}";
        assert_eq!(event(2, true, &operation), expected);
        assert!(event(1, false, &operation).contains(":invoke"));
    }

    #[test]
    fn runs_of_a_commit_are_summed_up() {
        let folder = tempfile::tempdir().unwrap();
        for (seed, verdict) in [(1, "valid"), (2, "invalid")] {
            let run = folder.path().join(format!("seed-{seed}"));
            fs::create_dir(&run).unwrap();
            let verdict = json!({
                "commit": "abc", "verdict": verdict, "nodes": 5, "seconds": 90, "operations": 10,
                "faults": { "crash-one": seed },
            });
            fs::write(run.join(VERDICT), verdict.to_string()).unwrap();
        }
        let table = summary(folder.path()).unwrap();
        assert!(table.ends_with("| abc | 2 | 5 | 3 | 20 | 3 crash-one | 1 |\n"), "{table}");
    }
}
