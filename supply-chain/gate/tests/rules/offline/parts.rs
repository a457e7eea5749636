//! Takes a saved verdict apart and puts it together again, as the manual describes its format.

use std::io::{Read as _, Write as _};

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use prost::Message;
use quorate_client::Bytes;
use quorate_proto::v1;

pub(super) const FIRST_LINE: &[u8] = b"quorate verdict v1\n";
pub(super) const POINT: u32 = 0;
pub(super) const CHECKPOINT: u32 = 1;
const LEAF: u32 = 2;
pub(super) const KEY: u32 = 3;
const SCAN: u32 = 4;
const HISTORY: u32 = 5;
pub(super) const TRANSACTION: u32 = 6;

#[derive(Clone, Message)]
pub(super) struct Part {
    #[prost(string, tag = "1")]
    pub(super) ledger: String,
    #[prost(uint32, tag = "2")]
    pub(super) kind: u32,
    #[prost(uint64, tag = "3")]
    pub(super) at: u64,
    #[prost(bytes = "vec", tag = "4")]
    pub(super) subject: Vec<u8>,
    #[prost(uint64, tag = "5")]
    pub(super) size: u64,
    #[prost(bytes = "vec", tag = "6")]
    pub(super) response: Vec<u8>,
}

#[derive(Clone)]
pub(super) struct Parts {
    policy: Vec<u8>,
    pub(super) all: Vec<Part>,
}

pub(super) fn expand(file: &[u8]) -> Vec<u8> {
    let mut body = Vec::new();
    GzDecoder::new(file.strip_prefix(FIRST_LINE).unwrap()).read_to_end(&mut body).unwrap();
    body
}

pub(super) fn of_transcript(mut bytes: &[u8]) -> Vec<Part> {
    std::iter::from_fn(|| (!bytes.is_empty()).then(|| Part::decode_length_delimited(&mut bytes).unwrap()))
        .collect()
}

impl Parts {
    pub(super) fn of(file: &[u8]) -> Self {
        let body = expand(file);
        let (policy, transcript) = body.split_at(body.iter().position(|byte| *byte == 0).unwrap() + 1);
        Self { policy: policy.to_vec(), all: of_transcript(transcript) }
    }

    pub(super) fn file(&self) -> Vec<u8> {
        let mut file = GzEncoder::new(FIRST_LINE.to_vec(), Compression::none());
        file.write_all(&self.policy).unwrap();
        for part in &self.all {
            file.write_all(&part.encode_length_delimited_to_vec()).unwrap();
        }
        file.finish().unwrap()
    }

    /// Replaces the selected parts with those of another file.
    pub(super) fn spliced(mut self, other: &[Part], is_selected: impl Fn(&Part) -> bool) -> Self {
        self.all.retain(|part| !is_selected(part));
        self.all.extend(other.iter().filter(|part| is_selected(part)).cloned());
        self
    }
}

impl Part {
    /// The fields of the response that are facts or proofs. The others repeat them for clients that do not verify.
    pub(super) fn evidence(&self) -> Vec<Bytes> {
        let response = &self.response[..];
        let mut fields = match self.kind {
            POINT | CHECKPOINT => {
                let proof = v1::CheckpointProof::decode(response).unwrap();
                let signed = proof.note.split("\n\n").next().unwrap().to_owned();
                [vec![signed.into(), proof.commit_leaf], proof.commit_path, proof.consistency].concat()
            }
            LEAF => {
                let proof = v1::InclusionProofResponse::decode(response).unwrap();
                [vec![proof.leaf], proof.path].concat()
            }
            KEY => {
                let answer = v1::KeyAnswer::decode(response).unwrap();
                contents(answer.item.and_then(|it| it.content)).chain([answer.state_proof]).collect()
            }
            SCAN => {
                let page = v1::ScanResponse::decode(response).unwrap();
                page.items.into_iter().flat_map(|it| contents(it.content)).chain([page.state_proof]).collect()
            }
            HISTORY => {
                let page = v1::HistoryResponse::decode(response).unwrap();
                page.writes.into_iter().flat_map(transaction).chain([page.state_proof]).collect()
            }
            _ => transaction(v1::GetTransactionResponse::decode(response).unwrap().transaction.unwrap()),
        };
        fields.retain(|field| !field.is_empty());
        fields
    }
}

fn contents(content: Option<v1::Content>) -> impl Iterator<Item = Bytes> {
    content.into_iter().flat_map(|it| [it.salt, it.attributes, it.value])
}

fn transaction(it: v1::Transaction) -> Vec<Bytes> {
    let operations =
        it.operations.into_iter().flat_map(|it| contents(it.content).chain([it.operation]).chain(it.path));
    operations.chain([it.leaf, it.meta, it.meta_salt]).chain(it.path).collect()
}
