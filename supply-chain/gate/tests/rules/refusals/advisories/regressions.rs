//! Sequences that are too rare for a short random run. The model checks them in the same way.

use super::universe::Id::{First, Second};
use super::universe::Operation::*;
use super::universe::Span::{AllOfRight, Early, Wide};
use super::universe::{Family, Key, Lifetime, Operation, Report, Span, Subject};
use super::world::perform;
use crate::refusals::operation::{Age, Step};
use crate::refusals::restore::restore;
use crate::refusals::runner::assert_holds;
use crate::refusals::universe::Actor::{Administrator, Builder, Client, Eraser, Notary, Security, Writer};
use crate::refusals::universe::Level::Untrusted;

fn import(modified: u64, spans: &[Span]) -> Operation {
    let report = Report { id: First, modified, spans: spans.to_vec(), is_named: false, is_complete: true };
    Import { reports: vec![report], retrust: true }
}

#[test]
fn an_exception_covers_no_exact_untrust_and_no_erased_range() {
    assert_holds(&[
        Step(Builder, Notarize(Subject::Sibling)),
        Step(Notary, Type(First, AllOfRight, Untrusted)),
        Step(Notary, Exempt(Subject::Sibling, First, Lifetime::Long)),
        Step(Eraser, Erase(Key::Ranges(Family::Right), Age::Oldest)),
        Step(Notary, RetractErased(Family::Right)),
        Step(Notary, Type(First, AllOfRight, Untrusted)),
        Step(Notary, UntrustExactly),
    ]);
}

#[test]
fn a_stolen_key_cannot_block_later_versions_once_it_is_retracted() {
    assert_holds(&[
        Step(Notary, import(1, &[Early])),
        Step(Security, import(9, &[])),
        Step(Administrator, RetractAuthor(1)),
        Step(Notary, import(2, &[Wide])),
        Step(Eraser, Erase(Key::Advisory(First), Age::Newest)),
    ]);
}

#[test]
fn a_withdrawal_by_hand_lasts_until_the_next_version() {
    assert_holds(&[
        Step(Builder, import(1, &[Early])),
        Step(Notary, Withdraw(First)),
        Step(Builder, import(1, &[Early])),
        Step(Builder, import(2, &[Early])),
    ]);
}

#[tokio::test]
async fn a_restore_keeps_neither_an_ended_exception_nor_a_retracted_lift() {
    let steps = [
        Step(Notary, import(1, &[AllOfRight])),
        Step(Security, Withdraw(First)),
        Step(Notary, Type(Second, Early, Untrusted)),
        Step(Notary, Exempt(Subject::Old, Second, Lifetime::Long)),
        Step(Notary, EndException(Subject::Old, Second)),
        Step(Notary, RetractAuthor(1)),
    ];
    assert!(restore(&steps, 4, perform).await.unwrap() > 0);
}

#[test]
fn a_range_covers_a_package_file_and_then_its_digest() {
    assert_holds(&[
        Step(Notary, Type(First, Wide, Untrusted)),
        Step(Builder, Notarize(Subject::Archive)),
        Step(Notary, Exempt(Subject::Archive, First, Lifetime::Long)),
        Step(Notary, EndException(Subject::Archive, First)),
    ]);
}

#[test]
fn an_exception_of_a_component_covers_only_what_that_component_lists() {
    assert_holds(&[
        Step(Builder, Notarize(Subject::Image)),
        Step(Builder, Notarize(Subject::Bundle)),
        Step(Notary, Type(First, Early, Untrusted)),
        Step(Notary, Exempt(Subject::Image, First, Lifetime::Long)),
        Step(Builder, Notarize(Subject::File)),
        Step(Notary, Exempt(Subject::Bundle, First, Lifetime::Long)),
    ]);
}

#[test]
fn an_import_lifts_only_if_a_notary_asks_for_that() {
    let Import { reports, .. } = import(2, &[]) else { unreachable!() };
    assert_holds(&[
        Step(Notary, import(1, &[Early])),
        Step(Writer, import(2, &[])),
        Step(Client, import(2, &[])),
        Step(Client, Withdraw(First)),
        Step(Notary, Import { reports, retrust: false }),
        Step(Notary, import(2, &[])),
    ]);
}
