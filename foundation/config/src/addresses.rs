//! Addresses that nodes have moved to while no leader could record them: the file `addresses.toml` beside the cluster file.
//!
//! When all nodes move at once, none finds the others at the recorded addresses. `quorate member move --stopped` writes this
//! file. An entry counts where it is later than the node's record in `_system`. The first leader records it there
//! (`quorate_node::membership`), and from then on the file says nothing new; it may stay.
//!
//! The host names by which a node is reached are found here too.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
};

use quorate_core::{position::NodeId, text};
use quorate_net::{reachable, tls::files};
use rustls_pki_types::{CertificateDer, pem::PemObject};
use serde::{Deserialize, Serialize};
use x509_parser::extensions::GeneralName;

use crate::{NodeConfig, ValidationError};

/// Name of the file.
const FILE: &str = "addresses.toml";

/// Where a node is reached from some time on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NewAddress {
    pub id: u64,
    /// Its address for clients, `host:port`.
    pub client: String,
    /// Its address for other nodes, `host:port`.
    pub peer: String,
    /// When that was decided, microseconds since the Unix epoch.
    pub moved_at: u64,
}

/// The file cannot be read, or written.
#[derive(Debug, thiserror::Error)]
#[error("{path}: {problem}")]
pub struct AddressFileError {
    path: PathBuf,
    problem: String,
}

impl AddressFileError {
    fn new(path: &Path, problem: impl ToString) -> Self {
        Self { path: path.to_owned(), problem: problem.to_string() }
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct AddressFile {
    #[serde(default, rename = "node")]
    nodes: Vec<NewAddress>,
}

/// Reads the file beside this cluster file. If there is none, no node has moved.
pub(super) fn load(cluster_file: &Path) -> Result<BTreeMap<NodeId, NewAddress>, AddressFileError> {
    let path = cluster_file.with_file_name(FILE);
    match fs::read(&path) {
        Ok(bytes) => parse(&bytes).map_err(|problem| AddressFileError::new(&path, problem)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(BTreeMap::new()),
        Err(error) => Err(AddressFileError::new(&path, error)),
    }
}

fn parse(bytes: &[u8]) -> Result<BTreeMap<NodeId, NewAddress>, ValidationError> {
    let text = text::read(bytes).map_err(ValidationError::rule)?;
    let file: AddressFile = toml::from_str(&text).map_err(ValidationError::rule)?;
    let mut nodes = BTreeMap::new();
    for node in file.nodes {
        for (name, address) in [("client", &node.client), ("peer", &node.peer)] {
            check_address(address).map_err(|problem| {
                ValidationError::value(format!("node {}", node.id), format!("{name}: {problem}"))
            })?;
        }
        let id = NodeId::new(node.id);
        if nodes.insert(id, node).is_some() {
            return Err(ValidationError::rule(format!("two entries are about node {id}")));
        }
    }
    Ok(nodes)
}

/// Writes the file beside this cluster file, and gives its path. Nodes that it named before and that do not move now stay in
/// it.
///
/// # Errors
/// [`AddressFileError`] if what is there cannot be read, or nothing can be written.
pub fn write(cluster_file: &Path, moved: &[NewAddress]) -> Result<PathBuf, AddressFileError> {
    let path = cluster_file.with_file_name(FILE);
    let mut nodes = load(cluster_file)?;
    nodes.extend(moved.iter().map(|node| (NodeId::new(node.id), node.clone())));
    let file = AddressFile { nodes: nodes.into_values().collect() };
    let text = toml::to_string(&file).map_err(|error| AddressFileError::new(&path, error))?;
    let written =
        quorate_base::files::replace(&path, text.as_bytes(), quorate_base::files::Readers::Everyone);
    written.map_err(|error| AddressFileError::new(&path, error))?;
    Ok(path)
}

/// Checks that this is `host:port`.
///
/// # Errors
/// That it is not.
pub fn check_address(address: &str) -> Result<(), ValidationError> {
    let port =
        address.rsplit_once(':').filter(|(host, _)| !host.is_empty()).map(|(_, port)| port.parse::<u16>());
    match port {
        Some(Ok(1..)) => Ok(()),
        _ => Err(ValidationError::Address(address.to_owned())),
    }
}

/// Where this machine reaches the node's client port, by a name in its certificate.
#[must_use]
pub fn client_address(config: &NodeConfig) -> String {
    let address = reachable(config.listen.client);
    let tls = config.tls.as_ref().filter(|_| !config.listen.insecure_plaintext);
    let name = tls.and_then(|tls| hosts(&tls.server_certificate)?.into_iter().next());
    match name {
        Some(name) if name.contains(':') => format!("[{name}]:{}", address.port()),
        Some(name) => format!("{name}:{}", address.port()),
        None => address.to_string(),
    }
}

/// The DNS names and addresses in a certificate; `None` if there are none, or it cannot be read.
pub(crate) fn hosts(path: &Path) -> Option<Vec<String>> {
    let pem = files::read_public(path).ok()?;
    let der = CertificateDer::from_pem_slice(&pem).ok()?;
    let (_, parsed) = x509_parser::parse_x509_certificate(&der).ok()?;
    let names = parsed.subject_alternative_name().ok()??;
    let host = |name: &GeneralName<'_>| match name {
        GeneralName::DNSName(name) => Some((*name).to_owned()),
        GeneralName::IPAddress(bytes) => address(bytes),
        _ => None,
    };
    let hosts: Vec<String> = names.value.general_names.iter().filter_map(host).collect();
    (!hosts.is_empty()).then_some(hosts)
}

fn address(bytes: &[u8]) -> Option<String> {
    if let Ok(four) = <[u8; 4]>::try_from(bytes) {
        return Some(std::net::Ipv4Addr::from(four).to_string());
    }
    <[u8; 16]>::try_from(bytes).ok().map(|sixteen| std::net::Ipv6Addr::from(sixteen).to_string())
}

/// The host of `host:port`.
pub(crate) fn host(address: &str) -> &str {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    host.trim_start_matches('[').trim_end_matches(']')
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(id: u64, moved_at: u64) -> NewAddress {
        NewAddress { id, client: format!("n{id}:{moved_at}"), peer: "[::1]:7401".to_owned(), moved_at }
    }

    #[test]
    fn the_newest_address_of_each_node_is_kept() {
        let dir = tempfile::tempdir().unwrap();
        let cluster = dir.path().join("cluster.toml");
        assert!(load(&cluster).unwrap().is_empty());
        write(&cluster, &[node(1, 7), node(2, 7)]).unwrap();
        write(&cluster, &[node(2, 9)]).unwrap();
        assert_eq!(load(&cluster).unwrap().into_values().collect::<Vec<_>>(), [node(1, 7), node(2, 9)]);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[test]
    fn a_mistake_is_named() {
        let entry = "[[node]]\nid = 1\nclient = \"a:1\"\npeer = \"b:2\"\nmoved_at = 5\n";
        assert!(parse(format!("{entry}{entry}").as_bytes()).unwrap_err().to_string().contains("node 1"));
        let wrong = entry.replace("b:2", "b");
        assert!(parse(wrong.as_bytes()).unwrap_err().to_string().contains("node 1: peer"), "{wrong}");
    }
}
