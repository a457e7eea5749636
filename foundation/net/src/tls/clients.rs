//! Verifies the certificates that clients show.
//!
//! Contract: a client may show any certificate, and the handshake proves that it has the secret of the key in it. `_system` says
//! whose key it is ([`quorate_core::system::access`]), so self-signed certificates are as good (RFC 8705 §2.2). Names, issuer and dates count
//! only for a key that is not registered ([`ClientChain`]). A certificate with a `quorate:` name is the exception: it claims
//! to be issued by the cluster's authority, and the handshake fails if it is not, or has expired.
//!
//! The proof is part of the handshake, so it holds for one connection to one node: a node that lies cannot use it with another.

use std::sync::Arc;

use quorate_base::verify_handshake_signatures;
use quorate_core::{hash::Hash, name::ClusterId, position::NodeId, system::access::credential_id};
use rustls::{
    DistinguishedName, Error, RootCertStore,
    crypto::{CryptoProvider, WebPkiSupportedAlgorithms},
    pki_types::{CertificateDer, UnixTime},
    server::{
        VerifierBuilderError, WebPkiClientVerifier,
        danger::{ClientCertVerified, ClientCertVerifier},
    },
};

use super::{
    client_chain::ClientChain,
    identity::{PeerIdentity, has_our_name, names_operator},
};

/// What a client proved in the handshake.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct ClientIdentity {
    /// It has an operator's certificate of the cluster.
    pub(super) is_operator: bool,
    /// It is a node of the cluster, or who may read that node's files.
    pub(super) node: Option<NodeId>,
    /// The id of its public key; `None` if it showed no certificate.
    pub(super) credential: Option<Hash>,
    pub(super) chain: Option<Arc<ClientChain>>,
}

impl ClientIdentity {
    /// Of a client that showed these certificates, which the handshake accepted.
    pub(super) fn of(shown: Option<&[CertificateDer<'_>]>, cluster: Option<ClusterId>) -> Self {
        let Some(leaf) = shown.and_then(<[_]>::first) else { return Self::default() };
        let parsed = x509_parser::parse_x509_certificate(leaf).ok().map(|(_, certificate)| certificate);
        let credential = parsed.as_ref().map(|certificate| credential_id(certificate.public_key().raw));
        let chain = parsed.zip(shown).and_then(|(leaf, shown)| ClientChain::new(&leaf, shown)).map(Arc::new);
        let node = PeerIdentity::of_certificate(leaf).ok().filter(|peer| Some(peer.cluster) == cluster);
        let is_operator = cluster.is_some_and(|cluster| names_operator(leaf, cluster));
        Self { is_operator, node: node.map(|peer| peer.node), credential, chain }
    }
}

/// Accepts clients: see the module documentation.
#[derive(Debug)]
pub(super) struct AnyClient {
    chain: Arc<dyn ClientCertVerifier>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl AnyClient {
    /// `roots`: the cluster's own authority.
    pub(super) fn new(
        roots: Arc<RootCertStore>,
        provider: Arc<CryptoProvider>,
    ) -> Result<Self, VerifierBuilderError> {
        let algorithms = provider.signature_verification_algorithms;
        let chain = WebPkiClientVerifier::builder_with_provider(roots, provider).allow_unauthenticated();
        Ok(Self { chain: chain.build()?, algorithms })
    }
}

impl ClientCertVerifier for AnyClient {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    /// None: some clients show a certificate only if its issuer is among these.
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        if has_our_name(end_entity) {
            return self.chain.verify_client_cert(end_entity, intermediates, now);
        }
        Ok(ClientCertVerified::assertion())
    }

    verify_handshake_signatures!(algorithms);
}
