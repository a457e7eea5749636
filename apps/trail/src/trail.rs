//! Finds the ledgers of a trail in `_system`.

use std::collections::BTreeMap;

use futures::future::try_join_all;
use quorate_client::{Client, Error, FreezeChange, Ledger, LogIndex, Micros, TrustError};

use crate::names;

/// The number of ledgers whose freezes are read concurrently, since their names can be predicted.
const READ_AHEAD: u32 = 16;

/// The ledgers of a trail, as of the last [`Trail::refresh`]. There is at least one, and a trail only ever grows at its end.
#[derive(Debug, Clone)]
pub struct Trail {
    members: Vec<Member>,
    is_single: bool,
}

/// One ledger of a trail.
#[derive(Debug, Clone)]
pub struct Member {
    pub ledger: Ledger,
    /// When its predecessor was rotated. `None` for the first ledger.
    pub since: Option<Micros>,
    /// `None` for the current ledger.
    pub rotation: Option<Rotation>,
}

/// The freeze that rotated a ledger. A later thaw does not undo it.
#[derive(Debug, Clone)]
pub struct Rotation {
    pub successor: String,
    pub time: Micros,
    /// The log index of the freeze in `_system`.
    pub index: LogIndex,
}

impl Trail {
    /// Proves which ledgers follow `first`. A later ledger of a trail, and any name that cannot start one, stands for itself alone.
    /// Whether `first` exists is not checked.
    ///
    /// # Errors
    /// [`Error`]. A client that cannot read `_system` gets one only if a node claims that the ledger was rotated.
    pub async fn open(first: &Ledger) -> Result<Self, Error> {
        // An offline client has only one archive, and no `_system`.
        let is_single = names::check(first.name()).is_err() || first.client().is_offline();
        let mut trail = Self { is_single, ..Self::single(first) };
        trail.refresh().await?;
        Ok(trail)
    }

    /// This ledger alone, even if it was rotated.
    #[must_use]
    pub fn single(ledger: &Ledger) -> Self {
        Self {
            members: vec![Member { ledger: ledger.clone(), since: None, rotation: None }],
            is_single: true,
        }
    }

    /// Adds the ledgers that were started since, and returns whether there are any.
    ///
    /// # Errors
    /// As [`Trail::open`].
    pub async fn refresh(&mut self) -> Result<bool, Error> {
        if self.is_single {
            return Ok(false);
        }
        let known = self.members.len();
        let mut rotations = BTreeMap::new();
        loop {
            let current = self.current().name().to_owned();
            if !rotations.contains_key(&current) {
                // Most trails have not changed, so the first read asks for one ledger only.
                let count = if self.members.len() == known { 1 } else { READ_AHEAD };
                rotations = self.read_rotations(count).await?;
            }
            let Some(rotation) = rotations.remove(&current).flatten() else {
                return Ok(self.members.len() > known);
            };
            let ledger = self.client().ledger(&rotation.successor);
            let next = Member { ledger, since: Some(rotation.time), rotation: None };
            let last = self.members.len() - 1;
            self.members[last].rotation = Some(rotation);
            self.members.push(next);
        }
    }

    /// Reads whether the current ledger, and those that would follow it, were rotated.
    async fn read_rotations(&self, count: u32) -> Result<BTreeMap<String, Option<Rotation>>, Error> {
        let (trail, first) = names::split(self.current().name());
        let ledgers = (first..first + count).filter_map(|number| names::member(trail, number).ok());
        let reads = ledgers.map(|ledger| async {
            let rotation = rotation_of(self.client(), &ledger).await?;
            Ok::<_, Error>((ledger, rotation))
        });
        Ok(try_join_all(reads).await?.into_iter().collect())
    }

    /// The name that was opened.
    #[must_use]
    pub fn name(&self) -> &str {
        self.members[0].ledger.name()
    }

    #[must_use]
    pub fn client(&self) -> &Client {
        self.members[0].ledger.client()
    }

    /// All ledgers, oldest first.
    #[must_use]
    pub fn members(&self) -> &[Member] {
        &self.members
    }

    /// The ledgers that were current at some time from `since` to `until`.
    pub fn members_between(
        &self,
        since: Option<Micros>,
        until: Option<Micros>,
    ) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(move |member| {
            let ended = member.rotation.as_ref().map(|rotation| rotation.time);
            ended.zip(since).is_none_or(|(ended, since)| ended >= since)
                && member.since.zip(until).is_none_or(|(began, until)| began <= until)
        })
    }

    /// The ledger that takes writes.
    #[must_use]
    pub fn current(&self) -> &Ledger {
        &self.members[self.members.len() - 1].ledger
    }

    /// Whether there is more than one ledger.
    #[must_use]
    pub const fn is_rotated(&self) -> bool {
        self.members.len() > 1
    }

    /// The control ledger of the trail that these ledgers belong to. It need not exist before the first rotation.
    #[must_use]
    pub fn control(&self) -> Ledger {
        self.client().ledger(names::control(names::split(self.name()).0))
    }

    /// Whether any ledger of that trail was rotated, also if this is a [single](Trail::single) ledger of it.
    pub(crate) async fn has_control(&self) -> Result<bool, Error> {
        let first = names::split(self.name()).0;
        if !self.is_single || names::check(first).is_err() || self.client().is_offline() {
            return Ok(self.is_rotated());
        }
        Ok(rotation_of(self.client(), first).await?.is_some())
    }
}

/// Proves whether one ledger was rotated.
///
/// # Errors
/// As [`Trail::open`].
pub async fn rotation_of(client: &Client, ledger: &str) -> Result<Option<Rotation>, Error> {
    let rotation = |change: FreezeChange| {
        let successor = names::successor(ledger, &change.reason).filter(|_| change.frozen)?.to_owned();
        Some(Rotation { successor, time: change.time, index: change.index })
    };
    match client.freeze_history(ledger).await {
        Ok(changes) => Ok(changes.into_iter().find_map(rotation)),
        // A policy for one ledger has always been enough to use that ledger, and remains so until it is rotated.
        Err(
            unproven @ (Error::Config(_)
            | Error::Denied { .. }
            | Error::TrustStore(TrustError::FirstContact { .. })),
        ) => match is_said_to_be_rotated(client, ledger).await {
            true => Err(unproven),
            false => Ok(None),
        },
        Err(error) => Err(error),
    }
}

/// The listing fails if a node denies `_system`, which a lying node can do to any caller. Every node is then asked for its status.
async fn is_said_to_be_rotated(client: &Client, ledger: &str) -> bool {
    if let Ok(info) = client.ledger_info(ledger).await {
        return info.freeze.is_some_and(|freeze| names::successor(ledger, &freeze.reason).is_some());
    }
    // A status does not give the reason for a freeze, so any frozen ledger of a trail counts.
    let control = names::control(names::split(ledger).0);
    client.status().await.iter().flat_map(|(_, status)| status).any(|status| {
        status.ledgers.iter().any(|it| it.name == ledger && it.frozen)
            && status.ledgers.iter().any(|it| it.name == control)
    })
}
