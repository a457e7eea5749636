//! Reads the certificates that an administrator registers or trusts, and refuses those that could never be used.

use std::fs;
use std::path::Path;

use quorate_client::files::FileError;
use quorate_client::{Bytes, Hash, Micros};
use quorate_core::name::{ClusterId, ClusterOrigin};
use quorate_core::system::access::credential_id;
use quorate_core::text::restore;
use rustls_pki_types::CertificateDer;
use x509_parser::extensions::GeneralName;
use x509_parser::oid_registry::{OID_EC_P256, OID_NIST_EC_P384, OID_SIG_ED25519};
use x509_parser::pem::Pem;
use x509_parser::prelude::{FromDer as _, SubjectPublicKeyInfo, X509Certificate};
use x509_parser::public_key::PublicKey;

use super::error::AccessError;

/// The year 4096. Tools write this date or a later one, such as that of RFC 5280 §4.1.2.5, for a certificate without an end.
const NEVER_S: u64 = 67_090_118_400;

/// A file holds no certificate, or one that cannot be used.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum CertificateError {
    #[error("it holds no certificate in PEM format")]
    Missing,
    #[error("it holds a {0}, not a certificate")]
    Label(String),
    #[error("it is malformed: {0}")]
    Malformed(String),
    #[error(
        "it is an X.509 version 1 certificate, which the TLS handshake rejects: add an extension, such as extendedKeyUsage=clientAuth"
    )]
    Version1,
    #[error(
        "it has a critical extension that the TLS handshake does not support, such as certificatePolicies: make it non-critical"
    )]
    CriticalExtension,
    #[error(
        "the TLS handshake does not support its key: use Ed25519, ECDSA P-256 or P-384, or RSA with 2,048 to 8,192 bits"
    )]
    KeyType,
    #[error("it names a node or an operator, so it cannot authenticate another principal")]
    ReservedName,
    #[error("{0} is not a CA certificate")]
    NotCa(String),
}

/// The public key of a client, from its certificate or from a file of its own.
#[derive(Debug, Clone)]
pub struct ClientKey {
    /// The DER of its SubjectPublicKeyInfo.
    pub public_key: Vec<u8>,
    /// When the certificate expires, if there is one and it has an end.
    pub expires_at: Option<Micros>,
    certificate: Option<Vec<u8>>,
}

impl ClientKey {
    /// Reads the first certificate or public key in a PEM file.
    pub fn read(path: &Path) -> Result<Self, AccessError> {
        let next = "give a file that begins with -----BEGIN CERTIFICATE----- or -----BEGIN PUBLIC KEY-----";
        let file = fs::read(path).map_err(FileError::io("read certificate", path))?;
        Self::from_pem(&file).map_err(|problem| AccessError::unusable(path, problem, next))
    }

    /// The same for the contents of such a file.
    pub fn from_pem(file: &[u8]) -> Result<Self, CertificateError> {
        let blocks = blocks(file)?;
        let Some(pem) = blocks.iter().find(|pem| ["CERTIFICATE", "PUBLIC KEY"].contains(&pem.label.as_str()))
        else {
            return Err(without_certificate(&blocks));
        };
        if pem.label == "PUBLIC KEY" {
            return Ok(Self { public_key: pem.contents.clone(), expires_at: None, certificate: None });
        }
        let certificate = parse(&pem.contents)?;
        let expires_s = u64::try_from(certificate.validity().not_after.timestamp()).unwrap_or_default();
        Ok(Self {
            public_key: certificate.public_key().raw.to_vec(),
            expires_at: Micros::from_secs(expires_s).filter(|_| expires_s < NEVER_S),
            certificate: Some(pem.contents.clone()),
        })
    }

    /// The ID of the key.
    pub fn id(&self) -> Hash {
        credential_id(&self.public_key)
    }

    /// Whether the certificate names an operator of any cluster. Its issuer is not checked.
    pub fn is_operator(&self) -> bool {
        self.names_operator(|_| true)
    }

    /// Whether the certificate names an operator of this cluster. Nodes check its issuer when it is used.
    pub(crate) fn is_operator_of(&self, cluster: &ClusterOrigin) -> bool {
        self.names_operator(|id| cluster.has_id(id))
    }

    fn names_operator(&self, is_cluster: impl Fn(&ClusterId) -> bool) -> bool {
        let Some(Ok(certificate)) = self.certificate.as_deref().map(parse) else { return false };
        let Ok(Some(names)) = certificate.subject_alternative_name() else { return false };
        names.value.general_names.iter().any(|name| {
            let GeneralName::URI(uri) = name else { return false };
            let id = uri.strip_prefix("quorate:operator:").and_then(|digits| hex::decode(digits).ok());
            id.is_some_and(|id| ClusterId::try_from(id.as_slice()).is_ok_and(|id| is_cluster(&id)))
        })
    }

