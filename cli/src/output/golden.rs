//! For golden tests: documents are compared to the byte. A change there is a change of what programs rely on (see `json`).

use quorate_client::report::{Attribute, Cosignature};
use quorate_client::{CertifiedCheckpoint, Hash, Policy, SignedNote, TreeSize};
use quorate_core::key::{CosignerKey, LogKey};
use quorate_core::name::Origin;
use serde::Serialize;

use super::json::{Artifact, Bytes, Checkpoint, Item, document};

/// The page of the manual about documents.
const MANUAL: &str = include_str!("../../../docs/reference/documents.md");

/// The document without its line feeds and indentation, so that goldens stay readable. Its fields have to be in the manual.
pub(crate) fn compact<T: Serialize>(kind: &'static str, body: &T) -> String {
    let pretty = document(kind, body).unwrap_or_default();
    assert!(pretty.ends_with("}\n"), "a document ends with a newline");
    let missing = undocumented(kind, &pretty);
    assert!(missing.is_empty(), "docs/reference/documents.md, {kind}: {missing:?} missing");
    pretty.lines().map(str::trim_start).collect()
}

/// The fields of a document that neither its own section of the manual names nor the one about common parts.
fn undocumented(kind: &str, document: &str) -> Vec<String> {
    let (common, sections) = MANUAL.split_once("\n### ").unwrap_or_default();
    let named =
        |section: &&str| section.lines().next().is_some_and(|title| title.contains(&format!("`{kind}`")));
    let section = sections.split("\n### ").find(named).unwrap_or_default();
    let fields = document.lines().filter_map(|line| line.trim_start().strip_prefix('"')?.split_once("\": "));
    let is_missing =
        |field: &&str| ![common, section].iter().any(|text| text.contains(&format!("`{field}`")));
    let missing = fields.map(|(field, _)| field).filter(|field| !["utf8", "base64"].contains(field));
    missing.filter(is_missing).map(str::to_owned).collect()
}

#[test]
fn a_field_that_the_manual_lacks_is_found() {
    let document = "{\n  \"schema\": 1,\n  \"ledger\": \"a\",\n  \"novelty\": null\n}\n";
    assert_eq!(undocumented("value", document), ["novelty"]);
    assert_eq!(undocumented("nothing", document), ["ledger", "novelty"]);
}

pub(crate) fn some(value: &str) -> Option<String> {
    Some(value.to_owned())
}

pub(crate) fn checkpoint() -> Checkpoint {
    Checkpoint {
        origin: "acme/0a1b2c3d/default".into(),
        size: "26".into(),
        log_root: "ab".repeat(32),
        cosigners: vec![
            Cosignature { name: "acme/0a1b2c3d/node/1".into(), time: "2026-11-23T00:35:45Z".into() },
            Cosignature { name: "acme/0a1b2c3d/node/3".into(), time: "2026-11-23T00:35:46Z".into() },
        ],
    }
}

/// A genuine checkpoint that is shown as [`CHECKPOINT`], and the policy that certifies it.
pub(crate) fn certified() -> (Policy, CertifiedCheckpoint) {
    let origin = Origin::parse("acme/0a1b2c3d/default").unwrap();
    let log = LogKey::derive(&[9; 32], &origin);
    let signed = quorate_client::Checkpoint {
        origin: origin.as_str().to_owned(),
        size: TreeSize::new(26),
        root: Hash::new([0xab; 32]),
    };
    let mut note = SignedNote::new(signed.clone());
    note.add(log.sign(&signed));
    let cosigners = [(1, 1_795_394_145), (3, 1_795_394_146)].map(|(node, time)| {
        let key = CosignerKey::from_seed(&format!("acme/0a1b2c3d/node/{node}"), &[node; 32]).unwrap();
        note.add(key.cosign(&signed, time).unwrap().to_line());
        key.verifier().clone()
    });
    let policy = Policy::majority(log.verifier(), &cosigners).unwrap();
    let certified = policy.certify(note).unwrap();
    (policy, certified)
}

pub(crate) const CHECKPOINT: &str = concat!(
    r#""origin": "acme/0a1b2c3d/default","size": "26","#,
    r#""log_root": "abababababababababababababababababababababababababababababababab","#,
    r#""cosigners": [{"name": "acme/0a1b2c3d/node/1","time": "2026-11-23T00:35:45Z"},"#,
    r#"{"name": "acme/0a1b2c3d/node/3","time": "2026-11-23T00:35:46Z"}]"#
);

pub(crate) fn item() -> Item {
    Item {
        key: Bytes::of(b"greeting"),
        state: "present",
        value: Some(Bytes::of("grüße".as_bytes())),
        content_type: some("text/plain"),
        attributes: vec![Attribute { name: "from".into(), value: "me".into() }],
        index: some("17"),
        revision: some("2"),
        time: None,
        expires_at: some("2026-11-24T00:00:00.000001Z"),
    }
}

pub(crate) const ITEM: &str = concat!(
    r#""key": {"utf8": "greeting"},"state": "present","value": {"utf8": "grüße"},"content_type": "text/plain","#,
    r#""attributes": [{"name": "from","value": "me"}],"index": "17","revision": "2","time": null,"#,
    r#""expires_at": "2026-11-24T00:00:00.000001Z""#
);

pub(crate) fn artifact() -> Artifact {
    Artifact {
        name: "a.rpm".into(),
        artifact: "file",
        sha256: "00".into(),
        status: "trusted",
        claimed_signer: some("me"),
        index: Some(quorate_client::LogIndex::new(17)),
        revision: Some(quorate_client::Revision::FIRST),
        receipt: None,
    }
}

pub(crate) const ARTIFACT: &str = concat!(
    r#"{"name": "a.rpm","artifact": "file","sha256": "00","status": "trusted","claimed_signer": "me","#,
    r#""index": "17","revision": "1","receipt": null}"#
);
