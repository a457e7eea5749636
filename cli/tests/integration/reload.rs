//! SIGHUP: a running server takes new certificates and log settings, and refuses bad ones, without a restart.

use std::fs;
use std::path::Path;

use crate::support::{Server, init, wait_for};

fn replace(from: &Path, to: &Path, names: &[&str]) {
    for name in names {
        fs::copy(from.join("node-1/tls").join(name), to.join("node-1/tls").join(name)).unwrap();
    }
}

#[test]
fn a_signal_brings_new_certificates_into_use_and_a_bad_one_changes_nothing() {
    let home = tempfile::tempdir().unwrap();
    let server = Server::start(home.path(), "a");
    // Another cluster: its server certificate is for the same host, its peer certificate for another cluster.
    let other = init(home.path(), "b", [1, 2, 3]);
    let own = server.folder.clone();
    let puts = |folder: &Path| server.command(folder, &["put", "greeting", "hello"]).status.success();
    let taken = r#"quorate_certificate_reloads_total{certificate="server",result="taken"}"#;
    let refused = r#"quorate_certificate_reloads_total{certificate="server",result="refused"}"#;
    let counted = |name: &str| server.metric(name).filter(|count| count != "0");
    assert!(puts(&own) && !puts(&other));
    let expiry = server.metric(r#"quorate_certificate_expiry_seconds{certificate="server"}"#);
    assert!(expiry.is_some_and(|seconds| seconds.parse::<u64>().unwrap() > 1_700_000_000));

    replace(&other, &own, &["server.crt"]);
    server.hang_up();
    wait_for(|| counted(refused));
    assert!(puts(&own), "the certificate without its key is not used");

    replace(&other, &own, &["server.key"]);
    server.hang_up();
    wait_for(|| counted(taken));
    assert!(puts(&other) && !puts(&own), "the new one is used");

    replace(&other, &own, &["peer.crt", "peer.key", "authority.crt"]);
    server.hang_up();
    wait_for(|| counted(r#"quorate_certificate_reloads_total{certificate="peer",result="refused"}"#));
    // The refusal is counted before it is logged.
    let is_refusal =
        |line: &str| line.contains("tls.peer_certificate") && line.contains("the old one goes on");
    wait_for(|| fs::read_to_string(own.join("log")).unwrap().lines().any(is_refusal).then_some(()));
    assert!(puts(&other));
}

#[test]
fn a_signal_changes_what_is_logged_and_a_mistake_changes_nothing() {
    let home = tempfile::tempdir().unwrap();
    let errors_only = |config: String| config.replace("info,openraft=error,h2=error", "error");
    let server = Server::start_with(home.path(), "a", errors_only);
    let (folder, config) = (server.folder.clone(), server.folder.join("node-1/quorate.toml"));
    let log = || fs::read_to_string(folder.join("log")).unwrap();
    let value = folder.join("value");
    // Nobody writes and signs this much within a millisecond.
    fs::write(&value, vec![7; 3 << 20]).unwrap();
    let put = || server.command(&folder, &["put", "key", "--file", value.to_str().unwrap()]);
    assert!(put().status.success());
    assert_eq!(log(), "", "errors only");

    let quiet = fs::read_to_string(&config).unwrap();
    let changed = quiet.replace("\"error\"", "\"info\"").replace("slow_call_ms = 1000", "slow_call_ms = 1");
    fs::write(&config, changed).unwrap();
    server.hang_up();
    wait_for(|| log().contains("[log] was read again").then_some(()));
    // At most one slow call a second is logged, and the client's other calls compete for that line.
    let line = wait_for(|| {
        assert!(put().status.success());
        log().lines().find(|line| line.contains("slow call") && line.contains("Commit")).map(str::to_owned)
    });
    assert!(["took_ms=", "commit_ms=", "apply_ms="].iter().all(|field| line.contains(field)), "{line}");

    fs::write(&config, quiet.replace("\"error\"", "\"quorate=loud\"")).unwrap();
    server.hang_up();
    let refused = wait_for(|| log().lines().find(|line| line.contains("stays as it was")).map(str::to_owned));
    assert!(refused.contains("log.filter") && refused.contains("loud"), "{refused}");
}
