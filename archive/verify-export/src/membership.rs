//! Reads the membership file of an export (`docs/reference/formats.md`, section 4.5). The core verifies each change.

use std::{error::Error, fs::File, io::Read as _, path::Path};

use prost::Message;
use quorate_core::{
    answer::{Bundle, Contents, LeafProof},
    hash::Hash,
    name::ClusterOrigin,
    note::SignedNote,
    policy::Policy,
    system::epochs::{EpochChain, EpochLink, membership_file_name},
};

const MAX_BYTES: u64 = 16 << 20;
const MAX_EPOCHS: usize = 1_000;

/// The proofs stay encoded until they have been counted.
#[derive(Message)]
struct MembershipFile {
    #[prost(bytes = "vec", repeated, tag = "1")]
    epochs: Vec<Vec<u8>>,
}

/// This message and those below have only the fields of `quorate.v1` that prove a change.
#[derive(Message)]
struct EpochProof {
    #[prost(message, required, tag = "2")]
    checkpoint: CheckpointProof,
    #[prost(bytes = "vec", tag = "3")]
    state_proof: Vec<u8>,
    #[prost(message, required, tag = "4")]
    item: Item,
}

#[derive(Message)]
struct CheckpointProof {
    #[prost(string, tag = "1")]
    note: String,
    #[prost(bytes = "vec", tag = "2")]
    commit_leaf: Vec<u8>,
    #[prost(bytes = "vec", repeated, tag = "3")]
    commit_path: Vec<Vec<u8>>,
}

#[derive(Message)]
struct Item {
    #[prost(message, required, tag = "4")]
    content: Content,
}

#[derive(Message)]
struct Content {
    #[prost(bytes = "vec", tag = "1")]
    salt: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    attributes: Vec<u8>,
    #[prost(bytes = "vec", tag = "3")]
    value: Vec<u8>,
}

/// The policies for the cosigner sets that the file in `dir` proves, from that of `policy` on. A refused change ends the list.
pub(crate) fn later_policies(
    dir: &Path,
    policy: &Policy,
    cluster: &ClusterOrigin,
) -> Result<Vec<Policy>, Box<dyn Error>> {
    let mut bytes = Vec::new();
    File::open(dir.join(membership_file_name(cluster)))?.take(MAX_BYTES).read_to_end(&mut bytes)?;
    let mut chain = EpochChain::begin(policy.clone(), cluster.clone())?;
    let mut policies = Vec::new();
    for proof in MembershipFile::decode(bytes.as_slice())?.epochs.iter().take(MAX_EPOCHS) {
        match link(proof).and_then(|link| Ok(chain.follow(link)?)) {
            Ok(_) => policies.push(chain.policy().clone()),
            // The changes before the policy's own set are skipped.
            Err(_) if policies.is_empty() => {}
            Err(_) => break,
        }
    }
    Ok(policies)
}

fn link(proof: &[u8]) -> Result<EpochLink, Box<dyn Error>> {
    let EpochProof { checkpoint, state_proof, item } = EpochProof::decode(proof)?;
    let Content { salt, attributes, value } = item.content;
    let path = checkpoint.commit_path.iter().map(|hash| Hash::try_from(hash.as_slice()));
    let bundle = Bundle {
        commit: Some(LeafProof { leaf: checkpoint.commit_leaf, path: path.collect::<Result<_, _>>()? }),
        state_proofs: vec![state_proof],
        contents: vec![Contents { salt: salt.as_slice().try_into()?, attributes, value }],
        ..Bundle::default()
    };
    Ok(EpochLink { note: SignedNote::parse(&checkpoint.note)?, bundle })
}
