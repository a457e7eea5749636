//! With signed writes, the leader can neither invent, alter nor repeat a write, nor overstate its authority.

use prost::{Message as _, bytes::Bytes};
use quorate_core::{
    authorship::{BatchSignature, SignatureError, SignedMeta},
    entry::{Leaf, Operation, TransactionLeaf},
    mark::{Mark, Stamp},
    name::LedgerName,
    position::Micros,
    seal::SealError,
    system::{
        hardening::{AdminMeta, HardeningError},
        login::LoginMeta,
    },
};
use quorate_ledger::{
    access::Denial,
    block::{Condition, Request},
    hardening::unsigned_erasure,
    outcome::RequestOutcome,
};

use super::{
    authors::*,
    cluster::*,
    writes::{sign_singly, sign_with_signing_key},
};
use crate::support::{
    replica::START,
    requests::{delete, erase, provided, put, put_until},
};

const MALFORMED: SignatureError = SignatureError::Malformed("meta");

#[test]
fn an_unsigned_write_is_rejected_in_any_name() {
    let mut cluster = Cluster::with_logins();
    for key in [NOTARY, WRITER, JOB, SERVICE, STAFF, RELEASE, OPERATOR] {
        cluster.denies(cluster.claimed(key, event()), unsigned_write(key));
        cluster.denies(cluster.in_name_of(key.1, event()), unsigned_write(key));
        cluster.accepts(cluster.signed_by(key, event()));
    }
    cluster.denies(cluster.in_name_of(LEADER.1, event()), unsigned_write(LEADER));
}

#[test]
fn only_a_key_of_the_author_signs_for_it() {
    let mut cluster = Cluster::with_logins();
    for sign in [sign, sign_singly] {
        for key in [NOTARY, JOB, SERVICE] {
            for other in [LEADER, WRITER] {
                cluster.denies(sign(other, cluster.claimed(key, event())), not_its_key(key));
                cluster.denies(sign(other, cluster.in_name_of(key.1, event())), not_its_key(key));
            }
            let borrowed =
                cluster.described(Request { credential: WRITER.id(), ..cluster.claimed(key, event()) });
            let other_owner = Denial::OtherOwner { principal: key.1.to_owned(), owner: WRITER.1.to_owned() };
            cluster.denies(sign(WRITER, borrowed), other_owner);
            cluster.accepts(sign(key, cluster.claimed(key, event())));
        }
        cluster.denies(sign(LEADER, cluster.in_name_of(LEADER.1, event())), not_its_key(LEADER));
    }
}

#[test]
fn only_a_listed_operator_certificate_signs_for_the_operator() {
    let mut cluster = Cluster::with_signed_writes();
    let unlisted = HardeningError::NotListed { key: LEADER.credential().id() };
    cluster.denies(sign(LEADER, cluster.claimed(OPERATOR, event())), unlisted);
    let renamed =
        HardeningError::OtherAuthor { author: OPERATOR.1.to_owned(), principal: ADMIN.1.to_owned() };
    cluster.denies(sign(ADMIN, cluster.claimed(OPERATOR, event())), renamed);
    for key in [OPERATOR, RECOVERY] {
        cluster.accepts(cluster.signed_by(key, event()));
    }
}

#[test]
fn a_forged_signature_is_rejected() {
    let mut cluster = Cluster::with_logins();
    for key in [NOTARY, JOB, SERVICE, OPERATOR] {
        let claimed = cluster.claimed(key, event());
        let own = signature_of(&sign(LEADER, claimed.clone()));
        let forged = attach(claimed.clone(), BatchSignature { public_key: key.public(), ..own });
        cluster.denies(forged, SignatureError::Invalid);
        cluster.accepts(sign(key, claimed));
    }
    let mut single = sign_singly(NOTARY, cluster.claimed(NOTARY, event()));
    single.writes = vec![delete(b"event")];
    cluster.denies(single, HardeningError::OtherChange);
}

#[test]
fn a_signed_request_cannot_be_altered() {
    let mut cluster = Cluster::with_signed_writes();
    let signed =
        sign(NOTARY, provided(cluster.claimed(NOTARY, event()), b"lock", Condition::MustNotExist(true)));
    let with_writes = |writes| Request { writes, ..signed.clone() };
    for altered in [
        with_writes(vec![put(b"other", b"v")]),
        with_writes(vec![put(b"event", b"other")]),
        with_writes(vec![put_until(b"event", b"v", START + MINUTE)]),
        with_writes(vec![event(), marked(Mark::Approval)]),
        Request { preconditions: Vec::new(), ..signed.clone() },
        Request { idempotency_key: "again".into(), ..signed.clone() },
        Request { ledger: "releases".to_owned(), ..signed.clone() },
    ] {
        cluster.denies(altered.clone(), SignatureError::OtherWrites);
        // The leader can also compute the digests in the metadata again.
        cluster.denies(attach(cluster.described(altered), signature_of(&signed)), SignatureError::Invalid);
    }
    cluster.denies(Request { not_after: signed.not_after + 1, ..signed.clone() }, SignatureError::Invalid);
    cluster.accepts(signed);
}

