//! Services keep working, without a restart, through a change of the CA and of their own API key or certificate.

use std::fs::{self, File, OpenOptions};
use std::io::Write as _;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use quorate_client::ApiKey;
use quorate_tests::clock::wait_until;
use quorate_tests::cluster::{Cluster, binary, free_ports};
use quorate_tests::http;
use quorate_tests::shell::{Ran, Shell};

#[track_caller]
fn sh(shell: &Shell, script: &str) -> Ran {
    let ran = shell.script(&format!("set -eo pipefail; cd \"$HOME\"; {script}"));
    assert_eq!(ran.code, 0, "{script}: {}", ran.stderr);
    ran
}

/// One of each service, with a principal of their own. `credentials` links to the files in use, as a Kubernetes Secret does.
struct Services {
    name: &'static str,
    operator: Shell,
    directory: PathBuf,
    gateway: SocketAddr,
    auditor: SocketAddr,
    processes: Vec<(&'static str, Child)>,
}

impl Services {
    fn start(cluster: &Cluster, name: &'static str, identity: &str) -> Self {
        let [gateway, auditor] = free_ports().map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
        let operator = Shell::of(cluster).operator();
        let directory = operator.dir().join(name);
        let mut services = Self { name, operator, directory, gateway, auditor, processes: Vec::new() };
        services.issue("first", &format!("add {name} --role notary --ledger '*'"));
        File::create(services.directory.join("app.log")).unwrap();
        for (command, arguments) in [
            ("gateway", format!("--sigstore-key ../sigstore/log.key --listen {gateway}")),
            ("append", format!("--stream {name} --file app.log --follow")),
            ("mirror", "sqlite:mirror.db".to_owned()),
            ("audit", format!("--dir audit --listen {auditor} --show-private-ledgers")),
            ("watch", "--since 0".to_owned()),
        ] {
            let log = File::create(services.directory.join(format!("{command}.out"))).unwrap();
            let shell = Shell::of(cluster).with("QUORATE_TRUST_DIR", format!("trust-{command}"));
            let mut process = shell.command(format!("{command} {arguments} {identity}").split(' '));
            process.current_dir(&services.directory).stdin(Stdio::null());
            process.stdout(log.try_clone().unwrap()).stderr(log);
            services.processes.push((command, process.spawn().unwrap()));
        }
        services
    }

    /// Registers a new key with this subcommand of `access`, and installs it both as an API key and as a certificate.
    fn issue(&self, version: &str, register: &str) {
        let key = ApiKey::generate().unwrap();
        let (certificate, secret) = key.to_pem().unwrap();
        let directory = self.directory.join(version);
        fs::create_dir_all(&directory).unwrap();
        fs::write(directory.join("api-key"), &*key.reveal()).unwrap();
        fs::write(directory.join("tls.crt"), certificate).unwrap();
        fs::write(directory.join("tls.key"), &*secret).unwrap();
        let install = format!("ln -s {version} next; mv -T next credentials");
        sh(
            &self.operator,
            &format!(
                "cd {}; quorate access {register} --certificate {version}/tls.crt; {install}",
                self.name
            ),
        );
    }

    fn revoke(&self, version: &str) {
        sh(
            &self.operator,
            &format!("quorate access revoke {0} --certificate {0}/{version}/tls.crt", self.name),
        );
    }

    fn output(&self, command: &str) -> String {
        fs::read_to_string(self.directory.join(format!("{command}.out"))).unwrap()
    }

    fn gateway_status(&self, path: &str) -> Option<u16> {
        http::get(self.gateway, path).ok().map(|response| response.status)
    }

    /// Appends a line to the followed file, and waits until every service has seen it.
    fn check(&mut self, stage: &str) {
        let line = format!("{}-{stage}", self.name);
        let mut file = OpenOptions::new().append(true).open(self.directory.join("app.log")).unwrap();
        writeln!(file, "{line}").unwrap();
        self.wait("append and watch", |it| it.output("watch").contains(&line));
        let watched = self.output("watch");
        let transaction = watched.lines().find(|shown| shown.contains(&line)).unwrap();
        let index: u64 = transaction.split_whitespace().next().unwrap().parse().unwrap();
        let mirrored = format!("cat \"$HOME\"/{}/mirror.db* | grep -aq {line}", self.name);
        self.wait("mirror", |it| it.operator.script(&mirrored).code == 0);
        self.wait("audit", |it| {
            http::metric(it.auditor, "quorate_audit_size{ledger=\"default\"}") > Some(index)
        });
        for path in ["/api/v2/checkpoint", "/readyz"] {
            self.wait("gateway", |it| it.gateway_status(path) == Some(200));
        }
    }

    /// Fails as soon as a service ends.
    fn wait(&mut self, what: &str, works: impl Fn(&Self) -> bool) {
        wait_until(&format!("{}: {what} works", self.name), || {
            let ended =
                self.processes.iter_mut().find_map(|(command, it)| it.try_wait().unwrap().map(|_| *command));
            assert_eq!(ended.map(|command| (command, self.output(command))), None);
            works(self)
        });
    }
}

impl Drop for Services {
    fn drop(&mut self) {
        for (_, process) in &mut self.processes {
            process.kill().ok();
            process.wait().ok();
        }
    }
}

/// Installs these CA certificates on the node and for the clients.
fn trust(operator: &Shell, files: &str) {
    sh(
        operator,
        &format!(
            "for to in node-1/tls client; do cat {files} > next.crt; mv next.crt $to/authority.crt; done"
        ),
    );
}

#[test]
fn services_follow_a_new_ca_and_new_credentials() {
    let mut cluster = Cluster::made_by(1, |out| {
        let mut init = Command::new(binary());
        init.args(["init", "--name", "test.example/reloading", "--out"]).arg(out);
        init
    });
    cluster.start_all();
    let operator = Shell::of(&cluster).operator();
    sh(&operator, "quorate sigstore create --url http://127.0.0.1:1 --out sigstore");
    let mut all = [
        Services::start(&cluster, "key", "--api-key-file credentials/api-key"),
        Services::start(&cluster, "certificate", "--cert credentials/tls.crt --cert-key credentials/tls.key"),
    ];
    all.iter_mut().for_each(|services| services.check("started"));

    sh(&operator, "quorate init --name test.example/authority-2 --node 1=localhost --out new");
    trust(&operator, "authority/authority.crt new/authority/authority.crt");
    sh(&operator, "quorate certificates renew --authority new/authority --within 1000 node-1 operator");
    cluster.kill(1);
    trust(&operator, "new/authority/authority.crt");
    cluster.start_all();
    sh(
        &operator,
        "quorate hardening add-key operator/operator.crt --cert recovery/recovery.crt --cert-key recovery/recovery.key",
    );
    all.iter_mut().for_each(|services| services.check("new-ca"));

    for services in &mut all {
        let name = services.name;
        services.issue("second", &format!("key {name}"));
        services.revoke("first");
        services.check("new-key");
        let events = sh(&operator, &format!("quorate events --stream {name} --raw")).stdout;
        assert_eq!(events, format!("{name}-started\n{name}-new-ca\n{name}-new-key\n"));
        assert_eq!(services.output("watch").matches(&format!("{name}-new-")).count(), 2);
    }

    // Without a valid key, a service says why it cannot work.
    for services in &all {
        services.revoke("second");
        wait_until("the gateway is not ready", || services.gateway_status("/readyz") == Some(503));
        for command in ["mirror", "audit", "watch"] {
            wait_until(command, || services.output(command).contains("unauthenticated"));
        }
    }
}
