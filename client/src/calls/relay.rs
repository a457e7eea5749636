//! Reads on behalf of a verifier that cannot speak gRPC, such as a page in a browser.

use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt as _;
use prost::Message;
use quorate_core::position::NodeId;
use quorate_proto::v1;

use crate::client::Client;
use crate::error::{Error, Outcome};
use crate::transport::{Failure, Replica, Rpc};

/// A stream of leaves is cut off after the message with which it reaches this many bytes.
const LOG_BYTES: usize = 2 << 20;

/// Passes encoded requests to single replicas, with the rights of its client. **Nothing is verified**: that is for whoever gets
/// the answers. It makes no call that changes anything.
#[derive(Debug, Clone)]
pub struct Relay(Client);

/// A replica that a [`Relay`] can call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RelayTarget {
    /// Its address.
    pub endpoint: String,
    /// Which node it is said to be.
    pub node: Option<NodeId>,
}

impl Client {
    /// A relay that uses the connections of this client.
    #[must_use]
    pub fn relay(&self) -> Relay {
        Relay(self.clone())
    }
}

impl Relay {
    /// The replicas that the client was given, and those that they name.
    pub async fn replicas(&self) -> Vec<RelayTarget> {
        let shared = &self.0.shared;
        // Only to learn who has left. A change that is not proven is for the verifier to report.
        shared.membership.update(&shared.replicas).await.ok();
        shared.replicas.find_others().await;
        let replicas = shared.replicas.distinct().into_iter();
        replicas
            .map(|replica| RelayTarget { endpoint: replica.endpoint().to_string(), node: replica.node() })
            .collect()
    }

    /// Makes one attempt at a call of `quorate.v1.Ledger`, such as `Get`, and returns the encoded answer. That of
    /// `ListTransactions` is the beginning of the stream, as one message.
    ///
    /// # Errors
    /// [`Error::InvalidArgument`] for a call that is not relayed, or an endpoint that is not one of [`Relay::replicas`]; otherwise
    /// what the replica says.
    pub async fn call(&self, endpoint: &str, call: &str, request: Bytes) -> Result<Vec<u8>, Error> {
        let replicas = self.0.shared.replicas.all();
        let replica = replicas.iter().find(|replica| **replica.endpoint() == *endpoint);
        let replica =
            replica.ok_or_else(|| Error::invalid("replica", "it is not a replica of this cluster"))?;
        let attempt = Attempt { replica, request, timeout: self.0.shared.settings.timeout };
        let answer = match call {
            "Get" => attempt.unary::<v1::GetRequest>().await,
            "GetMany" => attempt.unary::<v1::GetManyRequest>().await,
            "Scan" => attempt.unary::<v1::ScanRequest>().await,
            "History" => attempt.unary::<v1::HistoryRequest>().await,
            "GetTransaction" => attempt.unary::<v1::GetTransactionRequest>().await,
            "InclusionProof" => attempt.unary::<v1::InclusionProofRequest>().await,
            "GetCheckpoint" => attempt.unary::<v1::GetCheckpointRequest>().await,
            "ListEpochs" => attempt.unary::<v1::ListEpochsRequest>().await,
            "Status" => attempt.unary::<v1::StatusRequest>().await,
            "ListTransactions" => attempt.leaves().await,
            _ => return Err(Error::invalid("call", "it is not one of the reads that are relayed")),
        };
        answer.map_err(|failure| failure.into_error(1, Outcome::NotDone))
    }
}

struct Attempt<'a> {
    replica: &'a Replica,
    request: Bytes,
    timeout: Duration,
}

impl Attempt<'_> {
    async fn send<R: Rpc + Message + Default>(&self) -> Result<R::Response, Failure> {
        let request = R::decode(self.request.clone());
        let request =
            request.map_err(|error| Failure::Final(Error::invalid("request", error.to_string())))?;
        request.send(self.replica, self.timeout).await
    }

    async fn unary<R: Rpc<Response: Message> + Message + Default>(&self) -> Result<Vec<u8>, Failure> {
        Ok(self.send::<R>().await?.encode_to_vec())
    }

    /// Encoded messages, one after the other, decode as one with the entries of all.
    async fn leaves(&self) -> Result<Vec<u8>, Failure> {
        let stream = self.send::<v1::ListTransactionsRequest>().await?;
        let mut stream = std::pin::pin!(stream.take_until(tokio::time::sleep(self.timeout)));
        let mut answer = Vec::new();
        while answer.len() < LOG_BYTES
            && let Some(message) = stream.next().await
        {
            answer.extend(message?.encode_to_vec());
        }
        Ok(answer)
    }
}
