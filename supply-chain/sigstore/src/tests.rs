//! Tests that need no cluster. `tests/scenarios` has those with cosign and real nodes.

use quorate_client::{Hash, LogIndex, Micros, OpKind, OperationRecord, Revision, TransactionRecord, Value};
use quorate_core::hash::sha256;
use quorate_core::proof::inclusion;
use quorate_core::tree::{Frontier, MemoryTree, NodeReader as _};
use quorate_keys::Key;
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, CustomExtension, DnType, ExtendedKeyUsagePurpose,
    IsCa, KeyPair, PublicKeyData as _, SanType, SigningKey as _, date_time_ymd,
};
use serde_json::json;

use crate::format::json::{Base64, encode};
use crate::log::{batch::Batch, layout};
use crate::{Credential, Entry, PublicKey, Replay, Rule, SignerId, Signers, Submission};

const ISSUER: &str = "https://issuer.example";
/// 2026-01-01, the day on which the certificates are valid.
const DAY_SECS: u64 = 1_767_225_600;

fn public(key: &KeyPair) -> PublicKey {
    PublicKey::from_der(&key.subject_public_key_info()).unwrap()
}

fn entry(key: &KeyPair, message: &str) -> Entry {
    let request = json!({"hashedRekordRequestV002": {
        "digest": sha256(&[message.as_bytes()]).to_base64(),
        "signature": {
            "content": Base64(key.sign(message.as_bytes()).unwrap()),
            "verifier": {"keyDetails": "PKIX_ECDSA_P256_SHA_256", "publicKey": {"rawBytes": Base64(key.subject_public_key_info())}},
        },
    }});
    Submission::parse(&encode(&request)).unwrap().entry().clone()
}

#[test]
fn batches_continue_the_tree_across_tile_boundaries() {
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let entries = ["a", "b", "c", "d", "e"].map(|message| entry(&key, message));
    for (size, subtrees) in
        [(0, vec![]), (3, vec![]), (251, vec![(1, 0)]), (256, vec![]), (65_534, vec![(1, 255), (2, 0)])]
    {
        let old = (0..size).map(|index: u64| sha256(&[&index.to_be_bytes()]));
        let before = layout::decode_head(&layout::encode_head(&old.clone().collect())).unwrap();
        let whole: MemoryTree = old.chain(entries.iter().map(Entry::leaf_hash)).collect();
        let batch = Batch::new(&before, &entries);
        assert_eq!(batch.tree.root(), whole.root());
        for (index, entry) in (size..).zip(&entries) {
            inclusion::verify(
                &entry.leaf_hash(),
                LogIndex::new(index),
                whole.size(),
                &batch.prove(index),
                &whole.root(),
            )
            .unwrap();
        }
        assert_eq!(batch.writes.len(), 1 + 3 * entries.len() + subtrees.len());
        for (level, index) in subtrees {
            assert_eq!(
                batch.writes[&layout::subtree(level, index)],
                whole.read(8 * level, index).unwrap().as_bytes()
            );
        }
    }
}

fn transaction(writes: impl IntoIterator<Item = (Key, Vec<u8>)>) -> TransactionRecord {
    let (index, revision, time) = (LogIndex::new(1), Revision::FIRST, Micros::new(1));
    let operation = |(key, value): (Key, Vec<u8>)| OperationRecord {
        position: 0,
        kind: OpKind::Put,
        key: key.into(),
        revision,
        prev_index: None,
        expires_at: None,
        value_len: 0,
        value_digest: Hash::ZERO,
        value: Some(Value { value: value.into(), attributes: "".into(), index, revision, expires_at: None }),
    };
    let operations = writes.into_iter().map(operation).collect();
    TransactionRecord {
        index,
        time,
        not_after: time,
        request_id: Hash::ZERO,
        author: None,
        unmarked_authority: Some(quorate_client::Authority::Approve),
        op_count: 0,
        operations,
    }
}

#[test]
fn the_audit_finds_every_fault_planted_in_a_batch() {
    let (key, mut signers, mut replay) = (
        KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap(),
        Signers::default(),
        Replay::default(),
    );
    signers.allow("release", &Rule::key(&public(&key))).unwrap();
    replay.apply(&transaction([(layout::SIGNERS, encode(&signers))])).unwrap();
    let batch = |entries: &[Entry]| transaction(Batch::new(&Frontier::new(), entries).writes);
    let honest = batch(&[entry(&key, "a"), entry(&key, "b")]);
    replay.clone().apply(&honest).unwrap();

    let faults: [fn(&mut Vec<OperationRecord>, usize); 6] = [
        |writes, at| drop(writes.remove(at)),
        |writes, at| writes[at].value.as_mut().unwrap().value = "7".into(),
        |writes, at| writes[at].value = None,
        |writes, at| writes[at].kind = OpKind::Delete,
        |writes, at| writes[at].expires_at = Some(Micros::new(2)),
        |writes, at| {
            writes.push(OperationRecord {
                key: [&writes[at].key[..], b"0"].concat().into(),
                ..writes[at].clone()
            })
        },
    ];
    for (number, fault) in faults.iter().enumerate() {
        for at in 0..honest.operations.len() {
            let mut faulty = honest.clone();
            fault(&mut faulty.operations, at);
            assert!(
                replay.clone().apply(&faulty).is_err(),
                "fault {number} in {:?}",
                honest.operations[at].key
            );
        }
    }

    let [signed, other] = [b"a", b"b"].map(|message| sha256(&[message]).to_base64());
    let forged = String::from_utf8_lossy(entry(&key, "a").body()).replace(&signed, &other);
    for (entry, words) in [
        (Entry::parse(forged.as_bytes()).unwrap(), "does not match"),
        (entry(&KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap(), "a"), "not registered"),
    ] {
        let finding = replay.clone().apply(&batch(&[entry])).unwrap_err().to_string();
        assert!(finding.contains(words), "{finding}");
    }
}

