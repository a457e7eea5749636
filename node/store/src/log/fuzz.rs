//! Fuzzing of the log's frames, its entries in format 1, the floor and `IDENTITY`. An input gets the checksum that each needs, so that what is behind it is
//! reached. What is accepted is the same when it is written and read again, and refused with one bit changed.

use prost::Message;
use quorate_proto::peer::v1 as pb;
use quorate_runtime::fuzz::Decoder;
use sha2::{Digest, Sha256};

use super::{
    change::{Change, Head},
    checksum::checksum,
    floor::Slot,
    format_1, identity,
    records::{Records, RecordsState},
    segment::{Place, frame, unframe},
    types::{LogEntry, LogId, Payload, Vote},
};

const ID: LogId = LogId { term: 2, index: 7 };

pub fn decoder() -> Decoder {
    let floor = pb::LogFloor {
        sequence: 3,
        last_log_id: Some(ID.into()),
        vote: Some(Vote { term: 2, node_id: 1, committed: true }.into()),
        records: Some(RecordsState::default().into()),
        unsynced: Some(pb::LogFrames { segment: 3, offset: 100, bytes: "frames".into() }),
    };
    let block = LogEntry { id: ID, payload: Payload::Block("block".into()) };
    let mut records = Records::default();
    records.put(&[(b"key".to_vec(), "value".into())]);
    let seeds = vec![
        Change::Head(Box::new(Head { records, ..Head::default() })).message().encode_to_vec(),
        Change::Entry(block.clone()).message().encode_to_vec(),
        pb::Entry::from(block).encode_to_vec(),
        floor.encode_to_vec(),
        pb::LogIdentity { format_version: 1, cluster_id: vec![7; 16].into(), node_id: 2 }.encode_to_vec(),
    ];
    let accepts =
        |input: &[u8]| [change, entry, slot, owner].map(|read| read(input)).iter().any(Option::is_some);
    Decoder { name: "log-rows", seeds, accepts }
}

fn change(input: &[u8]) -> Option<()> {
    let place = Place { segment: 3, offset: 100 };
    let read = |bytes: &[u8], place| unframe(&mut &*bytes, bytes.len() as u64, place).ok().flatten();
    // Without a frame, the input says its own length.
    let change = Change::decode(read(input, place).as_deref().unwrap_or(input)).ok()?;
    let mut framed = Vec::new();
    frame(&change, place, &mut framed);
    assert_eq!(read(&framed, place).and_then(|bytes| Change::decode(&bytes).ok()), Some(change));
    assert_eq!(read(&framed, Place { offset: 101, ..place }), None);
    assert_eq!(read(&damaged(framed), place), None);
    Some(())
}

fn entry(input: &[u8]) -> Option<()> {
    let key = ID.index.to_be_bytes();
    let row = [input, &checksum(&key, input)].concat();
    assert_eq!(format_1::decode_entry(&key, &row).ok()?.id.index, ID.index);
    assert!(format_1::decode_entry(&key, &damaged(row)).is_err());
    Some(())
}

fn slot(input: &[u8]) -> Option<()> {
    let slot = hashed(&[b"QRFLOOR1", &u32::try_from(input.len()).ok()?.to_be_bytes()[..], input].concat());
    // Without the frame, the input says its own length.
    let found = Slot::decode(input).or(Slot::decode(&slot))?;
    assert_eq!(Slot::decode(&found.encode()), Some(found));
    assert_eq!(Slot::decode(&damaged(slot)), None);
    Some(())
}

fn owner(input: &[u8]) -> Option<()> {
    let file = hashed(input);
    let found = identity::decode(&file)?;
    assert_eq!(identity::decode(&hashed(&found.encode_to_vec())), Some(found));
    assert_eq!(identity::decode(&damaged(file)), None);
    Some(())
}

fn hashed(bytes: &[u8]) -> Vec<u8> {
    [bytes, &Sha256::digest(bytes)[..]].concat()
}

/// The checksum at the end chooses the bit.
fn damaged(mut stored: Vec<u8>) -> Vec<u8> {
    let bit = stored.last_chunk().map_or(0, |end| usize::from(u16::from_be_bytes(*end))) % (8 * stored.len());
    stored[bit / 8] ^= 1 << (bit % 8);
    stored
}
