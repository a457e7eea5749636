//! Verifies certificates in handshakes between nodes: first the chain, then the identity.
//!
//! Contract: a handshake completes only with a certificate that (1) chains to the cluster's authority and is valid now,
//! according to webpki, (2) names exactly one node, (3) of this cluster, and (4) on the dialling side the node that was
//! dialled, on the accepting side any node but this one.

use std::{io, sync::Arc};

use quorate_base::verify_handshake_signatures;
use quorate_core::position::NodeId;
use rustls::{
    CertificateError, DistinguishedName, Error, OtherError, RootCertStore,
    client::{
        danger::{ServerCertVerified, ServerCertVerifier},
        verify_server_cert_signed_by_trust_anchor,
    },
    crypto::WebPkiSupportedAlgorithms,
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::{
        ParsedCertificate, WebPkiClientVerifier,
        danger::{ClientCertVerified, ClientCertVerifier},
    },
};

use super::{IdentityError, PeerIdentity, TlsError, config};

/// Wraps our reason in an error of the TLS library, so that it reaches the log.
fn refuse(reason: IdentityError) -> Error {
    Error::InvalidCertificate(CertificateError::Other(OtherError(Arc::new(reason))))
}

/// Unwraps that reason, so that a failed handshake is reported in our words.
pub(super) fn reason(error: io::Error) -> io::Error {
    let inner = error.get_ref().and_then(|inner| inner.downcast_ref::<Error>());
    let Some(Error::InvalidCertificate(CertificateError::Other(OtherError(cause)))) = inner else {
        return error;
    };
    match cause.downcast_ref::<IdentityError>() {
        Some(identity) => io::Error::other(identity.clone()),
        None => error,
    }
}

/// On the accepting side: verifies the node that dials.
#[derive(Debug)]
pub(super) struct IncomingPeer {
    own: PeerIdentity,
    chain: Arc<dyn ClientCertVerifier>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl IncomingPeer {
    pub(super) fn new(own: PeerIdentity, roots: Arc<RootCertStore>) -> Result<Self, TlsError> {
        let chain = WebPkiClientVerifier::builder_with_provider(roots, config::provider())
            .build()
            .map_err(|error| TlsError::Verifier { reason: error.to_string() })?;
        Ok(Self { own, chain, algorithms: config::provider().signature_verification_algorithms })
    }
}

impl ClientCertVerifier for IncomingPeer {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.chain.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified = self.chain.verify_client_cert(end_entity, intermediates, now)?;
        let peer = PeerIdentity::of_certificate(end_entity).map_err(refuse)?;
        if peer.cluster != self.own.cluster {
            return Err(refuse(IdentityError::OtherCluster { got: peer.cluster, own: self.own.cluster }));
        }
        if peer.node == self.own.node {
            return Err(refuse(IdentityError::Own { node: peer.node }));
        }
        Ok(verified)
    }

    verify_handshake_signatures!(algorithms);
}

/// On the dialling side: verifies the node that answers.
#[derive(Debug)]
pub(super) struct DialledPeer {
    own: PeerIdentity,
    expected: NodeId,
    roots: Arc<RootCertStore>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl DialledPeer {
    pub(super) fn new(own: PeerIdentity, expected: NodeId, roots: Arc<RootCertStore>) -> Self {
        let algorithms = config::provider().signature_verification_algorithms;
        Self { own, expected, roots, algorithms }
    }
}

impl ServerCertVerifier for DialledPeer {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let certificate = ParsedCertificate::try_from(end_entity)?;
        verify_server_cert_signed_by_trust_anchor(
            &certificate,
            &self.roots,
            intermediates,
            now,
            self.algorithms.all,
        )?;
        let peer = PeerIdentity::of_certificate(end_entity).map_err(refuse)?;
        if peer.cluster != self.own.cluster {
            return Err(refuse(IdentityError::OtherCluster { got: peer.cluster, own: self.own.cluster }));
        }
        if peer.node != self.expected {
            return Err(refuse(IdentityError::OtherNode { got: peer.node, expected: self.expected }));
        }
        Ok(ServerCertVerified::assertion())
    }

    verify_handshake_signatures!(algorithms);
}
