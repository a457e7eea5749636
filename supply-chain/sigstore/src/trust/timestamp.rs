//! RFC 3161 timestamps.

use quorate_client::Micros;
use quorate_signature::HashAlgorithm;
use rustls_pki_types::CertificateDer;
use x509_parser::asn1_rs::oid;

use super::chain::{self, Usage};
use super::der::{self, Element, GENERALIZED_TIME, INTEGER, OCTET_STRING, OID, SEQUENCE, SET, context};
use super::root::Authority;

const SIGNED_DATA: &[u8] = &oid!(raw 1.2.840.113549.1.7.2);
const TST_INFO: &[u8] = &oid!(raw 1.2.840.113549.1.9.16.1.4);
const CONTENT_TYPE: &[u8] = &oid!(raw 1.2.840.113549.1.9.3);
const MESSAGE_DIGEST: &[u8] = &oid!(raw 1.2.840.113549.1.9.4);
const HASHES: [(&[u8], HashAlgorithm); 3] = [
    (&oid!(raw 2.16.840.1.101.3.4.2.1), HashAlgorithm::Sha256),
    (&oid!(raw 2.16.840.1.101.3.4.2.2), HashAlgorithm::Sha384),
    (&oid!(raw 2.16.840.1.101.3.4.2.3), HashAlgorithm::Sha512),
];
/// Each embedded certificate may cost a signature check.
const MAX_CERTIFICATES: usize = 8;

/// A token whose signed attributes match its content. Its signature has not been verified.
struct Token<'a> {
    time: Micros,
    imprint: (HashAlgorithm, &'a [u8]),
    signed_attributes: Vec<u8>,
    signature: &'a [u8],
    certificates: Vec<Element<'a>>,
}

/// The time at which one of the authorities saw one of the messages.
pub(super) fn verify(
    response: &[u8],
    messages: &[&[u8]],
    authorities: &[Authority],
) -> Result<Micros, String> {
    let token = Token::parse(response).ok_or("its timestamp is not a well-formed RFC 3161 response")?;
    let (algorithm, imprint) = token.imprint;
    if !messages.iter().any(|message| algorithm.digest(message) == imprint) {
        return Err("its timestamp is for another signature".to_owned());
    }
    let mut problem = "its timestamp is not signed by a timestamp authority of the trusted root".to_owned();
    for authority in authorities {
        for signer in token.candidates(authority).into_iter().filter(|it| token.is_signed_by(it)) {
            match chain::verify(authority, signer, Usage::TimeStamping, token.time) {
                Ok(()) => return Ok(token.time),
                Err(why) => problem = format!("the certificate of its timestamp {why}"),
            }
        }
    }
    Err(problem)
}

impl<'a> Token<'a> {
    /// Reads a `TimeStampResp` (RFC 3161, section 2.4.2), which holds a CMS `SignedData` (RFC 5652, section 5).
    fn parse(response: &'a [u8]) -> Option<Self> {
        let [status, token] = Element::parse(response)?.children(SEQUENCE)?[..] else { return None };
        let is_granted = matches!(status.children(SEQUENCE)?.first()?.content(INTEGER)?, [0 | 1]);
        let signed_data = content_of(token, SIGNED_DATA).filter(|_| is_granted)?.children(SEQUENCE)?;
        let [_version, _algorithms, content, ref optional @ .., signers] = signed_data[..] else {
            return None;
        };
        let info = content_of(content, TST_INFO)?.content(OCTET_STRING)?;

        let signer = signers.only_child(SET)?.children(SEQUENCE)?;
        let [_version, _id, algorithm, attributes, _signature_algorithm, signature, ..] = signer[..] else {
            return None;
        };
        if attribute(attributes, CONTENT_TYPE)?.content(OID)? != TST_INFO
            || attribute(attributes, MESSAGE_DIGEST)?.content(OCTET_STRING)? != hash(algorithm)?.digest(info)
        {
            return None;
        }

        let info = Element::parse(info)?.children(SEQUENCE)?;
        let [_version, _policy, imprint, _serial, time, ..] = info[..] else { return None };
        let [imprint_algorithm, imprint] = imprint.children(SEQUENCE)?[..] else { return None };
        let time = str::from_utf8(time.content(GENERALIZED_TIME)?).ok()?;
        let time = chrono::NaiveDateTime::parse_from_str(time, "%Y%m%d%H%M%S%.fZ").ok()?.and_utc();
        Some(Self {
            time: Micros::new(time.timestamp_micros().try_into().ok()?),
            imprint: (hash(imprint_algorithm)?, imprint.content(OCTET_STRING)?),
            // The signature covers the attributes with the tag of a set (RFC 5652, section 5.4).
            signed_attributes: der::encode(SET, attributes.content(context(0))?),
            signature: signature.content(OCTET_STRING)?,
            certificates: optional.first().and_then(|it| it.children(context(0))).unwrap_or_default(),
        })
    }

    /// The certificates that may sign for an authority.
    ///
    /// If the root names the signing certificate, no other counts: a retired one usually chains to the same anchor.
    fn candidates(&self, authority: &'a Authority) -> Vec<&'a [u8]> {
        if authority.parsed().next().is_some_and(|first| first.is_ca()) {
            self.certificates.iter().take(MAX_CERTIFICATES).map(|it| it.encoded).collect()
        } else {
            authority.chain().iter().take(1).map(|it| it.bytes.0.as_slice()).collect()
        }
    }

    /// The token's own statement of its algorithm is unsigned, so each one that suits the key is accepted.
    fn is_signed_by(&self, certificate: &[u8]) -> bool {
        webpki::EndEntityCert::try_from(&CertificateDer::from(certificate)).is_ok_and(|certificate| {
            webpki::ALL_VERIFICATION_ALGS.iter().any(|algorithm| {
                certificate.verify_signature(*algorithm, &self.signed_attributes, self.signature).is_ok()
            })
        })
    }
}

/// The content of a `ContentInfo` or an `EncapsulatedContentInfo` of the given type.
fn content_of<'a>(info: Element<'a>, kind: &[u8]) -> Option<Element<'a>> {
    let [stated, content] = info.children(SEQUENCE)?[..] else { return None };
    content.only_child(context(0)).filter(|_| stated.content(OID) == Some(kind))
}

/// The value of an attribute that occurs once.
fn attribute<'a>(attributes: Element<'a>, kind: &[u8]) -> Option<Element<'a>> {
    let mut attributes = attributes.children(context(0))?;
    attributes.retain(|it| it.leading_oid() == Some(kind));
    let [attribute] = attributes[..] else { return None };
    attribute.children(SEQUENCE)?.get(1)?.only_child(SET)
}

fn hash(algorithm: Element<'_>) -> Option<HashAlgorithm> {
    HASHES.into_iter().find(|(oid, _)| algorithm.leading_oid() == Some(oid)).map(|(_, hash)| hash)
}
