//! The configuration of a node: a TOML file, and `QUORATE_*` variables that override it.
//!
//! An unknown key is an error that suggests the nearest known one; secrets are only given as paths of files.
//! Nothing here affects how blocks are applied: such settings are replicated in the ledger `_system` (see
//! [`crate::cluster`]).

use std::{
    fmt::Write as _,
    net::SocketAddr,
    path::{Path, PathBuf},
};

use figment::{
    Figment,
    error::Kind,
    providers::{Env, Format, Toml},
};
use quorate_core::text;
use quorate_net::tls::CertificateFiles as Tls;
use serde::{Deserialize, Serialize};

use super::{console::Console, limits::Limits, quota::SharedQuotas, snapshot::Snapshot};
use crate::ValidationError;
use crate::validation::nearest;
use crate::witness::{self, WitnessSettings};

/// The smallest reserve, bytes: what is in flight when the guard closes must still fit.
pub const MIN_RESERVE: u64 = 64 << 20;

/// The lowest rate at which a snapshot may be sent, bytes per second: a chunk must arrive every half minute.
const MIN_SNAPSHOT_RATE: u64 = 64 << 10;

/// The whole configuration of a node.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeConfig {
    /// Who this node is and where its files are.
    pub node: Identity,
    pub listen: Listen,
    pub keys: Keys,
    #[serde(default)]
    pub tls: Option<Tls>,
    /// Limits, each enforced before any work is done.
    #[serde(default)]
    pub limits: Limits,
    /// How much may be written, and how fast.
    #[serde(default, skip_serializing_if = "SharedQuotas::is_empty")]
    pub quota: SharedQuotas,
    /// Memory and files.
    #[serde(default)]
    pub storage: Storage,
    /// How snapshots are sent to nodes that are far behind.
    #[serde(default)]
    pub snapshot: Snapshot,
    /// How stored data is read again and verified.
    #[serde(default)]
    pub scrub: Scrub,
    /// Outside witnesses that are asked to cosign checkpoints.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub witness: Vec<WitnessSettings>,
    /// The page for browsers; off without this section.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub console: Option<Console>,
    /// Timings of Raft.
    #[serde(default)]
    pub raft: Raft,
    /// What is logged.
    #[serde(default)]
    pub log: Log,
    /// What `/metrics` reveals.
    #[serde(default)]
    pub metrics: Metrics,
}

/// Settings of `/metrics`, which anyone who reaches the HTTP port can read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Metrics {
    /// Leaves out the names and sizes of the ledgers that are not public, and the names of principals.
    pub hide_private_ledgers: bool,
}

impl Default for Metrics {
    fn default() -> Self {
        Self { hide_private_ledgers: true }
    }
}

/// Who a node is.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Identity {
    /// Its id in the cluster, from 1. Never used for another node, not even after this one is gone.
    pub id: u64,
    /// Its data directory, mode 0700; created if it does not exist.
    pub data_dir: PathBuf,
    /// The cluster file, the same on every node.
    pub cluster_file: PathBuf,
}

/// Where a node listens.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Listen {
    /// gRPC for clients.
    pub client: SocketAddr,
    /// gRPC for the other nodes.
    pub peer: SocketAddr,
    /// Plain HTTP: health, metrics, tiles. Everything on it is public.
    pub http: SocketAddr,
    /// No TLS on the client and peer ports. Anyone who can reach the peer port is then trusted as a node.
    #[serde(default)]
    pub insecure_plaintext: bool,
}

/// Files with secrets, mode 0600.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Keys {
    /// The seed of this node's cosigner key, 64 hex digits; with `cosigner_agent`, its public key.
    pub cosigner: PathBuf,
    /// The socket of an ssh-agent that holds the cosigner key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cosigner_agent: Option<PathBuf>,
    /// The seed of the key this node signs blocks with, 64 hex digits.
    pub block: PathBuf,
    /// The cluster's log secret, 64 hex digits, the same on every node.
    pub log_secret: PathBuf,
}

