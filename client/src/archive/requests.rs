//! What an archive answers to each request about a ledger.

use std::sync::Arc;

use futures::stream::{self, BoxStream, StreamExt as _};
use prost::Message as _;
use quorate_core::answer::{RevealedOperation, TransactionProof};
use quorate_core::entry::request_id;
use quorate_core::position::{LogIndex, TreeSize};
use quorate_core::system::access::ANONYMOUS;
use quorate_proto::convert::{LeafAt, path_to_wire};
use quorate_proto::v1::{self, get_transaction_request::Which};

use super::index::{Index, key_of};
use super::keys;
use super::known::blocking;
use crate::error::Error;
use crate::transport::{Failure, Rpc, Signed, StreamableCommit};

/// A message of a stream ends after this many bytes.
const MESSAGE_BYTES: usize = 1 << 20;

type Checkpoint = Option<v1::CheckpointProof>;

/// What it takes to answer a request about a dropped ledger.
pub(crate) enum Needs {
    /// The ledger itself, so the request fails.
    Ledger,
    Archive,
    /// The archive, and the final checkpoint with these cosignatures.
    Checkpoint {
        trusted_size: u64,
        min_cosigners: u32,
    },
}

impl Needs {
    fn of(options: Option<&v1::ReadOptions>) -> Self {
        match options {
            Some(&v1::ReadOptions { prove: true, trusted_size, min_cosigners, .. }) => {
                Self::Checkpoint { trusted_size, min_cosigners }
            }
            _ => Self::Archive,
        }
    }
}

/// A request about one ledger. The defaults are for those that an archive cannot answer.
pub(crate) trait FromArchive: Rpc + 'static {
    /// `size` is the ledger's final size.
    fn needs(&self, _size: TreeSize) -> Needs {
        Needs::Ledger
    }

    /// May block.
    fn answer(self, index: Arc<Index>, _checkpoint: Checkpoint) -> Result<Self::Response, Error> {
        Err(Error::dropped(&index.ledger))
    }
}

impl FromArchive for v1::CommitRequest {}

impl FromArchive for Signed<v1::CommitRequest> {}

impl FromArchive for StreamableCommit {}

impl FromArchive for v1::GetRequest {
    fn needs(&self, _: TreeSize) -> Needs {
        Needs::of(self.options.as_ref())
    }

    fn answer(self, index: Arc<Index>, checkpoint: Checkpoint) -> Result<v1::GetResponse, Error> {
        let v1::KeyAnswer { item, state_proof } =
            keys::reader(&index, self.options.as_ref())?.get(&self.key)?;
        Ok(v1::GetResponse { checkpoint, state_proof, item, size: index.size().get() })
    }
}

impl FromArchive for v1::GetManyRequest {
    fn needs(&self, _: TreeSize) -> Needs {
        Needs::of(self.options.as_ref())
    }

    fn answer(self, index: Arc<Index>, checkpoint: Checkpoint) -> Result<v1::GetManyResponse, Error> {
        let mut reader = keys::reader(&index, self.options.as_ref())?;
        let omit_values = self.options.as_ref().is_some_and(|options| options.omit_values);
        let answers = self.keys.iter().map(|key| reader.get_one_of_many(key, omit_values));
        Ok(v1::GetManyResponse {
            checkpoint,
            answers: answers.collect::<Result<_, Error>>()?,
            size: index.size().get(),
        })
    }
}

impl FromArchive for v1::ScanRequest {
    fn needs(&self, _: TreeSize) -> Needs {
        Needs::of(self.options.as_ref())
    }

    fn answer(self, index: Arc<Index>, checkpoint: Checkpoint) -> Result<v1::ScanResponse, Error> {
        Ok(v1::ScanResponse { checkpoint, ..keys::scan(&index, &self)? })
    }
}

impl FromArchive for v1::HistoryRequest {
    fn needs(&self, _: TreeSize) -> Needs {
        Needs::of(self.options.as_ref())
    }

    fn answer(self, index: Arc<Index>, checkpoint: Checkpoint) -> Result<v1::HistoryResponse, Error> {
        Ok(v1::HistoryResponse { checkpoint, ..keys::history(&index, &self)? })
    }
}

impl FromArchive for v1::GetTransactionRequest {
    fn needs(&self, _: TreeSize) -> Needs {
        Needs::of(self.options.as_ref())
    }

    fn answer(self, index: Arc<Index>, checkpoint: Checkpoint) -> Result<v1::GetTransactionResponse, Error> {
        let at = match self.which.unwrap_or(Which::Index(0)) {
            Which::Index(at) => LogIndex::new(at),
            Which::Request(v1::RequestName { author, idempotency_key }) => {
                // A node would use the caller's name, which an archive does not know.
                let author = if author.is_empty() { ANONYMOUS } else { &author };
                let id = request_id(author, &idempotency_key)
                    .map_err(|error| Error::invalid("request", error.to_string()))?;
                let unknown = || {
                    Error::not_found(
                        "unknown_request",
                        format!("the archive has no such request of the author {author}"),
                    )
                };
                index.find_request(id)?.ok_or_else(unknown)?
            }
        };
        let entry = index.unproven_entry(at)?;
        if entry.operations.is_empty() {
            let message = format!("the leaf at log index {at} is that of a checkpoint, not of a transaction");
            return Err(Error::not_found("not_a_transaction", message));
        }
        let contents = entry.contents.into_iter().filter(|_| self.contents).chain(std::iter::repeat(None));
        let operations = entry.operations.into_iter().zip(contents).zip(0..);
        let operations = operations.map(|((operation, contents), position)| RevealedOperation {
            operation,
            position,
            path: Vec::new(),
            contents,
        });
        let (path, operations) = (index.path(at, index.size())?, operations.collect());
        let proof = TransactionProof { index: at, leaf: entry.leaf, path, operations, meta: entry.meta };
        Ok(v1::GetTransactionResponse { checkpoint, transaction: Some(proof.into()) })
    }
}

