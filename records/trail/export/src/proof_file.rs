//! The lines of a proof file (`docs/reference/formats.md` §8). Nothing that is parsed here is verified.

use std::fmt;
use std::io::{BufRead, Read};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_core::answer::LeafProof;
use quorate_core::display::line;
use quorate_core::entry::{OpKind, Operation, Salt};
use quorate_core::hash::Hash;
use quorate_core::key::VerifierKey;
use quorate_core::name::LedgerName;
use quorate_core::position::{LogIndex, Micros, Revision};
use quorate_core::receipt::Receipt;

use crate::error::VerifyError;
use crate::text::{Lines, TextError, decode};

/// The longest line: a note of 1 MiB in base64, with a leaf and its path.
const MAX_LINE: usize = 2 << 20;
/// Stands for an empty or absent field.
const NONE: &str = "-";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Version {
    /// One ledger's log.
    One,
    /// A rotated trail. It is no longer written, because the policy of the trail's first ledger cannot verify it.
    Two,
    /// Adds streams, the log key of `_system`, and the proof that a ledger was not rotated.
    Three,
}

impl Version {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::One => "quorate-range/1",
            Self::Two => "quorate-range/2",
            Self::Three => "quorate-range/3",
        }
    }
}

/// A transaction that erased values.
#[derive(Debug, Clone)]
pub(crate) struct Eraser {
    pub(crate) index: LogIndex,
    pub(crate) leaf: Vec<u8>,
    pub(crate) path: Vec<Hash>,
    /// The checkpoint that `path` leads to. Empty for that of the range, which does not cover an erasure during the export.
    pub(crate) note: String,
}

/// The operation that erases the put at `index`. A proof file omits it, because the put determines it.
pub(crate) fn erase_of(index: LogIndex, key: &[u8], revision: Revision) -> Operation {
    Operation {
        kind: OpKind::Erase,
        revision,
        prev_index: Some(index),
        expires_at: None,
        value_len: 0,
        value_digest: Hash::ZERO,
        key: key.to_vec(),
    }
}

#[derive(Debug, Clone)]
pub(crate) enum Record {
    Range {
        since: Micros,
        until: Option<Micros>,
    },
    /// A stream that the range is limited to.
    Stream(String),
    /// The log key of `_system`, if the proof has receipts.
    System(Option<Box<VerifierKey>>),
    Checkpoint(String),
    First {
        index: LogIndex,
        path: Vec<Hash>,
    },
    Leaf(Vec<u8>),
    /// The hash of a leaf or an operation that has no row.
    Hidden(Hash),
    Meta {
        salt: Salt,
        meta: Vec<u8>,
    },
    /// A put whose value is in its row.
    Value {
        operation: Vec<u8>,
        salt: Salt,
        attributes: Vec<u8>,
    },
    /// A delete or an erase.
    Operation(Vec<u8>),
    Eraser(Eraser),
    /// A put, and the place of its erase operation in the latest [`Record::Eraser`].
    Erased {
        operation: Vec<u8>,
        position: u64,
        path: Vec<Hash>,
    },
    /// A put, the log index and revision of its stand-in, and the place of the stand-in's erase operation in the latest
    /// [`Record::Eraser`].
    StandIn {
        operation: Vec<u8>,
        written: (LogIndex, Revision),
        position: u64,
        path: Vec<Hash>,
    },
    Last {
        path: Vec<Hash>,
    },
    /// A checkpoint with its last leaf.
    State {
        note: String,
        commit: LeafProof,
    },
    /// The next keys of a stream in the latest [`Record::State`]. `end` is empty if they are its last.
    Keys {
        end: Vec<u8>,
        proof: Vec<u8>,
    },
    /// A key's first write after the range, in the log of the latest [`Record::State`].
    Later {
        index: LogIndex,
        transaction: LeafProof,
        operation: Vec<u8>,
        position: u64,
        path: Vec<Hash>,
    },
    /// The first ledger of the trail that the range is of.
    Trail(LedgerName),
    /// The only ledger of its trail that the range is of.
    Single(LedgerName),
    /// Begins the lines about one ledger.
    Ledger(LedgerName),
    Receipt(Proves, Box<Receipt>),
    /// Ends the lines about one ledger.
    End,
}

/// What a receipt in the proof of a trail is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Proves {
    /// The log key of a ledger.
    Log,
    /// The next revision of the ledger's freeze record.
    Freeze,
    /// That its freeze record has no other revisions.
    Current,
    /// Its drop record.
    Dropped,
    /// The link in its successor.
    Link,
}

impl Proves {
    const ALL: [Self; 5] = [Self::Log, Self::Freeze, Self::Current, Self::Dropped, Self::Link];

