//! The client side of TLS: the cryptography provider, and the CA certificates to trust.

use std::sync::Arc;

use quorate_core::text::restore;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::{self, PemObject as _};
use rustls::{ClientConfig, ConfigBuilder, RootCertStore, WantsVerifier};

/// A PEM file is unusable.
#[derive(Debug, thiserror::Error)]
pub enum CertificateError {
    /// It is malformed.
    #[error(transparent)]
    Pem(#[from] pem::Error),
    /// It has no usable certificate.
    #[error("it contains no certificate")]
    Empty,
}

/// The cryptography of all TLS connections.
#[expect(
    deprecated,
    reason = "it lacks post-quantum key exchange, but the alternative adds a large C library to every client"
)]
pub fn provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}

/// Sets the provider for libraries that build their own TLS configuration. Only the first call has an effect.
pub fn install_provider() {
    provider().install_default().ok();
}

/// Starts to build a TLS configuration.
pub fn config() -> ConfigBuilder<ClientConfig, WantsVerifier> {
    ClientConfig::builder_with_provider(Arc::new(provider()))
        .with_safe_default_protocol_versions()
        .expect("the provider supports the default protocol versions")
}

/// Implements the methods of a custom certificate verifier that check the signature of the handshake, in the same way as the
/// verifiers of rustls. The argument is the field that holds the provider's `WebPkiSupportedAlgorithms`.
#[macro_export]
macro_rules! verify_handshake_signatures {
    ($algorithms:ident) => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            certificate: &rustls::pki_types::CertificateDer<'_>,
            signature: &rustls::DigitallySignedStruct,
        ) -> Result<rustls::client::danger::HandshakeSignatureValid, rustls::Error> {
            rustls::crypto::verify_tls12_signature(message, certificate, signature, &self.$algorithms)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &rustls::pki_types::CertificateDer<'_>,
            signature: &rustls::DigitallySignedStruct,
        ) -> Result<rustls::client::danger::HandshakeSignatureValid, rustls::Error> {
            rustls::crypto::verify_tls13_signature(message, certificate, signature, &self.$algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<rustls::SignatureScheme> {
            self.$algorithms.supported_schemes()
        }
    };
}

/// Parses the certificates in a PEM file, in any encoding in which an editor may have saved it.
pub fn certificates(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, CertificateError> {
    let certificates = CertificateDer::pem_slice_iter(&restore(pem)).collect::<Result<Vec<_>, _>>()?;
    if certificates.is_empty() { Err(CertificateError::Empty) } else { Ok(certificates) }
}

/// The CAs in a PEM file.
pub fn roots(pem: &[u8]) -> Result<RootCertStore, CertificateError> {
    store(certificates(pem)?)
}

/// The CAs that the operating system trusts.
#[cfg(feature = "http-client")]
pub fn system_roots() -> Result<RootCertStore, CertificateError> {
    store(rustls_native_certs::load_native_certs().certs)
}

/// A large bundle often includes an old certificate that rustls cannot parse. Skipping it only reduces what is trusted.
fn store(certificates: Vec<CertificateDer<'static>>) -> Result<RootCertStore, CertificateError> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(certificates);
    if roots.is_empty() { Err(CertificateError::Empty) } else { Ok(roots) }
}

#[cfg(test)]
mod tests {
    use super::*;

    const UNPARSABLE: &str = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";

    fn pem() -> String {
        rcgen::generate_simple_self_signed(["a.example".to_owned()]).unwrap().cert.pem()
    }

    #[test]
    fn a_bundle_is_read_as_windows_saves_it() {
        let bundle = format!("\u{feff}{}{UNPARSABLE}{}", pem(), pem()).replace('\n', "\r\n");
        assert_eq!(roots(bundle.as_bytes()).unwrap().len(), 2);
        let utf16: Vec<u8> = bundle.encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(roots(&utf16).unwrap().len(), 2);
    }

    #[test]
    fn a_file_without_a_complete_certificate_is_refused() {
        assert!(matches!(roots(b""), Err(CertificateError::Empty)));
        assert!(matches!(roots(UNPARSABLE.as_bytes()), Err(CertificateError::Empty)));
        let truncated = pem() + &pem()[..100];
        assert!(matches!(roots(truncated.as_bytes()), Err(CertificateError::Pem(_))));
    }
}
