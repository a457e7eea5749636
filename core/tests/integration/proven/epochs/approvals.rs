//! A chain keeps the tolerance of its first policy, unless an administrator approved a removal.

use std::convert::Infallible;

use ed25519_dalek::{Signer as _, SigningKey};
use prost::Message as _;
use quorate_core::answer::Contents;
use quorate_core::name::Origin;
use quorate_core::policy::Policy;
use quorate_core::position::{Epoch, Micros, NodeId};
use quorate_core::system::access::credential_id;
use quorate_core::system::epochs::{COSIGNERS_KEY, EpochChain, removal_subject};
use quorate_core::system::hardening::AdminSignature;
use quorate_model::{Ledger, Op};

use super::{System, cluster};

const ADMINISTRATOR: u8 = 1;
const EVERY_NODE: &[u64] = &[1, 2, 3, 4, 5, 6, 7];

fn public_key(seed: u8) -> Vec<u8> {
    let key = SigningKey::from_bytes(&[seed; 32]).verifying_key();
    [&hex::decode("302a300506032b6570032100").unwrap(), key.as_bytes().as_slice()].concat()
}

fn approval(ledger: &Ledger, seed: u8, epoch: u64, node: u64) -> Vec<u8> {
    let origin = Origin::parse(&ledger.origin).unwrap();
    let subject = removal_subject(Epoch::new(epoch), NodeId::new(node));
    let sign = |message: &[u8]| {
        Ok::<_, Infallible>(SigningKey::from_bytes(&[seed; 32]).sign(message).to_bytes().to_vec())
    };
    AdminSignature::sign(&origin, Micros::new(1), &subject, &public_key(seed), sign).unwrap().encode_to_vec()
}

struct Follower {
    system: System,
    chain: EpochChain,
    signers: &'static [u64],
}

impl Follower {
    fn of(threshold: usize, size: usize) -> Self {
        let system = System::new();
        let keys: Vec<_> = system.ledger.nodes[..size].iter().map(|key| key.verifier().clone()).collect();
        let policy = Policy::k_of_n(system.ledger.log_key.verifier(), &keys, threshold).unwrap();
        let policy = policy.with_administrators([credential_id(&public_key(ADMINISTRATOR))]);
        let chain = EpochChain::begin(policy, cluster(&system.ledger)).unwrap();
        let mut follower = Self { system, chain, signers: EVERY_NODE };
        assert_eq!(follower.step(&EVERY_NODE[..size], &[]), Some(threshold));
        follower
    }

    /// Returns the threshold for the next set, or `None` if it is refused as weaker.
    fn step(&mut self, members: &[u64], approval: &[u8]) -> Option<usize> {
        let set = self.system.set(self.chain.epoch().map_or(0, Epoch::get) + 1, members);
        let contents =
            Contents { attributes: approval.to_vec(), value: set.encode_to_vec(), ..Contents::default() };
        self.system.ledger.next_block(&[vec![Op::PutContents(COSIGNERS_KEY.to_vec(), contents, None)]]);
        let before = self.chain.clone();
        let Err(error) = self.chain.follow(self.system.link(self.signers)) else {
            return Some(self.chain.policy().threshold());
        };
        assert!(error.is_weaker_set(), "{error}");
        assert_eq!(self.chain, before);
        None
    }
}

#[test]
fn an_approval_covers_one_removal_in_one_epoch_of_one_cluster() {
    let mut follower = Follower::of(3, 3);
    let ledger = &follower.system.ledger;
    let genuine = approval(ledger, ADMINISTRATOR, 1, 2);
    let mut altered = genuine.clone();
    altered[genuine.len() - 9] ^= 1;
    let other_cluster = approval(&Ledger::named(6, "_system"), ADMINISTRATOR, 1, 2);
    for invalid in
        [Vec::new(), altered, other_cluster, approval(ledger, 2, 1, 2), approval(ledger, ADMINISTRATOR, 2, 2)]
    {
        assert_eq!(follower.step(&[1, 3], &invalid), None);
    }
    for other_set in [&[1, 2][..], &[1], &[1, 4]] {
        assert_eq!(follower.step(other_set, &genuine), None);
    }
    assert_eq!(follower.step(&[1, 3], &genuine), Some(2));
    assert_eq!(follower.step(&[1], &genuine), None);
}

#[test]
fn a_replacement_needs_no_approval_under_any_rule() {
    for size in 1..=6 {
        for threshold in size / 2 + 1..=size {
            let mut follower = Follower::of(threshold, size);
            assert!(follower.step(&EVERY_NODE[..=size], &[]).is_some());
            assert_eq!(follower.step(&EVERY_NODE[1..=size], &[]), Some(threshold), "of {size}");
        }
    }
}

#[test]
fn a_threshold_is_raised_only_while_the_set_would_be_easier_to_fork() {
    let mut follower = Follower::of(3, 4);
    follower.signers = &[1, 2, 3];
    assert_eq!(follower.step(&[1, 2, 3, 4, 5], &[]), Some(4));
    assert_eq!(follower.step(&[1, 2, 3, 5], &[]), Some(3));
}

#[test]
fn an_approval_outlasts_a_replacement_but_not_growth() {
    let mut follower = Follower::of(3, 4);
    let approval = approval(&follower.system.ledger, ADMINISTRATOR, 1, 4);
    assert_eq!(follower.step(&[1, 2, 3], &approval), Some(2));
    assert_eq!(follower.step(&[1, 2, 3, 5], &[]), Some(3));
    assert_eq!(follower.step(&[1, 2, 5], &[]), Some(2));
    assert_eq!(follower.step(&[1, 2, 5, 6], &[]), Some(3));
    assert_eq!(follower.step(&[1, 2, 5, 6, 7], &[]), Some(4));
    assert_eq!(follower.step(&[1, 2, 5], &[]), None);
}

#[test]
fn administrators_are_comments_that_leave_the_fingerprint_unchanged() {
    let plain = System::new().majority();
    let id = credential_id(&public_key(ADMINISTRATOR));
    let file = format!("{plain}# quorate-administrator {id}\n");
    let policy = Policy::parse(format!("# quorate-administrator alice\n{file}")).unwrap();
    assert!(policy.administrators().iter().eq([&id]));
    assert_eq!(policy.to_string(), file);
    assert_eq!(policy.fingerprint(), plain.fingerprint());
}
