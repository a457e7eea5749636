//! Creates the files of a new cluster: identity, keys, certificates, configurations, policies. Used by
//! `quorate init` and `quorate dev`.
//!
//! ```text
//! OUT/authority/      the authority's certificate and key: keep the key off the nodes
//! OUT/operator/       an operator's certificate and key: who has them may change the members of the cluster
//! OUT/recovery/       the recovery key and its certificate, to be kept offline
//! OUT/client/         what clients need: authority.crt, default.policy, _system.policy, and the first client's certificate and key
//! OUT/node-N/         everything node N needs: copy it there, then `quorate server --config node-N/quorate.toml`
//! ```
//!
//! Nothing is ever overwritten: a folder that already holds a cluster is refused, so that no key is lost.

use std::path::{Path, PathBuf};

use quorate_core::{
    block::BlockKey,
    key::{CosignerKey, LogKey},
    name::{ClusterId, ClusterOrigin, LedgerName},
    position::{Micros, NodeId},
    system::{access::credential_id, possession::NodeStatement},
};
use quorate_net::tls::{Authority, AuthorityError, Issued, PeerIdentity, files};
use zeroize::Zeroizing;

use crate::{
    ContinuedFile, HardeningFile, NodeConfig,
    cluster::{AccessFile, Cluster, ClusterFile, MemberFile, SettingsFile},
};

/// Name of the cluster file in a node's folder.
pub const CLUSTER_FILE: &str = "cluster.toml";

/// Name of the configuration in a node's folder.
pub const CONFIG_FILE: &str = "quorate.toml";

/// The name of every cluster that `quorate dev` creates.
pub const DEVELOPMENT_NAME: &str = "localhost/dev";

/// What a cluster should be like.
#[derive(Debug, Clone)]
pub struct Plan {
    /// Its name, such as `ledger.example/prod`.
    pub name: String,
    pub nodes: Vec<NodePlan>,
    /// The data directory of each node; relative = below the node's folder.
    pub data_dir: PathBuf,
    /// Replicated settings.
    pub settings: SettingsFile,
    /// Whether everybody who reaches the client ports may read and write.
    pub open: bool,
}

/// What a node should be like.
#[derive(Debug, Clone)]
pub struct NodePlan {
    /// Its id, from 1.
    pub id: u64,
    /// The host name or address under which others reach it.
    pub host: String,
    /// The address it listens on: `0.0.0.0`, or one of its own.
    pub listen: std::net::IpAddr,
    pub client_port: u16,
    /// Port for nodes.
    pub peer_port: u16,
    pub http_port: u16,
}

