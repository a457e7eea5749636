//! Sequences that are too rare for a short random run. The model checks them in the same way.

use super::operation::Operation::*;
use super::operation::{Age, Step, Value};
use super::runner::assert_holds;
use super::universe::Actor::{Administrator, Builder, Eraser, Leader, Notary, Thief, Writer};
use super::universe::Level::{Trusted, Unsupported, Untrusted};
use super::universe::{Key, Name, Sbom, View};

const LEFT: Sbom = Sbom(Some(Name::Left));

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
fn a_retraction_seals_the_setting_that_it_restores() {
    assert_holds(&[
        Step(Administrator, RequireRetrust(true)),
        Step(Writer, RequireRetrust(false)),
        Step(Administrator, RetractAuthor(1)),
        Step(Leader, RequireRetrust(false)),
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
        Step(Writer, Notarize(View::File)),
        Step(Notary, Withdraw(View::File, Unsupported)),
        Step(Notary, Notarize(View::File)),
        Step(Administrator, RetractAuthor(1)),
    ]);
}

#[test]
fn a_principal_cannot_protect_its_lift_by_retracting_it_first() {
    assert_holds(&[
        Step(Administrator, Withdraw(View::File, Untrusted)),
        Step(Writer, Notarize(View::File)),
        Step(Writer, RetractAuthor(1)),
        Step(Administrator, RetractAuthor(1)),
    ]);
}

#[test]
fn retracting_a_repeated_withdrawal_does_not_undo_a_later_lift() {
    assert_holds(&[
        Step(Notary, RecordAsEarlierRelease(View::File, Untrusted)),
        Step(Writer, RecordAsEarlierRelease(View::File, Untrusted)),
        Step(Notary, Retrust(View::File)),
        Step(Administrator, RetractAuthor(1)),
    ]);
}

#[test]
fn an_untrust_reaches_earlier_manifests_although_the_alias_entry_is_damaged() {
    assert_holds(&[
        Step(Notary, RecordAsEarlierRelease(View::Amd64Copy, Trusted)),
        Step(Thief, Amend(Key::Aliases(Name::Amd64), Value::Junk)),
        Step(Notary, Withdraw(View::Amd64Platform, Untrusted)),
    ]);
}

#[test]
fn a_thief_can_neither_replace_an_sbom_nor_a_sealed_record() {
    assert_holds(&[
        Step(Notary, Withdraw(View::Bare(Name::Left), Untrusted)),
        Step(Builder, Attach(View::File, vec![LEFT])),
        Step(Thief, Attach(View::File, vec![Sbom(None)])),
        Step(Thief, Put(Key::Record(Name::Left), Value::Record(Trusted))),
    ]);
}

#[test]
fn a_thief_cannot_lift_the_untrust_of_an_earlier_release() {
    assert_holds(&[
        Step(Notary, RecordAsEarlierRelease(View::Amd64Platform, Untrusted)),
        Step(Thief, Amend(Key::Record(Name::Amd64), Value::Record(Trusted))),
        Step(Thief, Retrust(View::Amd64Platform)),
        Step(Notary, Migrate),
        Step(Thief, Amend(Key::Aliases(Name::Amd64Manifest), Value::EmptyAliases)),
        Step(Leader, Put(Key::Record(Name::Amd64), Value::Record(Trusted))),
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
