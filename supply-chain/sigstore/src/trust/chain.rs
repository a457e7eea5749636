//! Certificate chains, and the signed certificate timestamps (SCTs) that certificates embed.

use std::time::Duration;

use quorate_base::time::rfc3339_secs;
use quorate_client::Micros;
use quorate_core::hash::sha256;
use rustls_pki_types::{CertificateDer, UnixTime};
use x509_parser::asn1_rs::oid;
use x509_parser::extensions::{CtVersion, ParsedExtension, SignedCertificateTimestamp};

use super::der::{self, Element, SEQUENCE, context};
use super::root::{Authority, Log};

const SCT_LIST: &[u8] = &oid!(raw 1.3.6.1.4.1.11129.2.4.2);

/// What a certificate must have been issued for.
#[derive(Clone, Copy)]
pub(super) enum Usage {
    CodeSigning,
    TimeStamping,
}

/// Verifies that the authority issued `leaf`, and that the authority and every certificate up to its anchor were valid at `time`.
pub(super) fn verify(authority: &Authority, leaf: &[u8], usage: Usage, time: Micros) -> Result<(), String> {
    let when = rfc3339_secs(time.as_secs());
    let parsed = der::certificate(leaf).ok_or("is malformed")?;
    let stated = parsed.extended_key_usage().ok().flatten().map(|it| it.value);
    let (is_stated, name, oid): (_, _, &[u8]) = match usage {
        Usage::CodeSigning => {
            (stated.is_some_and(|it| it.code_signing), "code signing", &oid!(raw 1.3.6.1.5.5.7.3.3))
        }
        Usage::TimeStamping => {
            (stated.is_some_and(|it| it.time_stamping), "time stamping", &oid!(raw 1.3.6.1.5.5.7.3.8))
        }
    };
    if !is_stated {
        return Err(format!("was not issued for {name}"));
    }
    let chain: Vec<CertificateDer<'_>> = authority.chain().iter().map(|it| it.bytes.0[..].into()).collect();
    let (anchor, intermediates) = chain.split_last().ok_or("has no authority")?;
    let leaf = CertificateDer::from(leaf);
    let verify_path = || {
        let anchors = [webpki::anchor_from_trusted_cert(anchor)?];
        let time = UnixTime::since_unix_epoch(Duration::from_secs(time.as_secs()));
        // An intermediate need not state a usage.
        let usage = webpki::KeyUsage::required_if_present(oid);
        webpki::EndEntityCert::try_from(&leaf)?
            .verify_for_usage(webpki::ALL_VERIFICATION_ALGS, &anchors, intermediates, time, usage, None, None)
            .map(drop)
    };
    verify_path().map_err(|error| match error {
        webpki::Error::CertExpired { .. } | webpki::Error::CertNotValidYet { .. } => {
            format!("was not valid at {when}")
        }
        error => format!("does not chain to an authority of the trusted root ({error})"),
    })?;
    // webpki ignores the validity period of an anchor.
    let secs = i64::try_from(time.as_secs()).unwrap_or(i64::MAX);
    let is_anchor_valid = der::certificate(anchor).is_some_and(|it| {
        (it.validity().not_before.timestamp()..=it.validity().not_after.timestamp()).contains(&secs)
    });
    if !is_anchor_valid || !authority.is_valid_at(time) {
        return Err(format!("comes from an authority that was not valid at {when}"));
    }
    Ok(())
}

/// Whether one of the logs signed an SCT in `leaf`, which the authority issued, while its key was valid.
pub(super) fn has_sct(authority: &Authority, leaf: &[u8], logs: &[Log]) -> bool {
    let (Some(parsed), Some(precertificate)) = (der::certificate(leaf), precertificate(leaf)) else {
        return false;
    };
    let issuers: Vec<_> = authority.parsed().filter(|it| it.subject() == parsed.issuer()).collect();
    let is_valid = |sct: &SignedCertificateTimestamp<'_>| {
        let time = Micros::new(sct.timestamp.saturating_mul(1_000));
        let messages = issuers.iter().filter_map(|it| sct_message(sct, it.public_key().raw, &precertificate));
        logs.iter()
            .filter(|log| log.log_id.key_id.0 == sct.id.key_id && log.is_valid_at(time))
            .any(|log| messages.clone().any(|message| log.has_signed(&message, sct.signature.data)))
    };
    parsed.extensions().iter().any(|extension| match extension.parsed_extension() {
        ParsedExtension::SCT(list) => list.iter().any(|sct| sct.version == CtVersion::V1 && is_valid(sct)),
        _ => false,
    })
}

/// What a log signs for a precertificate (RFC 6962, section 3.2).
fn sct_message(sct: &SignedCertificateTimestamp<'_>, issuer_key: &[u8], tbs: &[u8]) -> Option<Vec<u8>> {
    let [0, tbs_length @ ..] = u32::try_from(tbs.len()).ok()?.to_be_bytes() else { return None };
    let (version_and_signature_type, entry_type) = ([0, 0], [0, 1]);
    Some(
        [
            &version_and_signature_type[..],
            &sct.timestamp.to_be_bytes(),
            &entry_type,
            sha256(&[issuer_key]).as_bytes(),
            &tbs_length,
            tbs,
            &u16::try_from(sct.extensions.0.len()).ok()?.to_be_bytes(),
            sct.extensions.0,
        ]
        .concat(),
    )
}

/// The `TBSCertificate` without its SCTs.
fn precertificate(leaf: &[u8]) -> Option<Vec<u8>> {
    let fields = Element::parse(leaf)?.children(SEQUENCE)?.first()?.children(SEQUENCE)?;
    let (extensions, fields) = fields.split_last()?;
    let mut extensions = extensions.only_child(context(3))?.children(SEQUENCE)?;
    extensions.retain(|extension| extension.leading_oid() != Some(SCT_LIST));
    let join =
        |elements: &[Element<'_>]| elements.iter().flat_map(|it| it.encoded).copied().collect::<Vec<_>>();
    let extensions = der::encode(context(3), &der::encode(SEQUENCE, &join(&extensions)));
    Some(der::encode(SEQUENCE, &[join(fields), extensions].concat()))
}
