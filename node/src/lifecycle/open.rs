//! Opens a node's cluster file, keys, certificates and stores.
//!
//! If a key or a certificate is not where the configuration says, the node stays up to say so, and starts once the file is there.
//! If the process ended instead, a supervisor would start it again and again, and monitoring would learn nothing.

use std::{
    fs,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use quorate_config::provision::{ProvisionError, read_seed};
use quorate_core::{
    block::BlockKey,
    key::{CosignerKey, KeyError, SignatureType, VerifierKey},
    position::NodeId,
};
use zeroize::Zeroizing;

use crate::{
    agent::{AgentKey, PublicKey, PublicKeyError},
    clock::Clock,
    config::{
        NodeConfig,
        cluster::{Cluster, ClusterError},
    },
    health::memory_limit,
    signer::{ExternalKey, OwnKey},
    store::{
        self,
        log::{Identity, LogConfig, LogFault, LogStore},
        state::{StateOptions, StateStore},
    },
    tls::{PeerIdentity, PeerSecurity, Reloader, Security, TlsError, files},
};

/// Why a node does not start. Nothing was changed.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    #[error("node.id is {id}, and the cluster file {} names the nodes {known}: correct node.id or node.cluster_file", .file.display())]
    UnknownNode {
        /// The id in the configuration.
        id: u64,
        file: PathBuf,
        /// The ids that it names.
        known: String,
    },
    /// A key file cannot be used.
    #[error(transparent)]
    Seed(#[from] ProvisionError),
    #[error("keys.cosigner_agent is set, so keys.cosigner names a public key: {0}")]
    PublicKey(PublicKeyError),
    /// A key is not the one the cluster file names.
    #[error("{}: this is not the {what} key of node {id} in the cluster file: its public key is {found}, expected {expected}", .path.display())]
    WrongKey {
        path: PathBuf,
        /// Which key: cosigner or block.
        what: &'static str,
        id: NodeId,
        /// The public key of the file.
        found: String,
        /// The public key in the cluster file.
        expected: String,
    },
    /// A key cannot be used.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// A file cannot be read, or others have access to it.
    #[error(transparent)]
    File(#[from] files::FileError),
    /// Certificates cannot be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The Raft log cannot be used: this node must not vote or sign.
    #[error(transparent)]
    Log(#[from] LogFault),
    /// The state cannot be used.
    #[error(transparent)]
    State(#[from] store::faults::OpenError),
    /// There is no store in the directory, but there are other files.
    #[error("{} is not a data directory of Quorate: {found:?} is in it, and nothing was written there; correct node.data_dir, or give it an empty directory", .dir.display())]
    NotADataDir {
        dir: PathBuf,
        /// The name of one of them.
        found: String,
    },
    #[error("{} is missing, and {} is there: this node's data is incomplete; replace it by a new node under a new id", .missing.display(), .there.display())]
    Incomplete { missing: PathBuf, there: PathBuf },
}

pub(super) struct NodeKeys {
    pub(super) cosigner: OwnKey,
    pub(super) vkey: VerifierKey,
    pub(super) block: BlockKey,
    pub(super) log_secret: Zeroizing<[u8; 32]>,
}

pub(super) struct Stores {
    pub(super) log: LogStore,
    pub(super) state: Arc<StateStore>,
}

/// How this node secures its connections.
pub(super) struct PortSecurity {
    pub(super) client: Security,
    pub(super) peer: PeerSecurity,
    /// Replaces their certificates; `None` without TLS.
    pub(super) reloader: Option<Reloader>,
}

/// Which node of the cluster this one is: one of the founders, or the one that joined later according to the
/// file.
pub(super) fn own_id(config: &NodeConfig, cluster: &Cluster) -> Result<NodeId, OpenError> {
    let id = NodeId::new(config.node.id);
    let joined = cluster.joined.as_ref().map(|joined| joined.id);
    let is_known = match joined {
        Some(joined) => joined == id,
        None => cluster.members.contains_key(&id),
    };
    if is_known {
        return Ok(id);
    }
    let known: Vec<String> = match joined {
        Some(joined) => vec![joined.to_string()],
        None => cluster.members.keys().map(ToString::to_string).collect(),
    };
    let file = config.node.cluster_file.clone();
    Err(OpenError::UnknownNode { id: config.node.id, file, known: known.join(", ") })
}

/// Checks that this node is in the cluster file, and that its keys are the ones named there.
///
/// # Errors
/// [`OpenError`] names what is wrong.
pub fn check_keys(config: &NodeConfig, cluster: &Cluster) -> Result<(), OpenError> {
    keys(config, cluster, own_id(config, cluster)?).map(drop)
}

/// Reads the keys, and compares a founder's with the cluster file. The keys of a node that joined later are
/// compared with its record once that is applied here.
pub(super) fn keys(config: &NodeConfig, cluster: &Cluster, id: NodeId) -> Result<NodeKeys, OpenError> {
    let (vkey, cosigner) = cosigner(config, &cluster.origin.node(id))?;
    let block = BlockKey::from_seed(&*read_seed(&config.keys.block)?);
    let wrong = |path: &PathBuf, what, found: String, expected: String| OpenError::WrongKey {
        path: path.clone(),
        what,
        id,
        found,
        expected,
    };
    if let Some(member) = cluster.members.get(&id) {
        if vkey != member.cosigner {
            let (found, expected) = (vkey.to_string(), member.cosigner.to_string());
            return Err(wrong(&config.keys.cosigner, "cosigner", found, expected));
        }
        if block.public() != member.block_key {
            let (found, expected) = (block.public().to_string(), member.block_key.to_string());
            return Err(wrong(&config.keys.block, "block", found, expected));
        }
    }
    Ok(NodeKeys { cosigner, vkey, block, log_secret: read_seed(&config.keys.log_secret)? })
}

/// An agent is not asked here: a node starts without it.
fn cosigner(config: &NodeConfig, name: &str) -> Result<(VerifierKey, OwnKey), OpenError> {
    let Some(socket) = &config.keys.cosigner_agent else {
        let key = CosignerKey::from_seed(name, &*read_seed(&config.keys.cosigner)?)?;
        return Ok((key.verifier().clone(), OwnKey::InProcess(Box::new(key))));
    };
    let public = PublicKey::load(&config.keys.cosigner).map_err(OpenError::PublicKey)?;
    let key = ExternalKey::new(AgentKey::new(socket, public));
    Ok((VerifierKey::new(name, SignatureType::Cosignature, &public.0)?, OwnKey::External(Arc::new(key))))
}

pub(super) fn port_security(
    config: &NodeConfig,
    own: PeerIdentity,
    clock: &Clock,
) -> Result<PortSecurity, OpenError> {
    let Some(tls) = config.tls.as_ref().filter(|_| !config.listen.insecure_plaintext) else {
        tracing::warn!(
            "no TLS, as configured: all traffic on the client and peer ports can be read and forged, and \
             whoever reaches them can act as a node, or as an operator who changes the members"
        );
        return Ok(PortSecurity {
            client: Security::Plaintext,
            peer: PeerSecurity::Plaintext,
            reloader: None,
        });
    };
    let reloader = Reloader::start(tls, own, clock)?;
    let (client, peer) = (Security::Server(reloader.server()), PeerSecurity::Tls(reloader.peer()));
    Ok(PortSecurity { client, peer, reloader: Some(reloader) })
}

/// Opens the state, or creates it for a new node.
pub(super) fn state(config: &NodeConfig, cluster: &Cluster) -> Result<Arc<StateStore>, OpenError> {
    let dir = &config.node.data_dir;
    // A new volume may be open to its group. If it belongs to another user, the check below says so.
    if dir.read_dir().is_ok_and(|mut entries| entries.next().is_none()) {
        fs::set_permissions(dir, fs::Permissions::from_mode(0o700)).ok();
    }
    files::create_private_dir(dir)?;
    check_ours(dir)?;
    let (log_dir, state_dir) = (dir.join("log"), dir.join("state"));
    let identity = Identity::new(cluster.id, config.node.id);
    let options = StateOptions {
        block_cache_bytes: config.storage.block_cache_bytes,
        write_buffer_bytes: config.storage.write_buffer_bytes,
        state_tree_cache_bytes: config.storage.state_cache(memory_limit()),
        flush_entries: config.storage.snapshot_entries,
        ..StateOptions::default()
    };
    let has_log = LogStore::exists(&log_dir);
    if has_log {
        // Checked before either store is opened, because opening writes: another node's directory is left
        // untouched.
        LogStore::check_owner(&log_dir, identity)?;
    }
    if !StateStore::exists(&state_dir) {
        if has_log {
            return Err(OpenError::Incomplete { missing: state_dir, there: log_dir });
        }
        StateStore::create(&state_dir, identity, &options)?;
    }
    let state = StateStore::open(&state_dir, identity, options)?;
    if let Some(continues) = cluster.continues.as_ref().filter(|_| state.view().applied().last.is_some()) {
        crate::setup::check_history(continues, &state.view()).map_err(store::faults::OpenError::from)?;
    }
    Ok(Arc::new(state))
}

/// Opens the log that belongs to this state, or creates it for a new node. It is created last: if it exists, the state does too.
pub(super) fn with_log(
    state: Arc<StateStore>,
    config: &NodeConfig,
    cluster: &Cluster,
) -> Result<Stores, OpenError> {
    let (dir, identity) = (&config.node.data_dir, Identity::new(cluster.id, config.node.id));
    let log_dir = dir.join("log");
    if !LogStore::exists(&log_dir) {
        if state.view().applied().last.is_some() {
            return Err(OpenError::Incomplete { missing: log_dir, there: dir.join("state") });
        }
        LogStore::create(&log_dir, identity)?;
    }
    let log = LogStore::open(&log_dir, identity, LogConfig::default())?;
    Ok(Stores { log, state })
}

/// Refuses a directory that has no store and is not empty: it belongs to something else. Only reads.
fn check_ours(dir: &Path) -> Result<(), OpenError> {
    let cannot = |source| files::FileError::Io { action: "read", path: dir.to_owned(), source };
    let mut foreign = None;
    for entry in dir.read_dir().map_err(cannot)? {
        let name = entry.map_err(cannot)?.file_name().to_string_lossy().into_owned();
        match name.as_str() {
            "log" | "state" => return Ok(()),
            // Left over from an interrupted creation, or put there by the file system.
            "log.new" | "state.new" | "lost+found" => {}
            _ => foreign = Some(name),
        }
    }
    foreign.map_or(Ok(()), |found| Err(OpenError::NotADataDir { dir: dir.to_owned(), found }))
}

/// Pause between looks.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Why this node does not start yet: the first file that is missing, and what to do. `None` if all are there.
pub(super) fn missing_file(config: &NodeConfig) -> Option<String> {
    let keys = &config.keys;
    let keys = [&keys.cosigner, &keys.block, &keys.log_secret];
    let tls = config.tls.as_ref().filter(|_| !config.listen.insecure_plaintext);
    let certificates = tls.into_iter().flat_map(|tls| {
        [&tls.authority, &tls.server_certificate, &tls.server_key, &tls.peer_certificate, &tls.peer_key]
    });
    if let Some(key) = keys.into_iter().find(|file| is_missing(file)) {
        return Some(format!(
            "the key file {} is missing: this node starts by itself when it is back; if it is lost, replace this node by a \
             new one under a new id",
            key.display()
        ));
    }
    let certificate = certificates.into_iter().find(|file| is_missing(file))?;
    Some(format!(
        "the file {} is missing: this node starts by itself when it is back; `quorate certificates renew` makes new \
         certificates",
        certificate.display()
    ))
}

/// Completes when this is no longer the reason.
pub(super) async fn missing_other_than(config: &NodeConfig, why: &str) {
    while missing_file(config).is_some_and(|now| now == why) {
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// A file that cannot be looked at is not missing: opening it says what is wrong.
fn is_missing(file: &Path) -> bool {
    matches!(file.try_exists(), Ok(false))
}
