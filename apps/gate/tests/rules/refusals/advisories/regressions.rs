//! Sequences that are too rare for a short random run. The model checks them in the same way.

use super::universe::Id::{First, Second};
use super::universe::Operation::*;
use super::universe::Span::{AllOfRight, Early, Wide};
use super::universe::{Family, Key, Lifetime, Operation, Report, Span, Subject};
use super::world::perform;
use crate::refusals::operation::{Age, Step};
use crate::refusals::restore::restore;
use crate::refusals::runner::assert_holds;
use crate::refusals::universe::Actor::{Administrator, Builder, Eraser, Notary, Writer};
use crate::refusals::universe::Level::Untrusted;

fn import(modified: u64, spans: &[Span]) -> Operation {
    let report = Report { id: First, modified, spans: spans.to_vec(), is_named: false, is_complete: true };
    Import { reports: vec![report], retrust: false }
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
        Step(Writer, import(9, &[])),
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
        Step(Writer, Withdraw(First)),
        Step(Notary, Type(Second, Early, Untrusted)),
        Step(Notary, Exempt(Subject::Old, Second, Lifetime::Long)),
        Step(Notary, EndException(Subject::Old, Second)),
        Step(Notary, RetractAuthor(1)),
    ];
    assert!(restore(&steps, 4, perform).await.unwrap() > 0);
}
