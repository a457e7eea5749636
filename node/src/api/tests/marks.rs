//! The leader's check of marks, with the roles that are in force, and the choice of an author that may make a marked write.

use std::sync::atomic::Ordering;

use prost::Message as _;
use quorate_core::{
    mark::{Mark, Stamp},
    system::access::{ANONYMOUS, Grant, OPERATOR, Role},
};
use quorate_proto::{
    convert,
    v1::{self, ledger_client::LedgerClient},
};
use tonic::transport::Channel;

use super::{
    closed::{Closed, granting},
    world::put,
};

fn marked(key: &str, mark: Mark) -> v1::Write {
    let put = v1::Put {
        key: key.to_owned().into(),
        attributes: mark.bytes().to_vec().into(),
        ..v1::Put::default()
    };
    v1::Write { write: Some(v1::write::Write::Put(put)) }
}

fn roles(roles: &[Role]) -> Vec<Grant> {
    roles.iter().map(|role| Grant::new(*role, "default")).collect()
}

/// The author and the stamp of the transaction, or the reason of the refusal.
async fn commit(
    client: &mut LedgerClient<Channel>,
    request: v1::CommitRequest,
) -> Result<(String, Option<Stamp>), String> {
    let response = client.commit(request).await.map_err(|status| convert::detail(&status).unwrap().reason)?;
    let transaction = response.into_inner().transaction.unwrap();
    let author = v1::TransactionMeta::decode(&*transaction.meta).unwrap().author;
    Ok((author, Stamp::of(&transaction.meta_salt[..].try_into().unwrap())))
}

fn by(author: &str, stamp: Stamp) -> (String, Option<Stamp>) {
    (author.to_owned(), Some(stamp))
}

#[tokio::test]
async fn a_new_leader_applies_a_revocation_before_it_checks_marks() {
    let closed = Closed::new().await;
    let world = &closed.world;
    let mut client = closed.client(&closed.principal("app", roles(&[Role::Notary])).await);
    let lift = || world.request(vec![marked("k", Mark::Lift)]);
    assert_eq!(commit(&mut client, lift()).await, Ok(by("app", Stamp::Approver)));

    world.fake.missed.lock().unwrap().push(granting(world, "app", roles(&[Role::Writer])));
    world.fake.is_taking_over.store(true, Ordering::Relaxed);
    assert_eq!(commit(&mut client, lift()).await, Err("sealed".to_owned()));
}

#[tokio::test]
async fn a_node_catches_up_before_it_denies_a_mark_and_not_for_other_writes() {
    let closed = Closed::new().await;
    let world = &closed.world;
    let mut client = closed.client(&closed.principal("app", roles(&[Role::Writer])).await);
    let plain = || world.request(vec![put("k", "v")]);
    commit(&mut client, plain()).await.unwrap();
    let barriers = world.fake.barriers.load(Ordering::Relaxed);
    assert_eq!(commit(&mut client, plain()).await, Ok(by("app", Stamp::Ordinary)));
    assert_eq!(world.fake.barriers.load(Ordering::Relaxed), barriers);

    world.pass(1);
    world.fake.missed.lock().unwrap().push(granting(world, "app", roles(&[Role::Notary])));
    let lift = world.request(vec![marked("k", Mark::Lift)]);
    assert_eq!(commit(&mut client, lift).await, Ok(by("app", Stamp::Approver)));
}

#[tokio::test]
async fn the_retry_of_a_committed_lift_is_answered_after_the_right_has_ended() {
    let closed = Closed::new().await;
    let world = &closed.world;
    let mut client = closed.client(&closed.principal("app", roles(&[Role::Notary])).await);
    let lift = world.request(vec![marked("k", Mark::Lift)]);
    commit(&mut client, lift.clone()).await.unwrap();
    closed.grant("app", roles(&[Role::Writer])).await;
    let size = world.size();

    assert_eq!(commit(&mut client, lift.clone()).await, Ok(by("app", Stamp::Approver)));
    // Other writes under the same key are not made.
    let other = v1::CommitRequest { writes: vec![marked("other", Mark::Lift)], ..lift };
    assert_eq!(commit(&mut client, other).await, Err("idempotency_key_reused".to_owned()));
    let again = world.request(vec![marked("k", Mark::Lift)]);
    assert_eq!(commit(&mut client, again).await, Err("sealed".to_owned()));
    assert_eq!(world.size(), size);
}

#[tokio::test]
async fn a_write_is_made_as_a_principal_that_may_make_it() {
    let closed = Closed::new().await;
    let request = |write| closed.world.request(vec![write]);
    let mut writer = closed.client(&closed.principal("app", roles(&[Role::Writer])).await);
    // A node recognises keys only once it has caught up, which this call makes it do.
    commit(&mut writer, request(put("k", "v"))).await.unwrap();
    closed.grant(ANONYMOUS, roles(&[Role::Notary])).await;
    assert_eq!(commit(&mut writer, request(put("k", "v"))).await, Ok(by("app", Stamp::Ordinary)));
    for write in [marked("k", Mark::Approval), marked("k", Mark::Lift), put("_privileged/k", "v")] {
        assert_eq!(commit(&mut writer, request(write)).await, Ok(by(ANONYMOUS, Stamp::Approver)));
    }

    // An operator has no grants, and must not lose its authority to those of `anonymous`.
    closed.grant(ANONYMOUS, roles(&[Role::Writer])).await;
    let mut operator = LedgerClient::new(closed.channel(Some(&closed.operator())));
    for write in [put("k", "v"), marked("k", Mark::Lift)] {
        assert_eq!(commit(&mut operator, request(write)).await, Ok(by(OPERATOR, Stamp::Approver)));
    }
}