fn authority(
    name: &str,
    parent: Option<&CertifiedIssuer<'static, KeyPair>>,
) -> CertifiedIssuer<'static, KeyPair> {
    let (mut params, key) =
        (CertificateParams::default(), KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap());
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, name);
    match parent {
        Some(parent) => CertifiedIssuer::signed_by(params, key, parent).unwrap(),
        None => CertifiedIssuer::self_signed(params, key).unwrap(),
    }
}

fn certificate(
    by: &CertifiedIssuer<'_, KeyPair>,
    email: &str,
    change: fn(&mut CertificateParams),
) -> Credential {
    let mut params = CertificateParams::default();
    (params.not_before, params.not_after) = (date_time_ymd(2026, 1, 1), date_time_ymd(2026, 1, 2));
    params.subject_alt_names = vec![SanType::Rfc822Name(email.try_into().unwrap())];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::CodeSigning];
    params.custom_extensions =
        vec![CustomExtension::from_oid_content(&[1, 3, 6, 1, 4, 1, 57264, 1, 1], ISSUER.into())];
    change(&mut params);
    Credential::from_certificate(
        params.signed_by(&KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap(), by).unwrap().der(),
    )
    .unwrap()
}

#[test]
fn a_certificate_is_admitted_only_if_everything_matches() {
    let root = authority("root", None);
    let fulcio = authority("fulcio", Some(&root));
    let at = |secs| Micros::from_secs(secs).unwrap();
    let good = certificate(&fulcio, "ci@example.org", |_| ());
    for chain in [fulcio.pem() + &root.pem(), root.pem() + &fulcio.pem(), fulcio.pem()] {
        let mut signers = Signers::default();
        assert!(signers.admit(&good, at(DAY_SECS)).is_err());
        signers
            .allow("other", &Rule::identity("*", "https://other.example", chain.as_bytes()).unwrap())
            .unwrap();
        signers.allow("ci", &Rule::identity("*@example.org", ISSUER, chain.as_bytes()).unwrap()).unwrap();
        for (secs, is_admitted) in [
            (DAY_SECS - 61, false),
            (DAY_SECS - 60, true),
            (DAY_SECS + 86_460, true),
            (DAY_SECS + 86_461, false),
        ] {
            let result = signers.admit(&good, at(secs));
            assert_eq!(result.is_ok(), is_admitted, "at {secs}: {result:?}");
        }
        for bad in [
            certificate(&fulcio, "ci@example.org.evil.example", |_| ()),
            certificate(&fulcio, "ci@exampleXorg", |_| ()),
            certificate(&fulcio, "ci@example.org", |it| it.custom_extensions.clear()),
            certificate(&fulcio, "ci@example.org", |it| it.extended_key_usages.clear()),
            certificate(&authority("fulcio", None), "ci@example.org", |_| ()),
        ] {
            let mut signers = signers.clone();
            signers.allow("wrapped", &Rule::key(bad.key())).unwrap();
            assert!(signers.admit(&bad, at(DAY_SECS)).is_err(), "{bad}");
        }
        for id in [SignerId::identity("CI@Example.org"), SignerId::key(good.key().id())] {
            signers.untrust(&id, at(DAY_SECS + 10)).unwrap();
            signers.untrust(&id, at(DAY_SECS + 20)).unwrap();
            assert_eq!(
                [9, 10].map(|secs| signers.standing(&good, at(DAY_SECS + secs)).word()),
                ["registered", "untrusted"]
            );
            assert!(signers.admit(&good, at(DAY_SECS)).is_err());
            signers.retrust(&id).unwrap();
        }
    }
}

#[test]
fn a_compressed_key_has_the_same_id() {
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let point = key.public_key_raw();
    let header = hex::decode("3039301306072a8648ce3d020106082a8648ce3d030107032200").unwrap();
    let compressed = [&header[..], &[2 + point[64] % 2], &point[1..33]].concat();
    assert_eq!(PublicKey::from_der(&compressed).unwrap().id(), public(&key).id());
}
