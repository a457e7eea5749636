//! Another Sigstore instance: Fulcio, a certificate transparency log, Rekor and a timestamp authority, all in the past.
//!
//! Its documents are built from the specifications, with none of the code under test.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_base::time::rfc3339_secs;
use quorate_core::hash::sha256;
use quorate_sigstore::{PublicKey, TrustedRoot};
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, CustomExtension, DnType, ExtendedKeyUsagePurpose,
    IsCa, KeyPair, PublicKeyData as _, SanType, SigningKey as _, date_time_ymd,
};
use serde_json::{Value, json};
use x509_parser::asn1_rs::oid;

use crate::support::{envelope, signed_message, statement};

/// When everything is signed, in seconds. Certificates are valid from a minute earlier until nine minutes later.
pub(crate) const AT: u64 = 1_700_000_000;
const YEAR: u64 = 365 * 86_400;
pub(crate) const V0_1: &str = "application/vnd.dev.sigstore.bundle+json;version=0.1";

pub(crate) struct Instance {
    pub(crate) fulcio: Issuer,
    pub(crate) ct: KeyPair,
    pub(crate) rekor: KeyPair,
    pub(crate) tsa: Issuer,
    pub(crate) stamper: Holder,
}

pub(crate) type Issuer = CertifiedIssuer<'static, KeyPair>;

/// A key and its certificate.
pub(crate) struct Holder {
    pub(crate) key: KeyPair,
    pub(crate) certificate: rcgen::Certificate,
}

/// A signature with what a log would record about it.
#[derive(Clone)]
pub(crate) struct Signature {
    pub(crate) payload: String,
    pub(crate) is_envelope: bool,
    pub(crate) bytes: Vec<u8>,
    /// The signer's certificate or public key in PEM.
    pub(crate) pem: String,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Kind {
    HashedRekord,
    Dsse,
    FirstIntoto,
    Intoto,
    HashedRekordV2,
    DsseV2,
}

pub(crate) fn base64(bytes: impl AsRef<[u8]>) -> String {
    STANDARD.encode(bytes)
}

fn digest(bytes: impl AsRef<[u8]>) -> Vec<u8> {
    sha256(&[bytes.as_ref()]).as_bytes().into()
}

fn der(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let content = parts.concat();
    let length = match u16::try_from(content.len()).unwrap().to_be_bytes() {
        [0, low @ ..0x80] => vec![low],
        [0, low] => vec![0x81, low],
        [high, low] => vec![0x82, high, low],
    };
    [vec![tag], length, content].concat()
}

fn params(name: &str, from: u64, until: u64) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    [params.not_before, params.not_after] =
        [from, until].map(|secs| date_time_ymd(1970, 1, 1) + Duration::from_secs(secs));
    params
}

pub(crate) fn issuer(name: &str, until: u64) -> Issuer {
    let mut params = params(name, AT - YEAR, until);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    CertifiedIssuer::self_signed(params, KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap())
        .unwrap()
}

impl Holder {
    pub(crate) fn stamper(issuer: &Issuer, usage: ExtendedKeyUsagePurpose, until: u64) -> Self {
        let (key, mut params) = (
            KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap(),
            params("stamper", AT - YEAR, until),
        );
        params.extended_key_usages = vec![usage];
        Self { certificate: params.signed_by(&key, issuer).unwrap(), key }
    }

    pub(crate) fn sign(&self, payload: &str, is_envelope: bool) -> Signature {
        let message = if is_envelope { signed_message(payload) } else { payload.to_owned() };
        let bytes = self.key.sign(message.as_bytes()).unwrap();
        Signature { payload: payload.to_owned(), is_envelope, bytes, pem: self.certificate.pem() }
    }

    /// Signs a statement about the artifact whose content is `app`.
    pub(crate) fn attest(&self) -> Signature {
        self.sign(&statement(&[sha256(&[b"app"]).to_string()]), true)
    }

    pub(crate) fn public_key(&self) -> PublicKey {
        PublicKey::from_der(&self.key.subject_public_key_info()).unwrap()
    }