#[test]
fn a_signed_request_is_executed_once() {
    let mut cluster = Cluster::with_signed_writes();
    let signed = cluster.signed_by(NOTARY, event());
    let outcomes = cluster.apply(&[signed.clone(), signed.clone()]);
    let RequestOutcome::Committed(first) = &outcomes[0] else { panic!("{outcomes:?}") };
    assert_eq!(outcomes[1], RequestOutcome::Known { index: first.index });
    assert_eq!(cluster.apply(std::slice::from_ref(&signed)), outcomes[1..]);
    cluster.time += 2 * MINUTE;
    cluster.rejects(signed, "was valid until");
}

#[test]
fn the_signature_of_a_batch_covers_its_own_requests_only() {
    let mut cluster = Cluster::with_signed_writes();
    let [first, second, third] = sign_batch(NOTARY, [(); 3].map(|()| cluster.claimed(NOTARY, event())));
    let added = attach(cluster.claimed(NOTARY, event()), signature_of(&first));
    let outcomes = cluster.apply(&[third, added, first]);
    assert!(matches!(outcomes[..], [RequestOutcome::Committed(_), _, RequestOutcome::Committed(_)]));
    assert_eq!(outcomes[1], denied(SignatureError::Invalid));
    cluster.accepts(second);
}

#[test]
fn the_leader_cannot_forge_what_the_metadata_says_about_the_author() {
    let mut cluster = Cluster::with_logins();
    let author = |key: Key| SignedMeta { author: key.1.to_owned(), ..SignedMeta::default() };
    let login = |key: Key| LoginMeta { key_id: key.id().to_vec(), other_principals: Vec::new() };
    let linked = LoginMeta { other_principals: vec![NOTARY.1.to_owned()], ..login(JOB) };
    let none = LoginMeta::default();
    for (key, author, login, error) in [
        (NOTARY, author(WRITER), &none, SignatureError::Malformed("author")),
        (NOTARY, SignedMeta { unsigned: true, ..author(NOTARY) }, &none, MALFORMED),
        (NOTARY, author(NOTARY), &login(JOB), MALFORMED),
        (JOB, author(JOB), &none, MALFORMED),
        (JOB, author(JOB), &login(STAFF), MALFORMED),
        (JOB, author(JOB), &linked, MALFORMED),
        (SERVICE, author(SERVICE), &login(SERVICE), MALFORMED),
        (STAFF, author(STAFF), &login(STAFF), MALFORMED),
    ] {
        let claimed = cluster.claimed(key, event());
        cluster.denies(sign(key, with_meta(&claimed, &author, login)), error);
        cluster.accepts(sign(key, claimed));
    }
}

#[test]
fn the_leader_cannot_add_a_field_to_the_metadata() {
    let mut cluster = Cluster::with_signed_writes();
    let claimed = cluster.claimed(NOTARY, event());
    let signed = sign(NOTARY, claimed.clone());
    let single = AdminMeta::decode(sign_singly(NOTARY, claimed).meta).unwrap();
    for field in [
        b"\xf8\x01\x01".to_vec(),
        SignedMeta { unsigned: true, ..SignedMeta::default() }.encode_to_vec(),
        SignedMeta { batch: Some(signature_of(&signed)), ..SignedMeta::default() }.encode_to_vec(),
        AdminMeta { signature: None, ..single.clone() }.encode_to_vec(),
        AdminMeta { request: Bytes::new(), ..single }.encode_to_vec(),
    ] {
        cluster
            .denies(Request { meta: [&*signed.meta, &field].concat().into(), ..signed.clone() }, MALFORMED);
    }
    cluster.accepts(signed);
}

#[test]
fn a_signing_key_keeps_its_own_form() {
    let mut cluster = Cluster::with_signed_writes();
    let claimed = cluster.claimed(BUILD, marked(Mark::Lift));
    for request in [claimed.clone(), sign(BUILD, claimed.clone())] {
        cluster.denies(request, Denial::Unsigned { principal: BUILD.1.to_owned() });
    }
    cluster.accepts(sign_with_signing_key(claimed));
}