/// Memory and files.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Storage {
    /// Cache of state-tree buckets, bytes; see [`Storage::state_cache`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state_cache_bytes: Option<usize>,
    /// RocksDB block cache, bytes.
    pub block_cache_bytes: usize,
    /// RocksDB write buffers of the state store, bytes.
    pub write_buffer_bytes: usize,
    /// Raft entries after which a new snapshot position is taken and the log before it is purged.
    pub snapshot_entries: u64,
    /// Raft entries kept before the snapshot position, for followers that are slightly behind.
    pub kept_entries: u64,
    /// Bytes of the newest Raft entries, beyond which none are kept for that.
    pub kept_bytes: u64,
    /// Free space, bytes, below which a leader refuses writes, so that the disk is never full.
    pub disk_reserve_bytes: u64,
}

impl Storage {
    /// The bound of the cache of buckets, for a node that may have so much `memory`. Unless it is configured, it is a small share of
    /// that, since others may need the machine too. It fills only as far as there are keys.
    #[must_use]
    pub fn state_cache(&self, memory: Option<u64>) -> usize {
        let share = usize::try_from(memory.unwrap_or(0) / 32).unwrap_or(usize::MAX);
        self.state_cache_bytes.unwrap_or(share.clamp(128 << 20, 1 << 30))
    }
}

impl Default for Storage {
    fn default() -> Self {
        Self {
            state_cache_bytes: None,
            block_cache_bytes: 32 << 20,
            write_buffer_bytes: 32 << 20,
            snapshot_entries: 20_000,
            kept_entries: 10_000,
            kept_bytes: 512 << 20,
            disk_reserve_bytes: 512 << 20,
        }
    }
}

/// How stored data is read again and recomputed.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Scrub {
    /// Hours from the end of one complete pass to the start of the next; 0: never.
    pub interval_hours: u64,
    /// Bytes read per second while nothing is written; 0: no limit.
    pub bytes_per_second: u64,
    /// Bytes read per second while clients write; 0: no limit.
    pub busy_bytes_per_second: u64,
}

impl Default for Scrub {
    fn default() -> Self {
        Self { interval_hours: 168, bytes_per_second: 16 << 20, busy_bytes_per_second: 4 << 20 }
    }
}

/// Timings of Raft, milliseconds.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Raft {
    /// Between heartbeats of the leader.
    pub heartbeat_ms: u64,
    /// Shortest time without a leader before an election.
    pub election_min_ms: u64,
    /// Longest; also the lease that a follower waits out first.
    pub election_max_ms: u64,
}

impl Raft {
    /// The round trip between nodes that bulk data may cause. One heartbeat is in flight at a time, so two round trips must
    /// fit into the leader's lease.
    pub fn round_trip_target(&self) -> std::time::Duration {
        std::time::Duration::from_millis(self.election_max_ms) / 100 * 45
    }
}

impl Default for Raft {
    fn default() -> Self {
        Self { heartbeat_ms: 100, election_min_ms: 400, election_max_ms: 800 }
    }
}

/// What is logged; it goes to standard error.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Log {
    /// `text` or `json`.
    pub format: LogFormat,
    /// A `tracing` filter, such as `info` or `quorate_node=debug`.
    pub filter: String,
    /// Calls that take longer are logged with where their time went, milliseconds; 0: none.
    pub slow_call_ms: u64,
}

impl Default for Log {
    fn default() -> Self {
        Self {
            format: LogFormat::Text,
            filter: "info,openraft=error,h2=error".to_owned(),
            slow_call_ms: 1_000,
        }
    }
}

/// The format of a log line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    /// For people.
    Text,
    /// One JSON object a line.
    Json,
}

/// Why a configuration cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file is missing or cannot be read.
    #[error("cannot read the configuration {path}: {source}; `quorate init` creates one")]
    Unreadable { path: PathBuf, source: std::io::Error },
    /// The content of the file is not valid.
    #[error("configuration {path}: {problem}")]
    Invalid {
        path: PathBuf,
        /// What is wrong, with the key.
        problem: String,
    },
}