/// Why files could not be created.
#[derive(Debug, thiserror::Error)]
pub enum ProvisionError {
    #[error("{0} already holds a cluster: choose another directory, or move this one away")]
    Occupied(PathBuf),
    #[error("{0}")]
    Plan(String),
    /// A key file does not hold a key.
    #[error("{}: expected 64 hex digits", .0.display())]
    NotAKey(PathBuf),
    /// A key or certificate could not be made.
    #[error(transparent)]
    Authority(#[from] AuthorityError),
    /// A file could not be written.
    #[error(transparent)]
    File(#[from] files::FileError),
    #[error("no random bytes from the operating system: {0}")]
    Random(String),
}

/// Creates all files of a cluster below `out`. The cluster is hardened, and its administrator keys are the operator certificate's
/// and a recovery key.
pub fn provision(plan: &Plan, out: &Path, now: Micros) -> Result<Cluster, ProvisionError> {
    make(plan, out, now, None, true)
}

/// The same for a development cluster on the loopback address, which is not hardened.
pub fn provision_unhardened(plan: &Plan, out: &Path, now: Micros) -> Result<Cluster, ProvisionError> {
    make(plan, out, now, None, false)
}

/// Like [`provision`], for a cluster that continues another; the caller fills the data directories.
pub fn provision_continuing(
    plan: &Plan,
    out: &Path,
    now: Micros,
    continues: ContinuedFile,
) -> Result<Cluster, ProvisionError> {
    make(plan, out, now, Some(continues), true)
}

pub(crate) fn holds_cluster(out: &Path) -> bool {
    out.join("node-1").exists() || out.join("authority").exists()
}

fn make(
    plan: &Plan,
    out: &Path,
    now: Micros,
    continues: Option<ContinuedFile>,
    is_hardened: bool,
) -> Result<Cluster, ProvisionError> {
    if holds_cluster(out) {
        return Err(ProvisionError::Occupied(out.to_owned()));
    }
    let id = ClusterId::new(random::<16>()?);
    let origin =
        ClusterOrigin::new(&plan.name, &id).map_err(|e| ProvisionError::Plan(format!("name: {e}")))?;
    let log_secret = Zeroizing::new(random::<32>()?);
    let mut secrets = Vec::new();
    let mut members = Vec::new();
    for node in &plan.nodes {
        let secret = NodeSecrets::random()?;
        members.push(secret.member(node, id, &origin)?);
        secrets.push(secret);
    }
    let client = (!plan.open).then(Authority::self_signed_client).transpose()?;
    let authority = Authority::create(&plan.name, now)?;
    let operator = authority.issue_operator(id, now)?;
    let operator_key = hex::encode(operator.public_key()?);
    let recovery = is_hardened.then(Authority::self_signed_client).transpose()?;
    let file = ClusterFile {
        hardening: recovery.as_ref().map(|recovery| HardeningFile {
            operator_key,
            recovery_key: hex::encode(&recovery.public_key),
            signed_writes: true,
        }),
        access: client.as_ref().map(|client| AccessFile { client_key: hex::encode(&client.public_key) }),
        name: plan.name.clone(),
        id: id.to_string(),
        settings: plan.settings.clone(),
        continues,
        nodes: members,
        joined: None,
    };
    let cluster = Cluster::from_file(&file).map_err(|error| ProvisionError::Plan(error.to_string()))?;
    let cluster_toml = toml::to_string(&file).map_err(|e| ProvisionError::Plan(e.to_string()))?;

    // `out` itself may be open to others, as the root of a disk is: each folder in it is closed.
    files::create_private_dir(&out.join("authority"))?;
    authority.save(&out.join("authority"))?;
    let administrators = std::iter::once(&operator).chain(recovery.as_ref().map(|recovery| &recovery.issued));
    write_client_files(&cluster, &authority, administrators, &log_secret, &out.join("client"))?;
    if let Some(client) = &client {
        write_pair(&out.join("client"), CLIENT, &client.issued)?;
    }
    write_identity(out, OPERATOR, &operator)?;
    if let Some(recovery) = &recovery {
        write_identity(out, RECOVERY, &recovery.issued)?;
    }
    for (node, secret) in plan.nodes.iter().zip(&secrets) {
        let folder = out.join(format!("node-{}", node.id));
        files::create_private_dir(&folder)?;
        secret.write(&folder, Some(&log_secret))?;
        write_certificates(&folder, node, id, &authority, now)?;
        files::write_public(&folder.join(CLUSTER_FILE), cluster_toml.as_bytes())?;
        files::write_public(
            &folder.join(CONFIG_FILE),
            config_text(node, &plan.data_dir, false, None)?.as_bytes(),
        )?;
    }
    Ok(cluster)
}

/// The seeds of a node's two keys.
pub struct NodeSecrets {
    cosigner: Zeroizing<[u8; 32]>,
    block: Zeroizing<[u8; 32]>,
}

/// Random bytes from the operating system.
pub fn random<const N: usize>() -> Result<[u8; N], ProvisionError> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).map_err(|error| ProvisionError::Random(error.to_string()))?;
    Ok(bytes)
}

impl NodeSecrets {
    /// Generates new keys.
    pub fn random() -> Result<Self, ProvisionError> {
        Ok(Self { cosigner: Zeroizing::new(random()?), block: Zeroizing::new(random()?) })
    }

