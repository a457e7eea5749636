//! The lines with which a proof file says what it is a range of. Nothing that is read here is verified.

use std::io::{self, Write};

use quorate_core::key::VerifierKey;
use quorate_core::name::LedgerName;
use quorate_core::position::Micros;
use quorate_trail::names;

use crate::error::VerifyError;
use crate::proof_file::{Record, Records, Version};
use crate::streams::Streams;

pub(crate) struct Header {
    pub(crate) since: Micros,
    pub(crate) until: Option<Micros>,
    pub(crate) streams: Streams,
    /// The log key of `_system`. Format 3 has it with every subject but [`Subject::Log`].
    pub(crate) system: Option<VerifierKey>,
    pub(crate) subject: Subject,
}

pub(crate) enum Subject {
    /// One ledger, of which the proof has nothing but its own log.
    Log,
    /// One ledger, with the proof of whether it was rotated.
    Ledger(LedgerName),
    /// One ledger of a trail, with the erasures in its control ledger.
    Single(LedgerName),
    /// The trail that starts with this ledger.
    Trail(LedgerName),
}

impl Header {
    /// Whether the rows have the column `ledger`.
    pub(crate) const fn has_ledgers(&self) -> bool {
        matches!(self.subject, Subject::Single(_) | Subject::Trail(_))
    }

    /// Uses format 1 if it suffices, because earlier releases cannot read format 3.
    pub(crate) fn write(self, proof: &mut impl Write) -> io::Result<()> {
        let subject = match self.subject {
            Subject::Log => None,
            Subject::Ledger(name) => Some(Record::Ledger(name)),
            Subject::Single(name) => Some(Record::Single(name)),
            Subject::Trail(name) => Some(Record::Trail(name)),
        };
        let version = if subject.is_none() && self.streams.is_all() { Version::One } else { Version::Three };
        writeln!(proof, "{}\n{}", version.name(), Record::Range { since: self.since, until: self.until })?;
        let streams = self.streams.names().map(|name| Record::Stream(name.to_owned()));
        let system = (version == Version::Three).then(|| Record::System(self.system.map(Box::new)));
        streams.chain(system).chain(subject).try_for_each(|record| writeln!(proof, "{record}"))
    }

    pub(crate) fn read(proof: &mut Records<'_>) -> Result<Self, VerifyError> {
        let Record::Range { since, until } = proof.read()? else {
            return Err(proof.problem("expected the times of the range"));
        };
        if until.is_some_and(|until| until <= since) {
            return Err(proof.problem("the range ends before it begins"));
        }
        let mut header = Self { since, until, streams: Streams::all(), system: None, subject: Subject::Log };
        if proof.version == Version::Three {
            header.read_streams_and_system(proof)?;
        }
        if proof.version == Version::Two || header.system.is_some() {
            header.subject = match proof.read()? {
                Record::Trail(first) if names::check(first.as_str()).is_ok() => Subject::Trail(first),
                Record::Single(ledger) => Subject::Single(ledger),
                Record::Ledger(ledger) if header.system.is_some() => Subject::Ledger(ledger),
                _ => return Err(proof.problem("expected the name of the trail")),
            };
        }
        Ok(header)
    }

    fn read_streams_and_system(&mut self, proof: &mut Records<'_>) -> Result<(), VerifyError> {
        loop {
            match proof.read()? {
                Record::Stream(name) if self.streams.names().next_back() < Some(&*name) => {
                    let stream =
                        quorate_client::EventStream::new(&name).map_err(|error| proof.problem(error))?;
                    self.streams.add(&stream).map_err(|error| proof.problem(error))?;
                }
                Record::System(key) => {
                    self.system = key.map(|key| *key);
                    return Ok(());
                }
                _ => return Err(proof.problem("expected the next stream, or the log key of _system")),
            }
        }
    }
}
