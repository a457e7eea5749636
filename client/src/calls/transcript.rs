//! Records reads with their proofs, and repeats them without a cluster.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;
use quorate_core::name::LedgerName;
use quorate_core::policy::{CertifiedCheckpoint, Policy, Stale};
use quorate_core::system::frozen::frozen_key;
use quorate_core::system::restore::{RESTORE_KEY, RestoreRecord};
use quorate_core::trail;
use quorate_verifier::{Signers, registry};

use super::freezes::freezes_in;
use super::rotation::Rotation;
use super::system_records::unreadable;
use crate::client::Client;
use crate::demands::without_outside_witnesses;
use crate::error::{ConfigError, Error};
use crate::ledger::Ledger;
use crate::options::{CheckpointOptions, ReadOptions};
use crate::transcript::{PinnedLedger, PinnedLedgers, Responses, decode, unproven};

/// The nodes' responses to a series of reads, which anybody with the cluster's policy can verify again.
///
/// Its [client](Self::client) reads each ledger as of one point, and the points are at most a minute apart. It serves gets, scans,
/// histories, attributed transactions and [`Client::restore`], and refuses other calls on a ledger. A transcript also proves that none
/// of its ledgers was rotated, so the policy must list the log of `_system`.
///
/// It cannot prove that a value was not erased, because an erasure changes no proof.
#[derive(Debug)]
pub struct Transcript {
    client: Client,
    ledgers: Arc<PinnedLedgers>,
}

impl Transcript {
    /// Starts to record reads of these ledgers as they are now.
    ///
    /// # Errors
    /// [`Error`]. The client must be allowed to read `_system`.
    pub async fn record(client: &Client, ledgers: &[&str]) -> Result<Self, Error> {
        let mut others = Vec::new();
        for name in names(ledgers)? {
            others.push(client.ledger(name.as_str()).start_recording().await?);
        }
        let system = client.auxiliary().ledger(LedgerName::SYSTEM).start_recording().await?;
        let policy = client.policy();
        Self::new(client, &policy, &Signers::new(&policy), system, others).await
    }

    /// Opens the result of [`Self::to_bytes`]. `signers` are those of `policy`, with any membership files. Responses are verified when
    /// they are read, and a read that has none fails.
    ///
    /// # Errors
    /// [`Error::Config`] if the policy is unusable; another [`Error`] if the bytes do not prove a point of each of these ledgers.
    pub async fn open(
        bytes: Bytes,
        policy: &Policy,
        signers: &Signers,
        ledgers: &[&str],
    ) -> Result<Self, Error> {
        let client = Client::builder().policy(policy.clone()).without_nodes().build()?;
        let mut saved = decode(bytes)?;
        let mut take = |name: LedgerName| match saved.remove(name.as_str()) {
            Some(parts) => Ok(Responses::saved(name, parts)),
            None => Err(unproven(format!("it has no proofs about the ledger {name}"))),
        };
        let system = take(LedgerName::system())?;
        let others = names(ledgers)?.into_iter().map(take).collect::<Result<_, _>>()?;
        Self::new(&client, policy, signers, system, others).await
    }

    async fn new(
        client: &Client,
        policy: &Policy,
        signers: &Signers,
        system: Responses,
        others: Vec<Responses>,
    ) -> Result<Self, Error> {
        let cluster = client.cluster();
        if policy.log(cluster.ledger(&system.ledger).as_str()).is_none() {
            let problem =
                "it does not list the log of _system; give the cluster's _system.policy too".to_owned();
            return Err(ConfigError::Policy { problem }.into());
        }
        let of_nodes = without_outside_witnesses(policy, cluster)?.as_ref().map(Signers::new);
        let system = PinnedLedger::new(cluster, of_nodes.unwrap_or_else(|| signers.clone()), system)?;
        let mut ledgers = Vec::new();
        for responses in others {
            let (name, origin) = (&responses.ledger, cluster.ledger(&responses.ledger));
            // Its origin also shows that this is not the `_system` that a restored cluster has inherited, which lacks the restore.
            let read = system.get_many(vec![registry::ledger_key(name).into()], ReadOptions::new()).await?;
            let record = read.into_iter().find_map(|it| it.value);
            let record = record.ok_or_else(|| unproven(format!("its cluster has no ledger {name}")))?;
            let (_, key) = registry::parse(&record.value, name, origin.as_str())
                .map_err(|error| unproven(format!("the ledger {name} is not registered: {error}")))?;
            let signers = match policy.log(origin.as_str()) {
                Some(_) => signers.clone(),
                None => signers
                    .for_log(&key)
                    .map_err(|source| ConfigError::LedgerPolicy { ledger: name.to_string(), source })?,
            };
            ledgers.push(PinnedLedger::new(cluster, signers, responses)?);
        }
        ledgers.push(system);
        let ledgers = Arc::new(PinnedLedgers::new(ledgers)?);
        let transcript = Self { client: client.reading_only(Arc::clone(&ledgers)), ledgers };
        transcript.require_unrotated().await?;
        Ok(transcript)
    }