    /// The member with these keys as others see it, with the proof that it has them.
    pub(crate) fn member(
        &self,
        node: &NodePlan,
        cluster: ClusterId,
        origin: &ClusterOrigin,
    ) -> Result<MemberFile, ProvisionError> {
        let id = NodeId::new(node.id);
        let cosigner = CosignerKey::from_seed(&origin.node(id), &self.cosigner)
            .map_err(|error| ProvisionError::Plan(error.to_string()))?;
        let block = BlockKey::from_seed(&self.block);
        let public = (*cosigner.verifier().public_key(), *block.public().as_bytes());
        let statement = NodeStatement { cluster, node: id, cosigner: public.0, block: public.1 };
        Ok(MemberFile {
            id: node.id,
            client: address(&node.host, node.client_port),
            peer: address(&node.host, node.peer_port),
            cosigner: cosigner.verifier().to_string(),
            block_key: hex::encode(public.1),
            cosigner_proof: hex::encode(cosigner.possess(&statement)),
            block_proof: hex::encode(block.possess(&statement)),
        })
    }

    /// Writes the secrets of a node into its folder, with the log secret if it is known.
    pub fn write(&self, folder: &Path, log_secret: Option<&[u8; 32]>) -> Result<(), ProvisionError> {
        let keys = folder.join("keys");
        files::create_private_dir(&keys)?;
        let own = [("cosigner.key", &*self.cosigner), ("block.key", &*self.block)];
        for (name, seed) in own.into_iter().chain(log_secret.map(|secret| (LOG_SECRET_FILE, secret))) {
            write_seed(&keys.join(name), seed)?;
        }
        Ok(())
    }
}

/// Where the public key is in the folder of a node whose cosigner key an agent holds.
pub const COSIGNER_PUBLIC_FILE: &str = "keys/cosigner.pub";

/// Name of the file with the log secret, beside the keys.
pub const LOG_SECRET_FILE: &str = "log.secret";

/// Reads 32 secret bytes from a file with 64 hex digits.
///
/// # Errors
/// [`ProvisionError`], also if others can read the file.
pub fn read_seed(path: &Path) -> Result<Zeroizing<[u8; 32]>, ProvisionError> {
    let text = files::read_secret(path)?;
    let mut seed = Zeroizing::new([0; 32]);
    hex::decode_to_slice(text.trim_ascii(), seed.as_mut())
        .map_err(|_| ProvisionError::NotAKey(path.to_owned()))?;
    Ok(seed)
}

/// Writes 32 secret bytes as text.
pub fn write_seed(path: &Path, seed: &[u8; 32]) -> Result<(), ProvisionError> {
    Ok(files::write_secret(path, seed_text(seed).as_bytes())?)
}

/// The contents of the file that [`read_seed`] reads.
pub fn seed_text(seed: &[u8; 32]) -> Zeroizing<String> {
    Zeroizing::new(format!("{}\n", *Zeroizing::new(hex::encode(seed))))
}

impl NodePlan {
    /// Where clients reach it, `host:port`.
    #[must_use]
    pub fn client_address(&self) -> String {
        address(&self.host, self.client_port)
    }

    /// Where other nodes reach it, `host:port`.
    #[must_use]
    pub fn peer_address(&self) -> String {
        address(&self.host, self.peer_port)
    }

    /// The names in its server certificate.
    pub(crate) fn names(&self) -> Vec<String> {
        let local = ["localhost", "127.0.0.1", "::1"].into_iter().filter(|name| *name != self.host);
        std::iter::once(self.host.as_str()).chain(local).map(str::to_owned).collect()
    }
}

fn write_certificates(
    folder: &Path,
    node: &NodePlan,
    cluster: ClusterId,
    authority: &Authority,
    now: Micros,
) -> Result<(), ProvisionError> {
    let tls = folder.join("tls");
    files::create_private_dir(&tls)?;
    files::write_public(&tls.join("authority.crt"), authority.certificate_pem().as_bytes())?;
    let server = authority.issue_server(&node.names(), now)?;
    let peer = authority.issue_peer(PeerIdentity { cluster, node: NodeId::new(node.id) }, now)?;
    write_pair(&tls, "server", &server)?;
    write_pair(&tls, "peer", &peer)
}