    /// An RFC 3161 response, which embeds the certificate.
    pub(crate) fn timestamp(&self, message: &[u8], time: u64) -> Vec<u8> {
        let (one, tst_info) = (der(2, &[&[1]]), der(6, &[&oid!(raw 1.2.840.113549.1.9.16.1.4)]));
        let algorithm = der(0x30, &[&der(6, &[&oid!(raw 2.16.840.1.101.3.4.2.1)])]);
        let imprint = der(0x30, &[&algorithm, &der(4, &[&digest(message)])]);
        let time = der(0x18, &[rfc3339_secs(time).replace(['-', ':', 'T'], "").as_bytes()]);
        let info = der(0x30, &[&one, &der(6, &[&[42]]), &imprint, &one, &time]);
        let attribute = |oid: &[u8], value: &[u8]| der(0x30, &[&der(6, &[oid]), &der(0x31, &[value])]);
        let attributes = [
            attribute(&oid!(raw 1.2.840.113549.1.9.3), &tst_info),
            attribute(&oid!(raw 1.2.840.113549.1.9.4), &der(4, &[&digest(&info)])),
        ]
        .concat();
        let signature = der(4, &[&self.key.sign(&der(0x31, &[&attributes])).unwrap()]);
        let ecdsa = der(0x30, &[&der(6, &[&oid!(raw 1.2.840.10045.4.3.2)])]);
        let (id, attributes) = (der(0x80, &[b"key"]), der(0xa0, &[&attributes]));
        let signers = der(0x31, &[&der(0x30, &[&one, &id, &algorithm, &attributes, &ecdsa, &signature])]);
        let content = der(0x30, &[&tst_info, &der(0xa0, &[&der(4, &[&info])])]);
        let certificates = der(0xa0, &[self.certificate.der()]);
        let data =
            der(0x30, &[&der(2, &[&[3]]), &der(0x31, &[&algorithm]), &content, &certificates, &signers]);
        let token = der(0x30, &[&der(6, &[&oid!(raw 1.2.840.113549.1.7.2)]), &der(0xa0, &[&data])]);
        der(0x30, &[&der(0x30, &[&der(2, &[&[0]])]), &token])
    }
}

impl Signature {
    fn der(&self) -> String {
        self.pem.lines().filter(|line| !line.starts_with('-')).collect()
    }

    fn has_certificate(&self) -> bool {
        self.pem.contains("BEGIN CERTIFICATE")
    }

    pub(crate) fn envelope(&self) -> Value {
        envelope(&self.payload, &[&base64(&self.bytes)])
    }

    pub(crate) fn bundle(&self, entries: &[Value], timestamps: &[Vec<u8>]) -> Value {
        let timestamps: Vec<_> = timestamps.iter().map(|it| json!({"signedTimestamp": base64(it)})).collect();
        let mut bundle = json!({
            "mediaType": "application/vnd.dev.sigstore.bundle.v0.3+json",
            "verificationMaterial": {"tlogEntries": entries, "timestampVerificationData": {"rfc3161Timestamps": timestamps}},
        });
        if self.has_certificate() {
            bundle["verificationMaterial"]["certificate"] = json!({"rawBytes": self.der()});
        }
        if self.is_envelope {
            bundle["dsseEnvelope"] = self.envelope();
        } else {
            let digest = json!({"algorithm": "SHA2_256", "digest": base64(digest(&self.payload))});
            bundle["messageSignature"] = json!({"messageDigest": digest, "signature": base64(&self.bytes)});
        }
        bundle
    }

    fn body(&self, kind: Kind) -> String {
        let (signature, pem) = (base64(&self.bytes), base64(&self.pem));
        let hash = |text: &str| json!({"algorithm": "sha256", "value": hex::encode(digest(text))});
        let hash_v2 = |text: &str| json!({"algorithm": "SHA2_256", "digest": base64(digest(text))});
        let field = if self.has_certificate() { "x509Certificate" } else { "publicKey" };
        let verifier = json!({"keyDetails": "PKIX_ECDSA_P256_SHA_256", field: {"rawBytes": self.der()}});
        let signature_v2 = json!({"content": signature, "verifier": verifier});
        let message = if self.is_envelope { signed_message(&self.payload) } else { self.payload.clone() };
        let payload = hash(&self.payload);
        let (name, version, spec) = match kind {
            Kind::HashedRekord => {
                let signature = json!({"content": signature, "publicKey": {"content": pem}});
                ("hashedrekord", "0.0.1", json!({"data": {"hash": payload}, "signature": signature}))
            }
            Kind::Dsse => {
                let signatures = [json!({"signature": signature, "verifier": pem})];
                ("dsse", "0.0.1", json!({"payloadHash": payload, "signatures": signatures}))
            }
            Kind::FirstIntoto => {
                let content = json!({"hash": hash(&self.envelope().to_string()), "payloadHash": payload});
                ("intoto", "0.0.1", json!({"content": content, "publicKey": pem}))
            }
            Kind::Intoto => {
                let envelope = json!({"signatures": [{"publicKey": pem, "sig": base64(signature)}]});
                ("intoto", "0.0.2", json!({"content": {"envelope": envelope, "payloadHash": payload}}))
            }
            Kind::HashedRekordV2 => {
                let spec = json!({"data": hash_v2(&message), "signature": signature_v2});
                ("hashedrekord", "0.0.2", json!({"hashedRekordV002": spec}))
            }
            Kind::DsseV2 => {
                let spec = json!({"payloadHash": hash_v2(&self.payload), "signatures": [signature_v2]});
                ("dsse", "0.0.2", json!({"dsseV002": spec}))
            }
        };
        json!({"apiVersion": version, "kind": name, "spec": spec}).to_string()
    }
}

impl Instance {
    /// All instances use the same names, so that only keys tell them apart.
    pub(crate) fn generate() -> Self {
        let (tsa, key) =
            (issuer("tsa", AT + YEAR), || KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap());
        let stamper = Holder::stamper(&tsa, ExtendedKeyUsagePurpose::TimeStamping, AT + YEAR);
        Self { fulcio: issuer("fulcio", AT + YEAR), ct: key(), rekor: key(), tsa, stamper }
    }