impl FromArchive for v1::GetCheckpointRequest {
    /// Cosignatures of earlier sizes are gone.
    fn needs(&self, size: TreeSize) -> Needs {
        match [0, size.get()].contains(&self.size) {
            true => Needs::Checkpoint { trusted_size: self.trusted_size, min_cosigners: self.min_cosigners },
            false => Needs::Ledger,
        }
    }

    fn answer(self, _: Arc<Index>, checkpoint: Checkpoint) -> Result<v1::GetCheckpointResponse, Error> {
        Ok(v1::GetCheckpointResponse { checkpoint })
    }
}

impl FromArchive for v1::InclusionProofRequest {
    fn needs(&self, _: TreeSize) -> Needs {
        Needs::Archive
    }

    fn answer(self, index: Arc<Index>, _: Checkpoint) -> Result<v1::InclusionProofResponse, Error> {
        let (at, size) = (LogIndex::new(self.index), TreeSize::new(self.size));
        Ok(LeafAt { index: at, size, proof: index.leaf(at, size)? }.into())
    }
}

impl FromArchive for v1::ConsistencyProofRequest {
    fn needs(&self, _: TreeSize) -> Needs {
        Needs::Archive
    }

    fn answer(self, index: Arc<Index>, _: Checkpoint) -> Result<v1::ConsistencyProofResponse, Error> {
        let Self { old_size, new_size, .. } = self;
        let path = path_to_wire(&index.consistency(TreeSize::new(old_size), TreeSize::new(new_size))?);
        Ok(v1::ConsistencyProofResponse { old_size, new_size, path })
    }
}

impl FromArchive for v1::ListTransactionsRequest {
    fn needs(&self, _: TreeSize) -> Needs {
        Needs::Archive
    }

    fn answer(self, index: Arc<Index>, _: Checkpoint) -> Result<Self::Response, Error> {
        let wanted = Wanted { to: self.to, values_under: self.contents.then(bytes::Bytes::new), meta: false };
        Ok(messages(index, self.from, wanted, |_, entries| Ok(v1::ListTransactionsResponse { entries })))
    }
}

impl FromArchive for v1::SubscribeRequest {
    /// A subscriber that has read everything learns that nothing will follow.
    fn needs(&self, size: TreeSize) -> Needs {
        match self.from < size.get() {
            true => Needs::Checkpoint { trusted_size: self.trusted_size, min_cosigners: self.min_cosigners },
            false => Needs::Ledger,
        }
    }

    fn answer(self, index: Arc<Index>, checkpoint: Checkpoint) -> Result<Self::Response, Error> {
        let from = TreeSize::new(self.from);
        let first = v1::SubscribeResponse {
            entries: Vec::new(),
            checkpoint,
            path: path_to_wire(&index.consistency(from, index.size())?),
            edge: path_to_wire(index.edge(from)?.peaks()),
        };
        let wanted = Wanted {
            to: index.size().get(),
            values_under: self.contents.then_some(self.prefix),
            meta: self.meta,
        };
        let rest = messages(index, self.from, wanted, |index, entries| {
            let sent = TreeSize::new(entries.last().map_or(0, |last| last.index + 1));
            let path = path_to_wire(&index.consistency(sent, index.size())?);
            Ok(v1::SubscribeResponse { entries, path, ..v1::SubscribeResponse::default() })
        });
        Ok(stream::iter([Ok(first)]).chain(rest).boxed())
    }
}

/// What a stream of the log includes.
#[derive(Clone)]
struct Wanted {
    /// The log index after the last entry.
    to: u64,
    /// Transactions with a key that has this prefix come with their values and metadata.
    values_under: Option<bytes::Bytes>,
    /// Whether all others come with their metadata too.
    meta: bool,
}

fn messages<M: Send + 'static>(
    index: Arc<Index>,
    from: u64,
    wanted: Wanted,
    message: fn(&Index, Vec<v1::LogEntry>) -> Result<M, Error>,
) -> BoxStream<'static, Result<M, Failure>> {
    let next = move |from: u64| {
        let (index, wanted) = (Arc::clone(&index), wanted.clone());
        blocking(move || {
            let entries = entries(&index, from, &wanted)?;
            let Some(next) = entries.last().map(|last| last.index + 1) else { return Ok(None) };
            Ok(Some((message(&index, entries)?, next)))
        })
    };
    stream::try_unfold(from, next).map(|message| message.map_err(Failure::Final)).boxed()
}

/// The entries of one message.
fn entries(index: &Index, from: u64, wanted: &Wanted) -> Result<Vec<v1::LogEntry>, Error> {
    let (mut entries, mut bytes) = (Vec::new(), 0);
    for at in (from..wanted.to).map(LogIndex::new) {
        let mut entry = index.unproven_entry(at)?;
        let matches = |prefix: &bytes::Bytes| {
            entry.operations.iter().any(|operation| key_of(operation).starts_with(prefix))
        };
        if !wanted.values_under.as_ref().is_some_and(matches) {
            entry.contents.clear();
            entry.meta.take_if(|_| !wanted.meta);
        }
        entries.push(v1::LogEntry::from(entry));
        bytes += entries.last().map_or(0, v1::LogEntry::encoded_len);
        if bytes >= MESSAGE_BYTES {
            break;
        }
    }
    Ok(entries)
}
