//! The operator's certificate authority, one for each cluster. It issues what `quorate init` would, and keeps no state.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, Result};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer,
    KeyPair, KeyUsagePurpose, SanType,
};
use x509_parser::extensions::GeneralName;
use x509_parser::pem::parse_x509_pem;

const DAY: i64 = 24 * 60 * 60;
const AUTHORITY_LIFETIME: i64 = 3650 * DAY;
const LIFETIME: i64 = 365 * DAY;
/// A certificate is renewed this long before it ends, so an operator that is away for months does no harm.
const RENEWAL: i64 = 120 * DAY;
/// For machines whose clocks are behind.
const BACKDATED: i64 = 60 * 60;

/// A certificate and its key, PEM.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Pair {
    pub(crate) certificate: String,
    pub(crate) key: String,
}

/// Whom a certificate is for.
#[derive(Debug, Default)]
pub(crate) struct Subject {
    pub(crate) hosts: Vec<String>,
    /// The identity of a node or an operator. With one, the certificate is also good for calling.
    pub(crate) uri: Option<String>,
}

/// P-256, because the keys of rcgen's default curve cannot sign transactions.
fn new_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
}

/// Times are seconds since the Unix epoch.
pub(crate) fn create(origin: &str, now: i64) -> Result<Pair> {
    let mut params = params(&format!("Quorate authority {origin}"), now, AUTHORITY_LIFETIME);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    let key = new_key()?;
    Ok(Pair { certificate: params.self_signed(&key)?.pem(), key: key.serialize_pem() })
}

/// A recovery key. Members know it by its public key, so its certificate is self-signed and does not expire.
pub(crate) fn recovery() -> Result<Pair> {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, "Quorate recovery key");
    let key = new_key()?;
    Ok(Pair { certificate: params.self_signed(&key)?.pem(), key: key.serialize_pem() })
}

/// Issues a certificate for `key`, or for a new key if that is missing or damaged.
pub(crate) fn issue(
    authority: &Pair,
    name: &str,
    subject: &Subject,
    key: Option<&str>,
    now: i64,
) -> Result<Pair> {
    let mut params = params(name, now, LIFETIME);
    params.use_authority_key_identifier_extension = true;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    params.subject_alt_names = CertificateParams::new(subject.hosts.clone())?.subject_alt_names;
    if let Some(uri) = &subject.uri {
        params.subject_alt_names.push(SanType::URI(uri.as_str().try_into()?));
        params.extended_key_usages.push(ExtendedKeyUsagePurpose::ClientAuth);
    }
    let issuer = Issuer::from_ca_cert_pem(&authority.certificate, KeyPair::from_pem(&authority.key)?)?;
    let key = key.and_then(|key| KeyPair::from_pem(key).ok()).map_or_else(new_key, Ok)?;
    Ok(Pair { certificate: params.signed_by(&key, &issuer)?.pem(), key: key.serialize_pem() })
}

/// Whether a certificate has just these names and is not due for renewal.
pub(crate) fn is_good(certificate: &str, subject: &Subject, now: i64) -> bool {
    let wanted = subject.hosts.iter().chain(&subject.uri).cloned().collect();
    names(certificate) == Some(wanted) && expiry(certificate) > Some(now + RENEWAL)
}

/// The DNS names and URIs of the first certificate in a PEM text.
pub(crate) fn names(certificate: &str) -> Option<BTreeSet<String>> {
    let (_, pem) = parse_x509_pem(certificate.as_bytes()).ok()?;
    let parsed = pem.parse_x509().ok()?;
    let names =
        parsed.subject_alternative_name().ok()??.value.general_names.iter().filter_map(|name| match name {
            GeneralName::DNSName(name) | GeneralName::URI(name) => Some((*name).to_owned()),
            _ => None,
        });
    Some(names.collect())
}

/// The DER of a certificate's `SubjectPublicKeyInfo`.
pub(crate) fn public_key(certificate: &str) -> Result<Vec<u8>> {
    let (_, pem) = parse_x509_pem(certificate.as_bytes()).context("tls.crt is not a PEM certificate")?;
    Ok(pem.parse_x509()?.public_key().raw.to_vec())
}

pub(crate) fn expiry(certificate: &str) -> Option<i64> {
    let (_, pem) = parse_x509_pem(certificate.as_bytes()).ok()?;
    Some(pem.parse_x509().ok()?.validity().not_after.timestamp())
}

fn params(name: &str, now: i64, lifetime: i64) -> CertificateParams {
    let at = |seconds: i64| {
        rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(seconds.try_into().unwrap_or(0))
    };
    let mut params = CertificateParams::default();
    (params.not_before, params.not_after) = (at(now - BACKDATED), at(now + lifetime));
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    params
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_can_outlive_its_authority() {
        let renew =
            |key| issue(&create("example", DAY).unwrap(), "a", &Subject::default(), key, DAY).unwrap();
        let first = renew(None);
        let public = |pair: &Pair| public_key(&pair.certificate).unwrap();
        assert_eq!(public(&renew(Some(&first.key))), public(&first));
        assert_ne!(public(&renew(Some("damaged"))), public(&first));
    }

    #[test]
    fn a_certificate_is_renewed_when_it_is_old_or_has_other_names() {
        let now = 20_000 * DAY;
        let subject = Subject { hosts: vec!["a.example".into()], uri: Some("quorate:node:00:1".into()) };
        let issued = issue(&create("example", now).unwrap(), "a", &subject, None, now).unwrap().certificate;
        assert!(is_good(&issued, &subject, now + 244 * DAY));
        assert!(!is_good(&issued, &subject, now + 246 * DAY));
        assert!(!is_good("damaged", &subject, now));
        assert!(!is_good(&issued, &Subject { uri: None, ..subject }, now));
    }
}
