//! Renews the certificates in the folder of a node or an operator, with the cluster's authority.
//!
//! Contract: a renewed certificate has the same names unless others are given, and a new key and validity. Each file is
//! replaced as a whole, the key first. **If we crash** between key and certificate, they do not belong together: a
//! running node keeps using the old ones and logs that, a starting node refuses to start, and running this again
//! repairs it. The folder of a node that does not trust this authority is not changed.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use quorate_base::files::{Draft, Readers};
use quorate_base::time::rfc3339_secs;
use quorate_core::position::{Micros, NodeId};
use quorate_core::report::optional_text;
use quorate_net::tls::{
    Authority, AuthorityError, Credentials, Issued, PeerIdentity, ServerTls, TlsError,
    files::{self, FileError},
    operator_of,
};
use rustls_pki_types::{CertificateDer, pem::PemObject};
use serde::{Serialize, Serializer};

use crate::{
    ConfigError, NodeConfig, Tls,
    addresses::{host, hosts},
    cluster::{Cluster, ClusterError},
    provision::CONFIG_FILE,
};

/// Names of the files in an operator's folder.
pub const OPERATOR_CERTIFICATE: &str = "operator.crt";
pub const OPERATOR_KEY: &str = "operator.key";

/// Where a renewal keeps the operator's previous certificate and key. A hardened cluster lists that key, not the new one.
pub const PREVIOUS_CERTIFICATE: &str = "previous.crt";
pub const PREVIOUS_KEY: &str = "previous.key";

/// A certificate that was renewed, or did not need it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Renewed {
    /// `None` for an operator's.
    #[serde(serialize_with = "optional_text")]
    pub node: Option<NodeId>,
    /// `server`, `peer` or `operator`.
    pub certificate: &'static str,
    #[serde(serialize_with = "path")]
    pub file: PathBuf,
    pub renewed: bool,
    /// When it expires.
    #[serde(serialize_with = "seconds")]
    pub ends: Option<Micros>,
}

fn path<S: Serializer>(path: &Path, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(&path.display())
}

fn seconds<S: Serializer>(time: &Option<Micros>, serializer: S) -> Result<S::Ok, S::Error> {
    time.map(|time| rfc3339_secs(time.as_secs())).serialize(serializer)
}

/// Why a certificate was not renewed. Those renewed before it are complete.
#[derive(Debug, thiserror::Error)]
pub enum RenewError {
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    #[error("{}: this node has no [tls]: there is nothing to renew", .0.display())]
    NoTls(PathBuf),
    #[error(
        "{} does not hold the certificate of this authority: its nodes would refuse what it issues; to change the \
         authority, put both certificates into that file on every node first",
        .0.display()
    )]
    OtherAuthority(PathBuf),
    #[error(
        "node.id is {id}, and the cluster file beside it is another node's: copy quorate.toml, cluster.toml and tls/ \
         from the same machine"
    )]
    OtherNode { id: u64 },
    #[error(
        "the names in {} cannot be read, and the cluster file has no address of a node that joined later: give the \
         node's host name with --host",
        .0.display()
    )]
    NoNames(PathBuf),
    #[error(
        "{} is not an operator certificate, or cannot be read: `quorate certificates operator` issues a new one",
        .0.display()
    )]
    NotAnOperator(PathBuf),
    #[error(transparent)]
    Authority(#[from] AuthorityError),
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error("cannot replace {}: {source}", path.display())]
    Replace { path: PathBuf, source: std::io::Error },
}

/// Issues a new operator certificate, and writes it with its key to the directory `out`.
///
/// # Errors
/// [`RenewError`].
pub fn issue_operator(
    authority: &Authority,
    cluster_file: &Path,
    out: &Path,
    now: Micros,
) -> Result<Renewed, RenewError> {
    let cluster = Cluster::load(cluster_file)?;
    let issued = authority.issue_operator(cluster.id, now)?;
    let (file, key) = (out.join(OPERATOR_CERTIFICATE), out.join(OPERATOR_KEY));
    files::create_private_dir(out)?;
    files::write_secret(&key, issued.key.as_bytes())?;
    files::write_public(&file, issued.certificate.as_bytes())?;
    let ends = Credentials::load(&file, &key)?.expires_at();
    Ok(Renewed { node: None, certificate: "operator", file, renewed: true, ends })
}

