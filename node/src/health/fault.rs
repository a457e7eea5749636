//! Whether this node may serve: the first fault stops it permanently, and somebody may ask it to stop.
//!
//! A node that has diverged, or whose store is damaged, stops voting, signing and serving, and keeps its
//! files. It stays up to answer `Status`, `/livez`, `/readyz` and `/metrics`, so that people can see why. It
//! never repairs itself silently.

use std::sync::{
    Arc, Mutex,
    atomic::{AtomicBool, AtomicU64, Ordering},
};

use tokio::sync::watch;

use super::{diagnosis::Ailment, stall::Stall, stuck::Stuck};
use crate::sync::lock;

/// Shared by all parts of a node. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct Health(Arc<Inner>);

#[derive(Debug, Default)]
struct Inner {
    fault: watch::Sender<Option<String>>,
    stopping: AtomicBool,
    ailment: Mutex<Option<Ailment>>,
    signer_problem: Mutex<Option<String>>,
    stall: Mutex<Option<Stall>>,
    stuck: Mutex<Option<Stuck>>,
    request_bytes: AtomicU64,
}

impl Health {
    pub fn new() -> Self {
        Self::default()
    }

    /// Stops the node: `fault` says what happened and what to do. Only the first fault counts.
    pub fn fail(&self, fault: impl Into<String>) {
        let fault = fault.into();
        self.0.fault.send_if_modified(|known| {
            if known.is_some() {
                return false;
            }
            tracing::error!(fault = %fault, "this node stops serving");
            metrics::gauge!("quorate_fault").set(1.0);
            *known = Some(fault);
            true
        });
    }

    /// The fault that stopped this node.
    pub fn fault(&self) -> Option<String> {
        self.0.fault.borrow().clone()
    }

    pub fn is_good(&self) -> bool {
        self.0.fault.borrow().is_none()
    }

    /// This node was asked to stop: it still answers, but new requests should go elsewhere.
    pub fn begin_stop(&self) {
        self.0.stopping.store(true, Ordering::Relaxed);
    }

    pub fn is_stopping(&self) -> bool {
        self.0.stopping.load(Ordering::Relaxed)
    }

    /// What keeps this node from leading, although it serves.
    pub fn ailment(&self) -> Option<Ailment> {
        *lock(&self.0.ailment)
    }

    /// Notes what keeps this node from leading.
    pub fn set_ailment(&self, ailment: Option<Ailment>) {
        let before = std::mem::replace(&mut *lock(&self.0.ailment), ailment);
        match (before, ailment) {
            (None, Some(ailment)) => tracing::warn!("this node should not lead: {ailment}"),
            (Some(_), None) => tracing::info!("this node is well again, and may lead"),
            _ => {}
        }
    }

    /// Why writes make no progress on this leader.
    pub(crate) fn stall(&self) -> Option<String> {
        lock(&self.0.stall).as_ref().map(|stall| format!("this leader is stalled: {stall}"))
    }

    /// Records the stall, and logs when it begins, moves to another step, or ends.
    pub(crate) fn set_stall(&self, stall: Option<Stall>) {
        let before = std::mem::replace(&mut *lock(&self.0.stall), stall.clone());
        if before.map(|stall| stall.step) != stall.map(|stall| stall.step) {
            match self.stall() {
                Some(why) => tracing::error!("{why}"),
                None => tracing::info!("this node no longer reports a stall"),
            }
        }
    }

    /// Why this follower makes no progress.
    pub(crate) fn stuck(&self) -> Option<String> {
        lock(&self.0.stuck).as_ref().map(Stuck::to_string)
    }

    /// Records the cause, and logs when it begins or ends.
    pub(crate) fn set_stuck(&self, stuck: Option<Stuck>) {
        let before = std::mem::replace(&mut *lock(&self.0.stuck), stuck.clone());
        match (before, stuck) {
            (None, Some(stuck)) => tracing::error!("{stuck}"),
            (Some(_), None) => tracing::info!("this node no longer reports that it is stuck"),
            _ => {}
        }
    }

    /// Counts bytes from clients, so that an upload that fills the link is not mistaken for a degraded network.
    pub(crate) fn count_request_bytes(&self, bytes: usize) {
        self.0.request_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// The bytes that were counted since the previous call.
    pub(crate) fn take_request_bytes(&self) -> u64 {
        self.0.request_bytes.swap(0, Ordering::Relaxed)
    }

    /// Why the process that holds this node's cosigner key gives no signatures.
    pub fn signer_problem(&self) -> Option<String> {
        lock(&self.0.signer_problem).clone()
    }

    /// Notes it, and logs a change.
    pub fn set_signer_problem(&self, problem: Option<String>) {
        let mut known = lock(&self.0.signer_problem);
        match &problem {
            _ if *known == problem => return,
            Some(problem) => tracing::error!("this node does not cosign: {problem}"),
            None => tracing::info!("this node cosigns again"),
        }
        *known = problem;
    }

    /// Waits for a fault.
    pub async fn failed(&self) -> String {
        let mut watch = self.0.fault.subscribe();
        let fault = watch.wait_for(Option::is_some).await.map(|fault| fault.clone().unwrap_or_default());
        match fault {
            Ok(fault) => fault,
            Err(_) => std::future::pending().await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_first_fault_counts() {
        let health = Health::new();
        assert!(health.is_good());
        health.fail("first");
        health.fail("second");
        assert_eq!(health.failed().await, "first");
        assert_eq!(health.fault().as_deref(), Some("first"));
    }
}
