//! A client that is configured from the files of a node, for tools that run on the node's machine.

use std::fs;
use std::time::Duration;

use quorate_client::files::FileError;
use quorate_client::{Client, ClientBuilder};
use quorate_config::{NodeConfig, Tls, ValidationError, client_address, cluster::Cluster};
use quorate_core::failure::{Diagnose, Diagnosis, Kind};
use quorate_core::key::{LogKey, VerifierKey};
use quorate_core::name::LedgerName;
use quorate_core::text::restore;
use quorate_net::tls::files;
use zeroize::Zeroizing;

/// Why the files of a node yield no client.
#[derive(Debug, thiserror::Error)]
pub enum NodeClientError {
    #[error(transparent)]
    UnreadableSecret(#[from] files::FileError),
    #[error(transparent)]
    MalformedSecret(#[from] hex::FromHexError),
    #[error(transparent)]
    UnreadableAuthority(#[from] FileError),
    #[error(transparent)]
    Policy(#[from] ValidationError),
    #[error(transparent)]
    Client(#[from] quorate_client::Error),
}

impl Diagnose for NodeClientError {
    fn diagnose(&self) -> Diagnosis<'_> {
        match self {
            Self::Client(error) => error.diagnose(),
            Self::UnreadableAuthority(error) => error.diagnose(),
            Self::UnreadableSecret(_) | Self::MalformedSecret(_) | Self::Policy(_) => {
                Kind::Failed.diagnosis()
            }
        }
    }
}

/// A client of a node's own cluster, set up from the files of the node instead of settings.
pub fn client_of_node(
    config: &NodeConfig,
    cluster: &Cluster,
    ledger: &LedgerName,
    log_key: &VerifierKey,
    timeout: Duration,
) -> Result<Client, NodeClientError> {
    Ok(builder_of_node(config, cluster, ledger, log_key)?.timeout(timeout).build()?)
}

/// The public key of a ledger's log, from the secret that every node has.
pub fn log_key_of_node(
    config: &NodeConfig,
    cluster: &Cluster,
    ledger: &LedgerName,
) -> Result<VerifierKey, NodeClientError> {
    let text = files::read_secret(&config.keys.log_secret)?;
    let mut secret = Zeroizing::new([0; 32]);
    hex::decode_to_slice(text.trim_ascii(), secret.as_mut())?;
    Ok(LogKey::derive(&secret, &cluster.origin.ledger(ledger)).verifier().clone())
}

/// What [`client_of_node`] is built from. It shows the node's certificate.
pub fn builder_of_node(
    config: &NodeConfig,
    cluster: &Cluster,
    ledger: &LedgerName,
    log_key: &VerifierKey,
) -> Result<ClientBuilder, NodeClientError> {
    let tls = config.tls.as_ref().filter(|_| !config.listen.insecure_plaintext);
    let scheme = if tls.is_some() { "https" } else { "http" };
    let others = cluster.members.values().filter(|member| member.id.get() != config.node.id);
    let others = others.map(|member| member.client.clone());
    // This node knows the others, who may have taken the founders' places, or moved.
    let own = std::iter::once(client_address(config));
    // A cluster file keeps naming the initial members, however far the cluster has shrunk.
    let builder = Client::builder()
        .accept_weaker_sets()
        .endpoints(own.chain(others).map(|address| format!("{scheme}://{address}")))
        .policy(cluster.policy(ledger, log_key)?);
    Ok(match tls {
        Some(tls) => {
            let authority =
                fs::read(&tls.authority).map_err(FileError::io("read certificate", &tls.authority))?;
            let builder = builder.ca_pem(authority).reload_ca_from(&tls.authority);
            // Without it, a closed cluster says nothing; what is wrong with the files is told by others.
            match own_certificate(tls) {
                Some((certificate, key)) => builder
                    .identity_pem(certificate, key)
                    .reload_identity_from(&tls.peer_certificate, &tls.peer_key),
                None => builder,
            }
        }
        None => builder.plaintext(),
    })
}

/// The certificate by which other nodes know this one, unless it cannot be read or has expired: nodes end the connection then.
fn own_certificate(tls: &Tls) -> Option<(Vec<u8>, Vec<u8>)> {
    let read = |path| fs::read(path).ok().map(|file| restore(&file));
    let (certificate, key) = (read(&tls.peer_certificate)?, read(&tls.peer_key)?);
    let (_, pem) = x509_parser::pem::parse_x509_pem(&certificate).ok()?;
    let is_valid = pem.parse_x509().ok()?.validity().is_valid();
    is_valid.then_some((certificate, key))
}
