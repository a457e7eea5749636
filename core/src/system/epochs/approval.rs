//! An administrator's approval of a removal: an [`AdminSignature`] in the attributes of the cosigner set without the node.

use prost::Message as _;

use super::document::Member;
use crate::hash::{Hash, sha256};
use crate::name::{ClusterOrigin, LedgerName};
use crate::position::{Epoch, NodeId};
use crate::system::hardening::AdminSignature;

/// What an administrator signs, for the origin of `_system`, to approve that the set after that of `epoch` lacks `node`.
///
/// ```text
/// H("removal\n" ‖ epoch u64 ‖ node id u64)
/// ```
#[must_use]
pub fn removal_subject(epoch: Epoch, node: NodeId) -> Hash {
    sha256(&[b"removal\n", &epoch.get().to_be_bytes(), &node.to_be_bytes()])
}

/// The ID of the key that approved the change from `old`, the set of `epoch`, to `new`. An approval covers one removal, and no
/// other change of the members.
pub(super) fn approver(
    attributes: &[u8],
    cluster: &ClusterOrigin,
    epoch: Epoch,
    old: &[Member],
    new: &[Member],
) -> Option<Hash> {
    let removed = old.iter().find(|member| !new.contains(member))?;
    if !old.iter().filter(|member| *member != removed).eq(new) {
        return None;
    }
    let signature = AdminSignature::decode(attributes).ok()?;
    signature.verify(&cluster.ledger(&LedgerName::system()), &removal_subject(epoch, removed.node)).ok()
}
