//! A client certificate that another CA issued, kept for the lifetime of its connection.
//!
//! The handshake only proves that the client holds the key. Which CAs are trusted is replicated state that can change while the
//! connection is open, and the certificate can expire meanwhile, so the chain is verified when a call arrives.

use std::{sync::Mutex, time::Duration};

use bytes::Bytes;
use getter_methods::Getters;
use quorate_base::time::expiry::Validity;
use quorate_core::{position::Micros, system::login::TokenId};
use quorate_runtime::sync::lock;
use rustls_pki_types::{CertificateDer, UnixTime};
use webpki::{ALL_VERIFICATION_ALGS, EndEntityCert, KeyUsage, anchor_from_trusted_cert};
use x509_parser::{extensions::GeneralName, prelude::X509Certificate};

use super::validity::first_to_expire;

/// A client's certificate, followed by its intermediate certificates.
#[derive(Debug, Getters)]
pub struct ClientChain {
    #[getters(skip)]
    certificates: Vec<CertificateDer<'static>>,
    /// The client's key, as the DER of a `SubjectPublicKeyInfo`.
    public_key: Bytes,
    /// The [names](quorate_core::system::login::CERTIFICATE_NAMES) in the certificate. They mean nothing until it is verified.
    names: Vec<(&'static str, String)>,
    /// When the certificate expires, in seconds since the Unix epoch.
    expires_s: u64,
    /// The validity of the certificate in the chain that expires first.
    #[getters(copy)]
    validity: Option<Validity>,
    /// The results of the current second, so that a busy connection does not verify signatures for every call.
    #[getters(skip)]
    recent: Mutex<Vec<Verification>>,
}

#[derive(Debug)]
struct Verification {
    time_s: u64,
    authorities: Vec<Bytes>,
    result: Result<(), ChainError>,
}

/// Why a CA does not vouch for a certificate.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ChainError {
    #[error("it has expired")]
    Expired,
    #[error("it is not valid yet")]
    NotYetValid,
    #[error("that CA did not issue it, or an intermediate certificate is missing")]
    UnknownIssuer,
    #[error("its extended key usage does not include clientAuth")]
    NotForClients,
    #[error("{0}")]
    Other(webpki::Error),
}

impl PartialEq for ClientChain {
    fn eq(&self, other: &Self) -> bool {
        self.certificates == other.certificates
    }
}

impl Eq for ClientChain {}

impl ClientChain {
    /// `leaf` is the first of the certificates. Returns `None` if it is self-issued, like those of API keys.
    pub(super) fn new(leaf: &X509Certificate<'_>, certificates: &[CertificateDer<'_>]) -> Option<Self> {
        (leaf.issuer() != leaf.subject()).then(|| Self {
            certificates: certificates.iter().map(|certificate| certificate.clone().into_owned()).collect(),
            public_key: Bytes::copy_from_slice(leaf.public_key().raw),
            names: names(leaf),
            expires_s: u64::try_from(leaf.validity().not_after.timestamp()).unwrap_or_default(),
            validity: first_to_expire(certificates),
            recent: Mutex::default(),
        })
    }

    /// Reads a chain that another node has received, in DER. Returns `None` if it is malformed or self-issued.
    #[must_use]
    pub fn parse(certificates: &[Bytes]) -> Option<Self> {
        let (_, leaf) = x509_parser::parse_x509_certificate(certificates.first()?).ok()?;
        Self::new(&leaf, &certificates.iter().map(|der| CertificateDer::from(&**der)).collect::<Vec<_>>())
    }

    /// The certificates in DER, starting with the client's own.
    #[must_use]
    pub fn certificates(&self) -> Vec<Bytes> {
        self.certificates.iter().map(|der| Bytes::copy_from_slice(der)).collect()
    }

    /// When the first certificate of the chain expires.
    #[must_use]
    pub fn ends_at(&self) -> Micros {
        self.validity.map_or(Micros::default(), |validity| validity.until)
    }

    /// The ID under which a login with this certificate that ends at this time is recorded.
    #[must_use]
    pub fn login_id(&self, expires_at: Micros) -> TokenId {
        TokenId::of_certificate(self.certificates.first().map_or(&[], |leaf| leaf), expires_at)
    }

    /// Verifies that the chain leads to one of these CA certificates (DER), and is valid for client authentication at this time.
    ///
    /// # Errors
    /// [`ChainError`].
    pub fn verify(&self, authorities: &[Bytes], time_s: u64) -> Result<(), ChainError> {
        let mut recent = lock(&self.recent);
        recent.retain(|known| known.time_s == time_s);
        if let Some(known) = recent.iter().find(|known| known.authorities == authorities) {
            return known.result.clone();
        }
        let result = self.build_path(authorities, time_s).map_err(|error| match error {
            webpki::Error::CertExpired { .. } => ChainError::Expired,
            webpki::Error::CertNotValidYet { .. } => ChainError::NotYetValid,
            webpki::Error::UnknownIssuer | webpki::Error::InvalidSignatureForPublicKey => {
                ChainError::UnknownIssuer
            }
            webpki::Error::RequiredEkuNotFoundContext(_) => ChainError::NotForClients,
            error => ChainError::Other(error),
        });
        recent.push(Verification { time_s, authorities: authorities.to_vec(), result: result.clone() });
        result
    }

    fn build_path(&self, authorities: &[Bytes], time_s: u64) -> Result<(), webpki::Error> {
        let (leaf, intermediates) = self.certificates.split_first().ok_or(webpki::Error::BadDer)?;
        let authorities: Vec<_> = authorities.iter().map(|der| CertificateDer::from(&**der)).collect();
        let anchors = authorities.iter().map(anchor_from_trusted_cert).collect::<Result<Vec<_>, _>>()?;
        let (time, usage) =
            (UnixTime::since_unix_epoch(Duration::from_secs(time_s)), KeyUsage::client_auth());
        let leaf = EndEntityCert::try_from(leaf)?;
        leaf.verify_for_usage(ALL_VERIFICATION_ALGS, &anchors, intermediates, time, usage, None, None)
            .map(drop)
    }
}

fn names(certificate: &X509Certificate<'_>) -> Vec<(&'static str, String)> {
    let extension = certificate.subject_alternative_name().ok().flatten();
    let alternative = extension.iter().flat_map(|extension| &extension.value.general_names);
    let mut names: Vec<_> = alternative
        .filter_map(|name| match name {
            GeneralName::URI(uri) => Some(("uri", (*uri).to_owned())),
            GeneralName::DNSName(name) => Some(("dns", (*name).to_owned())),
            GeneralName::RFC822Name(address) => Some(("email", (*address).to_owned())),
            _ => None,
        })
        .collect();
    let subject = certificate.subject();
    let attributes = (subject.iter_common_name().map(|value| ("cn", value)))
        .chain(subject.iter_organization().map(|value| ("o", value)))
        .chain(subject.iter_organizational_unit().map(|value| ("ou", value)));
    names.extend(attributes.filter_map(|(kind, value)| Some((kind, value.as_str().ok()?.to_owned()))));
    names
}