    pub(crate) fn root(&self) -> Value {
        let valid_for = json!({"start": rfc3339_secs(AT - YEAR)});
        let log = |key: &KeyPair| {
            let key = key.subject_public_key_info();
            let public_key = json!({"rawBytes": base64(&key), "validFor": valid_for});
            json!([{"baseUrl": "https://rekor.example", "logId": {"keyId": base64(digest(&key))}, "publicKey": public_key}])
        };
        let authority = |chain: &[&[u8]]| {
            let chain: Vec<_> = chain.iter().map(|der| json!({"rawBytes": base64(der)})).collect();
            json!([{"certChain": {"certificates": chain}, "validFor": valid_for}])
        };
        json!({
            "mediaType": "application/vnd.dev.sigstore.trustedroot+json;version=0.1",
            "tlogs": log(&self.rekor),
            "ctlogs": log(&self.ct),
            "certificateAuthorities": authority(&[self.fulcio.der()]),
            "timestampAuthorities": authority(&[self.stamper.certificate.der(), self.tsa.der()]),
        })
    }

    pub(crate) fn signer(&self) -> Holder {
        self.certify(KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap(), Some(&self.ct), |_| {})
    }

    /// A certificate for `dev@example.org`. Its SCT names this instance's log, and is signed by `ct`.
    pub(crate) fn certify(
        &self,
        key: KeyPair,
        ct: Option<&KeyPair>,
        change: impl Fn(&mut CertificateParams),
    ) -> Holder {
        let mut params = params("signer", AT - 60, AT + 540);
        params.subject_alt_names = vec![SanType::Rfc822Name("dev@example.org".try_into().unwrap())];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::CodeSigning];
        change(&mut params);
        if let Some(ct) = ct {
            let sized = |bytes: &[u8]| [&u16::try_from(bytes.len()).unwrap().to_be_bytes(), bytes].concat();
            let precertificate = params.signed_by(&key, &self.fulcio).unwrap();
            let parsed = x509_parser::parse_x509_certificate(precertificate.der()).unwrap().1;
            let (time, issuer) =
                ((AT * 1_000).to_be_bytes(), digest(self.fulcio.key().subject_public_key_info()));
            let tbs = sized(parsed.tbs_certificate.as_ref());
            let signature =
                ct.sign(&[&[0, 0], &time[..], &[0, 1], &issuer, &[0], &tbs, &[0, 0]].concat()).unwrap();
            let id = digest(self.ct.subject_public_key_info());
            let sct = [&[0], &id[..], &time, &[0, 0], &[4, 3], &sized(&signature)].concat();
            let list = der(4, &[&sized(&sized(&sct))]);
            params
                .custom_extensions
                .push(CustomExtension::from_oid_content(&[1, 3, 6, 1, 4, 1, 11129, 2, 4, 2], list));
        }
        Holder { certificate: params.signed_by(&key, &self.fulcio).unwrap(), key }
    }

    /// The second entry of a tree of two. In Rekor v1, that tree is a later shard.
    pub(crate) fn entry(&self, signature: &Signature, kind: Kind, time: u64) -> Value {
        let (body, id) = (signature.body(kind), digest(self.rekor.subject_public_key_info()));
        let sibling = digest("sibling");
        let root = sha256(&[&[1], &sibling, sha256(&[&[0], body.as_bytes()]).as_bytes()]).to_base64();
        let is_v2 = matches!(kind, Kind::HashedRekordV2 | Kind::DsseV2);
        let (index, text) = match is_v2 {
            true => (1, format!("rekor.example\n2\n{root}\n")),
            false => (71, format!("rekor.example - 17\n2\n{root}\nTimestamp: 1\n")),
        };
        let sign = |text: &str| self.rekor.sign(text.as_bytes()).unwrap();
        let note = format!("{text}\n\u{2014} rekor.example {}\n", base64([&id[..4], &sign(&text)].concat()));
        let promise = json!({"body": base64(&body), "integratedTime": time, "logID": hex::encode(&id), "logIndex": index});
        json!({
            "logIndex": index.to_string(),
            "logId": {"keyId": base64(&id)},
            "integratedTime": time.to_string(),
            // Rekor v2 makes no promise. It gets one here to show that it is ignored.
            "inclusionPromise": {"signedEntryTimestamp": base64(sign(&promise.to_string()))},
            "inclusionProof": {"logIndex": "1", "hashes": [base64(sibling)], "checkpoint": {"envelope": note}},
            "canonicalizedBody": base64(body),
        })
    }

    /// A bundle as GitHub's attestation action writes it for a public repository.
    pub(crate) fn logged(&self, signature: &Signature) -> Value {
        signature.bundle(&[self.entry(signature, Kind::Dsse, AT)], &[])
    }
}

pub(crate) fn parse_root(root: &Value) -> TrustedRoot {
    TrustedRoot::parse(root.to_string().as_bytes()).unwrap()
}
