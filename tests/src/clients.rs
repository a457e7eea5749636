//! Clients of a cluster, their policies, and the leader that they see.

use std::{
    collections::BTreeMap,
    fs,
    path::PathBuf,
    process::{Command, Stdio},
    sync::Arc,
    time::Duration,
};

use quorate_client::{Client, ClientBuilder, FileTrust};
use quorate_core::policy::Policy;

use crate::{
    clock::now,
    cluster::{Cluster, binary},
};

/// How long a call may take.
const CALL_LIMIT: Duration = Duration::from_secs(20);

/// How long an election may take.
const ELECTION_LIMIT: Duration = Duration::from_secs(30);

impl Cluster {
    /// The policy files of the ledgers `default` and `_system`.
    pub fn policy_files(&self) -> [PathBuf; 2] {
        ["default.policy", "_system.policy"].map(|name| self.path().join("client").join(name))
    }

    /// The same as one argument of the command line.
    pub fn policies(&self) -> String {
        self.policy_files().map(|file| file.display().to_string()).join(",")
    }

    /// The policy of the cluster, for both ledgers.
    pub fn policy(&self) -> Policy {
        let read = |file| fs::read_to_string(file).expect("a policy file made by init");
        let [default, system] = self.policy_files().map(read);
        Policy::parse(lines_of(&system, &["log "]) + &default).expect("the policy files of init are policies")
    }

    /// The logs and witnesses of the cluster's policy, with these lines after them.
    pub fn policy_with(&self, rules: &str) -> Policy {
        let keys = lines_of(&self.policy().to_string(), &["log", "witness"]);
        Policy::parse(keys + rules).expect("a policy")
    }

    /// Where clients reach the nodes.
    pub fn endpoints(&self) -> Vec<String> {
        self.nodes.values().map(|node| format!("https://{}", node.client)).collect()
    }

    /// A client of all replicas, with a trust store in the directory `trust` of the cluster.
    pub fn client(&self, trust: &str) -> Client {
        self.client_by(self.policy(), trust)
    }

    /// The same by another policy.
    pub fn client_by(&self, policy: Policy, trust: &str) -> Client {
        let trust = FileTrust::open(self.path().join(trust)).expect("a trust store");
        let client = Client::builder().endpoints(self.endpoints()).policy(policy).trust(Arc::new(trust));
        self.identified(client).timeout(CALL_LIMIT).build().expect("a client")
    }

    /// The same with the certificates of the cluster: that of its authority, and that of the first client if there is one.
    pub fn identified(&self, client: ClientBuilder) -> ClientBuilder {
        let read = |name| fs::read(self.path().join("client").join(name)).ok();
        let client = client.ca_pem(self.authority_pem());
        match read("client.crt").zip(read("client.key")) {
            Some((certificate, key)) => client.identity_pem(certificate, key),
            None => client,
        }
    }

    /// A client that knows one node alone: whatever it verifies, that node served.
    pub fn client_of(&self, id: u64) -> Client {
        let endpoint = format!("https://{}", self.nodes[&id].client);
        let client = Client::builder().endpoints([endpoint]).policy(self.policy());
        self.identified(client).timeout(CALL_LIMIT).build().expect("a client")
    }

    /// The certificate of the authority that vouches for the nodes.
    pub fn authority_pem(&self) -> Vec<u8> {
        fs::read(self.path().join("client/authority.crt")).expect("the authority's certificate")
    }

    /// A command of the command line for this cluster, with a trust store in the directory `trust` of the cluster.
    pub fn command(&self, trust: &str, args: &[&str]) -> Command {
        let mut command = Command::new(binary());
        command.args(args).args(["--endpoints", &self.endpoints().join(",")]);
        command.args(["--policy", &self.policies()]);
        command.arg("--cacert").arg(self.path().join("client/authority.crt"));
        command.arg("--trust-dir").arg(self.path().join(trust));
        command.env("QUORATE_CONFIG", self.path().join("no-contexts.toml")).stdin(Stdio::null());
        command
    }

    /// The id of the leader, according to a majority of the nodes. The others still name a killed leader for a moment, so a node
    /// that does not run is never the answer.
    pub async fn leader(&self, client: &Client) -> u64 {
        let start = now();
        loop {
            let mut votes: BTreeMap<u64, usize> = BTreeMap::new();
            for (_, status) in client.status().await {
                if let Ok(status) = status
                    && self.running(status.leader).is_some()
                {
                    *votes.entry(status.leader).or_default() += 1;
                }
            }
            if let Some((leader, _)) = votes.into_iter().find(|(_, count)| *count > self.nodes.len() / 2) {
                return leader;
            }
            assert!(now() - start < ELECTION_LIMIT, "no leader after {ELECTION_LIMIT:?}");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}

/// The lines that begin with one of these words.
fn lines_of(policy: &str, words: &[&str]) -> String {
    let lines = policy.lines().filter(|line| words.iter().any(|word| line.starts_with(word)));
    lines.map(|line| format!("{line}\n")).collect()
}
