//! The forms in which GitHub, npm, PyPI and the SLSA generator publish attestations.
//!
//! Each is converted to a bundle, which earlier releases and other tools can read. The same input always gives the same bytes, so storing
//! it again adds no document. The fields around a bundle, such as PyPI's `publisher`, are unsigned and are discarded.

use std::collections::BTreeMap;

use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject as _;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::json::{self, Base64};
use super::statement::PAYLOAD_TYPE;
use crate::error::Error;

pub(super) const MEDIA_TYPE_0_3: &str = "application/vnd.dev.sigstore.bundle.v0.3+json";
const RESPONSE: &str = "list of attestations";
const NPM_PUBLISH: &str = "https://github.com/npm/attestation/tree/main/specs/publish/v0.1";
const PEP_740: &str = "PEP 740 attestation";

/// A response of GitHub's or npm's API, or one element of a PEP 740 provenance.
#[derive(Deserialize)]
struct List<T> {
    attestations: Vec<T>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Listed {
    predicate_type: Option<String>,
    bundle: Option<Box<RawValue>>,
}

#[derive(Deserialize)]
struct Provenance {
    version: u32,
    attestation_bundles: Vec<List<Pep740>>,
}

#[derive(Deserialize)]
struct Pep740 {
    version: u32,
    verification_material: Pep740Material,
    envelope: Pep740Envelope,
}

#[derive(Deserialize)]
struct Pep740Material {
    certificate: Base64,
    #[serde(deserialize_with = "json::tree")]
    transparency_entries: Vec<Value>,
}

#[derive(Deserialize)]
struct Pep740Envelope {
    statement: Base64,
    signature: Base64,
}

/// The envelope in an `.intoto.jsonl` file of the SLSA generator.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct CertifiedEnvelope {
    payload: Base64,
    payload_type: String,
    signatures: [CertifiedSignature; 1],
}

#[derive(Deserialize)]
struct CertifiedSignature {
    sig: Base64,
    cert: String,
}

/// The bundles in a JSON value, at least one, or `None` if it has none of these forms.
pub(super) fn bundles(text: &[u8]) -> Result<Option<Vec<Vec<u8>>>, Error> {
    let Ok(fields) = json::parse::<BTreeMap<String, IgnoredAny>>(RESPONSE, text) else { return Ok(None) };
    let forms = [
        "attestations",
        "attestation_bundles",
        "verification_material",
        "payload",
        "subject",
        "verificationMaterial",
    ];
    let bundles = match forms.into_iter().filter(|form| fields.contains_key(*form)).collect::<Vec<_>>()[..] {
        ["attestations"] => {
            let List::<Listed> { mut attestations } = json::parse(RESPONSE, text)?;
            // npm adds its own receipt to every provenance. Only the registry's key verifies it, so the whole file would be refused.
            if attestations.len() > 1 {
                attestations.retain(|it| it.predicate_type.as_deref() != Some(NPM_PUBLISH));
            }
            attestations.into_iter().map(Listed::into_bundle).collect::<Result<_, _>>()?
        }
        ["attestation_bundles"] => {
            let provenance: Provenance = json::parse("PEP 740 provenance", text)?;
            require_version_1(provenance.version)?;
            let attestations = provenance.attestation_bundles.into_iter().flat_map(|it| it.attestations);
            attestations.map(Pep740::into_bundle).collect::<Result<_, _>>()?
        }
        ["verification_material"] => vec![json::parse::<Pep740>(PEP_740, text)?.into_bundle()?],
        ["payload"] => return Ok(certified_envelope(text).map(|bundle| vec![bundle])),
        _ => return Ok(None),
    };
    if bundles.is_empty() {
        return Err(Error::invalid(RESPONSE, "it is empty, so nothing has been published for this artifact"));
    }
    Ok(Some(bundles))
}

impl Listed {
    fn into_bundle(self) -> Result<Vec<u8>, Error> {
        let problem = "an attestation has no bundle; if it has a bundle_url, use `gh attestation download`";
        self.bundle.map(|bundle| bundle.get().into()).ok_or_else(|| Error::invalid(RESPONSE, problem))
    }
}

impl Pep740 {
    fn into_bundle(self) -> Result<Vec<u8>, Error> {
        require_version_1(self.version)?;
        let Pep740Material { certificate, transparency_entries } = self.verification_material;
        let Pep740Envelope { statement, signature } = self.envelope;
        Ok(bundle(&certificate, &transparency_entries, PAYLOAD_TYPE, &statement, &signature))
    }
}

fn require_version_1(version: u32) -> Result<(), Error> {
    let unsupported =
        || Error::invalid(PEP_740, format!("its version is {version}, and only 1 is supported"));
    (version == 1).then_some(()).ok_or_else(unsupported)
}

/// Any other envelope stays as it is, and needs a key.
fn certified_envelope(text: &[u8]) -> Option<Vec<u8>> {
    let CertifiedEnvelope { payload, payload_type, signatures: [signature] } =
        json::parse("envelope", text).ok()?;
    let certificate = CertificateDer::from_pem_slice(signature.cert.as_bytes()).ok()?;
    Some(bundle(&Base64(certificate.to_vec()), &[], &payload_type, &payload, &signature.sig))
}

fn bundle(
    certificate: &Base64,
    entries: &[Value],
    kind: &str,
    payload: &Base64,
    signature: &Base64,
) -> Vec<u8> {
    json::encode(&json!({
        "dsseEnvelope": {"payload": payload, "payloadType": kind, "signatures": [{"sig": signature}]},
        "mediaType": MEDIA_TYPE_0_3,
        "verificationMaterial": {"certificate": {"rawBytes": certificate}, "tlogEntries": entries},
    }))
}
