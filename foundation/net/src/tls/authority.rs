//! The cluster's own certificate authority.

use std::{path::Path, time::Duration};

use quorate_core::{name::ClusterId, position::Micros};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PublicKeyData as _, SanType, date_time_ymd,
};
use rustls_pki_types::{CertificateDer, ServerName, pem::PemObject};
use zeroize::Zeroizing;

use super::{
    PeerIdentity,
    files::{self, FileError},
    operator_name,
};

const DAY: Duration = Duration::from_secs(24 * 60 * 60);
/// How long the authority itself is valid.
const AUTHORITY_LIFETIME: Duration = DAY.saturating_mul(3650);
/// How long a certificate made by it is valid: the longest that common client platforms accept.
const CERTIFICATE_LIFETIME: Duration = DAY.saturating_mul(825);
/// Certificates are valid from this long before they are made, for machines whose clocks are behind.
const BACKDATED: Duration = Duration::from_secs(60 * 60);
/// Dates beyond this (the year 9000, in seconds) cannot be written in a certificate.
const LATEST: Duration = Duration::from_secs(221_845_392_000);

/// A client's certificate, which nobody needs to vouch for: the cluster knows the key in it.
pub struct ClientCertificate {
    pub issued: Issued,
    /// Its public key: the DER of a `SubjectPublicKeyInfo`.
    pub public_key: Vec<u8>,
}

/// Issues the certificates of one cluster: one for each node towards its peers, one towards its clients.
///
/// On disk: `authority.crt` (public; every node and every client has a copy) and `authority.key` (0600; needed
/// only to issue). Keys are ECDSA P-256.
#[derive(derive_more::Debug)]
#[debug("Authority {{ .. }}")]
pub struct Authority {
    certificate: String,
    issuer: Issuer<'static, KeyPair>,
}

/// A certificate and its private key, both PEM.
#[derive(derive_more::Debug)]
#[debug("Issued {{ certificate: {certificate:?}, .. }}")]
pub struct Issued {
    pub certificate: String,
    /// PKCS #8; wiped from memory when dropped.
    pub key: Zeroizing<String>,
}

impl Issued {
    /// The public key: the DER of a `SubjectPublicKeyInfo`.
    ///
    /// # Errors
    /// [`AuthorityError::Certificate`] if the private key is malformed.
    pub fn public_key(&self) -> Result<Vec<u8>, AuthorityError> {
        Ok(KeyPair::from_pem(&self.key)?.subject_public_key_info())
    }
}

impl Authority {
    pub const CERTIFICATE_FILE: &str = "authority.crt";
    pub const KEY_FILE: &str = "authority.key";

    /// Makes a new authority, valid for ten years from `now`. `name` helps people to tell authorities apart.
    ///
    /// # Errors
    /// [`AuthorityError::Certificate`] if the operating system gives no randomness.
    pub fn create(name: &str, now: Micros) -> Result<Self, AuthorityError> {
        let mut params = params(&format!("Quorate authority {name}"), now, AUTHORITY_LIFETIME);
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        params.use_authority_key_identifier_extension = false;
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        let certificate = params.self_signed(&key)?.pem();
        Ok(Self { certificate, issuer: Issuer::new(params, key) })
    }

    /// Reads an authority from the directory it was saved to.
    ///
    /// # Errors
    /// [`AuthorityError::File`] if a file is missing or the key is open to others; [`AuthorityError::Malformed`].
    pub fn load(directory: &Path) -> Result<Self, AuthorityError> {
        let (certificate_path, key_path) = paths(directory);
        let malformed = |path: &Path, reason: String| AuthorityError::Malformed {
            path: path.display().to_string(),
            reason,
        };
        let key = files::read_secret(&key_path)?;
        let key = std::str::from_utf8(&key).map_err(|error| malformed(&key_path, error.to_string()))?;
        let key = KeyPair::from_pem(key).map_err(|error| malformed(&key_path, error.to_string()))?;
        let certificate = files::read_public(&certificate_path)?;
        let certificate = String::from_utf8(certificate)
            .map_err(|error| malformed(&certificate_path, error.to_string()))?;
        let der = CertificateDer::from_pem_slice(certificate.as_bytes())
            .map_err(|error| malformed(&certificate_path, error.to_string()))?;
        check_pair(&der, &key).map_err(|error| malformed(&certificate_path, error.to_string()))?;
        let issuer = Issuer::from_ca_cert_der(&der, key)
            .map_err(|error| malformed(&certificate_path, error.to_string()))?;
        Ok(Self { certificate, issuer })
    }

    /// Writes certificate and key to a private directory, and creates that if it does not exist. Never overwrites a file.
    ///
    /// # Errors
    /// [`AuthorityError::File`].
    pub fn save(&self, directory: &Path) -> Result<(), AuthorityError> {
        files::create_private_dir(directory)?;
        let (certificate_path, key_path) = paths(directory);
        let key = Zeroizing::new(self.issuer.key().serialize_pem());
        files::write_secret(&key_path, key.as_bytes())?;
        files::write_public(&certificate_path, self.certificate.as_bytes())?;
        Ok(())
    }

