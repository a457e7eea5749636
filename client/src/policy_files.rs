//! The policy files of a running client. `membership` decides whether their contents replace the policy in use.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use quorate_base::service::Reloading;
use quorate_core::name::{ClusterOrigin, LedgerName};
use quorate_core::policy::Policy;
use quorate_verifier::{cluster_of, one_policy};

use crate::credentials::{LoadError, Warnings};
use crate::files::read_list;

/// The contents of the files. All clients of one builder share it, so only the first of them reports on it.
#[derive(Debug, Default)]
pub(crate) struct Offer {
    pub(crate) policy: Option<Policy>,
    was_refused: AtomicBool,
    was_accepted: AtomicBool,
}

impl Offer {
    pub(crate) fn read(paths: &[PathBuf]) -> Result<Self, LoadError> {
        let mut policies = Vec::new();
        for path in paths {
            policies.push(Policy::parse(read_list(path)?)?);
        }
        Ok(Self { policy: one_policy(&policies)?, ..Self::default() })
    }
}

/// One client's view of the files.
#[derive(Debug)]
pub(crate) struct PolicyFiles {
    files: Arc<Reloading<Offer>>,
    examined: Mutex<Arc<Offer>>,
    warnings: Warnings,
}

impl PolicyFiles {
    pub(crate) fn new(files: Option<Arc<Reloading<Offer>>>, warnings: Warnings) -> Self {
        let files = files.unwrap_or_else(|| Arc::new(Reloading::fixed(Offer::default())));
        Self { examined: Mutex::new(files.value()), files, warnings }
    }

    pub(crate) fn current(&self) -> Arc<Offer> {
        self.files.current(self.warnings.keeping("trust policy"))
    }

    /// Whether the files have changed since they were last examined.
    pub(crate) fn have_changed(&self) -> bool {
        !Arc::ptr_eq(&self.current(), &self.examined.lock().unwrap_or_else(PoisonError::into_inner))
    }

    pub(crate) fn set_examined(&self, offer: Arc<Offer>) {
        *self.examined.lock().unwrap_or_else(PoisonError::into_inner) = offer;
    }

    pub(crate) fn report_accepted(&self, offer: &Offer, policy: &Policy) {
        if !offer.was_accepted.swap(true, Ordering::Relaxed) {
            let fingerprint = policy.fingerprint();
            self.warnings
                .send(&format!("the trust policy was reloaded; its fingerprint is now {fingerprint}"));
        }
    }

    pub(crate) fn report_refused(&self, offer: &Offer, problem: &str) {
        if !offer.was_refused.swap(true, Ordering::Relaxed) {
            self.warnings.keeping("trust policy")(problem);
        }
    }
}

/// Checks that a new policy is for the same cluster, and that no log of the old one has another key or becomes unusable.
pub(crate) fn check_logs(old: &Policy, new: &Policy, cluster: &ClusterOrigin) -> Result<(), String> {
    let other = cluster_of(new).map_err(|error| format!("the new one is invalid: {error}"))?;
    if other != *cluster {
        return Err(format!("the new one is for another cluster, {other}"));
    }
    let can_look_up_logs = new.log(cluster.ledger(&LedgerName::system()).as_str()).is_some();
    for key in old.logs().iter().map(|log| log.key()) {
        if !new.log(key.name()).map_or(can_look_up_logs, |log| log.key() == key) {
            return Err(format!("the new one does not list the log {} with the same key", key.name()));
        }
    }
    Ok(())
}

pub(crate) fn have_same_replicas(one: &Policy, other: &Policy, cluster: &ClusterOrigin) -> bool {
    let keys = |policy: &Policy| -> BTreeSet<String> {
        policy.replicas(cluster).map(|replica| replica.key().to_string()).collect()
    };
    keys(one) == keys(other)
}
