//! `quorate top` follows a cluster through writes and the loss of its nodes.

use std::{
    io::{BufRead as _, BufReader},
    process::{Command, Stdio},
    time::Duration,
};

use quorate_tests::{
    cluster::{Cluster, binary},
    process,
    shell::Shell,
};
use serde_json::Value;

#[test]
fn it_shows_writes_and_outlasts_the_nodes() {
    let mut cluster = Cluster::start(3);
    let shell = Shell::of(&cluster);
    let mut command = Command::new(binary());
    // The count ends it if what is waited for never shows.
    command.args(["top", "--interval", "200ms", "--limit", "1000", "-o", "json"]).envs(shell.variables());
    let mut top = command.stdout(Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(top.stdout.take().unwrap()).lines();
    let mut views = lines.map(|line| serde_json::from_str::<Value>(&line.unwrap()).unwrap());
    let rate = |view: &Value| view["progress"][0]["leaves_per_second"].as_str().map(str::to_owned);

    assert_eq!(rate(&views.next().unwrap()), None);
    assert!(views.any(|view| {
        shell.run(["put", "key", "value"]);
        rate(&view).is_some_and(|rate| rate != "0")
    }));
    assert!(
        views.any(|view| rate(&view).is_some_and(|rate| rate == "0") && view["status"]["verified"] == true)
    );

    cluster.kill_all();
    assert!(views.any(|view| view["status"]["leader"].is_null() && rate(&view).is_none()));
    let piped = shell.run(["top", "-n", "2", "--interval", "100ms", "--timeout", "1s"]);
    assert_eq!((piped.code, piped.stdout.matches("LEAVES/S").count()), (3, 2), "{}", piped.stderr);
    assert!(piped.stdout.contains("no answer") && !piped.stdout.contains('\x1b'), "{}", piped.stdout);

    cluster.start_all();
    assert!(views.any(|view| view["status"]["leader"].is_string() && rate(&view).is_some()));
    process::send(top.id(), "INT");
    assert!(views.count() < 500 && process::wait(&mut top, Duration::from_secs(60)));
    assert_eq!(top.wait().unwrap().code(), Some(0));
}

#[test]
fn it_ends_when_a_history_was_rewritten() {
    let mut cluster = Cluster::start(1);
    let shell = Shell::of(&cluster);
    let other = Shell::of(&cluster).with("QUORATE_TRUST_DIR", cluster.path().join("other-trust"));
    for (step, writer) in [("cp -a data before", &shell), ("rm -r data && mv before data", &other)] {
        cluster.terminate(1);
        assert_eq!(shell.script(&format!("cd '{}/node-1' && {step}", cluster.path().display())).code, 0);
        cluster.start_all();
        assert_eq!(writer.run(["put", "key", step]).code, 0);
    }
    let ran = shell.run(["top"]);
    assert!(ran.code == 10 && ran.stdout.contains("evidence: "), "{}{}", ran.stdout, ran.stderr);
}
