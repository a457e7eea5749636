//! A cluster of one node with access control, machines without credentials, and an issuer whose tokens a test writes itself.

use std::{fs, process::Command, time::Duration};

use base64::{Engine as _, prelude::BASE64_URL_SAFE_NO_PAD};
use quorate_tests::{
    clock::micros_from_now,
    cluster::{Cluster, binary},
    shell::{Ran, Shell},
};
use rcgen::{KeyPair, PKCS_ED25519, SigningKey as _};
use serde_json::{Value, json};

use crate::access::done;

/// Nothing listens there: the keys of these issuers are stored in the cluster.
pub(crate) const ISSUER_URL: &str = "http://127.0.0.1:1";

pub(crate) fn node() -> Cluster {
    node_with(|config| config)
}

pub(crate) fn node_with(change: impl Fn(String) -> String) -> Cluster {
    let mut cluster = Cluster::made_by(1, |out| {
        let mut init = Command::new(binary());
        init.args(["init", "--name", "test.example/closed", "--out"]).arg(out);
        init
    });
    cluster.configure(1, change);
    cluster.start_all();
    cluster
}

/// A running node that was restored from the directory `backup` of this cluster.
pub(crate) fn restore(cluster: &Cluster, options: &[&str]) -> Cluster {
    let mut restored = Cluster::made_by(1, |out| {
        let mut restore = Command::new(binary());
        restore
            .args(["backup", "restore", "backup", "--policy", &cluster.policies()])
            .args(options)
            .arg("--out")
            .arg(out)
            .current_dir(cluster.path());
        restore
    });
    restored.start_all();
    restored
}

/// A machine with the policies and the CA certificate of a cluster, and no credentials.
pub(crate) fn machine(cluster: &Cluster, name: &str) -> Shell {
    let home = cluster.path().join(name);
    fs::create_dir(&home).unwrap();
    fs::write(home.join("policy"), cluster.policy().to_string()).unwrap();
    let shell = Shell::of(cluster).with("QUORATE_CONFIG", home.join("contexts.toml"));
    shell.with("QUORATE_TRUST_DIR", home.join("trust")).with("QUORATE_POLICY", home.join("policy"))
}

pub(crate) fn operator(cluster: &Cluster) -> Shell {
    Shell::of(cluster).operator()
}

/// Runs a command whose arguments are separated by spaces.
pub(crate) fn run(shell: &Shell, command: &str) -> Ran {
    shell.run(command.split(' '))
}

#[track_caller]
pub(crate) fn ok(shell: &Shell, command: &str) -> Ran {
    done(run(shell, command))
}

/// Runs a command that must exit with this code and print these words to stderr.
#[track_caller]
pub(crate) fn says(shell: &Shell, command: &str, code: i32, words: &str) {
    let ran = run(shell, command);
    assert!(
        ran.code == code && ran.stderr.contains(words),
        "{command}: expected {code} and {words:?}: {ran:?}"
    );
}

pub(crate) fn now_s() -> u64 {
    micros_from_now(Duration::ZERO) / 1_000_000
}

/// The signing key of an issuer.
pub(crate) struct TokenSigner(KeyPair);

impl TokenSigner {
    pub(crate) fn new() -> Self {
        Self(KeyPair::generate_for(&PKCS_ED25519).unwrap())
    }

    /// Writes its JWK set to a file in the cluster's directory.
    pub(crate) fn write_keys(&self, cluster: &Cluster, name: &str) {
        let key = json!({"kty": "OKP", "crv": "Ed25519", "x": BASE64_URL_SAFE_NO_PAD.encode(self.0.public_key_raw())});
        fs::write(cluster.path().join(name), json!({"keys": [key]}).to_string()).unwrap();
    }

    pub(crate) fn token(&self, subject: &str, audience: &str, lifetime_s: u64) -> String {
        self.sign(json!({"sub": subject, "aud": audience, "exp": now_s() + lifetime_s}))
    }

    /// A token with these claims, its issuer and a unique ID.
    pub(crate) fn sign(&self, mut claims: Value) -> String {
        let encode = |part: Value| BASE64_URL_SAFE_NO_PAD.encode(part.to_string());
        claims["iss"] = ISSUER_URL.into();
        claims["jti"] = micros_from_now(Duration::ZERO).into();
        let signed = format!("{}.{}", encode(json!({"alg": "EdDSA"})), encode(claims));
        format!("{signed}.{}", BASE64_URL_SAFE_NO_PAD.encode(self.0.sign(signed.as_bytes()).unwrap()))
    }
}
