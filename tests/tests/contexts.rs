//! Which cluster a command talks to, and as whom: by flags, by variables, by contexts, and on a machine without a home.

use std::{fs, process::Command, time::Duration};

use quorate_tests::{
    cluster::{Cluster, binary},
    process,
    shell::{Ran, Shell},
};

/// How long a command may take.
const LIMIT: Duration = Duration::from_secs(40);

/// Runs `quorate` in the folder of a cluster with these variables alone, so without `HOME`.
fn run(cluster: &Cluster, variables: &[(&str, &str)], arguments: &[&str]) -> Ran {
    let mut command = Command::new(binary());
    command.current_dir(cluster.path()).env_clear().args(arguments);
    for (name, value) in variables {
        command.env(name, value);
    }
    Ran::from(process::output(&mut command, LIMIT))
}

#[track_caller]
fn assert_says(ran: &Ran, code: i32, words: &[&str]) {
    assert_eq!(ran.code, code, "{}", ran.stderr);
    for word in words {
        assert!(ran.stderr.contains(word), "it does not say {word:?}, but: {}", ran.stderr);
    }
}

#[test]
fn endpoints_are_understood_as_people_write_them() {
    let cluster = Cluster::start(1);
    let shell = Shell::of(&cluster);
    let endpoint = cluster.endpoints().join(",");
    let policies = cluster.policies();
    let policies: Vec<&str> = policies.split(',').collect();
    for written in [
        format!(" {endpoint}"),
        format!("{endpoint},"),
        format!("{endpoint}\n"),
        format!("{endpoint}, {endpoint}"),
        format!("\"{endpoint}\"\r\n{endpoint}/"),
    ] {
        let by_variable =
            shell.clone().with("QUORATE_ENDPOINTS", written.clone()).run(["status", "-o", "json"]);
        let by_flag = shell.run(["status", "-o", "json", "--endpoints", written.as_str()]);
        let settings = format!(
            "endpoints = [{written:?}]\npolicy = {policies:?}\ncacert = \"client/authority.crt\"\ntrust_dir = \"trust\"\n"
        );
        let file = cluster.path().join("contexts.toml");
        fs::write(file, format!("default = \"a\"\n[contexts.a]\n{settings}")).unwrap();
        let by_context = run(&cluster, &[("QUORATE_CONFIG", "contexts.toml")], &["status", "-o", "json"]);
        for ran in [by_variable, by_flag, by_context] {
            assert_eq!(ran.code, 0, "{written:?}: {}", ran.stderr);
            assert_eq!(ran.document()["replicas"].as_array().unwrap().len(), 1, "{written:?}");
        }
    }
    assert_says(&shell.with("QUORATE_ENDPOINTS", " ").run(["get", "k"]), 2, &["QUORATE_ENDPOINTS"]);
}

#[test]
fn without_a_home_everything_can_be_given() {
    let cluster = Cluster::start(1);
    let put = Shell::of(&cluster).run(["put", "k", "v", "--receipt", "r"]);
    assert_eq!(put.code, 0, "{}", put.stderr);
    let (endpoints, policies) = (cluster.endpoints().join(","), cluster.policies());
    let verify = run(&cluster, &[], &["verify", "--receipt", "r", "--policy", &policies]);
    assert_eq!(verify.code, 0, "{}", verify.stderr);

    let (endpoints, policies) = (endpoints.as_str(), policies.as_str());
    let authority = "client/authority.crt";
    let get = ["get", "k", "--endpoints", endpoints, "--policy", policies, "--cacert", authority];
    let with_trust = [&get[..], &["--trust-dir", "t"]].concat();
    let read = run(&cluster, &[], &with_trust);
    assert_eq!((read.code, read.stdout.trim_end()), (0, "v"), "{}", read.stderr);
    let state = cluster.path().join("state").display().to_string();
    assert_eq!(run(&cluster, &[("XDG_STATE_HOME", state.as_str())], &get).code, 0);

    // Without a place for the trust store, a command works with a warning, unless it must know the ledger.
    let known_only = [&get[..], &["--known-only"]].concat();
    for unset in ["", "relative"] {
        let variables = [("HOME", ""), ("XDG_STATE_HOME", unset)];
        assert_says(&run(&cluster, &variables, &get), 0, &["no home directory", "QUORATE_TRUST_DIR"]);
        assert_says(&run(&cluster, &variables, &known_only), 2, &["--trust-dir", "QUORATE_TRUST_DIR"]);
    }

    // An empty variable counts as unset, unless that would weaken a check, or choose another cluster or ledger.
    let empty = ["QUORATE_TIMEOUT", "QUORATE_TRUST_DIR"].map(|name| (name, ""));
    assert_says(&run(&cluster, &empty, &with_trust), 0, &[]);
    for name in ["QUORATE_TRUST_DIR", "QUORATE_KNOWN_ONLY", "QUORATE_CONTEXT", "QUORATE_LEDGER"] {
        assert_says(&run(&cluster, &[(name, "")], &get), 2, &[name]);
    }
    assert_says(
        &run(&cluster, &[("QUORATE_POLICY", "")], &["verify", "--receipt", "r"]),
        2,
        &["QUORATE_POLICY"],
    );

    // Where a place is needed, the error names what gives one.
    assert_says(&run(&cluster, &[], &["context", "list"]), 2, &["QUORATE_CONFIG"]);
    assert_says(&run(&cluster, &[], &["--context", "prod", "get", "k"]), 2, &["QUORATE_CONFIG"]);
    assert_says(&run(&cluster, &[], &["dev"]), 2, &["--dir"]);
}

