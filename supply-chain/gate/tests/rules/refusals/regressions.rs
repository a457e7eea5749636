//! Sequences that are too rare for a short random run. The model checks them in the same way.

use super::operation::Marking::{Approval, BeforeUpgrade, Lift, Unmarked};
use super::operation::Operation::*;
use super::operation::{Age, Step, Value};
use super::restore::{perform, restore};
use super::runner::{assert_holds, assert_holds_in};
use super::universe::Actor::{
    Administrator, Builder, Client, Eraser, Leader, Notary, Security, Thief, Writer,
};
use super::universe::Level::{Trusted, Unsupported, Untrusted};
use super::universe::{Actor, Key, Name, Sbom, View};

const LEFT: Sbom = Sbom(Some(Name::Left));
const BUNDLE: View = View::Bare(Name::Bundle);

#[test]
fn a_retraction_restores_a_document_that_was_made_to_expire() {
    assert_holds(&[
        Step(Builder, Attach(View::File, vec![LEFT])),
        Step(Writer, Expire(Key::SbomFile(LEFT), Value::Junk)),
        Step(Notary, RetractAuthor(1)),
    ]);
}

#[test]
fn a_retraction_does_not_restore_a_retracted_attestation() {
    let attestation = Key::Attestation(Name::File, LEFT);
    assert_holds(&[
        Step(Notary, Withdraw(View::Bare(Name::Left), Untrusted)),
        Step(Thief, Attest(Name::File, LEFT)),
        Step(Writer, Delete(attestation)),
        Step(Administrator, RetractDocument(View::File, attestation)),
        Step(Administrator, RetractAuthor(2)),
    ]);
}

#[test]
fn an_untrust_does_not_keep_the_sbom_of_a_retracted_record() {
    assert_holds(&[
        Step(Notary, Withdraw(View::Bare(Name::Left), Untrusted)),
        Step(Thief, Attach(View::File, vec![LEFT])),
        Step(Notary, Withdraw(View::File, Untrusted)),
        Step(Notary, RetractAuthor(1)),
        Step(Notary, Retrust(View::File)),
    ]);
}

#[test]
fn retrust_keeps_a_withdrawn_alias_that_the_artifact_still_has() {
    assert_holds(&[
        Step(Builder, Notarize(View::Amd64InIndex)),
        Step(Notary, Withdraw(View::Bare(Name::Index), Untrusted)),
        Step(Notary, Retrust(View::Amd64InIndex)),
        Step(Notary, Retrust(View::Amd64Platform)),
        Step(Builder, Notarize(View::Amd64InIndex)),
    ]);
}

#[test]
fn a_retraction_restores_an_untrust_that_later_decisions_did_not_see() {
    assert_holds(&[
        Step(Administrator, Withdraw(View::File, Untrusted)),
        Step(Security, Retrust(View::File)),
        Step(Notary, Withdraw(View::File, Unsupported)),
        Step(Notary, Retrust(View::File)),
        Step(Administrator, RetractAuthor(1)),
    ]);
}

#[test]
fn a_principal_cannot_protect_its_lift_by_retracting_it_first() {
    assert_holds(&[
        Step(Administrator, Withdraw(View::File, Untrusted)),
        Step(Security, Retrust(View::File)),
        Step(Security, RetractAuthor(1)),
        Step(Administrator, RetractAuthor(1)),
    ]);
}

#[test]
fn retracting_a_repeated_withdrawal_does_not_undo_a_later_lift() {
    assert_holds(&[
        Step(Notary, PutRecord(View::File, Untrusted, BeforeUpgrade)),
        Step(Writer, PutRecord(View::File, Untrusted, BeforeUpgrade)),
        Step(Notary, Retrust(View::File)),
        Step(Administrator, RetractAuthor(1)),
    ]);
}

#[test]
fn an_untrust_reaches_earlier_manifests_although_the_alias_entry_is_damaged() {
    assert_holds(&[
        Step(Notary, PutRecord(View::Amd64Copy, Trusted, BeforeUpgrade)),
        Step(Thief, Amend(Key::Aliases(Name::Amd64), Value::Junk, Unmarked)),
        Step(Notary, Withdraw(View::Amd64Platform, Untrusted)),
    ]);
}

