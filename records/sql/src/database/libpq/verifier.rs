//! Verifies a server's certificate as libpq does.
//!
//! rustls follows the rules of the web, but the commands in PostgreSQL's manual make a certificate that is its own CA and names the
//! host only in its subject. Both are accepted with a root file of the user's, and never with the system's CAs.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, SignatureScheme};
use x509_parser::certificate::X509Certificate;
use x509_parser::x509::SubjectPublicKeyInfo;

/// Checks as much of the server's certificate as the mode demands.
#[derive(Debug)]
pub(super) struct Verifier {
    pub(super) algorithms: WebPkiSupportedAlgorithms,
    pub(super) chain: Option<Arc<WebPkiServerVerifier>>,
    /// The certificates in the user's root file.
    pub(super) own_roots: Vec<CertificateDer<'static>>,
    pub(super) has_revocations: bool,
    pub(super) checks_name: bool,
}

impl Verifier {
    /// Whether the user trusts this very certificate. Revocation lists are checked only along a chain.
    fn is_pinned(&self, certificate: &CertificateDer<'_>) -> bool {
        !self.has_revocations && self.own_roots.iter().any(|root| root.as_ref() == certificate.as_ref())
    }

    /// Whether the certificate has no alternative names, and its subject names the host. rustls does not apply a CA's name
    /// constraints to the subject, so there must be none.
    fn names_in_subject(&self, certificate: &[u8], intermediates: &[CertificateDer<'_>], host: &str) -> bool {
        let is_unconstrained =
            |der: &[u8]| parse(der).is_ok_and(|it| matches!(it.name_constraints(), Ok(None)));
        let Ok(parsed) = parse(certificate) else { return false };
        let name = parsed.subject().iter_common_name().next().and_then(|name| name.as_str().ok());
        !self.own_roots.is_empty()
            && self.own_roots.iter().all(|root| is_unconstrained(root))
            && intermediates.iter().all(|issuer| is_unconstrained(issuer))
            && matches!(parsed.subject_alternative_name(), Ok(None))
            && name.is_some_and(|name| name.eq_ignore_ascii_case(host))
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let Some(chain) = &self.chain else { return Ok(ServerCertVerified::assertion()) };
        let result = match self.is_pinned(certificate) {
            true => verify_pinned(certificate, name, now).map_err(rustls::Error::from),
            false => chain.verify_server_cert(certificate, intermediates, name, ocsp, now),
        };
        match result {
            // The name is checked last. A test shows that a wrong name does not hide a foreign or revoked certificate.
            Err(rustls::Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) if !self.checks_name || self.names_in_subject(certificate, intermediates, &name.to_str()) => {
                Ok(ServerCertVerified::assertion())
            }
            result => result,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        if let Some(chain) = self.chain.as_ref().filter(|_| !self.is_pinned(certificate)) {
            return chain.verify_tls12_signature(message, certificate, signed);
        }
        let key = public_key(certificate)?.subject_public_key;
        let of_scheme = self.algorithms.mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
        let mut algorithms = of_scheme.flat_map(|(_, algorithms)| *algorithms);
        let is_valid =
            algorithms.any(|it| it.verify_signature(&key.data, message, signed.signature()).is_ok());
        is_valid.then(HandshakeSignatureValid::assertion).ok_or_else(|| CertificateError::BadSignature.into())
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature_with_raw_key(
            message,
            &public_key(certificate)?.raw.into(),
            signed,
            &self.algorithms,
        )
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

fn verify_pinned(
    certificate: &CertificateDer<'_>,
    name: &ServerName<'_>,
    now: UnixTime,
) -> Result<ServerCertVerified, CertificateError> {
    let (validity, now) =
        (parse(certificate)?.validity().clone(), i64::try_from(now.as_secs()).unwrap_or(i64::MAX));
    if now < validity.not_before.timestamp() {
        return Err(CertificateError::NotValidYet);
    }
    if now > validity.not_after.timestamp() {
        return Err(CertificateError::Expired);
    }
    let named = ParsedCertificate::try_from(certificate).and_then(|parsed| verify_server_name(&parsed, name));
    named.map(|()| ServerCertVerified::assertion()).map_err(|_| CertificateError::NotValidForName)
}

/// rustls reads only certificates of version 3, but the commands in PostgreSQL's manual make version 1 with OpenSSL before 3.2.
fn public_key(certificate: &[u8]) -> Result<SubjectPublicKeyInfo<'_>, CertificateError> {
    Ok(parse(certificate)?.tbs_certificate.subject_pki)
}

fn parse(certificate: &[u8]) -> Result<X509Certificate<'_>, CertificateError> {
    let parsed = x509_parser::parse_x509_certificate(certificate);
    parsed.map(|(_, parsed)| parsed).map_err(|_| CertificateError::BadEncoding)
}

#[cfg(test)]
mod tests {
    use quorate_base::http::tls;
    use rcgen::{
        BasicConstraints, CertificateParams, CertifiedIssuer, DnType, GeneralSubtree, IsCa, KeyPair,
        NameConstraints, date_time_ymd,
    };

    use super::*;

    fn key() -> KeyPair {
        KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap()
    }

    fn parameters(subject: &str, alternatives: &[&str]) -> CertificateParams {
        let mut parameters =
            CertificateParams::new(Vec::from_iter(alternatives.iter().map(ToString::to_string))).unwrap();
        parameters.distinguished_name.push(DnType::CommonName, subject);
        parameters
    }

    fn authority(
        subject: &str,
        change: impl FnOnce(&mut CertificateParams),
    ) -> CertifiedIssuer<'static, KeyPair> {
        let mut parameters = parameters(subject, &[]);
        parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        change(&mut parameters);
        CertifiedIssuer::self_signed(parameters, key()).unwrap()
    }

    /// Whether `verify-full` accepts the certificate for `db.example`.
    fn accepts(root: &CertifiedIssuer<'_, KeyPair>, is_own: bool, certificate: &CertificateDer<'_>) -> bool {
        let (roots, provider) = (tls::roots(root.pem().as_bytes()).unwrap(), Arc::new(tls::provider()));
        let verifier = Verifier {
            algorithms: provider.signature_verification_algorithms,
            chain: Some(WebPkiServerVerifier::builder_with_provider(roots.into(), provider).build().unwrap()),
            own_roots: Vec::from_iter(is_own.then(|| root.der().clone())),
            has_revocations: false,
            checks_name: true,
        };
        let now = UnixTime::since_unix_epoch(std::time::Duration::from_secs(1_800_000_000));
        verifier.verify_server_cert(certificate, &[], &"db.example".try_into().unwrap(), &[], now).is_ok()
    }

    #[test]
    fn a_certificate_that_is_its_own_root_must_be_current_and_name_the_host() {
        let [right, other] = ["db.example", "other.example"].map(|name| authority(name, |_| {}));
        let expired = authority("db.example", |it| it.not_after = date_time_ymd(2020, 1, 1));
        assert_eq!([&right, &other, &expired].map(|it| accepts(it, true, it.der())), [true, false, false]);
        assert!(!accepts(&right, true, authority("db.example", |_| {}).der()));
    }

    #[test]
    fn the_subject_counts_only_without_alternative_names_and_below_an_unconstrained_root_of_the_user() {
        let free = authority("root", |_| {});
        let constrained = authority("root", |it| {
            let permitted_subtrees = vec![GeneralSubtree::DnsName("other.example".to_owned())];
            it.name_constraints = Some(NameConstraints { permitted_subtrees, excluded_subtrees: Vec::new() });
        });
        for (root, is_own, alternatives, expected) in [
            (&free, true, &[][..], true),
            (&free, true, &["other.example"], false),
            (&free, false, &[], false),
            (&constrained, true, &[], false),
        ] {
            let certificate = parameters("db.example", alternatives).signed_by(&key(), root).unwrap();
            assert_eq!(accepts(root, is_own, certificate.der()), expected, "{is_own} {alternatives:?}");
        }
    }
}