/// Name of the folder with an operator's certificate, and of the files in it without their endings.
pub const OPERATOR: &str = "operator";

/// The same for the recovery key of a hardened cluster.
pub const RECOVERY: &str = "recovery";

/// Name of the files with the first client's certificate and key, without their endings. They are in the folder `client`.
pub const CLIENT: &str = "client";

fn write_pair(folder: &Path, name: &str, issued: &Issued) -> Result<(), ProvisionError> {
    files::write_public(&folder.join(format!("{name}.crt")), issued.certificate.as_bytes())?;
    Ok(files::write_secret(&folder.join(format!("{name}.key")), issued.key.as_bytes())?)
}

fn write_identity(out: &Path, name: &str, issued: &Issued) -> Result<(), ProvisionError> {
    let folder = out.join(name);
    files::create_private_dir(&folder)?;
    write_pair(&folder, name, issued)
}

fn write_client_files<'a>(
    cluster: &Cluster,
    authority: &Authority,
    administrators: impl Iterator<Item = &'a Issued>,
    log_secret: &[u8; 32],
    folder: &Path,
) -> Result<(), ProvisionError> {
    files::create_private_dir(folder)?;
    files::write_public(&folder.join("authority.crt"), authority.certificate_pem().as_bytes())?;
    let public_keys = administrators.map(Issued::public_key).collect::<Result<Vec<_>, _>>()?;
    for name in ["default", LedgerName::SYSTEM] {
        let ledger = LedgerName::new(name).map_err(|error| ProvisionError::Plan(error.to_string()))?;
        let log_key = LogKey::derive(log_secret, &cluster.origin.ledger(&ledger));
        let policy = cluster
            .policy(&ledger, log_key.verifier())
            .map_err(|error| ProvisionError::Plan(error.to_string()))?;
        let policy = policy.with_administrators(public_keys.iter().map(|key| credential_id(key)));
        files::write_public(&folder.join(format!("{name}.policy")), policy.to_string().as_bytes())?;
    }
    Ok(())
}

/// The configuration of a node, with paths relative to its folder.
pub fn config_text(
    node: &NodePlan,
    data_dir: &Path,
    plaintext: bool,
    agent: Option<&Path>,
) -> Result<String, ProvisionError> {
    let socket = |port| std::net::SocketAddr::new(node.listen, port);
    let tls = |name: &str| PathBuf::from("tls").join(name);
    let config = NodeConfig {
        node: crate::Identity {
            id: node.id,
            data_dir: data_dir.to_owned(),
            cluster_file: CLUSTER_FILE.into(),
        },
        listen: crate::Listen {
            client: socket(node.client_port),
            peer: socket(node.peer_port),
            http: socket(node.http_port),
            insecure_plaintext: plaintext,
        },
        keys: crate::Keys {
            cosigner: agent.map_or("keys/cosigner.key", |_| COSIGNER_PUBLIC_FILE).into(),
            cosigner_agent: agent.map(Path::to_owned),
            block: "keys/block.key".into(),
            log_secret: "keys/log.secret".into(),
        },
        tls: (!plaintext).then(|| crate::Tls {
            authority: tls("authority.crt"),
            server_certificate: tls("server.crt"),
            server_key: tls("server.key"),
            peer_certificate: tls("peer.crt"),
            peer_key: tls("peer.key"),
        }),
        limits: crate::Limits::default(),
        quota: crate::SharedQuotas::default(),
        storage: crate::Storage::default(),
        snapshot: crate::Snapshot::default(),
        scrub: crate::Scrub::default(),
        witness: Vec::new(),
        console: None,
        raft: crate::Raft::default(),
        log: crate::Log::default(),
        metrics: crate::node::Metrics::default(),
    };
    toml::to_string(&config).map_err(|error| ProvisionError::Plan(error.to_string()))
}

