//! The parameters of a run.

use std::time::Duration;

use quorate_client::Wait;

use crate::choice::Distribution;
use crate::error::Error;
use crate::keys::{KeySpace, Order};

/// The parameters of a run.
#[derive(Debug, Clone)]
pub struct Config {
    /// What the report calls the workload.
    pub name: &'static str,
    /// The ledger under load.
    pub ledger: String,
    /// Spreads the load over this many ledgers instead, named `LEDGER-1`, `LEDGER-2` and so on. They are created if necessary.
    pub ledgers: Option<u32>,
    /// What each call does.
    pub call: Call,
    /// The number of connections to each node, which the clients share.
    pub connections: u32,
    /// Whether concurrent transactions share a stream. Otherwise each is a call.
    pub streamed: bool,
    /// Whether concurrent gets share a call.
    pub shared: bool,
    /// The number of concurrent calls. In an open loop, this is the maximum.
    pub clients: u32,
    /// Operations per second of an open loop, or `None` for a closed loop.
    pub rate: Option<u64>,
    /// A fixed set of keys, or `None` for a new key in every write.
    pub keys: Option<Keys>,
    /// The prefix of every key.
    pub prefix: String,
    /// The length of a key, including its prefix.
    pub key_bytes: usize,
    /// The order of consecutive keys.
    pub order: Order,
    /// The length of a value. Values are random, so they cannot be compressed.
    pub value_bytes: usize,
    /// Whether responses are verified. For writes, `wait` decides that.
    pub verified: bool,
    /// When a write is complete.
    pub wait: Wait,
    /// How long to run before measuring.
    pub warm_up: Duration,
    /// How long to measure.
    pub duration: Duration,
}

/// A fixed set of keys.
#[derive(Debug, Clone, Copy)]
pub struct Keys {
    /// The number of keys.
    pub count: u64,
    /// How the next one is chosen.
    pub distribution: Distribution,
}

/// What each call does.
#[derive(Debug, Clone, Copy)]
pub enum Call {
    /// A transaction that writes this many values.
    Put(u32),
    /// A read of one key.
    Get,
    /// A page of this many keys.
    Scan(u32),
    /// This percentage of reads of one key, and otherwise writes of one.
    Mixed(u8),
}

impl Call {
    /// The number of operations that one call contributes to the rate of an open loop.
    pub(crate) const fn operations(self) -> u32 {
        match self {
            Self::Put(operations) | Self::Scan(operations) => operations,
            Self::Get | Self::Mixed(_) => 1,
        }
    }
}

impl Config {
    /// Checks the parameters without contacting a cluster.
    ///
    /// # Errors
    /// If a count is zero, a transaction needs more keys than there are, or the keys are too short to be distinct.
    pub fn validate(&self) -> Result<(), Error> {
        match (self.call, self.keys.map(|keys| keys.count)) {
            _ if self.clients == 0 => Err(Error::OutOfRange("clients")),
            _ if self.connections == 0 => Err(Error::OutOfRange("connections")),
            _ if self.ledgers == Some(0) => Err(Error::OutOfRange("ledgers")),
            _ if self.rate == Some(0) => Err(Error::OutOfRange("rate")),
            (Call::Put(0) | Call::Scan(0) | Call::Mixed(101..), _) => Err(Error::OutOfRange("call")),
            (_, Some(0)) => Err(Error::OutOfRange("keys")),
            (Call::Put(batch), Some(keys)) if keys < u64::from(batch) => {
                Err(Error::TooFewKeys { keys, batch })
            }
            _ => self.key_space().map(drop),
        }
    }

    /// `certified` or `committed`; `None` if the workload writes nothing.
    pub const fn wait_word(&self) -> Option<&'static str> {
        match (self.call, self.wait) {
            (Call::Get | Call::Scan(_), _) => None,
            (_, Wait::Certified) => Some("certified"),
            (_, Wait::Committed) => Some("committed"),
        }
    }

    pub(crate) fn key_space(&self) -> Result<KeySpace, Error> {
        KeySpace::new(&self.prefix, self.key_bytes, self.keys.map(|keys| keys.count), self.order)
    }
}
