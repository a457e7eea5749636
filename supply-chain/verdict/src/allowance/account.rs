//! What the current parse has spent. The account belongs to the thread, because serde passes no state to the types that it reads.
//!
//! Outside of [`within`], nothing is counted and nothing fails.

use std::cell::Cell;
use std::ops::Deref;

use super::heap::{Heap, allocation};
use super::limit::Limit;

/// The work that is free, so that the limit on passes does not affect small documents.
const FREE_WORK: u64 = 256 << 20;
/// How much of a list may briefly exist twice without a charge. This covers the longest list of components.
const FREE_MOVE: usize = 32 << 20;

#[derive(Clone, Copy)]
struct Account {
    /// The bytes that the parser holds now.
    held: usize,
    /// The bytes that it may still read or copy.
    work: u64,
    exceeded: Option<Limit>,
}

thread_local! {
    static ACCOUNT: Cell<Option<Account>> = const { Cell::new(None) };
}

/// Closes the account, also after a panic.
struct Opened;

impl Drop for Opened {
    fn drop(&mut self) {
        ACCOUNT.set(None);
    }
}

/// Runs the parser of a document of `size` bytes. A parser that another one calls shares its allowance.
pub fn within<T>(size: usize, parse: impl FnOnce() -> T) -> Result<T, Limit> {
    let _opened = ACCOUNT.get().is_none().then(|| {
        let work = FREE_WORK + size as u64 * Limit::PASSES as u64;
        ACCOUNT.set(Some(Account { held: 0, work, exceeded: None }));
        Opened
    });
    let parsed = parse();
    update(|_| {}).map(|()| parsed)
}

fn change(change: impl FnOnce(&mut Account)) -> Option<Limit> {
    let mut account = ACCOUNT.get()?;
    change(&mut account);
    ACCOUNT.set(Some(account));
    account.exceeded
}

fn update(update: impl FnOnce(&mut Account)) -> Result<(), Limit> {
    change(update).map_or(Ok(()), Err)
}

/// Makes the current parse fail, and returns the first limit that it has exceeded.
pub fn exceed(limit: Limit) -> Limit {
    change(|account| account.exceeded = account.exceeded.or(Some(limit))).unwrap_or(limit)
}

pub(crate) fn held() -> usize {
    ACCOUNT.get().map_or(0, |account| account.held)
}

/// States how much the parser holds now.
pub(crate) fn settle(held: usize) -> Result<(), Limit> {
    update(|account| {
        account.held = held;
        account.exceeded = account.exceeded.or((held > Limit::MEMORY).then_some(Limit::Memory));
    })
}

/// Charges memory. Anything large must be charged before it is allocated.
pub(crate) fn spend(bytes: usize) -> Result<(), Limit> {
    settle(held().saturating_add(bytes))
}

pub(crate) fn release(bytes: usize) {
    change(|account| account.held = account.held.saturating_sub(bytes));
}

/// Charges the time in which this many bytes are read or copied.
pub(crate) fn work(bytes: usize) -> Result<(), Limit> {
    update(|account| {
        account.work = account.work.saturating_sub(bytes as u64);
        account.exceeded = account.exceeded.or((account.work == 0).then_some(Limit::Passes));
    })
}

/// Fails unless what the parser holds now is small enough to be its result.
pub fn require_small_result() -> Result<(), Limit> {
    if held() > Limit::PARSED { Err(exceed(Limit::Parsed)) } else { Ok(()) }
}

/// Runs a step of which only the result stays in memory.
pub fn keep<T: Heap, E>(step: impl FnOnce() -> Result<T, E>) -> Result<T, E> {
    let before = held();
    let result = step();
    let after = before.saturating_add(result.as_ref().map_or(0, T::heap));
    // The next charge reports any excess.
    change(|account| account.held = after);
    result
}

/// Runs a step that guesses the format. If it fails, only its time stays charged.
pub(crate) fn attempt<T, E>(step: impl FnOnce() -> Result<T, E>) -> Option<T> {
    let before = ACCOUNT.get();
    let result = step().ok();
    if let (None, Some(before)) = (&result, before) {
        change(|account| *account = Account { work: account.work, ..before });
    }
    result
}

/// A value whose memory stays charged until it is dropped.
#[derive(Default)]
pub(crate) struct Lent<T> {
    value: T,
    bytes: usize,
}

/// Runs a step whose charges end with its result.
pub(crate) fn lend<T, E>(step: impl FnOnce() -> Result<T, E>) -> Result<Lent<T>, E> {
    let before = held();
    let result = step();
    let bytes = held().saturating_sub(before);
    result.inspect_err(|_| release(bytes)).map(|value| Lent { value, bytes })
}

impl<T> Deref for Lent<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

impl<T> Drop for Lent<T> {
    fn drop(&mut self) {
        release(self.bytes);
    }
}

/// Copies a text.
pub(crate) fn own(text: &str) -> Result<String, Limit> {
    spend(allocation(text.len())).map(|()| text.to_owned())
}

/// Adds an item, and charges the growth of the list. What the item owns must have been charged.
pub(crate) fn push<T>(list: &mut Vec<T>, item: T) -> Result<(), Limit> {
    if list.len() == list.capacity() {
        let capacity = grow(list.capacity(), list.len() + 1, size_of::<T>())?;
        list.reserve_exact(capacity - list.len());
    }
    list.push(item);
    Ok(())
}

/// Like [`push`], for a text.
pub(crate) fn append(text: &mut String, more: &str) -> Result<(), Limit> {
    if text.len() + more.len() > text.capacity() {
        let capacity = grow(text.capacity(), text.len() + more.len(), 1)?;
        text.reserve_exact(capacity - text.len());
    }
    text.push_str(more);
    Ok(())
}

/// Returns the new capacity.
fn grow(capacity: usize, needed: usize, item_size: usize) -> Result<usize, Limit> {
    let grown = needed.max(capacity + capacity / 2);
    let old = allocation(capacity * item_size);
    // Both buffers exist while the items move.
    let moving = old.saturating_sub(FREE_MOVE);
    spend(allocation(grown.saturating_mul(item_size)) - old + moving)?;
    release(moving);
    Ok(grown)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_fails_the_parse_even_if_its_error_is_ignored_and_does_not_affect_the_next() {
        assert_eq!(within(0, || spend(Limit::MEMORY + 1).is_ok()), Err(Limit::Memory));
        assert_eq!(within(0, || spend(Limit::MEMORY).is_ok()), Ok(true));
        assert_eq!(within(0, || [0; 2].map(|_| within(0, || spend(Limit::MEMORY)))), Err(Limit::Memory));
    }

    #[test]
    fn what_is_no_longer_held_can_be_spent_again_but_time_cannot() {
        let parse = || {
            assert_eq!(attempt(|| spend(Limit::MEMORY + 1)), None);
            drop(lend(|| spend(Limit::MEMORY)).unwrap());
            let kept = keep(|| spend(Limit::MEMORY).map(|()| "kept".to_owned())).unwrap();
            assert_eq!(held(), kept.heap());
        };
        assert_eq!(within(0, parse), Ok(()));
        let fail = || attempt(|| work(200 << 20).and(Err::<(), _>(Limit::Field)));
        assert_eq!(within(0, || (fail(), work(200 << 20))), Err(Limit::Passes));
    }
}
