//! Blocks on the wire and in the Raft log: `quorate.peer.v1.SignedBlock`, and the check of its signature.
//!
//! Blocks that were decoded when they were sealed or received are kept for the thread that applies them: hashing
//! and decoding them again would take as long as the first time.
//!
//! Contract: a block is found by the address in memory of its Raft entry's bytes. These are held here and
//! never change, so they are the very bytes that were decoded. A block that is not found is decoded again.
//! Bounded; the oldest is dropped first.

use std::{
    collections::VecDeque,
    sync::{Mutex, MutexGuard},
};

use bytes::Bytes;
use prost::Message;
use quorate_core::{
    block::{BlockError, BlockHeader, BlockKey, BlockPublicKey, SignedBlock, VerifiedBlock},
    hash::{Hash, sha256},
    name::ClusterId,
    position::{BlockHeight, NodeId, Term},
};
use quorate_ledger::block::Block;
use quorate_proto::peer::v1 as pb;

use crate::sync::lock;

/// The position of a block in the chain, which the next one links to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Link {
    pub height: BlockHeight,
    pub hash: Hash,
}

/// A block as a Raft entry carries it: parsed, not verified.
#[derive(Debug, Clone)]
pub struct CarriedBlock {
    /// The node that it names as its proposer, which is not verified.
    pub proposer: NodeId,
    pub body: Bytes,
    signed: SignedBlock,
}

/// Why a carried block is refused.
#[derive(Debug, thiserror::Error)]
pub enum CarriedBlockError {
    #[error("block: {0}")]
    Malformed(String),
    #[error("block {height}: node {proposer} was never a node of this cluster, as far as this node knows")]
    Stranger {
        height: BlockHeight,
        /// The node that it names as its proposer.
        proposer: NodeId,
    },
    #[error("block {height} of node {proposer}: {source}")]
    Invalid {
        height: BlockHeight,
        /// The node that it names as its proposer.
        proposer: NodeId,
        source: BlockError,
    },
}

/// Seals and signs the block that follows `previous`, and returns it with its encoding. The caller must use
/// each (term, height) only once.
pub fn seal(
    key: &BlockKey,
    cluster: ClusterId,
    proposer: NodeId,
    term: Term,
    previous: Option<Link>,
    body: Bytes,
) -> (CarriedBlock, Bytes) {
    let (height, before) = match previous {
        None => (BlockHeight::new(0), Hash::ZERO),
        Some(link) => (BlockHeight::new(link.height.get() + 1), link.hash),
    };
    let header = BlockHeader { cluster, term, height, previous: before, body_hash: sha256(&[&body]) };
    let signed = key.sign(header);
    let message = pb::SignedBlock {
        term: term.get(),
        height: height.get(),
        previous: before.as_bytes().to_vec().into(),
        proposer: proposer.get(),
        body: body.clone(),
        signature: signed.signature.to_vec().into(),
    };
    (CarriedBlock { proposer, body, signed }, message.encode_to_vec().into())
}

impl CarriedBlock {
    /// Parses the payload of a Raft entry. Hashes the body, once.
    pub fn parse(cluster: ClusterId, payload: Bytes) -> Result<Self, CarriedBlockError> {
        let malformed = |what: &str| CarriedBlockError::Malformed(what.to_owned());
        let message = pb::SignedBlock::decode(payload)
            .map_err(|error| CarriedBlockError::Malformed(error.to_string()))?;
        let previous =
            Hash::try_from(message.previous.as_ref()).map_err(|_| malformed("previous is not 32 bytes"))?;
        let signature =
            message.signature.as_ref().try_into().map_err(|_| malformed("signature is not 64 bytes"))?;
        let header = BlockHeader {
            cluster,
            term: Term::new(message.term),
            height: BlockHeight::new(message.height),
            previous,
            body_hash: sha256(&[&message.body]),
        };
        let signed = SignedBlock { header, signature };
        Ok(Self { proposer: NodeId::new(message.proposer), body: message.body, signed })
    }

