//! Which signers are in force after the writes of their key. Pure.
//!
//! Each value is a whole list, but counts only as far as its author's authority goes. Anybody can untrust or remove a signer.
//! Registering one needs the authority to approve, and ending or postponing an untrust the authority to lift.

use quorate_client::{Authority, Value};

use super::layout;
use crate::error::Error;
use crate::signer::registry::Signers;

/// The result of the writes so far. Amendments must be left out.
#[derive(Debug, Clone, Default)]
pub(super) struct SignersInForce {
    signers: Signers,
    /// Whether the rules are lost. The untrusts are not, so that damaging and then repairing the key lifts nothing.
    is_damaged: bool,
}

impl From<Signers> for SignersInForce {
    fn from(signers: Signers) -> Self {
        Self { signers, is_damaged: false }
    }
}

impl SignersInForce {
    pub(super) fn put(&mut self, value: &Value, authority: Authority) {
        let Ok(mut written) = decode_signers(&value.value) else { return self.delete() };
        if authority == Authority::None {
            self.signers.restrict_as(&[self.signers.clone(), written]);
        } else {
            if authority == Authority::Approve {
                written.keep_untrusts_of(&self.signers);
            }
            *self = written.into();
        }
        self.is_damaged |= value.expires_at.is_some();
    }

    pub(super) const fn delete(&mut self) {
        self.is_damaged = true;
    }

    pub(super) fn get(&self) -> Result<&Signers, Error> {
        if self.is_damaged { Err(damaged()) } else { Ok(&self.signers) }
    }
}

pub(super) fn decode_signers(value: &[u8]) -> Result<Signers, Error> {
    serde_json::from_slice(value).map_err(|_| damaged())
}

pub(super) fn damaged() -> Error {
    Error::damaged_key(layout::SIGNERS)
}