#[test]
fn a_mark_or_a_privileged_key_needs_the_role_even_if_it_is_signed() {
    let mut cluster = Cluster::with_signed_writes();
    cluster.accepts(cluster.signed_by(NOTARY, put(b"_seal/k", b"")));
    for (key, entitled, write, why) in [
        (WRITER, BUILDER, marked(Mark::Approval), SealError::ApprovalMark { key: "artifact".to_owned() }),
        (BUILDER, NOTARY, marked(Mark::Lift), SealError::LiftMark { key: "artifact".to_owned() }),
        (
            WRITER,
            NOTARY,
            put(b"_privileged/k", b""),
            SealError::Privileged { key: "_privileged/k".to_owned() },
        ),
        (WRITER, NOTARY, delete(b"_seal/k"), SealError::Unsealing { key: "_seal/k".to_owned() }),
    ] {
        cluster
            .denies(cluster.signed_by(key, write.clone()), Denial::Seal { principal: key.1.to_owned(), why });
        cluster.accepts(cluster.signed_by(entitled, write));
    }
}

#[test]
fn the_leader_cannot_raise_or_omit_a_stamp() {
    let mut cluster = Cluster::with_signed_writes();
    let of_writer = cluster.signed_by(WRITER, event());
    cluster.rejects(stamped(of_writer.clone(), Stamp::Approver), FALSE_STAMP);
    // Readers give a transaction without a stamp the authority to lift.
    for signed in [of_writer, cluster.signed_by(NOTARY, event())] {
        cluster.rejects(Request { meta_salt: vec![1; 16].into(), ..signed.clone() }, FALSE_STAMP);
        cluster.accepts(signed);
    }
    cluster.accepts(stamped(cluster.signed_by(BUILDER, put(b"new", b"")), Stamp::Approver));
}

#[test]
fn an_erasure_still_needs_a_listed_key() {
    let mut cluster = Cluster::with_signed_writes();
    cluster.accepts(cluster.signed_by(WRITER, put(b"user/1", b"v")));
    let erasure = || erase(b"user/1", 1);
    cluster.denies(cluster.claimed(ERASER, erasure()), unsigned_erasure());
    let unlisted = HardeningError::NotListed { key: PLANTED.credential().id() };
    cluster.denies(cluster.signed_by(PLANTED, erasure()), unlisted);
    cluster.accepts(cluster.signed_by(ERASER, erasure()));
}

#[test]
fn nodes_still_add_to_the_audit_trail_without_a_signature() {
    let mut cluster = Cluster::with_signed_writes();
    cluster.accepts(cluster.request("_audit", "quorate", vec![put(b"k", b"v")]));
    cluster.rejects(cluster.request("_audit", "quorate", vec![delete(b"k")]), "changing the audit trail");
    let erasure = stamped(cluster.request("_audit", OPERATOR.1, vec![erase(b"k", 1)]), Stamp::Ordinary);
    cluster.denies(erasure.clone(), unsigned_erasure());
    cluster.accepts(sign(OPERATOR, erasure));
}

#[test]
fn a_receipt_proves_its_author_without_the_rest_of_the_batch() {
    let mut cluster = Cluster::with_signed_writes();
    let [_, request, _] =
        sign_batch(NOTARY, [b"a", b"b", b"c"].map(|key| cluster.claimed(NOTARY, put(key, b"v"))));
    let outcomes = cluster.apply(std::slice::from_ref(&request));
    let [RequestOutcome::Committed(committed)] = &outcomes[..] else { panic!("{outcomes:?}") };
    let Ok(Leaf::Transaction(leaf)) = Leaf::decode(&committed.leaf) else { panic!("{committed:?}") };
    let operation = Operation::decode(&committed.operations[0]).unwrap();
    let [events, releases] = ["events", "releases"].map(|name| LedgerName::new(name).unwrap());
    let meta = SignedMeta::read(&request.meta).unwrap();

    let signer = meta.signer(&events, &leaf, [(0, &operation)]).unwrap().unwrap();
    assert_eq!((signer.author(), signer.key_id()), (NOTARY.1, NOTARY.credential().id()));

    assert_eq!(meta.signer(&releases, &leaf, []), Err(SignatureError::OtherLedger(events.clone())));
    let other = Operation { key: b"a".into(), ..operation };
    assert_eq!(meta.signer(&events, &leaf, [(0, &other)]), Err(SignatureError::OtherWrites));
    let later = TransactionLeaf { not_after: Micros::new(request.not_after + 1), ..leaf };
    assert_eq!(meta.signer(&events, &later, []), Err(SignatureError::Invalid));
    let signature = signature_of(&request);
    let zeros = |len| Bytes::from(vec![0; len]);
    for altered in [
        BatchSignature { request: zeros(32), ..signature.clone() },
        BatchSignature { writes: zeros(32), ..signature.clone() },
        BatchSignature { nonce: zeros(16), ..signature.clone() },
        BatchSignature { path: signature.path.slice(..32), ..signature.clone() },
        BatchSignature { signature: zeros(64), ..signature.clone() },
        BatchSignature { public_key: WRITER.public(), ..signature.clone() },
    ] {
        let meta = SignedMeta { batch: Some(altered), ..meta.clone() };
        assert_eq!(meta.signer(&events, &leaf, []), Err(SignatureError::Invalid), "{meta:?}");
    }
}
