//! Which versions of the wire two nodes speak, so that nodes of different releases work together or say why not.
//!
//! Contract: every call, and every answer to one, says which versions of `quorate.peer.v1` its sender speaks, and which
//! program it is. Two nodes that speak a version in common speak the newest of them. Two that have none in common do not
//! talk: the one that is called refuses, the one that calls takes no answer, both show it ([`RefusedPeers`]), and try
//! again after a pause. A node that says nothing speaks version 1.
//!
//! A node also says how many [features](quorate_ledger::features) its release knows. That is remembered: a leader puts none
//! into a block that another node does not know. One that says nothing knows none.
//!
//! Nothing else depends on it: who a node is, its certificate proves.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use quorate_core::position::NodeId;
use quorate_ledger::features::Features;
use tonic::{
    Status,
    codegen::http,
    metadata::{Ascii, MetadataMap, MetadataValue},
};

use crate::{activity::RefusedPeers, clock::Clock, sync::lock};

/// Name of the metadata entry that says which versions are spoken: `1`, or `1-3` for all from 1 to 3.
const WIRE_HEADER: &str = "quorate-wire";

/// Name of the metadata entry that says which version a program is.
const PROGRAM_HEADER: &str = "quorate-version";

/// Name of the metadata entry with the number of the newest feature that a program knows.
const FEATURES_HEADER: &str = "quorate-features";

/// Without this metadata entry, a leader of 0.3.0 assumes that this node applies `limits.message_bytes` to its peers.
const LARGE_MESSAGES_HEADER: &str = "quorate-large-messages";

/// Characters of another program's version that are shown.
const SHOWN: usize = 32;

/// A peer that is refused is called again after this long.
const REST: Duration = Duration::from_secs(5);

/// What to do about it.
const ADVICE: &str =
    "run versions on all nodes that have one in common, one step at a time (docs/operations/upgrade.md)";

/// The versions that a node speaks: all from the oldest to the newest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Versions {
    pub oldest: u32,
    pub newest: u32,
}

/// What this program speaks.
pub const SPOKEN: Versions = Versions { oldest: 1, newest: 1 };

/// What a node speaks that does not say.
const UNSAID: Versions = Versions { oldest: 1, newest: 1 };

impl Versions {
    /// The newest version that both speak.
    #[must_use]
    pub fn common(self, other: Self) -> Option<u32> {
        let (oldest, newest) = (self.oldest.max(other.oldest), self.newest.min(other.newest));
        (oldest <= newest).then_some(newest)
    }

    fn parse(text: &str) -> Option<Self> {
        let (oldest, newest) = text.split_once('-').unwrap_or((text, text));
        let (oldest, newest) = (oldest.parse().ok()?, newest.parse().ok()?);
        (0 < oldest && oldest <= newest).then_some(Self { oldest, newest })
    }
}

impl fmt::Display for Versions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self { oldest, newest } if oldest == newest => write!(f, "{newest}"),
            Self { oldest, newest } => write!(f, "{oldest}-{newest}"),
        }
    }
}

/// Says which versions this node speaks, and checks those that its peers speak. Cheap to clone; clones share it.
#[derive(Clone, Debug)]
pub struct VersionCheck {
    own: NodeId,
    spoken: Versions,
    refused: RefusedPeers,
    /// Number of the newest feature that each peer knows, as it last said.
    features: Arc<Mutex<BTreeMap<NodeId, u32>>>,
    clock: Clock,
}

impl VersionCheck {
    /// Node `own` speaks these versions; the peers it refuses are shown in `refused`.
    #[must_use]
    pub fn new(own: NodeId, spoken: Versions, refused: RefusedPeers) -> Self {
        Self { own, spoken, refused, features: Arc::default(), clock: Clock::system() }
    }

    /// Whom this node refuses.
    #[must_use]
    pub fn refused(&self) -> RefusedPeers {
        self.refused.clone()
    }

    /// Says in a call or an answer what this node speaks and knows.
    pub(super) fn announce(&self, headers: &mut http::HeaderMap) {
        let (spoken, features) = (self.spoken.to_string(), Features::KNOWN.newest().to_string());
        for (name, value) in [
            (WIRE_HEADER, spoken.as_str()),
            (PROGRAM_HEADER, env!("CARGO_PKG_VERSION")),
            (FEATURES_HEADER, features.as_str()),
            (LARGE_MESSAGES_HEADER, "1"),
        ] {
            if let Ok(value) = http::HeaderValue::from_str(value) {
                headers.insert(name, value);
            }
        }
    }

