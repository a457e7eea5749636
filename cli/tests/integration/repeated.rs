//! Set-up commands with `--if-not-exists` accept what they have created, and nothing else.

use std::fs;
use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};

use crate::support::Server;

/// An administrator of one node. In a command line, `@` stands for the home directory.
struct Administrator {
    home: PathBuf,
    node: Server,
}

impl Administrator {
    /// Checks the exit code and returns stderr.
    #[track_caller]
    fn run(&self, code: i32, line: &str) -> String {
        // A command that contacts no node refuses credentials.
        let line = if line.starts_with("init") || line.starts_with("certificates") {
            line.to_owned()
        } else {
            format!("{line} --cert @/a/operator/operator.crt --cert-key @/a/operator/operator.key")
        };
        let home = self.home.display().to_string();
        let words: Vec<String> = line.split(' ').map(|word| word.replace('@', &home)).collect();
        let output =
            self.node.command(&self.node.folder, &words.iter().map(String::as_str).collect::<Vec<_>>());
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        assert_eq!(output.status.code(), Some(code), "{line}: {stderr}");
        stderr
    }

    #[track_caller]
    fn refuses(&self, line: &str, reason: &str) {
        let stderr = self.run(1, &format!("{line} --if-not-exists"));
        assert!(stderr.contains(reason), "{line}: {stderr}");
    }
}

const INIT: &str = "init --name test.example/b --node 1=b.example --out @/b";
const ADD: &str = "access add ci --role notary --ledger builds --out @/ci.key";
const OPERATOR: &str = "certificates operator --out @/second";

fn contents(home: &Path) -> [Vec<u8>; 5] {
    ["ci.key", "ci-2.key", "builds.policy", "b/authority/authority.key", "second/operator.key"]
        .map(|file| fs::read(home.join(file)).unwrap())
}

#[test]
fn a_repeated_command_succeeds_only_if_its_result_is_in_place() {
    let home = tempfile::tempdir().unwrap();
    let admin = Administrator { home: home.path().to_owned(), node: Server::start(home.path(), "a") };
    let operator = format!("{OPERATOR} --authority @/a/authority --cluster-file @/a/node-1/cluster.toml");
    let steps = [
        INIT,
        &operator,
        "ledger create builds",
        ADD,
        "access key ci --expires-in 1h --out @/ci-2.key",
        "policy export --ledger builds --out @/builds.policy",
    ];
    for step in steps {
        assert!(!admin.run(0, &format!("{step} --if-not-exists")).contains("nothing was changed"), "{step}");
    }
    let before = contents(home.path());
    for step in steps {
        assert!(admin.run(0, &format!("{step} --if-not-exists")).contains("nothing was changed"), "{step}");
    }
    for (code, step) in [(2, INIT), (1, "ledger create builds"), (2, ADD)] {
        admin.run(code, step);
    }
    admin.run(2, "access key ci --if-not-exists");

    admin.refuses(&INIT.replace("test.example/b", "test.example/c"), "its name is test.example/b");
    admin.refuses(&format!("{INIT} --node 2=c.example"), "its nodes are 1 at b.example:7400");
    admin.run(0, &format!("{INIT} --hardened --if-not-exists"));
    admin.refuses(&operator.replace("@/a/", "@/b/"), "exists, but not as requested");
    admin.refuses(&ADD.replace("add ci", "add web"), "belongs to ci");
    admin.refuses(&ADD.replace("notary", "eraser"), "does not have the requested role");
    admin.refuses(&format!("{ADD} --expires-in 1h"), "valid for longer");
    admin.refuses(&format!("{ADD} --sign"), "not a signing key");
    admin.refuses("policy export --ledger default --out @/builds.policy", "outdated");
    admin.run(0, "access revoke ci --all");
    admin.refuses(ADD, "was revoked");
    admin.run(0, "ledger freeze builds");
    admin.refuses("ledger create builds", "frozen");
    fs::remove_file(home.path().join("b/node-1/quorate.toml")).unwrap();
    admin.refuses(INIT, "quorate.toml");
    // Without a cluster, nothing shows that a policy is still current.
    let silent = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let unreachable = format!("--endpoints https://{} --timeout 200ms", silent.local_addr().unwrap());
    admin.run(3, &format!("policy export --out @/a/client/default.policy --if-not-exists {unreachable}"));
    assert_eq!(contents(home.path()), before);

    // The diagnostics explain why the revoked key is refused, and do not show it.
    let key = home.path().join("ci.key").display().to_string();
    let output = admin.node.command(&admin.node.folder, &["put", "k", "v", "-v", "--api-key-file", &key]);
    let stderr = String::from_utf8_lossy(&output.stderr);
    for words in
        [&format!("the API key in {key}"), &format!(" at {} took ", admin.node.endpoint()), "QUORATE_POLICY"]
    {
        assert!(stderr.contains(words), "{words} is not in:\n{stderr}");
    }
    assert!(!stderr.contains(fs::read_to_string(&key).unwrap().trim()) && output.stdout.is_empty());
}