    const fn word(self) -> &'static str {
        match self {
            Self::Log => "log",
            Self::Freeze => "freeze",
            Self::Current => "current",
            Self::Dropped => "dropped",
            Self::Link => "link",
        }
    }

    pub(crate) fn by(self, receipt: Receipt) -> Record {
        Record::Receipt(self, Box::new(receipt))
    }
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bytes = |bytes: &[u8]| if bytes.is_empty() { NONE.to_owned() } else { STANDARD.encode(bytes) };
        let hashes =
            |path: &[Hash]| bytes(&path.iter().flat_map(|hash| *hash.as_bytes()).collect::<Vec<_>>());
        match self {
            Self::Range { since, until: Some(until) } => write!(f, "range {} {}", since.get(), until.get()),
            Self::Range { since, until: None } => write!(f, "range {} {NONE}", since.get()),
            Self::Checkpoint(note) => write!(f, "checkpoint {}", bytes(note.as_bytes())),
            Self::First { index, path } => write!(f, "first {index} {}", hashes(path)),
            Self::Leaf(leaf) => write!(f, "leaf {}", bytes(leaf)),
            Self::Meta { salt, meta } => write!(f, "meta {} {}", bytes(salt), bytes(meta)),
            Self::Value { operation, salt, attributes } => {
                write!(f, "value {} {} {}", bytes(operation), bytes(salt), bytes(attributes))
            }
            Self::Operation(operation) => write!(f, "operation {}", bytes(operation)),
            Self::Eraser(Eraser { index, leaf, path, note }) => {
                write!(f, "eraser {index} {} {} {}", bytes(leaf), hashes(path), bytes(note.as_bytes()))
            }
            Self::Erased { operation, position, path } => {
                write!(f, "erased {} {position} {}", bytes(operation), hashes(path))
            }
            Self::Last { path } => write!(f, "last {}", hashes(path)),
            Self::StandIn { operation, written: (index, revision), position, path } => {
                write!(f, "stand-in {} {index} {revision} {position} {}", bytes(operation), hashes(path))
            }
            Self::Stream(name) => write!(f, "stream {}", bytes(name.as_bytes())),
            Self::System(Some(key)) => write!(f, "system {key}"),
            Self::System(None) => write!(f, "system {NONE}"),
            Self::Hidden(hash) => write!(f, "hidden {}", bytes(hash.as_bytes())),
            Self::State { note, commit } => {
                write!(f, "state {} {} {}", bytes(note.as_bytes()), bytes(&commit.leaf), hashes(&commit.path))
            }
            Self::Keys { end, proof } => write!(f, "keys {} {}", bytes(end), bytes(proof)),
            Self::Later { index, transaction, operation, position, path } => {
                write!(f, "later {index} {} {} ", bytes(&transaction.leaf), hashes(&transaction.path))?;
                write!(f, "{} {position} {}", bytes(operation), hashes(path))
            }
            Self::Trail(name) => write!(f, "trail {name}"),
            Self::Single(name) => write!(f, "single {name}"),
            Self::Ledger(name) => write!(f, "ledger {name}"),
            Self::Receipt(proves, receipt) => {
                write!(f, "{} {}", proves.word(), bytes(receipt.to_string().as_bytes()))
            }
            Self::End => f.write_str("end"),
        }
    }
}