#[test]
fn a_thief_can_neither_replace_an_sbom_nor_a_sealed_record() {
    assert_holds(&[
        Step(Notary, Withdraw(View::Bare(Name::Left), Untrusted)),
        Step(Builder, Attach(View::File, vec![LEFT])),
        Step(Thief, Attach(View::File, vec![Sbom(None)])),
        Step(Thief, Put(Key::Record(Name::Left), Value::Record(Trusted), Unmarked)),
    ]);
}

#[test]
fn a_thief_cannot_lift_the_untrust_of_an_earlier_release() {
    assert_holds(&[
        Step(Notary, PutRecord(View::Amd64Platform, Untrusted, BeforeUpgrade)),
        Step(Thief, Amend(Key::Record(Name::Amd64), Value::Record(Trusted), Unmarked)),
        Step(Thief, Amend(Key::Record(Name::Amd64), Value::Record(Trusted), BeforeUpgrade)),
        Step(Thief, Retrust(View::Amd64Platform)),
        Step(Notary, Migrate),
        Step(Thief, Amend(Key::Aliases(Name::Amd64Manifest), Value::EmptyAliases, Unmarked)),
        Step(Leader, Put(Key::Record(Name::Amd64), Value::Record(Trusted), Unmarked)),
        Step(Notary, Retrust(View::Amd64Platform)),
    ]);
}

#[test]
fn erasing_the_record_that_named_an_sbom_refuses_until_the_loss_is_retracted() {
    assert_holds(&[
        Step(Notary, Attach(View::File, vec![LEFT])),
        Step(Notary, Notarize(View::File)),
        Step(Eraser, Erase(Key::Record(Name::File), Age::Oldest)),
        Step(Notary, Retrust(View::File)),
        Step(Thief, RetractErased(View::File)),
        Step(Notary, RetractErased(View::File)),
    ]);
}

#[test]
fn a_party_counts_once_with_all_its_keys_and_records() {
    assert_holds(&[
        Step(Administrator, Rotate(Notary)),
        Step(Notary, Sign(Notary, Name::File)),
        Step(Notary, Notarize(View::File)),
        Step(Thief, Notarize(View::File)),
        Step(Administrator, RetractAuthor(3)),
    ]);
}

#[test]
fn a_refusal_follows_a_chain_of_sboms_and_a_cycle_adds_none() {
    assert_holds(&[
        Step(Builder, Attach(BUNDLE, vec![Sbom(Some(Name::File))])),
        Step(Builder, Attach(View::File, vec![Sbom(Some(Name::Index))])),
        Step(Builder, Attach(View::Amd64InIndex, vec![Sbom(Some(Name::Bundle))])),
        Step(Notary, Withdraw(View::Bare(Name::Left), Unsupported)),
        Step(Writer, Attest(Name::Amd64Manifest, LEFT)),
        Step(Notary, Withdraw(View::Bare(Name::Left), Untrusted)),
        Step(Notary, RetractAuthor(4)),
        Step(Writer, Attest(Name::FileSha512, LEFT)),
        Step(Notary, Retrust(View::Bare(Name::Left))),
        Step(Writer, Delete(Key::SbomFile(Sbom(Some(Name::Bundle))))),
    ]);
}

#[test]
fn only_a_marked_lift_by_a_notary_weakens_a_withdrawal() {
    let mut steps = vec![Step(Administrator, Withdraw(View::File, Untrusted))];
    for actor in [Writer, Client, Notary] {
        steps.extend([
            Step(actor, PutRecord(View::File, Unsupported, Unmarked)),
            Step(actor, Notarize(View::File)),
            Step(actor, Withdraw(View::File, Unsupported)),
            Step(actor, PutRecord(View::File, Trusted, Unmarked)),
            Step(actor, PutRecord(View::File, Trusted, Approval)),
            Step(actor, Notarize(View::File)),
            Step(actor, Unseal(Name::File)),
            Step(actor, Retrust(View::File)),
        ]);
    }
    steps.push(Step(Notary, Withdraw(View::File, Unsupported)));
    steps.extend([Writer, Client, Notary].map(|actor| Step(actor, PutRecord(View::File, Trusted, Lift))));
    assert_holds_in(false, &steps);
}