/// Which certificates are renewed, and by whom.
#[derive(Debug)]
pub struct Renewal<'a> {
    pub authority: &'a Authority,
    /// Those that expire within this time, or cannot be used.
    pub within: Duration,
    /// Host names of the node, if its server certificate is to have others than before.
    pub hosts: &'a [String],
    pub now: Micros,
}

impl Renewal<'_> {
    /// Renews the certificates of the node or the operator whose folder this is.
    ///
    /// # Errors
    /// [`RenewError`].
    pub fn directory(&self, folder: &Path) -> Result<Vec<Renewed>, RenewError> {
        let config = if folder.is_dir() { folder.join(CONFIG_FILE) } else { folder.to_owned() };
        if !config.exists() && folder.join(OPERATOR_CERTIFICATE).exists() {
            return self.operator(folder).map(|renewed| vec![renewed]);
        }
        self.node(&config)
    }

    /// Renews the certificates of the node with this configuration.
    ///
    /// # Errors
    /// [`RenewError`].
    pub fn node(&self, config: &Path) -> Result<Vec<Renewed>, RenewError> {
        let loaded = NodeConfig::load(config)?;
        let tls = loaded.tls.as_ref().ok_or_else(|| RenewError::NoTls(config.to_owned()))?;
        let cluster = Cluster::load(&loaded.node.cluster_file)?;
        let node = NodeId::new(loaded.node.id);
        let is_own = match &cluster.joined {
            Some(joined) => joined.id == node,
            None => cluster.members.contains_key(&node),
        };
        if !is_own {
            return Err(RenewError::OtherNode { id: loaded.node.id });
        }
        if !trusts(tls, self.authority)? {
            return Err(RenewError::OtherAuthority(tls.authority.clone()));
        }
        let server = self.server(tls, &cluster, node)?;
        let peer =
            Files { node: Some(node), certificate: "peer", at: &tls.peer_certificate, key: &tls.peer_key };
        let own = PeerIdentity { cluster: cluster.id, node };
        let peer = peer.renew(self.limit(), || Ok(self.authority.issue_peer(own, self.now)?))?;
        Ok(vec![server, peer])
    }

    fn server(&self, tls: &Tls, cluster: &Cluster, node: NodeId) -> Result<Renewed, RenewError> {
        let at = &tls.server_certificate;
        let present = hosts(at);
        let founder = cluster.members.get(&node).map(|member| host(&member.client).to_owned());
        let wanted = match self.hosts {
            [] => present.clone().or_else(|| founder.map(|host| with_local(&[host]))),
            given => Some(with_local(given)),
        };
        let files = Files { node: Some(node), certificate: "server", at, key: &tls.server_key };
        // A certificate with other names is of no use, however long it is valid.
        let limit = if present == wanted { self.limit() } else { u64::MAX };
        files.renew(limit, || {
            let names = wanted.ok_or_else(|| RenewError::NoNames(at.clone()))?;
            Ok(self.authority.issue_server(&names, self.now)?)
        })
    }

    /// Renews the operator's certificate in this folder.
    ///
    /// # Errors
    /// [`RenewError`].
    pub fn operator(&self, folder: &Path) -> Result<Renewed, RenewError> {
        let (at, key) = (folder.join(OPERATOR_CERTIFICATE), folder.join(OPERATOR_KEY));
        let pem = files::read_public(&at)?;
        let der = CertificateDer::from_pem_slice(&pem).ok();
        let cluster =
            der.and_then(|der| operator_of(&der)).ok_or_else(|| RenewError::NotAnOperator(at.clone()))?;
        let files = Files { node: None, certificate: "operator", at: &at, key: &key };
        files.renew(self.limit(), || {
            // After a crash, the pair may be mismatched, and must not replace the copy.
            if files.usable_until().is_some() {
                let secret = files::read_secret(&key)?;
                set_previous_aside(folder)?;
                replace(&folder.join(PREVIOUS_KEY), &secret, Readers::Owner)?;
                replace(&folder.join(PREVIOUS_CERTIFICATE), &pem, Readers::Everyone)?;
            }
            Ok(self.authority.issue_operator(cluster, self.now)?)
        })
    }

    /// What expires before this time is renewed, seconds.
    fn limit(&self) -> u64 {
        self.now.as_secs().saturating_add(self.within.as_secs())
    }
}

