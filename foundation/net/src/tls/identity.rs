//! The identity in a certificate: which node, or an operator.

use std::str::FromStr;

use quorate_core::{name::ClusterId, position::NodeId};
use rustls_pki_types::CertificateDer;
use x509_parser::{extensions::GeneralName, prelude::X509Certificate};

/// What every such name starts with.
const SCHEME: &str = "quorate:";

/// One node of one cluster, as its certificate names it.
///
/// Written `quorate:node:<cluster id, 32 hex digits>:<node id, decimal>` and carried as a URI in the subject
/// alternative names (RFC 5280 §4.2.1.6). There is one way to write each identity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, derive_more::Display)]
#[display("{SCHEME}node:{cluster}:{node}")]
pub struct PeerIdentity {
    pub cluster: ClusterId,
    pub node: NodeId,
}

impl PeerIdentity {
    /// Reads the identity from a certificate. Does not check who issued it.
    ///
    /// # Errors
    /// [`IdentityError`]: not a certificate, no such name in it, several of them, or one that is malformed.
    pub fn of_certificate(certificate: &CertificateDer<'_>) -> Result<Self, IdentityError> {
        let (_, parsed) =
            x509_parser::parse_x509_certificate(certificate).map_err(|_| IdentityError::Unreadable)?;
        let mut names = uris(&parsed)?.into_iter().filter(|uri| uri.starts_with(SCHEME));
        match (names.next(), names.next()) {
            (Some(name), None) => name.parse(),
            (None, _) => Err(IdentityError::Absent),
            (Some(first), Some(second)) => {
                Err(IdentityError::Several { first: first.to_owned(), second: second.to_owned() })
            }
        }
    }
}

/// The URI in the alternative names of an operator's certificate.
#[must_use]
pub fn operator_name(cluster: ClusterId) -> String {
    format!("{SCHEME}operator:{cluster}")
}

/// Whether a certificate names an operator of this cluster, and has no other `quorate:` name. Does not check who issued it.
#[must_use]
pub(crate) fn names_operator(certificate: &CertificateDer<'_>, cluster: ClusterId) -> bool {
    operator_of(certificate) == Some(cluster)
}

/// The cluster whose operator a certificate names, if it has no other `quorate:` name. Does not check who issued it.
#[must_use]
pub fn operator_of(certificate: &CertificateDer<'_>) -> Option<ClusterId> {
    let (_, parsed) = x509_parser::parse_x509_certificate(certificate).ok()?;
    let names = uris(&parsed).ok()?;
    let mut ours = names.into_iter().filter(|uri| uri.starts_with(SCHEME));
    let name = ours.next().filter(|_| ours.next().is_none())?;
    let cluster = ClusterId::from_hex(name.rsplit_once(':')?.1).ok()?;
    // Each identity has one spelling.
    (name == operator_name(cluster)).then_some(cluster)
}

/// Whether a certificate has a `quorate:` name, or cannot be read.
pub(super) fn has_our_name(certificate: &CertificateDer<'_>) -> bool {
    let Ok((_, parsed)) = x509_parser::parse_x509_certificate(certificate) else { return true };
    uris(&parsed).map_or(true, |names| names.iter().any(|name| name.starts_with(SCHEME)))
}

/// The URIs among the certificate's alternative names.
fn uris<'a>(certificate: &'a X509Certificate<'_>) -> Result<Vec<&'a str>, IdentityError> {
    let names = certificate.subject_alternative_name().map_err(|_| IdentityError::Unreadable)?;
    let names = names.map(|extension| &extension.value.general_names);
    Ok(names
        .into_iter()
        .flatten()
        .filter_map(|name| match name {
            GeneralName::URI(uri) => Some(*uri),
            _ => None,
        })
        .collect())
}

impl FromStr for PeerIdentity {
    type Err = IdentityError;

    fn from_str(text: &str) -> Result<Self, IdentityError> {
        let malformed = || IdentityError::Malformed { text: text.to_owned() };
        let rest =
            text.strip_prefix(SCHEME).and_then(|rest| rest.strip_prefix("node:")).ok_or_else(malformed)?;
        let (cluster, node) = rest.split_once(':').ok_or_else(malformed)?;
        let cluster = ClusterId::from_hex(cluster).map_err(|_| malformed())?;
        let number: u64 = node.parse().map_err(|_| malformed())?;
        let identity = Self { cluster, node: NodeId::new(number) };
        // Each identity has one spelling: "+1" and "01" are refused. 0 is not a node.
        if number == 0 || identity.to_string() != text {
            return Err(malformed());
        }
        Ok(identity)
    }
}

/// Why a certificate does not identify a node, or not the right one.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum IdentityError {
    /// Not an X.509 certificate, or a damaged one.
    #[error("the peer's certificate cannot be read as X.509; issue a new one")]
    Unreadable,
    /// It has no `quorate:` name, like the certificate for clients.
    #[error(
        "the peer's certificate names no node (a URI \"quorate:node:<cluster id>:<node id>\" is missing from its \
         alternative names); use the peer certificate, not the one for clients"
    )]
    Absent,
    #[error("the peer's certificate names several nodes (\"{first}\", \"{second}\"); issue one per node")]
    Several { first: String, second: String },
    #[error(
        "the peer's certificate has the malformed name \"{text}\"; expected \"quorate:node:<32 hex digits>:<node id>\""
    )]
    Malformed { text: String },
    #[error("the peer belongs to cluster {got}, this node to cluster {own}; check the peer addresses")]
    OtherCluster { got: ClusterId, own: ClusterId },
    #[error(
        "node {expected} was expected at this address, but node {got} answered; check the peer addresses"
    )]
    OtherNode { got: NodeId, expected: NodeId },
    #[error(
        "a peer presented a certificate for this node itself (id {node}); two nodes must not share an id"
    )]
    Own { node: NodeId },
}
