//! What a new machine does with an invitation.
//!
//! Contract: it makes its own signing keys, which never leave it, and its data directory; it registers with
//! the cluster, which uses up the invitation; and it stores the log secret that it gets in return. Then it is
//! a node like any other, to be started with `quorate server`.
//!
//! *If we crash* before the folder has its final name, nothing has happened; after that, the same command
//! continues with the same keys and the same data directory, which the cluster recognises. A refused node
//! leaves no folder behind, unless an earlier run may have registered it.

use std::{
    fs,
    path::{Path, PathBuf},
};

use prost::Message;
use quorate_base::files::{Draft, Readers};
use quorate_config::provision::{
    CLUSTER_FILE, CONFIG_FILE, COSIGNER_PUBLIC_FILE, LOG_SECRET_FILE, NodeSecrets, ProvisionError,
    config_text, random, read_seed, seed_text, write_seed,
};
use quorate_core::failure::{Diagnose, Diagnosis, Kind};
use quorate_core::{
    block::BlockKey,
    key::{CosignerKey, KeyError, SignatureType, VerifierKey},
    name::ClusterId,
    position::{Micros, NodeId},
    system::{hardening::InvitationKey, possession::NodeStatement},
};
use quorate_ledger::registry::{NodeRecord, NodeState};
use zeroize::Zeroizing;

use crate::{
    agent::{AgentError, AgentKey, PublicKey, PublicKeyError},
    clock::Clock,
    config::{
        ConfigError, Keys, NodeConfig,
        cluster::Cluster,
        invitation::{Invitation, InvitationError},
    },
    lifecycle::{RunError, prepare_directory},
    peer::Peers,
    tls::{Credentials, PeerIdentity, PeerSecurity, PeerTls, Roots, TlsError, files},
};

mod registration;

/// Marks a folder whose node may not be registered yet.
const MARKER: &str = "joining";