    pub fn header(&self) -> &BlockHeader {
        &self.signed.header
    }

    /// Header and signature, not verified.
    pub fn signed(&self) -> &SignedBlock {
        &self.signed
    }

    /// Its position in the chain.
    pub fn link(&self) -> Link {
        Link { height: self.signed.header.height, hash: self.signed.header.hash() }
    }

    /// Checks that it follows `previous` and that its proposer signed it. `key` is that node's key; `None` if
    /// it is unknown.
    pub fn verify(
        &self,
        key: Option<&BlockPublicKey>,
        previous: Option<Link>,
    ) -> Result<VerifiedBlock, CarriedBlockError> {
        let verified = self.verify_signature(key)?;
        let follows = verified.check_follows(previous.map(|link| (link.height, link.hash)));
        follows.map(|()| verified).map_err(|source| self.invalid(source))
    }

    /// Checks that its proposer signed it, wherever it belongs in the chain. `key` is that node's key; `None`
    /// if it is unknown.
    pub fn verify_signature(&self, key: Option<&BlockPublicKey>) -> Result<VerifiedBlock, CarriedBlockError> {
        let (height, proposer) = (self.signed.header.height, self.proposer);
        let key = key.ok_or(CarriedBlockError::Stranger { height, proposer })?;
        self.signed.verify(key).map_err(|source| self.invalid(source))
    }

    fn invalid(&self, source: BlockError) -> CarriedBlockError {
        CarriedBlockError::Invalid { height: self.signed.header.height, proposer: self.proposer, source }
    }
}

/// Maximum number of blocks: more than are in flight at once, unless a node catches up.
const BLOCKS: usize = 32;
/// Maximum bytes of their entries, not counting the newest.
const BYTES: usize = 4 << 20;

/// A block with its decoded body.
#[derive(Debug, Clone)]
pub struct DecodedBlock {
    pub carried: CarriedBlock,
    pub block: Block,
}

/// The blocks that will be applied soon.
#[derive(Debug, Default)]
pub struct DecodedBlocks(Mutex<Kept>);

#[derive(Debug, Default)]
struct Kept {
    blocks: VecDeque<(Bytes, DecodedBlock)>,
    bytes: usize,
}

impl DecodedBlocks {
    /// Keeps what the bytes of an entry decode to.
    pub fn keep(&self, payload: Bytes, decoded: DecodedBlock) {
        let mut kept = self.kept();
        kept.bytes += payload.len();
        kept.blocks.push_back((payload, decoded));
        while kept.blocks.len() > 1 && (kept.blocks.len() > BLOCKS || kept.bytes > BYTES) {
            kept.drop_first();
        }
    }

    /// Takes out what these very bytes were decoded to, if it is here, and drops everything older.
    pub fn take(&self, payload: &Bytes) -> Option<DecodedBlock> {
        let is_same = |held: &Bytes| std::ptr::eq::<[u8]>(&**held, &**payload);
        let mut kept = self.kept();
        let at = kept.blocks.iter().position(|(held, _)| is_same(held))?;
        (0..at).for_each(|_| drop(kept.drop_first()));
        kept.drop_first()
    }

    /// A panic under the lock can leave a wrong count, never a wrong block.
    fn kept(&self) -> MutexGuard<'_, Kept> {
        lock(&self.0)
    }
}