struct Files<'f> {
    node: Option<NodeId>,
    certificate: &'static str,
    at: &'f Path,
    key: &'f Path,
}

impl Files<'_> {
    /// Replaces them if the certificate expires before `limit` (seconds), or cannot be used.
    fn renew(
        &self,
        limit: u64,
        issue: impl FnOnce() -> Result<Issued, RenewError>,
    ) -> Result<Renewed, RenewError> {
        let mut renewed = Renewed {
            node: self.node,
            certificate: self.certificate,
            file: self.at.to_owned(),
            renewed: false,
            ends: self.usable_until(),
        };
        if renewed.ends.is_some_and(|ends| ends.as_secs() >= limit) {
            return Ok(renewed);
        }
        let issued = issue()?;
        replace(self.key, issued.key.as_bytes(), Readers::Owner)?;
        replace(self.at, issued.certificate.as_bytes(), Readers::Everyone)?;
        (renewed.renewed, renewed.ends) = (true, self.usable_until());
        Ok(renewed)
    }

    /// When the certificate in the files expires; `None` if it cannot be used as it is.
    fn usable_until(&self) -> Option<Micros> {
        let credentials = Credentials::load(self.at, self.key).ok()?;
        ServerTls::new(&credentials).ok()?;
        credentials.expires_at()
    }
}

/// Renames the pair that an earlier renewal kept to `previous-N`, because it may still be the only listed one.
fn set_previous_aside(folder: &Path) -> Result<(), RenewError> {
    let mut stems = (1..u32::MAX).map(|number| folder.join(format!("previous-{number}")));
    // The key moves last, so an interrupted run continues with the same number.
    let stem = stems.find(|stem| !stem.with_extension("key").exists()).unwrap_or_default();
    for (name, extension) in [(PREVIOUS_CERTIFICATE, "crt"), (PREVIOUS_KEY, "key")] {
        let path = folder.join(name);
        if path.exists() {
            quorate_base::files::rename(&path, &stem.with_extension(extension))
                .map_err(|source| RenewError::Replace { path, source })?;
        }
    }
    Ok(())
}

fn replace(path: &Path, bytes: &[u8], readers: Readers) -> Result<(), RenewError> {
    let write = || Draft::at(&path.with_added_extension("new"), path, readers)?.with(bytes)?.replace();
    write().map_err(|source| RenewError::Replace { path: path.to_owned(), source })
}

/// Whether the node's authorities include this one.
fn trusts(tls: &Tls, authority: &Authority) -> Result<bool, RenewError> {
    let pem = files::read_public(&tls.authority)?;
    let own = CertificateDer::from_pem_slice(authority.certificate_pem().as_bytes());
    Ok(own.is_ok_and(|own| CertificateDer::pem_slice_iter(&pem).flatten().any(|known| known == own)))
}

/// These, and the names under which programs on the node's own machine call it.
fn with_local(hosts: &[String]) -> Vec<String> {
    let mut names = hosts.to_vec();
    names.extend(
        ["localhost", "127.0.0.1", "::1"].map(str::to_owned).into_iter().filter(|name| !hosts.contains(name)),
    );
    names
}

#[cfg(test)]
mod tests;