    /// Nodes keep signing the first ledger of a trail, although it lacks all later writes.
    async fn require_unrotated(&self) -> Result<(), Error> {
        let system = self.client.ledger(LedgerName::SYSTEM);
        for name in self.ledgers.all().iter().map(PinnedLedger::name).filter(|it| trail::is_name(it.as_str()))
        {
            if system.get(frozen_key(name), ReadOptions::new()).await?.written.is_some()
                && Rotation::among(name.as_str(), freezes_in(&system, name, ReadOptions::new()).await?)
                    .is_some()
            {
                return Err(Error::rotated(name.as_str()));
            }
        }
        Ok(())
    }

    /// The client whose reads are recorded or repeated.
    #[must_use]
    pub const fn client(&self) -> &Client {
        &self.client
    }

    /// The checkpoints as of which the ledgers are read. That of `_system` is the last.
    pub fn checkpoints(&self) -> impl Iterator<Item = &CertifiedCheckpoint> {
        self.ledgers.all().iter().map(|it| &**it.checkpoint())
    }

    /// When a quorum signed the point of a ledger as its newest state, in seconds since the Unix epoch.
    ///
    /// # Errors
    /// The transcript is not about this ledger.
    pub fn signed_at(&self, ledger: &str) -> Result<u64, Error> {
        Ok(self.ledgers.get(ledger)?.signed_at)
    }

    /// Checks that every point was signed within `limit`, by this machine's clock.
    ///
    /// # Errors
    /// [`Stale`].
    pub fn check_age(&self, limit: Duration) -> Result<(), Stale> {
        self.ledgers.all().iter().try_for_each(|it| it.check_age(limit))
    }

    /// The responses so far. They are not compressed.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.ledgers.all().iter().for_each(|it| it.encode(&mut bytes));
        bytes
    }
}

fn names(ledgers: &[&str]) -> Result<BTreeSet<LedgerName>, Error> {
    let names = ledgers.iter().map(|name| LedgerName::new(name));
    names.collect::<Result<_, _>>().map_err(|error| Error::invalid("ledger", error.to_string()))
}

impl Ledger {
    async fn start_recording(&self) -> Result<Responses, Error> {
        // Only a read makes a node catch up with the leader, and a request for the checkpoint has its cosignatures renewed.
        let current = self.current_checkpoint(ReadOptions::new().linearizable()).await?;
        let renewed = self.checkpoint(CheckpointOptions::latest()).await?;
        let point = std::cmp::max_by_key(current, renewed, |it| (it.checkpoint().size, it.kth_newest_time()));
        Responses::recording(self.state().await?, &point).await
    }
}

impl Client {
    /// [`Client::restore`] for the client of a transcript.
    ///
    /// A restored ledger lacks its newest untrusts until they are repeated, so an acceptance does not cover a point before it.
    pub(super) async fn restore_in(&self, ledgers: &PinnedLedgers) -> Result<Option<RestoreRecord>, Error> {
        let system = self.ledger(LedgerName::SYSTEM);
        let value = system.get(RESTORE_KEY, ReadOptions::new()).await?.value;
        let record = value.map(|it| RestoreRecord::decode(it.value)).transpose().map_err(unreadable)?;
        let record = record.filter(|record| record.is_of(self.cluster()));
        if record.as_ref().is_some_and(|record| record.accepted) {
            let page = system.history(RESTORE_KEY).page_size(1).next_page().await?;
            let accepted_at = page.and_then(|page| page.entries.first()?.time);
            let mut others = ledgers.all().iter().filter(|it| !it.name().is_registry());
            if others.any(|it| accepted_at.is_none_or(|time| it.signed_at <= time.as_secs())) {
                return Err(unproven("a ledger was cosigned before the restore of its cluster was accepted"));
            }
        }
        Ok(record)
    }
}
