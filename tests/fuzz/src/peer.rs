//! A follower gets messages from nodes 1 and 3, who have their keys: entries, votes, hand-overs, snapshots and cosignatures, right or
//! nearly right. It is restarted in between.
//!
//! It goes on, and starts again. Its vote and what is committed never go back. No forged block enters its log, its roots are the true
//! ones, and it takes a size for certified only if another node signed that.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::{StreamExt as _, stream};
use quorate_core::{
    checkpoint::Checkpoint,
    hash::{Hash, sha256},
    name::LedgerName,
    position::TreeSize,
};
use quorate_fixtures::ledger::replica::{CLUSTER_ID, origin};
use quorate_node::{
    blocks::{CarriedBlock, Link},
    consensus::{Consensus, LogEntry, LogId, Payload, Position, Refusal, Vote},
    signer::Requirement,
};
use quorate_proto::peer::v1::{self as pb, snapshot_answer, snapshot_chunk::Step};
use quorate_store::log::Bounds;

use crate::{
    choices::Choices,
    follower::{self, EMPTY, Follower, IDENTITY, TRUTH},
    history::{self, SIGNED_AT},
    target::Target,
};

/// An input is up to so many steps, each of so many choices.
const STEPS: usize = 24;
const CHOICES: usize = 16;

const APPEND: u8 = 0;
const VOTE: u8 = 5;
const TRANSFER: u8 = 6;
const SNAPSHOT: u8 = 7;
const COSIGN: u8 = 8;
const RESTART: u8 = 9;

/// How a node says that committed blocks are no chain. A leader can bring that about by sending different entries under one id, and
/// a node is meant to stop then.
const BROKEN_CHAIN: &str = "behind block hash";

/// How it says that a leader's requests disagree about a committed entry. It stops too, and can be started again.
const FALSE_COMMIT: &str = "has sent a log without it";

pub(crate) fn target() -> Target {
    let step = |start: &[u8]| [start, &[0; CHOICES][start.len()..]].concat();
    let (append, cosign, restart) = (step(&[APPEND]), step(&[COSIGN, 0, 2]), step(&[RESTART]));
    let back_to_back = step(&[APPEND, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1]);
    // Node 3 leads the next term.
    let (vote, replace) = (step(&[VOTE, 1, 160]), step(&[APPEND, 1, 160]));
    let seeds = [
        vec![append.clone(); 4],
        vec![append.clone(), back_to_back],
        vec![append.clone(), append.clone(), cosign, vote, replace, restart.clone(), step(&[APPEND, 1])],
        vec![step(&[SNAPSHOT]), append.clone(), restart],
        vec![append.clone(), append, step(&[TRANSFER])],
    ];
    Target::new("peer", seeds.map(|steps| steps.concat()), takes_all)
}

/// Whether no message is refused.
fn takes_all(input: &[u8]) -> bool {
    let home = EMPTY.write();
    let (mut steps, mut seen) = (Choices::steps(input, CHOICES, STEPS), Seen::default());
    loop {
        // Its end is that of all the node's tasks.
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        let (node, checkpoints) = Follower::open(home.path());
        let state = Arc::clone(&node.context.state);
        let is_restarted = runtime.block_on(async {
            let consensus =
                node.take_part().await.inspect_err(|fault| assert!(fault.contains(BROKEN_CHAIN), "{fault}"));
            let Ok(consensus) = consensus else { return false };
            node.signer.start(checkpoints);
            let mut run = Run { node, consensus, seen: &mut seen };
            let is_restarted = run.until_restart(&mut steps).await;
            run.consensus.shutdown().await;
            is_restarted
        });
        drop(runtime);
        follower::close(state);
        if !is_restarted {
            return !seen.refusal;
        }
    }
}

/// What was sent and seen, across restarts.
#[derive(Default)]
struct Seen {
    refusal: bool,
    bounds: Bounds,
    forged: Vec<Payload>,
    /// The true checkpoints that another node has signed.
    cosigned: BTreeSet<(LedgerName, TreeSize)>,
}

struct Run<'s> {
    node: Follower,
    consensus: Consensus,
    seen: &'s mut Seen,
}

fn envelope(from: u8) -> Option<pb::Envelope> {
    let cluster_id = Bytes::copy_from_slice(&IDENTITY.cluster_id);
    Some(pb::Envelope { cluster_id, from: from.into(), to: IDENTITY.node_id })
}

fn near(right: Option<LogId>, choices: &mut Choices<'_>) -> Option<LogId> {
    let LogId { term, index } = right.unwrap_or(LogId { term: 0, index: 0 });
    let id = LogId { term: choices.near(term), index: choices.near(index) };
    (right.is_some() || id != LogId { term, index }).then_some(id)
}