    /// Checks that a node's TLS handshake accepts the key and its certificate.
    pub(super) fn check_usable(&self) -> Result<(), CertificateError> {
        let (_, key) = SubjectPublicKeyInfo::from_der(&self.public_key).map_err(malformed)?;
        let curve = key.algorithm.parameters.as_ref().and_then(|parameters| parameters.as_oid().ok());
        let is_supported = match key.parsed() {
            Ok(PublicKey::RSA(rsa)) => {
                (256..=1_024).contains(&rsa.modulus.iter().skip_while(|byte| **byte == 0).count())
            }
            Ok(PublicKey::EC(_)) => {
                curve.is_some_and(|curve| [OID_EC_P256, OID_NIST_EC_P384].contains(&curve))
            }
            _ => key.algorithm.algorithm == OID_SIG_ED25519,
        };
        if !is_supported {
            return Err(CertificateError::KeyType);
        }
        let Some(der) = &self.certificate else { return Ok(()) };
        let certificate = parse(der)?;
        let names = certificate.subject_alternative_name().map_err(malformed)?;
        let mut names = names.iter().flat_map(|extension| &extension.value.general_names);
        if names.any(|name| matches!(name, GeneralName::URI(uri) if uri.starts_with("quorate:"))) {
            return Err(CertificateError::ReservedName);
        }
        match webpki::EndEntityCert::try_from(&CertificateDer::from(der.as_slice())) {
            Ok(_) => Ok(()),
            Err(_) if certificate.version().0 == 0 => Err(CertificateError::Version1),
            Err(webpki::Error::UnsupportedCriticalExtension) => Err(CertificateError::CriticalExtension),
            Err(error) => Err(malformed(error)),
        }
    }
}

/// The CA certificates in a PEM file, in DER. Other blocks, such as a private key, are left out.
pub fn read_ca_certificates(path: &Path) -> Result<Vec<Bytes>, AccessError> {
    let next = "give the certificate of the CA that issues the clients' certificates, or of its root";
    let file = fs::read(path).map_err(FileError::io("read certificate", path))?;
    ca_certificates(&file).map_err(|problem| AccessError::unusable(path, problem, next))
}

pub(crate) fn ca_certificates(file: &[u8]) -> Result<Vec<Bytes>, CertificateError> {
    let blocks = blocks(file)?;
    let mut certificates = Vec::new();
    for pem in blocks.iter().filter(|pem| pem.label == "CERTIFICATE") {
        let certificate = parse(&pem.contents)?;
        // A trust anchor can issue certificates whatever its extensions say, so a client's certificate must not become one.
        // Version 1 has no extensions, and is still used for roots.
        let is_old_root = certificate.version().0 == 0 && certificate.issuer() == certificate.subject();
        if !certificate.is_ca() && !is_old_root {
            return Err(CertificateError::NotCa(certificate.subject().to_string()));
        }
        webpki::anchor_from_trusted_cert(&CertificateDer::from(pem.contents.as_slice()))
            .map_err(malformed)?;
        certificates.push(Bytes::copy_from_slice(&pem.contents));
    }
    if certificates.is_empty() { Err(without_certificate(&blocks)) } else { Ok(certificates) }
}

/// The subject of a certificate in DER, for display.
pub(crate) fn subject_of(der: &[u8]) -> String {
    parse(der).map_or_else(|error| error.to_string(), |certificate| certificate.subject().to_string())
}

fn blocks(file: &[u8]) -> Result<Vec<Pem>, CertificateError> {
    Pem::iter_from_buffer(&restore(file)).collect::<Result<_, _>>().map_err(malformed)
}

fn without_certificate(blocks: &[Pem]) -> CertificateError {
    blocks.first().map_or(CertificateError::Missing, |pem| CertificateError::Label(pem.label.clone()))
}

fn parse(der: &[u8]) -> Result<X509Certificate<'_>, CertificateError> {
    X509Certificate::from_der(der).map(|(_, certificate)| certificate).map_err(malformed)
}

fn malformed(error: impl ToString) -> CertificateError {
    CertificateError::Malformed(error.to_string())
}

#[cfg(test)]
mod tests {
    use quorate_client::ApiKey;

    use super::*;

    #[test]
    fn a_certificate_gives_the_key_that_its_owner_shows() {
        let dir = tempfile::tempdir().unwrap();
        let key = ApiKey::generate().unwrap();
        let (certificate, private) = key.to_pem().unwrap();
        let path = dir.path().join("a.crt");
        fs::write(&path, certificate.replace('\n', "\r\n")).unwrap();
        assert_eq!(ClientKey::read(&path).unwrap().public_key, key.public_key().unwrap());
        fs::write(&path, private.as_bytes()).unwrap();
        assert!(ClientKey::read(&path).unwrap_err().to_string().contains("PRIVATE KEY"));
        fs::write(&path, "no certificate").unwrap();
        assert!(ClientKey::read(&path).is_err());
    }
}
