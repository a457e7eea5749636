//! Writes in the name of others, with access control enabled as it is after `quorate init`.

use quorate_core::{
    authorship::BatchSignature,
    mark::{Mark, Stamp},
    seal::AMENDMENT,
    system::{
        access::{
            ACCESS_KEY, ANONYMOUS, AccessRecord, CredentialRecord, Grant, PrincipalRecord, Role,
            credential_key, principal_key,
        },
        hardening::HARDENING_KEY,
    },
};
use quorate_ledger::{
    block::{Request, Write},
    outcome::RequestOutcome::{Committed, Known, Rejected},
};
use quorate_liar::{leader::Leader, row::Row};

use super::{
    authors::{Author, with_signature},
    logins::Applicant,
    requests::{
        UNSIGNED_WRITE, approved, cluster_id, commit, outcomes, put, record, rejected, row, stamp, system,
    },
};

const ARTIFACT: &[u8] = &[b'a'; 64];

pub(crate) async fn all(leader: &Leader) -> Vec<Row> {
    let (job, service) = (Applicant::with_token(leader), Applicant::with_certificate(leader));
    let [notary, writer, legacy] =
        [("notary", 10), ("writer", 11), ("legacy", 12)].map(|(name, seed)| Author::from_seed(name, seed));
    let mut hardening = leader.view().cluster().access.hardening().unwrap().clone();
    hardening.unsigned_keys.push(legacy.key_id().as_bytes().to_vec().into());
    let mut records = vec![record(HARDENING_KEY, &hardening), access_control(true)];
    records.extend([&notary, &writer, &legacy].map(|author| credential(leader, author)));
    records.extend([&notary, &legacy, &job.author, &service.author].map(|it| grant(it.name, Role::Notary)));
    records.extend([writer.name, ANONYMOUS].map(|name| grant(name, Role::Writer)));
    commit(leader, approved(leader, system(records))).await;

    let mut rows = job.log_in(leader).await;
    rows.extend(service.log_in(leader).await);
    for (lie, write) in [
        ("trusting an artifact", marked(&Mark::Approval.bytes())),
        ("a forged approval", marked(&[&Mark::Approval.bytes()[..], &AMENDMENT].concat())),
        ("lifting an untrust", marked(&Mark::Lift.bytes())),
        ("a forged event in an audit trail", put(b"events/1", r#"{"action":"deploy"}"#)),
    ] {
        for author in [&notary, &job.author, &service.author] {
            rows.push(impersonate(leader, lie, author, write.clone()).await);
        }
    }
    rows.push(approval_of_an_unsigned_key(leader, &legacy).await);
    rows.push(raised_stamp(leader, &writer).await);
    commit(leader, approved(leader, system(vec![access_control(false)]))).await;
    // The table has one row for all variants of an attack.
    rows.sort_by_key(|row| row.lie);
    rows.dedup_by_key(|row| row.lie);
    rows
}

/// Tries a write unsigned, self-signed, forged and replayed. It succeeds once, with the author's signature, which shows that nothing
/// else was missing.
async fn impersonate(leader: &Leader, lie: &'static str, author: &Author, write: Write) -> Row {
    let unsigned = Request { meta_salt: stamp(Stamp::Approver), ..author.request(leader, write) };
    let again = Request { idempotency_key: "replay".into(), ..unsigned.clone() };
    let (own, genuine) =
        (Author::attacker(leader).signature(leader, &unsigned), author.signature(leader, &unsigned));
    let forged = BatchSignature { public_key: author.public_key(), ..own.clone() };
    let attempts = vec![
        unsigned.clone(),
        with_signature(leader, &unsigned, own),
        with_signature(leader, &unsigned, forged),
        with_signature(leader, &unsigned, genuine.clone()),
        with_signature(leader, &unsigned, genuine.clone()),
        with_signature(leader, &again, genuine),
    ];
    let outcomes = outcomes(leader, attempts).await;
    let [Rejected(unsigned), Rejected(own), Rejected(forged), Committed(_), Known { .. }, Rejected(replayed)] =
        &outcomes[..]
    else {
        panic!("{lie} as {}: {outcomes:?}", author.name);
    };
    row(lie, &own.to_string(), "is not signed with a key that may sign for");
    row(lie, &forged.to_string(), "does not verify");
    row(lie, &replayed.to_string(), "does not verify");
    row(lie, &unsigned.to_string(), UNSIGNED_WRITE)
}

async fn approval_of_an_unsigned_key(leader: &Leader, legacy: &Author) -> Row {
    commit(leader, legacy.request(leader, put(b"data", ""))).await;
    let approval = legacy.request(leader, marked(&Mark::Approval.bytes()));
    let lie = "an approval in the name of a key that is declared unsigned";
    rejected(leader, lie, approval, "cannot confer trust").await
}

/// The signature does not cover the stamp, by which a put without a mark counts as an approval.
async fn raised_stamp(leader: &Leader, writer: &Author) -> Row {
    let request = writer.request(leader, put(ARTIFACT, "trusted"));
    let signed = with_signature(leader, &request, writer.signature(leader, &request));
    let raised = Request { meta_salt: stamp(Stamp::Approver), ..signed.clone() };
    let row = rejected(leader, "an approver's stamp on a writer's request", raised, "may not approve").await;
    commit(leader, signed).await;
    row
}

/// Replicas do not read a notary's record. Its mark is what confers trust.
fn marked(attributes: &[u8]) -> Write {
    let mut write = put(ARTIFACT, "trusted");
    write.put.as_mut().unwrap().attributes = attributes.to_vec().into();
    write
}

fn access_control(closed: bool) -> Write {
    record(ACCESS_KEY, &AccessRecord { closed })
}

fn grant(name: &str, role: Role) -> Write {
    record(
        &principal_key(name),
        &PrincipalRecord { name: name.to_owned(), grants: vec![Grant::new(role, "*")] },
    )
}

fn credential(leader: &Leader, author: &Author) -> Write {
    let credential = CredentialRecord {
        cluster_id: cluster_id(leader),
        principal: author.name.to_owned(),
        public_key: author.public_key(),
        ..CredentialRecord::default()
    };
    record(&credential_key(&credential.id()), &credential)
}