/// Why a node has not joined.
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    #[error(transparent)]
    Invitation(#[from] InvitationError),
    #[error(
        "the invitation for node {node} has ended, by the clock of this machine: ask for a new one, or correct the clock"
    )]
    Ended { node: u64 },
    #[error("{} exists and was not created with this invitation: nothing was written; choose another directory", .0.display())]
    Occupied(PathBuf),
    #[error("the cluster refused this node: {0}")]
    Refused(String),
    #[error(
        "no leader responded within {timeout:?}: {0}; the directory is kept, and the same command resumes from here",
        timeout = registration::TIMEOUT
    )]
    Silent(String),
    #[error(
        "{} was begun with another cosigner key or agent, which may be registered: give the same options as the first time",
        .0.display()
    )]
    OtherKey(PathBuf),
    #[error(transparent)]
    Agent(#[from] AgentError),
    #[error(transparent)]
    PublicKey(#[from] PublicKeyError),
    #[error(transparent)]
    Key(#[from] KeyError),
    /// Files that could not be made.
    #[error(transparent)]
    Provision(#[from] ProvisionError),
    /// Files that could not be read.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// Certificates.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The data directory.
    #[error(transparent)]
    Node(Box<RunError>),
    #[error(transparent)]
    File(#[from] files::FileError),
}

impl Diagnose for JoinError {
    fn diagnose(&self) -> Diagnosis<'_> {
        match self {
            Self::Silent(_) => Kind::Failed.advise("`quorate status` shows which nodes respond; check that their peer ports can be reached from here"),
            Self::Ended { .. } | Self::Refused(_) | Self::Invitation(_) => Kind::Invalid.advise("ask an operator for a new invitation (`quorate member invite`)"),
            _ => Kind::Invalid.advise("the cluster was not changed"),
        }
    }
}

/// A registered node.
#[derive(Debug, Clone)]
pub struct JoinedNode {
    pub id: NodeId,
    /// The path of its configuration.
    pub config: PathBuf,
}

/// Creates the node of an invitation in `dir`, and registers it. `says` is called with what it waits for.
/// With `agent`, that is its cosigner key.
///
/// # Errors
/// [`JoinError`].
pub async fn join(
    invitation: &Invitation,
    dir: &Path,
    data_dir: &Path,
    mut agent: Option<AgentKey>,
    clock: &Clock,
    says: impl Fn(&str),
) -> Result<JoinedNode, JoinError> {
    let cluster = invitation.cluster()?;
    let resumed = is_ours(dir, invitation, cluster.id)?;
    if !resumed {
        if clock.now() > Micros::new(invitation.expires_at) {
            return Err(JoinError::Ended { node: invitation.node_id });
        }
        if let Some(agent) = &mut agent {
            // Before a wrong key or socket is written anywhere.
            agent.sign(AgentKey::TRIAL).await?;
        }
        make(invitation, &cluster, dir, data_dir, agent.as_ref())?;
    } else if let Some(agent) = &agent {
        let keys = NodeConfig::load(&dir.join(CONFIG_FILE))?.keys;
        if keys.cosigner_agent.as_deref() != Some(agent.socket())
            || PublicKey::load(&keys.cosigner)? != agent.public()
        {
            return Err(JoinError::OtherKey(dir.to_owned()));
        }
    }
    let registered = register(invitation, &cluster, dir, clock, says).await;
    if let Err(JoinError::Refused(_)) = &registered
        && !resumed
        && let Err(error) = fs::remove_dir_all(dir)
    {
        tracing::warn!(dir = %dir.display(), %error, "the folder of the refused node could not be removed");
    }
    registered
}

/// Whether `dir` was made with this invitation; an error if something else is there.
fn is_ours(dir: &Path, invitation: &Invitation, cluster: ClusterId) -> Result<bool, JoinError> {
    let marker = dir.join(MARKER);
    if marker.exists() {
        let found = files::read_public(&marker)?;
        let ours = found == mark(invitation, cluster).as_bytes();
        return if ours { Ok(true) } else { Err(JoinError::Occupied(dir.to_owned())) };
    }
    let found = match dir.read_dir() {
        Ok(mut entries) => entries.next().is_some(),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => false,
        Err(error) => return Err(io("read", dir, error)),
    };
    if found { Err(JoinError::Occupied(dir.to_owned())) } else { Ok(false) }
}

fn mark(invitation: &Invitation, cluster: ClusterId) -> String {
    format!("node {} of cluster {cluster}\n", invitation.node_id)
}

/// Creates the folder under another name, and renames it when it is complete.
fn make(
    invitation: &Invitation,
    cluster: &Cluster,
    dir: &Path,
    data_dir: &Path,
    agent: Option<&AgentKey>,
) -> Result<(), JoinError> {
    let making = beside(dir);
    if making.join(MARKER).exists() {
        // Left over from an interrupted run, which registered nothing with it.
        fs::remove_dir_all(&making).map_err(|source| io("remove", &making, source))?;
    }
    files::create_private_dir(&making)?;
    files::write_public(&making.join(MARKER), mark(invitation, cluster.id).as_bytes())?;
    let plan = invitation.plan();
    match agent {
        None => NodeSecrets::random()?.write(&making, None)?,
        Some(agent) => {
            files::create_private_dir(&making.join("keys"))?;
            write_seed(&making.join("keys/block.key"), &Zeroizing::new(random()?))?;
            files::write_public(
                &making.join(COSIGNER_PUBLIC_FILE),
                format!("{}\n", agent.public()).as_bytes(),
            )?;
        }
    }
    if let Some(certificates) = invitation.certificates() {
        let tls = making.join("tls");
        files::create_private_dir(&tls)?;
        for (name, text) in [
            ("authority.crt", &certificates.authority),
            ("server.crt", &certificates.server_certificate),
            ("peer.crt", &certificates.peer_certificate),
        ] {
            files::write_public(&tls.join(name), text.as_bytes())?;
        }
        for (name, text) in [("server.key", &certificates.server_key), ("peer.key", &certificates.peer_key)] {
            files::write_secret(&tls.join(name), text.as_bytes())?;
        }
    }
    let file =
        toml::to_string(&invitation.file()?).map_err(|error| ProvisionError::Plan(error.to_string()))?;
    files::write_public(&making.join(CLUSTER_FILE), file.as_bytes())?;
    let config =
        config_text(&plan, data_dir, invitation.certificates().is_none(), agent.map(AgentKey::socket))?;
    files::write_public(&making.join(CONFIG_FILE), config.as_bytes())?;
    quorate_base::files::rename(&making, dir).map_err(|source| io("name", dir, source))
}

/// The name of the folder until it is complete.
fn beside(dir: &Path) -> PathBuf {
    let mut name = dir.file_name().unwrap_or_default().to_owned();
    name.push(".joining");
    dir.with_file_name(name)
}

fn io(action: &'static str, path: &Path, source: std::io::Error) -> JoinError {
    files::FileError::Io { action, path: path.to_owned(), source }.into()
}

async fn register(
    invitation: &Invitation,
    cluster: &Cluster,
    dir: &Path,
    clock: &Clock,
    says: impl Fn(&str),
) -> Result<JoinedNode, JoinError> {
    let path = dir.join(CONFIG_FILE);
    let config = NodeConfig::load(&path)?;
    let directory_id = prepare_directory(&config).await.map_err(|error| JoinError::Node(Box::new(error)))?;
    let (id, plan) = (NodeId::new(invitation.node_id), invitation.plan());
    let block = BlockKey::from_seed(&*read_seed(&config.keys.block)?);
    let statement = |cosigner| NodeStatement {
        cluster: cluster.id,
        node: id,
        cosigner,
        block: *block.public().as_bytes(),
    };
    let (vkey, cosigner_proof) = possess(&config.keys, &cluster.origin.node(id), statement).await?;
    let record = NodeRecord {
        node_id: invitation.node_id,
        vkey: vkey.to_string(),
        block_public_key: block.public().as_bytes().to_vec().into(),
        client_address: plan.client_address(),
        peer_address: plan.peer_address(),
        state: NodeState::Joining.into(),
        cosigner_proof: cosigner_proof.to_vec().into(),
        block_proof: block.possess(&statement(*vkey.public_key())).to_vec().into(),
        invitation_secret: invitation.secret()?.to_vec().into(),
        life: directory_id.to_bytes(),
        removed_in_epoch: 0,
        moved_at: 0,
        approval: Default::default(),
    };
    let record =
        if invitation.hardened { InvitationKey::new(&invitation.secret()?).sign(record) } else { record };
    let own = PeerIdentity { cluster: cluster.id, node: id };
    let peers = Peers::new(own, security(&config, own, clock)?, config.limits.message_bytes);
    let decision =
        registration::ask(&peers, cluster.peers(), record.encode_to_vec().into(), clock, says).await;
    let secret = decision.map_err(JoinError::Silent)?.map_err(JoinError::Refused)?;
    let file = config.keys.log_secret.parent().unwrap_or(dir).join(LOG_SECRET_FILE);
    keep(&file, &secret)?;
    fs::remove_file(dir.join(MARKER)).map_err(|source| io("remove", &dir.join(MARKER), source))?;
    Ok(JoinedNode { id: own.node, config: path })
}

/// The cosigner key under this name, and its signature of the statement about it.
async fn possess(
    keys: &Keys,
    name: &str,
    statement: impl Fn([u8; 32]) -> NodeStatement,
) -> Result<(VerifierKey, [u8; 64]), JoinError> {
    let Some(socket) = &keys.cosigner_agent else {
        let key = CosignerKey::from_seed(name, &*read_seed(&keys.cosigner)?)?;
        return Ok((key.verifier().clone(), key.possess(&statement(*key.verifier().public_key()))));
    };
    let public = PublicKey::load(&keys.cosigner)?;
    let proof = AgentKey::new(socket, public).sign(&statement(public.0).bytes()).await?;
    Ok((VerifierKey::new(name, SignatureType::Cosignature, &public.0)?, proof))
}

/// Stores the log secret. If we crash here there is none under its final name, and the same command asks for
/// it again.
fn keep(file: &Path, secret: &[u8; 32]) -> Result<(), JoinError> {
    if file.exists() {
        return Ok(());
    }
    // A fixed name, so that the next run removes what an interrupted one has left.
    Draft::at(&file.with_extension("joining"), file, Readers::Owner)
        .and_then(|draft| draft.with(seed_text(secret).as_bytes())?.replace())
        .map_err(|source| io("write", file, source))
}

fn security(config: &NodeConfig, own: PeerIdentity, clock: &Clock) -> Result<PeerSecurity, JoinError> {
    let Some(tls) = &config.tls else {
        return Ok(PeerSecurity::Plaintext);
    };
    let credentials = Credentials::load(&tls.peer_certificate, &tls.peer_key)?;
    let roots = Roots::load(&tls.authority)?;
    Ok(PeerSecurity::Tls(PeerTls::new(own, credentials, roots, clock.now())?))
}