impl NodeConfig {
    /// Reads the file, and applies the `QUORATE_*` variables (`QUORATE_LISTEN__CLIENT` is `listen.client`).
    /// Relative paths in the file are relative to it.
    pub fn load(path: &Path) -> Result<Self, ConfigError> {
        let file = std::fs::read(path)
            .map_err(|source| ConfigError::Unreadable { path: path.to_owned(), source })?;
        let invalid = |problem| ConfigError::Invalid { path: path.to_owned(), problem };
        let text = text::read(&file).map_err(|error| invalid(error.to_string()))?;
        let config: Self = Figment::new()
            .merge(Toml::string(&text))
            .merge(Env::prefixed("QUORATE_").filter(|name| name.as_str().contains("__")).split("__"))
            .extract()
            .map_err(|error| invalid(explain(error)))?;
        let config = config.relative_to(path.parent().unwrap_or(Path::new(".")));
        config.check().map_err(|error| invalid(error.to_string()))?;
        Ok(config)
    }

    fn relative_to(mut self, base: &Path) -> Self {
        let Keys { cosigner, cosigner_agent, block, log_secret } = &mut self.keys;
        *cosigner_agent = cosigner_agent.take().map(|socket| base.join(socket));
        for path in [&mut self.node.data_dir, &mut self.node.cluster_file, cosigner, block, log_secret] {
            *path = base.join(&*path);
        }
        if let Some(tls) = &mut self.tls {
            for path in [
                &mut tls.authority,
                &mut tls.server_certificate,
                &mut tls.server_key,
                &mut tls.peer_certificate,
                &mut tls.peer_key,
            ] {
                *path = base.join(&*path);
            }
        }
        self.console.iter_mut().for_each(|console| console.relative_to(base));
        self.witness.iter_mut().for_each(|witness| witness.relative_to(base));
        self
    }

    fn check(&self) -> Result<(), ValidationError> {
        if self.node.id == 0 {
            return Err(ValidationError::rule("node.id is 0: ids start at 1"));
        }
        if self.tls.is_none() && !self.listen.insecure_plaintext {
            return Err(ValidationError::rule(
                "[tls] is missing: name the certificates, or set listen.insecure_plaintext = true",
            ));
        }
        self.console.iter().try_for_each(Console::check)?;
        if self.raft.election_min_ms <= self.raft.heartbeat_ms.saturating_mul(2) {
            return Err(ValidationError::rule(
                "raft.election_min_ms must be more than twice raft.heartbeat_ms",
            ));
        }
        if self.raft.election_max_ms <= self.raft.election_min_ms {
            return Err(ValidationError::rule("raft.election_max_ms must be more than raft.election_min_ms"));
        }
        if self.storage.disk_reserve_bytes < MIN_RESERVE {
            return Err(ValidationError::rule(format!(
                "storage.disk_reserve_bytes must be at least {MIN_RESERVE}: a disk that is full stops the node"
            )));
        }
        for (name, rate) in [
            ("bytes_per_second", self.snapshot.bytes_per_second),
            ("busy_bytes_per_second", self.snapshot.busy_bytes_per_second),
        ] {
            if (1..MIN_SNAPSHOT_RATE).contains(&rate) {
                return Err(ValidationError::rule(format!(
                    "snapshot.{name} must be 0 (no limit) or at least {MIN_SNAPSHOT_RATE}: at a lower rate, \
                     a receiver would take the sender for dead"
                )));
            }
        }
        witness::check_all(&self.witness).map_err(ValidationError::rule)?;
        self.quota.now().map_or(Ok(()), |quotas| quotas.check())?;
        self.limits.check()
    }
}

