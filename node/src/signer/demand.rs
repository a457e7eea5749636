//! Signs [deferred](super::deferral) statements when they are demanded or overdue.
//!
//! No message exists for a demand. A node signs the checkpoint that one of its calls waits for, and its peers answer that signature
//! with their own.

use std::time::Duration;

use quorate_core::{name::LedgerName, position::TreeSize};
use tokio::time::MissedTickBehavior;

use super::{batching::on_signatures, deferral::Deferral, signer::Signer};
use crate::sync::lock;

/// How often overdue statements are looked for.
const CHECK_EVERY: Duration = Duration::from_millis(250);

/// Two seconds, in rounds of asking.
const BUSY_ROUNDS: u32 = 8;

impl Signer {
    /// Passes demands to the deferral, and has the statements signed that they release.
    pub(super) fn demand(&self, demand: impl FnOnce(&mut Deferral)) {
        let mut deferral = lock(&self.0.deferral);
        demand(&mut deferral);
        if deferral.has_released() {
            self.0.released.notify_one();
        }
    }

    /// One task signs what all calls release, so that their signatures share messages.
    pub(super) async fn sign_released(self) {
        let mut checks = tokio::time::interval(CHECK_EVERY);
        checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                biased;
                _ = checks.tick() => lock(&self.0.deferral).release_overdue(self.0.context.clock.monotonic()),
                () = self.0.released.notified() => {}
            }
            if !self.0.context.health.is_good() {
                return;
            }
            let (signer, statements) = (self.clone(), lock(&self.0.deferral).take_released());
            on_signatures(statements.len(), move || signer.sign_statements(statements)).await;
        }
    }

    /// For how many rounds a cosignature must be missing before it is asked for. Many busy ledgers make signatures late, and a request
    /// for each would make them later.
    pub(super) fn rounds_before_asking(&self) -> u32 {
        if lock(&self.0.deferral).is_on(self.0.context.clock.monotonic()) { BUSY_ROUNDS } else { 1 }
    }

    /// See [`Deferral::delays`].
    pub(super) fn is_deferred(&self, ledger: &LedgerName, size: TreeSize) -> bool {
        let certified = self.certified_size(ledger);
        lock(&self.0.deferral).delays(ledger, size, certified)
    }

    /// Whether a ledger of this size waits for cosignatures. One that lags only because nobody has asked for them does not.
    pub(crate) fn awaits_cosignatures(&self, ledger: &LedgerName, size: TreeSize) -> bool {
        let certified = self.certified_size(ledger);
        certified < size && !lock(&self.0.deferral).is_resting(ledger, certified)
    }
}