    /// The authority's certificate (PEM): what nodes and clients are given to trust.
    #[must_use]
    pub fn certificate_pem(&self) -> &str {
        &self.certificate
    }

    /// A certificate that a node shows to clients, valid for 825 days from `now`.
    ///
    /// `hosts`: every DNS name or IP address under which clients reach the node, without ports; at least one.
    ///
    /// # Errors
    /// [`AuthorityError::NoHost`], [`AuthorityError::Host`], [`AuthorityError::Certificate`].
    pub fn issue_server(&self, hosts: &[String], now: Micros) -> Result<Issued, AuthorityError> {
        if hosts.is_empty() {
            return Err(AuthorityError::NoHost);
        }
        if let Some(host) = hosts.iter().find(|host| ServerName::try_from(host.as_str()).is_err()) {
            return Err(AuthorityError::Host { host: host.clone() });
        }
        let mut params = params("Quorate server", now, CERTIFICATE_LIFETIME);
        params.subject_alt_names = CertificateParams::new(hosts)?.subject_alt_names;
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        self.issue(params)
    }

    /// A certificate with a node's identity, which it shows to its peers as client and as server; valid for 825 days
    /// from `now`.
    ///
    /// # Errors
    /// [`AuthorityError::Certificate`].
    pub fn issue_peer(&self, identity: PeerIdentity, now: Micros) -> Result<Issued, AuthorityError> {
        let mut params = params(&format!("Quorate node {}", identity.node), now, CERTIFICATE_LIFETIME);
        params.subject_alt_names = vec![SanType::URI(identity.to_string().try_into()?)];
        params.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        self.issue(params)
    }

    /// A certificate that makes its holder an operator of the cluster; valid for 825 days from `now`.
    ///
    /// # Errors
    /// [`AuthorityError::Certificate`].
    pub fn issue_operator(&self, cluster: ClusterId, now: Micros) -> Result<Issued, AuthorityError> {
        let mut params = params("Quorate operator", now, CERTIFICATE_LIFETIME);
        params.subject_alt_names = vec![SanType::URI(operator_name(cluster).try_into()?)];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        self.issue(params)
    }

    /// A client's certificate with a new key. Its dates mean nothing.
    ///
    /// # Errors
    /// [`AuthorityError::Certificate`].
    pub fn self_signed_client() -> Result<ClientCertificate, AuthorityError> {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, "Quorate client");
        let certificate = params.self_signed(&key)?.pem();
        let issued = Issued { certificate, key: Zeroizing::new(key.serialize_pem()) };
        Ok(ClientCertificate { issued, public_key: key.subject_public_key_info() })
    }

    fn issue(&self, params: CertificateParams) -> Result<Issued, AuthorityError> {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        let certificate = params.signed_by(&key, &self.issuer)?.pem();
        Ok(Issued { certificate, key: Zeroizing::new(key.serialize_pem()) })
    }
}

fn paths(directory: &Path) -> (std::path::PathBuf, std::path::PathBuf) {
    (directory.join(Authority::CERTIFICATE_FILE), directory.join(Authority::KEY_FILE))
}

#[derive(Debug, thiserror::Error)]
enum PairError {
    #[error(transparent)]
    Malformed(#[from] x509_parser::nom::Err<x509_parser::error::X509Error>),
    #[error("it is not the certificate of an authority")]
    NotAnAuthority,
    #[error("it does not belong to the key in {}", Authority::KEY_FILE)]
    OtherKey,
}

/// An authority whose key is not that of its certificate would issue certificates that nobody accepts.
fn check_pair(certificate: &CertificateDer<'_>, key: &KeyPair) -> Result<(), PairError> {
    let (_, parsed) = x509_parser::parse_x509_certificate(certificate)?;
    if !parsed.is_ca() {
        return Err(PairError::NotAnAuthority);
    }
    if parsed.public_key().subject_public_key.data.as_ref() != key.public_key_raw() {
        return Err(PairError::OtherKey);
    }
    Ok(())
}

/// Common to all certificates.
fn params(common_name: &str, now: Micros, lifetime: Duration) -> CertificateParams {
    let epoch = date_time_ymd(1970, 1, 1);
    let now = Duration::from_micros(now.get()).min(LATEST);
    let mut params = CertificateParams::default();
    params.not_before = epoch + now.saturating_sub(BACKDATED);
    params.not_after = epoch + now.saturating_add(lifetime).min(LATEST);
    params.distinguished_name = rcgen::DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, common_name);
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.use_authority_key_identifier_extension = true;
    params
}

#[derive(Debug, thiserror::Error)]
pub enum AuthorityError {
    #[error(transparent)]
    File(#[from] FileError),
    #[error("{path} is not usable: {reason}; restore it from a copy, or make a new authority")]
    Malformed { path: String, reason: String },
    #[error(
        "a server certificate needs at least one host name or IP address that clients use to reach the node"
    )]
    NoHost,
    #[error("\"{host}\" is neither a DNS name nor an IP address (give it without a port)")]
    Host { host: String },
    #[error("cannot make the certificate: {0}")]
    Certificate(#[from] rcgen::Error),
}