/// Turns figment's errors into one sentence each, with the key and, for an unknown key, the nearest known one.
fn explain(error: figment::Error) -> String {
    let mut text = String::new();
    for one in error {
        let mut path = one.path.clone();
        if let Kind::UnknownField(field, _) = &one.kind
            && path.last() == Some(field)
        {
            path.pop();
        }
        let key = path.join(".");
        let separator = if text.is_empty() { "" } else { "; " };
        let written = match &one.kind {
            Kind::UnknownField(field, known) => {
                let hint = nearest(field, known).map_or_else(
                    || format!("known keys: {}", known.join(", ")),
                    |name| format!("did you mean {name:?}?"),
                );
                write!(text, "{separator}unknown key {field:?} in [{key}]; {hint}")
            }
            Kind::MissingField(field) => write!(text, "{separator}the key {field:?} is missing in [{key}]"),
            kind if key.is_empty() => write!(text, "{separator}{kind}"),
            kind => write!(text, "{separator}{key}: {kind}"),
        };
        if written.is_err() {
            break;
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    const GOOD: &str = r#"
[node]
id = 1
data_dir = "data"
cluster_file = "cluster.toml"
[listen]
client = "127.0.0.1:7400"
peer = "127.0.0.1:7401"
http = "127.0.0.1:7402"
insecure_plaintext = true
[keys]
cosigner = "cosigner.key"
block = "block.key"
log_secret = "log.secret"
"#;

    fn load(text: &str) -> Result<NodeConfig, ConfigError> {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("quorate.toml");
        std::fs::write(&path, text).unwrap();
        NodeConfig::load(&path)
    }

    #[test]
    fn paths_are_relative_to_the_file() {
        let config = load(GOOD).unwrap();
        assert!(config.keys.block.is_absolute());
        assert!(config.keys.block.ends_with("block.key"));
    }

    #[test]
    fn a_file_is_read_as_editors_save_it() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("quorate.toml");
        let saved = format!("\u{feff}{}", GOOD.replace('\n', "\r\n"));
        let utf16 = saved.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for file in [saved.into_bytes(), utf16, GOOD.replace('\n', "\r").into_bytes()] {
            std::fs::write(&path, file).unwrap();
            assert_eq!(NodeConfig::load(&path).unwrap().node.id, 1);
        }
        std::fs::write(&path, [GOOD.as_bytes(), b"# caf\xe9\n"].concat()).unwrap();
        let error = NodeConfig::load(&path).unwrap_err().to_string();
        assert!(error.contains("line 15") && error.contains("save the file as UTF-8"), "{error}");
    }

    #[test]
    fn an_unknown_key_is_named_with_the_nearest_known_one() {
        let error = load(&GOOD.replace("data_dir", "data_dri")).unwrap_err().to_string();
        assert!(
            error.contains("unknown key \"data_dri\"") && error.contains("did you mean \"data_dir\""),
            "{error}"
        );
    }

    #[test]
    fn a_wrong_type_names_the_key() {
        let error = load(&GOOD.replace("id = 1", "id = \"one\"")).unwrap_err().to_string();
        assert!(error.contains("node.id"), "{error}");
    }

    #[test]
    fn plaintext_is_never_the_default() {
        let error = load(&GOOD.replace("insecure_plaintext = true", "")).unwrap_err().to_string();
        assert!(error.contains("[tls] is missing"), "{error}");
    }

    #[test]
    fn the_state_cache_follows_the_memory_unless_it_is_configured() {
        let mib = |lines: &str| {
            let storage = load(&format!("{GOOD}[storage]\n{lines}")).unwrap().storage;
            [None, Some(1 << 30), Some(16 << 30), Some(u64::MAX)]
                .map(|memory| storage.state_cache(memory) >> 20)
        };
        assert_eq!(mib(""), [128, 128, 512, 1_024]);
        assert_eq!(mib("state_cache_bytes = 0"), [0; 4]);
        assert_eq!(mib("state_cache_bytes = 2147483648"), [2_048; 4]);
    }

    #[test]
    fn a_disk_may_not_be_filled_to_the_last_byte() {
        let error = load(&format!("{GOOD}[storage]\ndisk_reserve_bytes = 0\n")).unwrap_err().to_string();
        assert!(error.contains("storage.disk_reserve_bytes"), "{error}");
    }

    #[test]
    fn a_snapshot_may_not_be_so_slow_that_it_never_arrives() {
        let error =
            load(&format!("{GOOD}[snapshot]\nbusy_bytes_per_second = 65535\n")).unwrap_err().to_string();
        assert!(error.contains("snapshot.busy_bytes_per_second"), "{error}");
        assert!(load(&format!("{GOOD}[snapshot]\nbytes_per_second = 0\n")).is_ok());
    }

    #[test]
    fn the_log_may_not_be_read_so_slowly_that_whoever_reads_gives_up() {
        let read = |rate: u64| load(&format!("{GOOD}[limits]\nbusy_log_bytes_per_second = {rate}\n"));
        let error = read(1_048_575).unwrap_err().to_string();
        assert!(error.contains("limits.busy_log_bytes_per_second"), "{error}");
        assert!(read(0).is_ok() && read(1_048_576).is_ok());
    }

    #[test]
    fn a_witness_that_cannot_be_asked_is_refused_with_what_is_wrong() {
        let vkey = |seed: u8| {
            let key = quorate_core::key::CosignerKey::from_seed("witness.example/w", &[seed; 32]).unwrap();
            key.verifier().to_string()
        };
        let with = |lines: &str| load(&format!("{GOOD}[[witness]]\n{lines}\n"));
        let good = format!("name = \"one\"\nurl = \"https://witness.example/a\"\nvkey = \"{}\"", vkey(1));
        let config = with(&format!("{good}\nauthority = \"ca.pem\"")).unwrap();
        assert_eq!((config.witness[0].min_interval_ms, config.witness[0].timeout_ms), (250, 5_000));
        assert!(config.witness[0].authority.as_ref().unwrap().is_absolute());
        let log = "example.org/log+530f903d+AWZ0Yf6dvEMe1DfpI6cPRxOjDKJq0v3mBq8mBhqHTqJ9".to_owned();
        for (lines, words) in [
            (good.replace("https", "ftp"), "witness.url of \"one\""),
            (good.replace("https://witness.example/a", "witness.example"), "expected https://"),
            (good.replace(&vkey(1), "nonsense"), "witness.vkey"),
            (good.replace(&vkey(1), &log), "witness.vkey"),
            (good.replace("\"one\"", "\"o n e\""), "witness.name"),
            (format!("{good}\nmin_interval_ms = 0"), "witness.min_interval_ms of \"one\": 0: expected"),
            (format!("{good}\ntimeout_ms = 60001"), "witness.timeout_ms"),
            (format!("{good}\nintervall = 3"), "unknown key \"intervall\""),
            (format!("{good}\n[[witness]]\n{good}"), "another witness has this name"),
            (
                format!("{good}\n[[witness]]\n{}", good.replace("one", "two")),
                "the witness \"one\" has this key",
            ),
        ] {
            let error = with(&lines).unwrap_err().to_string();
            assert!(error.contains(words), "{lines}: {error}");
        }
    }

    #[test]
    fn a_quota_with_a_mistake_is_named() {
        for (lines, words) in [
            ("[quota.each]\nbyte = 1", "did you mean \"bytes\""),
            ("[quota.total]\nbytes_per_second = 0", "quota.total.bytes_per_second"),
            ("[quota.principal.ci]\nkeys = -1", "quota.principal.ci.keys"),
            ("[quota.principal.'*']", "quota.principal \"*\""),
        ] {
            let error = load(&format!("{GOOD}{lines}")).unwrap_err().to_string();
            assert!(error.contains(words), "{error}");
        }
        let config = load(&format!("{GOOD}[quota.principal.'team.A/ci']\nkeys = 7")).unwrap();
        assert_eq!(config.quota.now().unwrap().of(Some("team.A/ci")).keys, Some(7));
    }

    #[test]
    fn not_toml_at_all_says_where() {
        let error = load("[node\nid").unwrap_err().to_string();
        assert!(error.contains("line") || error.contains("expected"), "{error}");
    }
}
