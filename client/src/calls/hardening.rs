//! Hardens a cluster, and changes its administrator keys.

use bytes::Bytes;
use prost::Message as _;
use quorate_core::hash::Hash;
use quorate_core::name::ClusterId;
use quorate_core::system::features::KNOWS_SIGNED_WRITES;
use quorate_core::system::hardening::{ADMIN_SIGNATURE_KEY, HardeningRecord, RecordWrite, SystemRecords};
use quorate_proto::{convert, v1};

use super::admin_records;
use super::system_records::{ProvenState, unreadable};
use crate::client::Client;
use crate::error::Error;

impl Client {
    /// The public key of this client's certificate or API key, as the DER of a `SubjectPublicKeyInfo`.
    #[must_use]
    pub fn public_key(&self) -> Option<Vec<u8>> {
        self.shared.replicas.identity().public_key()
    }

    /// Hardens the cluster, or replaces its record with `wanted`, whose cluster ID and positions are ignored. The keys in `revoke`
    /// are revoked in the same transaction. Hardening cannot be undone.
    ///
    /// `reviewed` is the result of [`Client::system_records`] on which the caller based its decision. To harden a cluster, `wanted`
    /// must list [this client's key](Client::public_key).
    ///
    /// # Errors
    /// [`Error::Rejected`] with the reason `access_changed` if the records differ from `reviewed`, or `nodes_too_old`.
    pub async fn harden(
        &self,
        reviewed: &SystemRecords,
        wanted: &HardeningRecord,
        revoke: &[Hash],
    ) -> Result<(), Error> {
        if wanted.signed_writes && !reviewed.view().hardening.is_some_and(|current| current.signed_writes) {
            self.check_support_for_signed_writes().await?;
        }
        // Replicas reject the record if this claim is false.
        let status = self.shared.replicas.call(&v1::StatusRequest {}, self.deadline()).await?.response;
        let cluster = ClusterId::try_from(&*status.cluster_id).map_err(unreadable)?;
        let build = |state: &ProvenState, _| {
            if !reviewable(&state.records).eq(reviewable(reviewed)) {
                let message = "the members, keys or roles of the cluster have changed: review them, then repeat the command";
                return Err(Error::rejected("access_changed", "", message.to_owned()));
            }
            let view = state.records.view();
            let record = HardeningRecord {
                cluster_id: status.cluster_id.clone(),
                hardened_at: view.hardening.map_or(state.next_index.get(), |current| current.hardened_at),
                last_unsigned_node: view
                    .hardening
                    .map_or(view.highest_node_id(), |current| current.last_unsigned_node),
                ..wanted.clone()
            };
            let request = v1::HardenRequest {
                record: record.encode_to_vec().into(),
                revoked_keys: revoke.iter().map(|id| Bytes::copy_from_slice(id.as_bytes())).collect(),
            };
            let writes = admin_records::planned(
                convert::hardening_records(request.clone(), &cluster, view),
                &state.records,
            )?;
            Ok((request, writes))
        };
        self.send_signed(build).await.map(drop)
    }

    /// An older leader would drop the fields that it does not know, and then report only that the signature does not match.
    async fn check_support_for_signed_writes(&self) -> Result<(), Error> {
        let mut statuses = self.status().await.into_iter().filter_map(|(_, status)| status.ok());
        let Some(old) = statuses.find(|status| status.system_documents < KNOWS_SIGNED_WRITES) else {
            return Ok(());
        };
        let message = format!(
            "node {} runs a release that does not support signed writes: upgrade every node first",
            old.node_id
        );
        Err(Error::rejected("nodes_too_old", "", message))
    }
}

/// The leader records features by itself, so that record cannot count as a concurrent change.
fn reviewable(records: &SystemRecords) -> impl Iterator<Item = &RecordWrite> {
    records.writes().filter(|write| write.key != "features" && write.key != ADMIN_SIGNATURE_KEY)
}