impl Kept {
    fn drop_first(&mut self) -> Option<DecodedBlock> {
        let (payload, decoded) = self.blocks.pop_front()?;
        self.bytes = self.bytes.saturating_sub(payload.len());
        Some(decoded)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys() -> (BlockKey, BlockPublicKey) {
        let key = BlockKey::from_seed(&[1; 32]);
        let public = key.public();
        (key, public)
    }

    #[test]
    fn a_chain_of_sealed_blocks_verifies() {
        let (key, keys) = keys();
        let cluster = ClusterId::new([3; 16]);
        let mut previous = None;
        for n in 0..3_u8 {
            let body = Bytes::from(vec![n]);
            let (sealed, payload) = seal(&key, cluster, NodeId::new(1), Term::new(2), previous, body.clone());
            let block = CarriedBlock::parse(cluster, payload).unwrap();
            assert_eq!(block.link(), sealed.link());
            assert_eq!(block.body, body);
            block.verify(Some(&keys), previous).unwrap();
            previous = Some(block.link());
        }
    }

    #[test]
    fn every_flipped_bit_is_refused() {
        let (key, keys) = keys();
        let cluster = ClusterId::new([3; 16]);
        let (_, payload) =
            seal(&key, cluster, NodeId::new(1), Term::new(2), None, Bytes::from_static(b"body"));
        for bit in 0..payload.len() * 8 {
            let mut flipped = payload.to_vec();
            flipped[bit / 8] ^= 1 << (bit % 8);
            let parsed = CarriedBlock::parse(cluster, flipped.into());
            let known = |block: &CarriedBlock| (block.proposer == NodeId::new(1)).then_some(keys);
            assert!(
                parsed.and_then(|block| block.verify(known(&block).as_ref(), None)).is_err(),
                "bit {bit}"
            );
        }
    }

    #[test]
    fn another_cluster_or_a_gap_is_refused() {
        let (key, keys) = keys();
        let cluster = ClusterId::new([3; 16]);
        let (sealed, payload) = seal(&key, cluster, NodeId::new(1), Term::new(2), None, Bytes::new());
        let other = CarriedBlock::parse(ClusterId::new([4; 16]), payload.clone()).unwrap();
        assert!(other.verify(Some(&keys), None).is_err());
        let block = CarriedBlock::parse(cluster, payload).unwrap();
        assert!(block.verify(Some(&keys), Some(sealed.link())).is_err());
        assert!(matches!(block.verify(None, None), Err(CarriedBlockError::Stranger { .. })));
    }

    fn sealed(time: u64) -> (Bytes, DecodedBlock) {
        let cluster = ClusterId::new([3; 16]);
        let key = BlockKey::from_seed(&[1; 32]);
        let block = Block { time, ..Block::default() };
        let body = prost::Message::encode_to_vec(&block).into();
        let (carried, payload) = seal(&key, cluster, NodeId::new(1), Term::new(2), None, body);
        (payload, DecodedBlock { carried, block })
    }

    #[test]
    fn a_block_is_found_once_and_by_its_own_bytes_only() {
        let blocks = DecodedBlocks::default();
        let sealed: Vec<_> = (1..=3).map(sealed).collect();
        for (payload, decoded) in &sealed {
            blocks.keep(payload.clone(), decoded.clone());
        }
        let equal = Bytes::copy_from_slice(&sealed[1].0);
        assert!(blocks.take(&equal).is_none(), "equal bytes elsewhere");
        assert!(blocks.take(&sealed[1].0.slice(1..)).is_none(), "a part of them");
        let found = blocks.take(&sealed[1].0.clone()).unwrap();
        assert_eq!(found.block.time, 2);
        assert!(blocks.take(&sealed[1].0).is_none(), "it was taken");
        assert!(blocks.take(&sealed[0].0).is_none(), "what was before it is not needed any more");
        assert_eq!(blocks.take(&sealed[2].0).unwrap().block.time, 3);
        assert_eq!(blocks.kept().bytes, 0);
    }

    #[test]
    fn what_nobody_takes_is_bounded() {
        let blocks = DecodedBlocks::default();
        let sealed: Vec<_> = (0..100).map(sealed).collect();
        for (payload, decoded) in &sealed {
            blocks.keep(payload.clone(), decoded.clone());
        }
        assert_eq!(blocks.kept().blocks.len(), BLOCKS);
        assert!(blocks.take(&sealed[0].0).is_none() && blocks.take(&sealed[99].0).is_some());
        let large = Bytes::from(vec![0; BYTES + 1]);
        blocks.keep(large.clone(), sealed[0].1.clone());
        assert!(blocks.take(&large).is_some(), "the newest stays, however large");
    }
}