fn address(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan() -> Plan {
        let node = |id: u64| NodePlan {
            id,
            host: "127.0.0.1".to_owned(),
            listen: "127.0.0.1".parse().unwrap(),
            client_port: 7_400,
            peer_port: 7_401,
            http_port: 7_402,
        };
        Plan {
            name: "ledger.example/test".to_owned(),
            nodes: vec![node(1), node(2), node(3)],
            data_dir: "data".into(),
            settings: SettingsFile::default(),
            open: false,
        }
    }

    #[test]
    fn what_is_made_is_what_a_node_loads() {
        let dir = tempfile::tempdir().unwrap();
        let out = dir.path().join("cluster");
        let made = provision(&plan(), &out, Micros::new(1_790_000_000_000_000)).unwrap();
        assert_eq!(made.members.len(), 3);
        for id in 1..=3 {
            let config = NodeConfig::load(&out.join(format!("node-{id}")).join(CONFIG_FILE)).unwrap();
            let cluster = Cluster::load(&config.node.cluster_file).unwrap();
            assert_eq!(cluster.id, made.id);
            assert!(files::read_secret(&config.keys.log_secret).is_ok());
        }
        let policy = std::fs::read_to_string(out.join("client/default.policy")).unwrap();
        assert!(policy.contains("/default+") && policy.contains("/node/3+"), "{policy}");
    }

    #[test]
    fn only_a_hardened_cluster_has_administrator_keys_in_its_file() {
        let dir = tempfile::tempdir().unwrap();
        let plain = dir.path().join("plain");
        provision_unhardened(&plan(), &plain, Micros::new(1)).unwrap();
        assert!(!plain.join(RECOVERY).exists());
        assert!(!std::fs::read_to_string(plain.join("node-1/cluster.toml")).unwrap().contains("hardening"));

        let out = dir.path().join("hardened");
        provision(&plan(), &out, Micros::new(1)).unwrap();
        let mut file = Cluster::load(&out.join("node-2/cluster.toml")).unwrap().founders_file();
        let keys = file.hardening.clone().unwrap();
        assert!(keys.signed_writes);
        for (name, listed) in [(OPERATOR, &keys.operator_key), (RECOVERY, &keys.recovery_key)] {
            files::check_private_dir(&out.join(name)).unwrap();
            let key = std::fs::read_to_string(out.join(format!("{name}/{name}.key"))).unwrap();
            let issued = Issued { certificate: String::new(), key: key.into() };
            assert_eq!(hex::encode(issued.public_key().unwrap()), *listed);
        }
        for recovery_key in ["not hex".to_owned(), "00".to_owned(), keys.operator_key.clone()] {
            file.hardening = Some(HardeningFile { recovery_key, ..keys.clone() });
            let error = Cluster::from_file(&file).unwrap_err().to_string();
            assert!(error.contains("hardening.recovery_key"), "{error}");
        }
    }

    #[test]
    fn a_folder_that_is_there_may_be_the_root_of_a_disk() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("lost+found")).unwrap();
        std::fs::set_permissions(dir.path(), std::os::unix::fs::PermissionsExt::from_mode(0o755)).unwrap();
        provision(&plan(), dir.path(), Micros::new(1)).unwrap();
        for made in ["authority", "operator", "client", "node-1", "node-2", "node-3"] {
            files::check_private_dir(&dir.path().join(made)).unwrap();
        }
    }

    #[test]
    fn a_folder_with_a_cluster_is_never_overwritten() {
        let dir = tempfile::tempdir().unwrap();
        let out = dir.path().join("cluster");
        provision(&plan(), &out, Micros::new(1)).unwrap();
        assert!(matches!(provision(&plan(), &out, Micros::new(1)), Err(ProvisionError::Occupied(_))));
    }

    #[test]
    fn a_bad_name_or_port_names_the_field() {
        let dir = tempfile::tempdir().unwrap();
        let mut bad = plan();
        bad.name = "Not A Name".to_owned();
        let error = provision(&bad, &dir.path().join("a"), Micros::new(1)).unwrap_err().to_string();
        assert!(error.contains("name"), "{error}");
        let mut bad = plan();
        bad.nodes[1].peer_port = 0;
        let error = provision(&bad, &dir.path().join("b"), Micros::new(1)).unwrap_err().to_string();
        assert!(error.contains("peer"), "{error}");
    }
}
