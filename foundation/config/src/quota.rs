//! The section `[quota]` of the configuration: how much may be written, and how fast. What is not set has no limit.

use std::{
    collections::BTreeMap,
    num::NonZeroU64,
    sync::{Arc, PoisonError, RwLock},
};

use quorate_core::system::access::{ANONYMOUS, OPERATOR, validate_principal};
use serde::{Deserialize, Serialize};

use crate::ValidationError;

/// What one principal may use, or all together.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Quota {
    /// Puts and deletes, ever.
    pub operations: Option<u64>,
    /// Bytes of their keys, values and attributes.
    pub bytes: Option<u64>,
    /// Keys that they wrote first.
    pub keys: Option<u64>,
    pub operations_per_second: Option<NonZeroU64>,
    pub bytes_per_second: Option<NonZeroU64>,
    /// Calls that read keys or transactions, at this node.
    pub reads_per_second: Option<NonZeroU64>,
}

/// All of `[quota]`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Quotas {
    /// For all principals together.
    pub total: Quota,
    /// For each principal, where its own says nothing.
    pub each: Quota,
    pub principal: BTreeMap<String, Quota>,
}

impl Quotas {
    /// The quota of a principal, or with `None` that of all together.
    pub fn of(&self, principal: Option<&str>) -> Quota {
        let Some(principal) = principal else { return self.total };
        let (own, each) = (self.principal.get(principal).copied().unwrap_or_default(), self.each);
        Quota {
            operations: own.operations.or(each.operations),
            bytes: own.bytes.or(each.bytes),
            keys: own.keys.or(each.keys),
            operations_per_second: own.operations_per_second.or(each.operations_per_second),
            bytes_per_second: own.bytes_per_second.or(each.bytes_per_second),
            reads_per_second: own.reads_per_second.or(each.reads_per_second),
        }
    }

    pub(super) fn check(&self) -> Result<(), ValidationError> {
        let mut chosen = self.principal.keys().filter(|name| ![ANONYMOUS, OPERATOR].contains(&name.as_str()));
        chosen
            .try_for_each(|name| validate_principal(name))
            .map_err(|problem| ValidationError::rule(format!("quota.{problem}")))
    }
}

/// The quotas in force, which can be replaced while the node runs. Clones share them.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(from = "Quotas", into = "Quotas")]
pub struct SharedQuotas(Arc<RwLock<Option<Arc<Quotas>>>>);

impl SharedQuotas {
    /// `None` if there are none.
    pub fn now(&self) -> Option<Arc<Quotas>> {
        self.0.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub fn replace(&self, quotas: Quotas) {
        let quotas = (quotas != Quotas::default()).then(|| Arc::new(quotas));
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = quotas;
    }

    pub(super) fn is_empty(&self) -> bool {
        self.now().is_none()
    }
}

impl From<Quotas> for SharedQuotas {
    fn from(quotas: Quotas) -> Self {
        let shared = Self::default();
        shared.replace(quotas);
        shared
    }
}

impl From<SharedQuotas> for Quotas {
    fn from(shared: SharedQuotas) -> Self {
        shared.now().map(Arc::unwrap_or_clone).unwrap_or_default()
    }
}