#[test]
fn another_cluster_gets_nothing_from_the_context() {
    let (own, other) = (Cluster::start(1), Cluster::start(1));
    let config = own.path().join("contexts.toml");
    let operator = Shell::of(&own).operator().with("QUORATE_CONFIG", config.clone());
    let added = operator.run(["context", "add", "own"]);
    assert_eq!(added.code, 0, "{}", added.stderr);
    let config_name = config.display().to_string();
    let by_context = |arguments: &[&str]| run(&own, &[("QUORATE_CONFIG", config_name.as_str())], arguments);
    let put = by_context(&["put", "k", "v"]);
    assert_eq!(put.code, 0, "{}", put.stderr);

    // With the variables of the other cluster, neither the operator's certificate nor anything else goes along.
    let shell = Shell::of(&other).with("QUORATE_CONFIG", config);
    let put = shell.run(["put", "k", "v"]);
    assert_eq!(put.code, 0, "{}", put.stderr);
    let shown = shell.run(["context", "show", "-o", "json"]).document();
    let shown = &shown["contexts"][0];
    assert!(shown["name"] == "(none)" && shown["cert"].is_null(), "{shown}");

    // Endpoints alone can be new ones of the same cluster. If they are not, the error names the certificate.
    let endpoints = other.endpoints().join(",");
    let refused = by_context(&["get", "k", "--endpoints", endpoints.as_str(), "--timeout", "2s"]);
    assert_says(&refused, 3, &["client/authority.crt", "--cacert", "context own"]);
    let operator = own.path().join("operator");
    let strange = shell
        .with("QUORATE_CERT", operator.join("operator.crt"))
        .with("QUORATE_CERT_KEY", operator.join("operator.key"));
    assert_says(&strange.run(["put", "k", "v", "--timeout", "2s"]), 3, &["operator.crt", "--cert"]);

    assert_says(&by_context(&["context", "remove", "own"]), 0, &["own is removed"]);
    assert_says(&by_context(&["get", "k"]), 2, &["no cluster is set"]);
}

#[test]
fn a_context_remembers_its_ledger() {
    let (own, other) = (Cluster::start(1), Cluster::start(1));
    let config = own.path().join("contexts.toml");
    let shell = Shell::of(&own).operator().with("QUORATE_CONFIG", config.clone());
    assert_says(&shell.script("quorate context add own --ledger 'team-*'"), 2, &["one ledger"]);
    assert_says(&shell.script("quorate ledger create builds && quorate context add own -l builds"), 0, &[]);
    for command in ["list", "show", "show own"] {
        let shown = shell.script(&format!("quorate context {command} -o json")).document();
        assert_eq!(shown["contexts"][0]["ledger"], "builds", "{command}");
    }
    let written =
        |shell: &Shell, more: &str| shell.script(&format!("quorate put k v -o json {more}")).document();
    assert_eq!(written(&shell, "")["ledger"], "builds");
    assert_eq!(written(&shell, "-l default")["ledger"], "default");
    assert_eq!(written(&shell.clone().with("QUORATE_LEDGER", "default"), "")["ledger"], "default");
    assert_eq!(written(&Shell::of(&other).with("QUORATE_CONFIG", config), "")["ledger"], "default");

    // Only a flag is a mistake where it has no effect, and a grant never takes its ledger from the context.
    let by_variables = shell.clone().with("QUORATE_LEDGER", "builds").with("QUORATE_MAX_AGE", "1m");
    assert_says(&by_variables.script("quorate ledger list"), 0, &[]);
    assert_says(&shell.script("quorate ledger list -l builds"), 2, &["--ledger would have no effect"]);
    assert_says(&shell.script("quorate access add ci --role writer"), 2, &["--ledger is missing"]);
}
