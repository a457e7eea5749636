//! An alias entry: what the ledger knows about how one identity relates to others.
//!
//! ```json
//! {"refers_to":["pkg:deb/debian/xz-utils@5.6.0-0.2"],"known_as":[]}
//! ```
//!
//! An entry holds no status. It only points to records, so there is no copy of an untrust that could become stale.

use serde::{Deserialize, Serialize};

use crate::identity::Identity;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Aliases {
    /// The records of the artifacts that this identity names, such as the images of an index or the spellings of a package.
    pub(super) refers_to: Vec<Identity>,
    /// Other identities of the artifact whose record has this key, oldest first, unless the record itself holds them.
    pub(super) known_as: Vec<Identity>,
}

impl Aliases {
    pub(super) fn read(value: &[u8]) -> Option<Self> {
        serde_json::from_slice(value).ok()
    }

    pub(super) fn to_bytes(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("an alias entry contains only strings")
    }
}
