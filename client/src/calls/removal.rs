//! Removes a node, with the signed approval that other clients need to follow to a smaller set.

use bytes::Bytes;
use prost::Message as _;
use quorate_base::time::clock;
use quorate_core::name::LedgerName;
use quorate_core::position::{Epoch, NodeId};
use quorate_core::system::epochs::removal_subject;
use quorate_core::system::hardening::AdminPublicKey;
use quorate_proto::v1;

use super::admin_records;
use super::members::Admin;
use crate::error::Error;

impl Admin {
    /// Removes a node permanently. See [`Admin::promote`] for the epoch.
    ///
    /// This client's key signs the removal. If fewer signatures suffice afterwards, other clients follow only if their policy
    /// [names that key](crate::Policy::administrators).
    ///
    /// # Errors
    /// [`Error::Rejected`] says why this is not possible.
    pub async fn remove(&self, node: NodeId, expected_epoch: u64) -> Result<u64, Error> {
        let mut unsigned = self.remove_unless_hardened(node, expected_epoch).await;
        // The caller accepts any epoch, and the one that was listed may just have ended.
        if expected_epoch == 0 && unsigned.as_ref().is_err_and(|error| error.is_rejection("epoch_changed")) {
            unsigned = self.remove_unless_hardened(node, expected_epoch).await;
        }
        if let Some(response) = unsigned? {
            return Ok(response.epoch);
        }
        let signed = self.0.send_signed(|state, now| {
            let epoch =
                if expected_epoch == 0 { admin_records::epoch(&state.records) } else { expected_epoch };
            let request = self.removal(node, epoch)?;
            let writes = admin_records::remove(&request, &state.records, now)?;
            Ok((request, writes))
        });
        Ok(signed.await?.epoch)
    }

    /// The epoch is not proven, so that this works without a policy for `_system`. A node that lies about it still obtains only an
    /// approval to remove this node.
    async fn remove_unless_hardened(
        &self,
        node: NodeId,
        expected_epoch: u64,
    ) -> Result<Option<v1::ChangeResponse>, Error> {
        let epoch = if expected_epoch == 0 { self.members().await?.epoch } else { expected_epoch };
        self.0.try_unsigned(&self.removal(node, epoch)?).await
    }

    fn removal(&self, node: NodeId, epoch: u64) -> Result<v1::RemoveRequest, Error> {
        let mut request =
            v1::RemoveRequest { node_id: node.get(), expected_epoch: epoch, approval: Bytes::new() };
        let signer = self.0.shared.replicas.identity();
        // A caller without a key, or with an RSA key, cannot sign.
        if signer.public_key().is_some_and(|key| AdminPublicKey::parse(&key).is_ok()) {
            let origin = self.0.cluster().ledger(&LedgerName::system());
            let subject = removal_subject(Epoch::new(epoch), node);
            request.approval = signer.sign(&origin, clock::now(), &subject)?.encode_to_vec().into();
        }
        Ok(request)
    }
}
