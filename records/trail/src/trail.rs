//! Finds the ledgers of a trail in `_system`.

use quorate_client::{Client, Error, Ledger, Micros, Rotation};

use crate::names;

/// The ledgers of a trail, as of the last [`Trail::refresh`]. There is at least one, and a trail only ever grows at its end.
#[derive(Debug, Clone)]
pub struct Trail {
    members: Vec<Member>,
    is_single: bool,
}

/// One ledger of a trail.
#[derive(Debug, Clone)]
pub struct Member {
    /// A [single](Ledger::single_ledger) ledger.
    pub ledger: Ledger,
    /// When its predecessor was rotated. `None` for the first ledger.
    pub since: Option<Micros>,
    /// `None` for the current ledger.
    pub rotation: Option<Rotation>,
}

impl Trail {
    /// Proves which ledgers follow `first`. A [single](Ledger::is_single_ledger) ledger, such as a later one, stands for itself alone.
    /// Whether `first` exists is not checked.
    ///
    /// # Errors
    /// [`Error`]. A client that cannot read `_system` gets one only if the nodes report a rotation.
    pub async fn open(first: &Ledger) -> Result<Self, Error> {
        let mut trail = Self { is_single: first.is_single_ledger(), ..Self::single(first) };
        trail.refresh().await?;
        Ok(trail)
    }

    /// This ledger alone, even if it was rotated.
    #[must_use]
    pub fn single(ledger: &Ledger) -> Self {
        Self {
            members: vec![Member { ledger: ledger.single_ledger(), since: None, rotation: None }],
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
        for rotation in Box::pin(self.client().rotations_from(self.current().name())).await? {
            let ledger = self.client().ledger(&rotation.successor);
            let next = Member { ledger, since: Some(rotation.time), rotation: None };
            let last = self.members.len() - 1;
            self.members[last].rotation = Some(rotation);
            self.members.push(next);
        }
        Ok(self.members.len() > known)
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
        Ok(self.client().rotation_of(first).await?.is_some())
    }
}