impl Record {
    pub(crate) fn parse(line: &str) -> Option<Self> {
        Some(match line.splitn(7, ' ').collect::<Vec<_>>()[..] {
            ["range", since, NONE] => Self::Range { since: Micros::new(number(since)?), until: None },
            ["range", since, until] => {
                Self::Range { since: Micros::new(number(since)?), until: Some(Micros::new(number(until)?)) }
            }
            ["checkpoint", note] => Self::Checkpoint(text(note)?),
            ["first", index, path] => {
                Self::First { index: LogIndex::new(number(index)?), path: hashes(path)? }
            }
            ["leaf", leaf] => Self::Leaf(bytes(leaf)?),
            ["meta", salt, meta] => Self::Meta { salt: salted(salt)?, meta: bytes(meta)? },
            ["value", operation, salt, attributes] => Self::Value {
                operation: bytes(operation)?,
                salt: salted(salt)?,
                attributes: bytes(attributes)?,
            },
            ["operation", operation] => Self::Operation(bytes(operation)?),
            ["eraser", index, leaf, path, note] => Self::Eraser(Eraser {
                index: LogIndex::new(number(index)?),
                leaf: bytes(leaf)?,
                path: hashes(path)?,
                note: text(note)?,
            }),
            ["erased", operation, position, path] => Self::Erased {
                operation: bytes(operation)?,
                position: number(position)?,
                path: hashes(path)?,
            },
            ["last", path] => Self::Last { path: hashes(path)? },
            ["stand-in", operation, index, revision, position, path] => Self::StandIn {
                operation: bytes(operation)?,
                written: (LogIndex::new(number(index)?), Revision::new(number(revision)?)),
                position: number(position)?,
                path: hashes(path)?,
            },
            ["stream", name] => Self::Stream(text(name)?),
            ["system", NONE] => Self::System(None),
            ["system", key] => Self::System(Some(Box::new(VerifierKey::parse(key).ok()?))),
            ["hidden", hash] => Self::Hidden(Hash::new(bytes(hash)?.try_into().ok()?)),
            ["state", note, leaf, path] => Self::State { note: text(note)?, commit: included(leaf, path)? },
            ["keys", end, proof] => Self::Keys { end: bytes(end)?, proof: bytes(proof)? },
            ["later", index, leaf, leaf_path, operation, position, path] => Self::Later {
                index: LogIndex::new(number(index)?),
                transaction: included(leaf, leaf_path)?,
                operation: bytes(operation)?,
                position: number(position)?,
                path: hashes(path)?,
            },
            ["trail", name] => Self::Trail(LedgerName::new(name).ok()?),
            ["single", name] => Self::Single(LedgerName::new(name).ok()?),
            ["ledger", name] => Self::Ledger(LedgerName::new(name).ok()?),
            ["end"] => Self::End,
            [word, receipt] => {
                let proves = Proves::ALL.into_iter().find(|proves| proves.word() == word)?;
                proves.by(Receipt::parse(&text(receipt)?).ok()?)
            }
            _ => return None,
        })
    }
}

fn bytes(field: &str) -> Option<Vec<u8>> {
    if field == NONE { Some(Vec::new()) } else { STANDARD.decode(field).ok() }
}

fn text(field: &str) -> Option<String> {
    String::from_utf8(bytes(field)?).ok()
}

fn salted(field: &str) -> Option<Salt> {
    Salt::try_from(bytes(field)?).ok()
}

fn number(field: &str) -> Option<u64> {
    field.parse::<u64>().ok().filter(|number| number.to_string() == field)
}

fn hashes(field: &str) -> Option<Vec<Hash>> {
    match bytes(field)?.as_chunks::<{ Hash::LEN }>() {
        (hashes, []) => Some(hashes.iter().copied().map(Hash::new).collect()),
        _ => None,
    }
}

fn included(leaf: &str, path: &str) -> Option<LeafProof> {
    Some(LeafProof { leaf: bytes(leaf)?, path: hashes(path)? })
}

/// Reads a proof file, one record at a time.
pub(crate) struct Records<'a> {
    lines: Lines<Box<dyn BufRead + 'a>>,
    pub(crate) version: Version,
}

impl<'a> Records<'a> {
    pub(crate) fn open(file: impl Read + 'a) -> Result<Self, VerifyError> {
        let lines = Lines::new(decode(file).map_err(VerifyError::ReadProof)?, MAX_LINE);
        let mut records = Self { lines, version: Version::One };
        let first = records.line()?;
        records.version = [Version::One, Version::Two, Version::Three]
            .into_iter()
            .find(|version| first.as_deref() == Some(version.name()))
            .ok_or_else(|| {
                records.problem("this is not a proof file of the format quorate-range/1, 2 or 3")
            })?;
        Ok(records)
    }

    pub(crate) fn read(&mut self) -> Result<Record, VerifyError> {
        self.try_read()?.ok_or_else(|| self.problem("the file ends too early"))
    }

    /// `None` at the end of the file.
    pub(crate) fn try_read(&mut self) -> Result<Option<Record>, VerifyError> {
        let line = self.line()?;
        line.map(|line| Record::parse(&line).ok_or_else(|| self.problem("the line is malformed"))).transpose()
    }

    pub(crate) fn end(&mut self) -> Result<(), VerifyError> {
        self.line()?.map_or(Ok(()), |_| Err(self.problem("the file continues after the end of the proof")))
    }

    /// An error in the line that was read last.
    pub(crate) fn problem(&self, problem: impl fmt::Display) -> VerifyError {
        VerifyError::Proof { line: self.lines.number, problem: line(&problem.to_string()) }
    }

    fn line(&mut self) -> Result<Option<String>, VerifyError> {
        self.lines.read().map_err(|error| match error {
            TextError::Io(error) => VerifyError::ReadProof(error),
            error => self.problem(error),
        })
    }
}
