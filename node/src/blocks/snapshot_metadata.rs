//! Checks the parts of a snapshot that no certified root covers, but that determine who has authority after it is installed.

use quorate_core::{name::ClusterOrigin, position::Epoch};
use quorate_ledger::view::LedgerId;
use tower::BoxError;

use super::voters;
use crate::{config::cluster::Cluster, consensus::decode_membership, store::state::ReadView};

/// Checks a snapshot whose ledgers are certified.
pub(crate) fn check(cluster: &Cluster, snapshot: &ReadView) -> Result<(), BoxError> {
    let state = snapshot.cluster();
    if cluster.hardening.is_none() && state.access.hardening().is_none() {
        return Ok(());
    }
    check_identity(&cluster.origin, state.origin.as_ref(), snapshot.system().map(|system| system.id()))?;
    let bytes = snapshot.applied().membership.clone().map(|(_, bytes)| bytes);
    let membership = decode_membership(&bytes.unwrap_or_default())?;
    let Some(set) = state.registry.cosigners() else {
        return Ok(voters::check_initial(cluster, &membership)?);
    };
    let previous_set = snapshot.cosigner_set(Epoch::new(set.epoch.saturating_sub(1)))?;
    Ok(voters::check_state(&state.registry, previous_set.as_deref(), &membership)?)
}

/// Under another origin, no node record would count. Under another ID, `_system` would accept writes like any other ledger.
fn check_identity(
    own: &ClusterOrigin,
    origin: Option<&ClusterOrigin>,
    system: Option<LedgerId>,
) -> Result<(), BoxError> {
    match (origin, system) {
        (None, None) => Ok(()),
        (Some(origin), Some(LedgerId::SYSTEM)) if origin == own => Ok(()),
        _ => Err(format!("its first ledger is not _system of {own}").into()),
    }
}

#[cfg(test)]
mod tests {
    use quorate_core::name::ClusterId;

    use super::*;

    #[test]
    fn a_snapshot_cannot_rename_the_cluster_or_renumber_its_system_ledger() {
        let [own, other] =
            ["own", "other"].map(|name| ClusterOrigin::new(name, &ClusterId::new([1; 16])).unwrap());
        check_identity(&own, Some(&own), Some(LedgerId::SYSTEM)).unwrap();
        check_identity(&own, None, None).unwrap();
        check_identity(&own, Some(&other), Some(LedgerId::SYSTEM)).unwrap_err();
        check_identity(&own, Some(&own), Some(LedgerId(1))).unwrap_err();
        check_identity(&own, Some(&own), None).unwrap_err();
    }
}
