//! TLS in front of the replicas. Each client key leads to a replica of its own, so a test can see and control what a key may do.

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use quorate_client::{ApiKey, Client, ClientBuilder};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::server::ParsedCertificate;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, ServerConfig, SignatureScheme};
use rustls_pki_types::{CertificateDer, PrivatePkcs8KeyDer, UnixTime};
use tokio::io::DuplexStream;
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;

use super::{Mode, Model, Node, model};

/// A CA, and the settings of a server that has a certificate from it.
pub(crate) struct Authority {
    pub(crate) pem: String,
    server: Arc<ServerConfig>,
}

impl Authority {
    pub(crate) fn new(name: &str) -> Self {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, name);
        let issuer = CertifiedIssuer::self_signed(
            params,
            KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap(),
        )
        .unwrap();
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let params = CertificateParams::new(["localhost".to_owned()]).unwrap();
        let chain = vec![params.signed_by(&key, &issuer).unwrap().der().clone()];
        let server = ServerConfig::builder_with_provider(Arc::new(quorate_base::http::tls::provider()))
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_client_cert_verifier(Arc::new(AnyClient))
            .with_single_cert(chain, PrivatePkcs8KeyDer::from(key.serialize_der()).into())
            .unwrap();
        Self { pem: issuer.pem(), server: Arc::new(server) }
    }
}

/// One endpoint, which clients reach in memory.
pub(crate) struct Front {
    pub(crate) model: Arc<Mutex<Model>>,
    server: Mutex<Arc<ServerConfig>>,
    /// By the client's public key, which is empty for an anonymous client.
    nodes: Mutex<BTreeMap<Vec<u8>, Node>>,
    open: AtomicUsize,
}

impl Front {
    pub(crate) fn new(authority: &Authority) -> Arc<Self> {
        Arc::new(Self {
            model: Arc::new(Mutex::new(Model::new())),
            server: Mutex::new(Arc::clone(&authority.server)),
            nodes: Mutex::default(),
            open: AtomicUsize::new(0),
        })
    }

    /// New connections get the certificate from this CA.
    pub(crate) fn present(&self, authority: &Authority) {
        *self.server.lock().unwrap() = Arc::clone(&authority.server);
    }

    /// Starts the replica that serves a key, or anonymous clients.
    pub(crate) async fn serve(&self, key: Option<&ApiKey>) -> Node {
        let node = Node::start(1, Arc::clone(&self.model), Mode::Leader).await;
        let public_key = key.map(|key| key.public_key().unwrap()).unwrap_or_default();
        self.nodes.lock().unwrap().insert(public_key, node.clone());
        node
    }

    pub(crate) fn open_connections(&self) -> usize {
        self.open.load(Ordering::Relaxed)
    }

    /// A builder without credentials.
    pub(crate) fn builder(self: &Arc<Self>) -> ClientBuilder {
        let front = Arc::clone(self);
        let connect = move |_: &str, _| {
            let (near, far) = tokio::io::duplex(1 << 16);
            tokio::spawn(Arc::clone(&front).forward(far));
            std::future::ready(Ok(near))
        };
        Client::builder().endpoints(["https://localhost:1"]).policy(model::policy(2)).connect_with(connect)
    }

    async fn forward(self: Arc<Self>, stream: DuplexStream) -> io::Result<()> {
        let acceptor = TlsAcceptor::from(Arc::clone(&self.server.lock().unwrap()));
        let mut stream = acceptor.accept(stream).await?;
        let public_key = match stream.get_ref().1.peer_certificates() {
            Some([certificate, ..]) => {
                ParsedCertificate::try_from(certificate).unwrap().subject_public_key_info().to_vec()
            }
            _ => Vec::new(),
        };
        let endpoint = self.nodes.lock().unwrap().get(&public_key).unwrap().endpoint();
        let mut node = TcpStream::connect(endpoint.trim_start_matches("http://")).await?;
        node.set_nodelay(true)?;
        self.open.fetch_add(1, Ordering::Relaxed);
        let copied = tokio::io::copy_bidirectional(&mut stream, &mut node).await;
        self.open.fetch_sub(1, Ordering::Relaxed);
        copied.map(drop)
    }
}

#[derive(Debug)]
struct AnyClient;

impl ClientCertVerifier for AnyClient {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ED25519]
    }
}