    /// Checks what `peer` says in a call or an answer.
    ///
    /// # Errors
    /// It speaks no version that this node speaks; it is refused until it says something else.
    pub(super) fn check(&self, peer: NodeId, said: &MetadataMap) -> Result<(), Status> {
        let text = |value: &MetadataValue<Ascii>| {
            let text = String::from_utf8_lossy(value.as_encoded_bytes()).into_owned();
            text.chars().filter(char::is_ascii_graphic).take(SHOWN).collect::<String>()
        };
        let features = said.get(FEATURES_HEADER).and_then(|value| text(value).parse().ok());
        self.note_features(peer, features.unwrap_or(0));
        let wire = said.get(WIRE_HEADER).map(text);
        let versions = wire.as_deref().map_or(Some(UNSAID), Versions::parse);
        if versions.is_some_and(|versions| versions.common(self.spoken).is_some()) {
            if self.refused.forget(peer) {
                tracing::info!(%peer, "the peer speaks a version of the wire that this node speaks, again");
            }
            return Ok(());
        }
        let program = said.get(PROGRAM_HEADER).map_or_else(|| "an unknown version".to_owned(), text);
        let why = format!(
            "node {peer} ({program}) speaks version {} of the wire between nodes, and node {} ({}) speaks {}: they \
             have none in common and do not talk to each other; {ADVICE}",
            wire.unwrap_or_else(|| UNSAID.to_string()),
            self.own,
            env!("CARGO_PKG_VERSION"),
            self.spoken,
        );
        if self.refused.note(peer, &why, self.clock.monotonic().saturating_add(REST)) {
            tracing::error!(%peer, why, "a peer is refused");
        }
        Err(Status::failed_precondition(why))
    }

    /// Number of the newest feature that `peer` knows, as it last said; 0 if it has said nothing.
    #[must_use]
    pub fn features_of(&self, peer: NodeId) -> u32 {
        self.features().get(&peer).copied().unwrap_or(0)
    }

    /// Notes what `peer` says it knows.
    pub(crate) fn note_features(&self, peer: NodeId, newest: u32) {
        self.features().insert(peer, newest);
    }

    fn features(&self) -> MutexGuard<'_, BTreeMap<NodeId, u32>> {
        lock(&self.features)
    }

    /// Whether `peer` may be called now.
    ///
    /// # Errors
    /// It was refused a moment ago.
    pub(super) fn may_call(&self, peer: NodeId) -> Result<(), Status> {
        let now = self.clock.monotonic();
        match self.refused.resting(peer, now, now.saturating_add(REST)) {
            Some(why) => Err(Status::failed_precondition(why)),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn versions(oldest: u32, newest: u32) -> Versions {
        Versions { oldest, newest }
    }

    #[test]
    fn the_newest_version_in_common_is_spoken() {
        for (one, other, common) in [
            ((1, 1), (1, 1), Some(1)),
            ((1, 3), (2, 4), Some(3)),
            ((1, 3), (3, 3), Some(3)),
            ((1, 1), (2, 3), None),
            ((4, 9), (2, 3), None),
        ] {
            let (one, other) = (versions(one.0, one.1), versions(other.0, other.1));
            assert_eq!((one.common(other), other.common(one)), (common, common), "{one} and {other}");
        }
    }

    #[test]
    fn versions_are_written_and_read() {
        for (text, read) in [("1", (1, 1)), ("2-5", (2, 5))] {
            assert_eq!(Versions::parse(text), Some(versions(read.0, read.1)));
            assert_eq!(versions(read.0, read.1).to_string(), text);
        }
        for wrong in ["", "0", "0-1", "3-2", "1-", "-1", "1-2-3", "x", "99999999999"] {
            assert_eq!(Versions::parse(wrong), None, "{wrong:?}");
        }
    }

    #[test]
    fn what_a_peer_knows_is_what_it_said_last_and_nothing_if_it_is_silent() {
        let peer = NodeId::new(2);
        let versions = VersionCheck::new(NodeId::new(1), SPOKEN, RefusedPeers::default());
        assert_eq!(versions.features_of(peer), 0);
        for (said, knows) in [(Some("3"), 3), (Some("2"), 2), (Some("many"), 0), (Some("3"), 3), (None, 0)] {
            let mut headers = MetadataMap::new();
            if let Some(said) = said {
                headers.insert(FEATURES_HEADER, MetadataValue::from_static(said));
            }
            versions.check(peer, &headers).unwrap();
            assert_eq!(versions.features_of(peer), knows, "{said:?}");
        }
    }

    #[test]
    fn who_says_nothing_speaks_version_1_and_nonsense_is_refused() {
        let peer = NodeId::new(2);
        let hear = |spoken: Versions, said: Option<&'static str>| {
            let refused = RefusedPeers::default();
            let versions = VersionCheck::new(NodeId::new(1), spoken, refused.clone());
            let mut headers = MetadataMap::new();
            if let Some(said) = said {
                headers.insert(WIRE_HEADER, MetadataValue::from_static(said));
            }
            let heard = versions.check(peer, &headers).is_ok();
            assert_eq!(refused.now().is_empty(), heard);
            heard
        };
        assert!(hear(SPOKEN, None));
        assert!(hear(versions(1, 2), None));
        assert!(!hear(versions(2, 2), None));
        assert!(!hear(SPOKEN, Some("0")));
        assert!(!hear(SPOKEN, Some("two")));
    }
}
