//! How long certificates, their chains and their CAs are valid.

use std::path::Path;

use quorate_base::time::expiry::{Successors, Validity};
use quorate_core::position::Micros;
use rustls_pki_types::{CertificateDer, pem::PemObject as _};
use x509_parser::{prelude::X509Certificate, time::ASN1Time};

use super::files;

/// The validity of the certificate (DER) that expires first. One that a later certificate with the same subject replaces does not
/// count. Returns `None` if none can be parsed.
pub fn first_to_expire(certificates: &[impl AsRef<[u8]>]) -> Option<Validity> {
    let parsed: Vec<_> = certificates.iter().filter_map(|der| parse(der.as_ref())).collect();
    let periods: Vec<_> = parsed.iter().map(|it| (it.subject().as_raw(), validity(it))).collect();
    let successors =
        Successors::among(periods.iter().map(|(subject, period)| (*subject, period.until.get())));
    let current = periods.iter().filter(|(subject, period)| !successors.replace(subject, period.until));
    current.map(|(_, period)| *period).min_by_key(|period| period.until)
}

/// The same for the intermediate certificates of a chain and their root. Other CAs in the file `authority` do not count.
pub(super) fn of_authorities(chain: &[CertificateDer<'static>], authority: &Path) -> Option<Validity> {
    let top = parse(chain.last()?)?;
    let pem = files::read_public(authority).ok()?;
    let mut issuers: Vec<_> = CertificateDer::pem_slice_iter(&pem).flatten().collect();
    issuers.retain(|der| parse(der).is_some_and(|root| root.subject() == top.issuer()));
    issuers.extend(chain.iter().skip(1).cloned());
    first_to_expire(&issuers)
}

fn parse(der: &[u8]) -> Option<X509Certificate<'_>> {
    x509_parser::parse_x509_certificate(der).ok().map(|(_, certificate)| certificate)
}

fn validity(certificate: &X509Certificate<'_>) -> Validity {
    let micros = |time: ASN1Time| {
        let seconds = u64::try_from(time.timestamp()).unwrap_or_default();
        Micros::new(seconds.saturating_mul(Micros::PER_SECOND))
    };
    let period = certificate.validity();
    Validity { from: micros(period.not_before), until: micros(period.not_after) }
}
