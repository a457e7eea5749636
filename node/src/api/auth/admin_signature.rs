//! Receives an administrator's signature with a call. Nothing here confers authority: every replica verifies the signature.
//! A call that only this node executes has no signature, and is checked here instead.

use std::sync::Arc;

use prost::Message as _;
use quorate_core::system::{
    access::OPERATOR,
    hardening::{AdminSignature, HardeningError},
};
use quorate_proto::ADMIN_SIGNATURE_METADATA;
use tonic::{Status, metadata::MetadataMap};

use super::caller::Caller;
use crate::api::{errors::Reason, interface::Api};

impl Api {
    pub(in crate::api) fn is_hardened(&self) -> bool {
        self.view().cluster().access.hardening().is_some()
    }

    /// Refuses a caller whose key a dishonest leader could have recorded, such as a login. This node has verified a certificate
    /// itself, so that needs no listing.
    pub(in crate::api) fn check_listed(&self, caller: &Caller) -> Result<(), HardeningError> {
        let view = self.view();
        match view.cluster().access.hardening().zip(caller.credential) {
            Some((hardening, key)) if hardening.keys.iter().all(|listed| listed.id() != key) => {
                Err(HardeningError::NotListed { key })
            }
            _ => Ok(()),
        }
    }

    /// Attaches the signature in a call's metadata to its caller.
    pub(in crate::api) fn with_admin_signature(
        &self,
        call: &str,
        mut caller: Caller,
        metadata: &MetadataMap,
    ) -> Result<Caller, Status> {
        let Some(value) = metadata.get_bin(ADMIN_SIGNATURE_METADATA) else { return Ok(caller) };
        // No replica would verify it, so it must not be stored.
        if call != "Harden" && !self.is_hardened() {
            return Ok(caller);
        }
        let signature = value.to_bytes().ok().and_then(|bytes| AdminSignature::decode(bytes).ok());
        let signature = signature
            .ok_or_else(|| Reason::SignatureInvalid.of(ADMIN_SIGNATURE_METADATA, "it cannot be decoded"))?;
        caller.admin_signature = Some(Arc::new(signature));
        // With access control disabled, an operator certificate writes as `anonymous`, but a signed request names its signer.
        if caller.is_operator {
            OPERATOR.clone_into(&mut caller.name);
        }
        Ok(caller)
    }
}