impl Run<'_> {
    /// False if the steps have ended, or the node for good.
    async fn until_restart(&mut self, steps: &mut impl Iterator<Item = Choices<'_>>) -> bool {
        for mut choices in steps {
            let (kind, from) = (choices.byte() % (RESTART + 1), *choices.one_of(&[1, 3]));
            let choices = &mut choices;
            let answer = match kind {
                APPEND..VOTE => self.append(from, choices).await,
                VOTE => self.vote(from, choices).await,
                TRANSFER => self.transfer(from, choices).await,
                SNAPSHOT => self.snapshot(from, choices).await,
                COSIGN => self.cosign(from, choices),
                RESTART.. => return true,
            };
            assert!(!matches!(answer, Err(Refusal::Fault(_))), "{answer:?}");
            self.seen.refusal |= answer.is_err();
            if let Some(fault) = self.settled().await {
                assert!(fault.contains(BROKEN_CHAIN) || fault.contains(FALSE_COMMIT), "{fault}");
                return fault.contains(FALSE_COMMIT);
            }
            self.check();
        }
        false
    }

    /// Waits until all that is committed is applied. Gives the fault if the node stops instead.
    async fn settled(&self) -> Option<String> {
        loop {
            // Raft has done what it was told before when it answers this, which changes nothing.
            let vote = Some(pb::Vote { term: 0, node_id: 1, committed: false });
            let asked = pb::VoteRequest { envelope: envelope(1), vote, pre_vote: true, ..Default::default() };
            if self.consensus.inbound().vote(1, asked).await.is_err() {
                return Some(self.consensus.stopped().await.unwrap_or_default());
            }
            if *self.consensus.applied().borrow() >= self.node.log.bounds().committed {
                return self.node.context.health.fault();
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }

    fn check(&mut self) {
        let (log, seen) = (&self.node.log, &mut *self.seen);
        let (before, now) = (seen.bounds, log.bounds());
        assert!(
            before.vote.is_none_or(|before| now.vote.is_some_and(|now| now.keeps(&before))),
            "{before:?} {now:?}"
        );
        assert!(before.committed <= now.committed && now.committed <= now.last, "{before:?} {now:?}");
        for id in before.committed.into_iter().chain(now.committed) {
            let is_purged = now.purged.is_some_and(|purged| purged.index >= id.index);
            assert!(is_purged || log.id_at(id.index) == Some(id), "{before:?} {now:?}");
        }
        seen.bounds = now;
        assert!(
            log.read(0, u64::MAX, usize::MAX)
                .unwrap()
                .iter()
                .all(|entry| !seen.forged.contains(&entry.payload))
        );
        for ledger in self.node.context.state.view().ledgers() {
            let head = ledger.head();
            let found = (&head.name, ledger.size(), head.frontier.root());
            assert!(
                TRUTH.checkpoints.iter().any(|one| (&one.ledger, one.size, one.root) == found),
                "{found:?}"
            );
            let certified = self.node.signer.newest_meeting(&head.name, &Requirement::default());
            assert!(certified == TreeSize::ZERO || seen.cosigned.contains(&(head.name.clone(), certified)));
        }
    }

    /// The vote of a node in about the present term.
    fn vote_of(&self, node: u8, committed: bool, choices: &mut Choices<'_>) -> Vote {
        let term = choices.near(self.node.log.bounds().vote.map_or(1, |vote| vote.term));
        Vote { term, node_id: node.into(), committed }
    }

    async fn append(&mut self, from: u8, choices: &mut Choices<'_>) -> Result<(), Refusal> {
        let (log, vote) = (self.node.log.clone(), self.vote_of(from, true, choices));
        let last = log.bounds().last;
        let prev = near(last, choices).map(|id| match Some(id.term) == last.map(|last| last.term) {
            true => log.id_at(id.index).unwrap_or(id),
            false => id,
        });
        let (mut end, mut link, mut entries) = (prev, self.last_block(prev), Vec::new());
        for _ in 0..*choices.one_of(&[2, 0, 1, 3]) {
            let index = end.map_or(0, |end| end.index.wrapping_add(1));
            let id = LogId { term: choices.near(if index == 0 { 0 } else { vote.term }), index };
            entries.push(LogEntry { id, payload: self.payload(from, id, &mut link, choices) }.into());
            end = Some(id);
        }
        let mut requests = vec![pb::AppendRequest {
            envelope: envelope(from),
            vote: Some(vote.into()),
            prev_log_id: prev.map(Into::into),
            entries,
            leader_commit: near(*choices.one_of(&[prev, end, None]), choices).map(Into::into),
            ..Default::default()
        }];
        // A leader does not wait for the answer to one request before it sends the next.
        if choices.below(2) == 1 && requests[0].entries.len() > 1 {
            let entries = requests[0].entries.split_off(1);
            let prev_log_id = requests[0].entries[0].log_id;
            requests.push(pb::AppendRequest { prev_log_id, entries, ..requests[0].clone() });
        }
        let (count, requests) = (requests.len(), stream::iter(requests).chain(stream::pending()).boxed());
        let answers = self.consensus.inbound().append(from.into(), requests).take(count);
        answers.collect::<Vec<_>>().await.pop().unwrap_or(Err(Refusal::Stopped)).map(drop)
    }

    /// The last block up to an entry.
    fn last_block(&self, upto: Option<LogId>) -> Option<Link> {
        let entries = self.node.log.read(0, upto?.index.saturating_add(1), usize::MAX).unwrap();
        let in_log = entries.into_iter().rev().find_map(|entry| match entry.payload {
            Payload::Block(payload) => Some(CarriedBlock::parse(CLUSTER_ID, payload).unwrap().link()),
            Payload::Blank | Payload::Membership(_) => None,
        });
        let applied = self.node.context.state.view().cluster().last_block;
        in_log.or(applied.map(|(height, hash)| Link { height, hash }))
    }

    fn payload(
        &mut self,
        from: u8,
        id: LogId,
        link: &mut Option<Link>,
        choices: &mut Choices<'_>,
    ) -> Payload {
        let block = |signer, previous| history::next_block(from, signer, id.term, previous);
        let (all, kind): (&[u64], _) = (&[1, 2, 3], choices.byte() % 32);
        let forged = match kind {
            0 if id.index == 0 => return Payload::Membership(history::membership(&[all])),
            0 if id.index == 1 => return Payload::Blank,
            0..16 => {
                let (next, payload) = block(from, *link);
                *link = Some(next);
                return Payload::Block(payload);
            }
            16..22 => return Payload::Blank,
            22..29 => {
                let voters: [&[&[u64]]; 7] =
                    [&[all], &[&[1, 3]], &[&[2]], &[all, &[1, 2]], &[&[]], &[], &[&[4]]];
                return Payload::Membership(history::membership(voters[usize::from(kind - 22)]));
            }
            29 => return Payload::Membership(Bytes::new()),
            30 => block(4, *link).1,
            _ => Bytes::from_static(b"no block"),
        };
        self.seen.forged.push(Payload::Block(forged.clone()));
        Payload::Block(forged)
    }

    async fn vote(&self, from: u8, choices: &mut Choices<'_>) -> Result<(), Refusal> {
        let (vote, own) = (self.vote_of(from, false, choices), self.node.log.bounds().last);
        let last = near(own, choices);
        let request = pb::VoteRequest {
            envelope: envelope(from),
            vote: Some(vote.into()),
            last_log_id: last.map(Into::into),
            pre_vote: choices.below(4) == 1,
            // Otherwise the lease of the leader before refuses it.
            leadership_transfer: choices.below(4) != 1,
            committed_block: None,
        };
        let answer = self.consensus.inbound().vote(from.into(), request).await?;
        assert!(!answer.granted || last >= own, "a vote for {last:?}, which is behind {own:?}");
        Ok(())
    }

    async fn transfer(&self, from: u8, choices: &mut Choices<'_>) -> Result<(), Refusal> {
        let request = pb::TransferLeaderRequest {
            envelope: envelope(from),
            from_leader: Some(self.vote_of(from, true, choices).into()),
            to_node_id: choices.near(IDENTITY.node_id),
            last_log_id: near(self.node.log.bounds().last, choices).map(Into::into),
        };
        // A node waits up to an election's time for the entries that it is said to need.
        let answer = self.consensus.inbound().transfer_leader(from.into(), request);
        tokio::time::timeout(Duration::from_millis(20), answer)
            .await
            .map_or(Ok(()), |answer| answer.map(drop))
    }

    /// The true snapshot, offered and sent with up to one flaw each.
    async fn snapshot(&mut self, from: u8, choices: &mut Choices<'_>) -> Result<(), Refusal> {
        let vote = Some(self.vote_of(from, true, choices).into());
        let position = Position {
            last: near(TRUTH.applied.last, choices),
            membership: TRUTH.applied.membership.clone(),
        };
        let files = TRUTH.files.0.iter().map(|(name, bytes)| pb::SnapshotFile {
            name: name.to_str().unwrap().to_owned(),
            size: bytes.len() as u64,
            sha256: sha256(&[bytes]).as_bytes().to_vec().into(),
        });
        let (meta, files) = (Some((&position).into()), files.collect());
        let mut header = pb::SnapshotHeader { vote, meta, files, notes: TRUTH.notes.clone() };
        let is_true = alter_offer(&mut header, choices);
        let offer = pb::SnapshotOffer { envelope: envelope(from), header: Some(header.clone()) };
        let inbound = self.consensus.inbound();
        let answer = inbound.offer_snapshot(from.into(), offer).await?;
        let Some(snapshot_answer::Result::Missing(missing)) = answer.result else { return Ok(()) };
        let pieces = missing.parts.iter().flat_map(pieces).map(Step::Data);
        let mut steps: Vec<_> =
            [Step::Header(header)].into_iter().chain(pieces).chain([Step::End(pb::SnapshotEnd {})]).collect();
        alter_transfer(&mut steps, choices);
        let chunks = stream::iter(steps)
            .map(move |step| pb::SnapshotChunk { envelope: envelope(from), step: Some(step) });
        let before = *self.consensus.applied().borrow();
        inbound.install_snapshot(from.into(), chunks.boxed()).await?;
        assert!(
            is_true || *self.consensus.applied().borrow() == before,
            "a snapshot without a majority is installed"
        );
        // The snapshot has node 1's cosignatures of its heads.
        let view = self.node.context.state.view();
        self.seen
            .cosigned
            .extend(view.ledgers().iter().map(|ledger| (ledger.head().name.clone(), ledger.size())));
        Ok(())
    }

    fn cosign(&mut self, from: u8, choices: &mut Choices<'_>) -> Result<(), Refusal> {
        let truth = choices.one_of(&TRUTH.checkpoints);
        let size = TreeSize::new(choices.near(truth.size.get()));
        // A node stops if a majority signs another root, so only one lies about that.
        let size = if from == 1 { size } else { truth.size };
        let root = if from == 1 && choices.below(4) == 1 { Hash::ZERO } else { truth.root };
        let checkpoint =
            Checkpoint { origin: origin().ledger(&truth.ledger).as_str().to_owned(), size, root };
        let signer = *choices.one_of(&[from, from, from, 4]);
        let Ok(made) = history::cosigner_key(signer).cosign(&checkpoint, choices.near(SIGNED_AT)) else {
            return Ok(());
        };
        let message = pb::Cosignature {
            ledger: truth.ledger.to_string(),
            size: size.get(),
            root: root.as_bytes().to_vec().into(),
            time_s: choices.near(made.time),
            signature: made.signature[..*choices.one_of(&[64, 64, 64, 63])].to_vec().into(),
            witness: *choices.one_of(&[None, None, None, Some(1)]),
        };
        if (signer, size, root, message.time_s) == (from, truth.size, truth.root, made.time) {
            self.seen.cosigned.insert((truth.ledger.clone(), size));
        }
        self.node.signer.receive(quorate_core::position::NodeId::new(from.into()), vec![message]);
        Ok(())
    }
}

/// Whether a majority still certifies it.
fn alter_offer(header: &mut pb::SnapshotHeader, choices: &mut Choices<'_>) -> bool {
    let (kind, place) = (choices.below(16), usize::from(choices.byte()));
    let (file, note) = (place % header.files.len(), place % header.notes.len());
    let note = &mut header.notes[note];
    match kind {
        1 => note.truncate(note.trim_end().rfind('\n').unwrap() + 1),
        2 => *note = note.replacen('\n', "\n1", 1),
        3 => drop(header.notes.pop()),
        4 => header.files[file].size = choices.near(header.files[file].size),
        5 => header.files[file].name.push('0'),
        6 => header.files[file].sha256 = header.files[0].sha256.clone(),
        7 => drop(header.files.pop()),
        _ => {}
    }
    !(1..=3).contains(&kind)
}

/// What is missing of a file, in two pieces.
fn pieces(part: &pb::MissingPart) -> Vec<pb::SnapshotData> {
    let bytes = &TRUTH.files.0[part.file as usize].1;
    let rest = bytes.get(usize::try_from(part.offset).unwrap()..).unwrap_or_default();
    let (first, second) = rest.split_at(rest.len() / 2);
    let piece = |offset, data: &'static [u8], last| pb::SnapshotData {
        file: part.file,
        offset,
        data: data.into(),
        last,
    };
    let last = piece(part.offset + first.len() as u64, second, true);
    if first.is_empty() { vec![last] } else { vec![piece(part.offset, first, false), last] }
}

fn alter_transfer(steps: &mut Vec<Step>, choices: &mut Choices<'_>) {
    let (kind, at) = (choices.below(16), choices.below(steps.len()));
    match (kind, &mut steps[at]) {
        (1 | 2, _) => steps.truncate(at),
        (3, _) => drop(steps.remove(at)),
        (4, step) => {
            let again = step.clone();
            steps.insert(at, again);
        }
        (5, Step::Data(piece)) => piece.offset = choices.near(piece.offset),
        (6, Step::Data(piece)) => piece.data = piece.data.iter().map(|byte| !byte).collect(),
        (7, Step::Data(piece)) => piece.last = !piece.last,
        (8, Step::Data(piece)) => piece.file = choices.byte().into(),
        _ => {}
    }
}