#[test]
fn a_role_that_may_not_write_records_nothing() {
    let mut steps = vec![Step(Notary, Withdraw(View::File, Untrusted))];
    for actor in [Eraser, Actor::Reader, Actor::Auditor, Actor::Verifier, Actor::Operator] {
        let attempts = [
            Notarize(BUNDLE),
            Retrust(View::File),
            Withdraw(BUNDLE, Unsupported),
            PutRecord(View::File, Trusted, Unmarked),
        ];
        steps.extend(attempts.map(|operation| Step(actor, operation)));
    }
    assert_holds(&steps);
}

#[test]
fn an_attestation_of_a_stored_alias_survives_retention_and_refuses_once_it_is_destroyed() {
    let attestation = Key::Attestation(Name::Index, Sbom(None));
    assert_holds(&[
        Step(Builder, Notarize(View::Amd64InIndex)),
        Step(Builder, Attest(Name::Index, Sbom(None))),
        Step(Eraser, Retention),
        Step(Writer, Delete(attestation)),
        Step(Builder, Attest(Name::Index, Sbom(None))),
        Step(Eraser, Erase(attestation, Age::Newest)),
    ]);
}

#[test]
fn a_writer_trusts_and_lifts_only_before_the_upgrade() {
    assert_holds(&[
        Step(Writer, PutRecord(View::Amd64Copy, Untrusted, BeforeUpgrade)),
        Step(Writer, PutRecord(View::Amd64Copy, Trusted, BeforeUpgrade)),
        Step(Writer, PutRecord(View::File, Trusted, Unmarked)),
        Step(Writer, Notarize(View::File)),
        Step(Writer, Put(Key::Record(Name::Amd64), Value::Junk, Unmarked)),
        Step(Writer, PutRecord(View::Amd64Copy, Untrusted, Unmarked)),
        Step(Writer, PutRecord(View::Amd64Copy, Trusted, Unmarked)),
    ]);
}

#[test]
fn an_approval_replaces_junk_unless_that_hides_a_withdrawal() {
    assert_holds(&[
        Step(Client, Put(Key::Record(Name::File), Value::Junk, Unmarked)),
        Step(Builder, Notarize(View::File)),
        Step(Client, Notarize(View::File)),
        Step(Client, Withdraw(View::File, Unsupported)),
        Step(Client, Put(Key::Record(Name::File), Value::Junk, Unmarked)),
        Step(Client, Notarize(View::File)),
        Step(Client, PutRecord(View::File, Trusted, Approval)),
        Step(Notary, Retrust(View::File)),
    ]);
}

#[test]
fn nothing_passes_between_a_restore_and_its_acceptance() {
    assert_holds_in(
        false,
        &[
            Step(Builder, Notarize(View::File)),
            Step(Administrator, Restore),
            Step(Notary, Retrust(View::File)),
            Step(Notary, Withdraw(View::Amd64InIndex, Untrusted)),
            Step(Administrator, AcceptRestore),
        ],
    );
}

#[tokio::test]
async fn a_restore_ends_an_approval_whose_deletion_was_lost() {
    let steps = [Step(Builder, Notarize(BUNDLE)), Step(Writer, Delete(Key::Record(Name::Bundle)))];
    assert!(restore(&steps, 1, perform).await.unwrap() > 0);
}

#[tokio::test]
async fn a_restore_reports_an_sbom_whose_retraction_was_lost() {
    let steps = [
        Step(Builder, Attach(BUNDLE, vec![Sbom(None)])),
        Step(Notary, RetractDocument(BUNDLE, Key::SbomFile(Sbom(None)))),
    ];
    restore(&steps, 1, perform).await.unwrap();
}

#[tokio::test]
async fn a_restore_keeps_a_refusal_that_a_lost_sbom_led_to_through_another_artifact() {
    let steps = [
        Step(Builder, Notarize(BUNDLE)),
        Step(Notary, Withdraw(View::Bare(Name::Left), Untrusted)),
        Step(Builder, Attach(View::File, vec![LEFT])),
        Step(Writer, Attest(Name::Bundle, Sbom(Some(Name::File)))),
    ];
    assert!(restore(&steps, 3, perform).await.unwrap() > 0);
}
