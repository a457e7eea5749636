//! Checks whether files that exist are those that a repeated set-up step would create.
//!
//! Contract: nothing is written. Files that are incomplete or cannot be read are a mismatch, and never count as absent.

use std::path::{Path, PathBuf};

use quorate_core::position::{Micros, NodeId};
use quorate_net::tls::{
    Authority, Credentials, Roots, ServerTls, TlsError,
    files::{self, FileError},
    operator_of,
};
use rustls_pki_types::{CertificateDer, pem::PemObject};

use crate::{
    ConfigError, NodeConfig,
    cluster::{Cluster, ClusterError},
    provision::{CLUSTER_FILE, CONFIG_FILE, NodePlan, Plan, holds_cluster},
    renew::{OPERATOR_CERTIFICATE, OPERATOR_KEY, Renewed},
};

/// How the files differ from those that were asked for.
#[derive(Debug, thiserror::Error)]
pub enum Mismatch {
    #[error("its name is {0}")]
    Name(String),
    #[error("its nodes are {0}")]
    Nodes(String),
    #[error("it was created with access control {}", if *.open { "disabled" } else { "enabled" })]
    Access { open: bool },
    #[error("{} has another {setting}", config.display())]
    Setting { config: PathBuf, setting: &'static str },
    #[error("{} belongs to another cluster", .0.display())]
    OtherCluster(PathBuf),
    #[error("{} is missing", .0.display())]
    Missing(PathBuf),
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Tls(#[from] TlsError),
}

/// Returns the cluster in `out` if it was created from this plan, or `None` if `out` holds no cluster.
///
/// The directories of the authority, the operator and the recovery key may be missing, because they belong in safer places.
///
/// # Errors
/// [`Mismatch`].
pub fn cluster(plan: &Plan, out: &Path) -> Result<Option<Cluster>, Mismatch> {
    let Some(first) = plan.nodes.first().filter(|_| holds_cluster(out)) else { return Ok(None) };
    let directory = |node: &NodePlan| out.join(format!("node-{}", node.id));
    let cluster = Cluster::load(&directory(first).join(CLUSTER_FILE))?;
    if cluster.origin.name() != plan.name {
        return Err(Mismatch::Name(cluster.origin.name().to_owned()));
    }
    let is_member = |node: &NodePlan| {
        let member = cluster.members.get(&NodeId::new(node.id));
        member.is_some_and(|it| it.client == node.client_address() && it.peer == node.peer_address())
    };
    let is_planned = |id: &NodeId| plan.nodes.iter().any(|node| NodeId::new(node.id) == *id);
    if !plan.nodes.iter().all(is_member) || !cluster.members.keys().all(is_planned) {
        let members =
            cluster.members.values().map(|it| format!("{} at {} and {}", it.id, it.client, it.peer));
        return Err(Mismatch::Nodes(members.collect::<Vec<_>>().join(", ")));
    }
    if cluster.first_client.is_none() != plan.open {
        return Err(Mismatch::Access { open: !plan.open });
    }
    for node in &plan.nodes {
        check_node(&cluster, node, &plan.data_dir, &directory(node))?;
    }
    for name in ["authority.crt", "default.policy", "_system.policy"] {
        require(&out.join("client").join(name))?;
    }
    Ok(Some(cluster))
}

/// A node's configuration is written last, so this also detects an interrupted run.
fn check_node(cluster: &Cluster, node: &NodePlan, data_dir: &Path, directory: &Path) -> Result<(), Mismatch> {
    let path = directory.join(CONFIG_FILE);
    let config = NodeConfig::load(&path)?;
    if Cluster::load(&config.node.cluster_file)?.id != cluster.id {
        return Err(Mismatch::OtherCluster(config.node.cluster_file));
    }
    for (setting, is_planned) in [
        ("node.id", config.node.id == node.id),
        ("node.data_dir", config.node.data_dir == directory.join(data_dir)),
        ("listen.client", config.listen.client == (node.listen, node.client_port).into()),
        ("listen.peer", config.listen.peer == (node.listen, node.peer_port).into()),
        ("listen.http", config.listen.http == (node.listen, node.http_port).into()),
    ] {
        if !is_planned {
            return Err(Mismatch::Setting { config: path, setting });
        }
    }
    let secrets = [&config.keys.cosigner, &config.keys.block, &config.keys.log_secret];
    let tls_keys = config.tls.iter().flat_map(|tls| [&tls.server_key, &tls.peer_key]);
    secrets.into_iter().chain(tls_keys).try_for_each(|file| require(file))
}

fn require(file: &Path) -> Result<(), Mismatch> {
    if file.is_file() { Ok(()) } else { Err(Mismatch::Missing(file.to_owned())) }
}

/// Returns the operator certificate in `out` if this authority issued it for this cluster and it is valid at `now`, or `None` if
/// `out` holds neither a certificate nor a key. Only the cluster knows whether it was revoked.
///
/// # Errors
/// [`Mismatch`].
pub fn operator(
    authority: &Authority,
    cluster_file: &Path,
    out: &Path,
    now: Micros,
) -> Result<Option<Renewed>, Mismatch> {
    let file = out.join(OPERATOR_CERTIFICATE);
    let key = out.join(OPERATOR_KEY);
    if !file.exists() && !key.exists() {
        return Ok(None);
    }
    let credentials = Credentials::load(&file, &key)?;
    // This fails unless the key belongs to the certificate.
    ServerTls::new(&credentials)?;
    credentials.check_for_node(&Roots::from_pem(authority.certificate_pem())?, now)?;
    let certificate = CertificateDer::from_pem_slice(&files::read_public(&file)?).ok();
    if certificate.and_then(|der| operator_of(&der)) != Some(Cluster::load(cluster_file)?.id) {
        return Err(Mismatch::OtherCluster(file));
    }
    Ok(Some(Renewed {
        node: None,
        certificate: "operator",
        file,
        renewed: false,
        ends: credentials.expires_at(),
    }))
}
