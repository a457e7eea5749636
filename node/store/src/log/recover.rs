//! What `open` reads and checks before the log may be used.
//!
//! Of an older segment with an [index](super::index), only the head and the length are checked. The others are read once.
//! The store ends at the first frame that is not whole, or at a head that does not continue the
//! segment before: that is what a crash leaves. The frames that the floor carries come before that end, whether the segment
//! has them or not. Whether it was damage instead of a crash, the floor says. A store that is refused is left as it is.

use std::collections::BTreeMap;

use super::{
    change::Change,
    contents::{Contents, check_follows},
    fault::LogFault,
    floor::{Floor, Promise},
    index::Indexes,
    journal::Journal,
    records::RecordsState,
    segment::{Appender, Folder, Frames, Place, Reader},
    tail::Tail,
    types::{Bounds, Vote, next_index},
};

/// Reads and checks the store, and removes what is not part of it. Afterwards the segments hold all of it, synced.
pub(super) fn recover(folder: Folder, floor: &mut Floor, tail: Tail) -> Result<Journal, LogFault> {
    let numbers = folder.numbers()?;
    // Segments before a missing one are of no use. If they are needed, their entries are missed below.
    let run = numbers.chunk_by(|one, next| one.checked_add(1) == Some(*next)).next_back();
    let run = run.ok_or_else(|| LogFault::FileMissing { path: folder.path().join("*.log") })?;
    let found = Replay::of(&folder, run, floor.carried())?;
    check(&found.contents, &floor.promise()).map_err(|lost| match &found.broken {
        Some(place) => LogFault::BreaksOff { lost: Box::new(lost), place: place.clone() },
        None => lost,
    })?;
    match &found.broken {
        Some(place) if found.restored.is_empty() => {
            tracing::info!("a write that was interrupted, and never acknowledged, is dropped: {place}");
        }
        Some(place) => tracing::info!("the last writes are put back from the floor: {place}"),
        None => {}
    }
    // The newest first: a crash must not leave a missing segment between the store and what lay behind it.
    for number in numbers.iter().rev().filter(|number| !found.segments.contains_key(number)) {
        folder.remove(*number)?;
    }
    Indexes::of(&folder)
        .retain(|segment| segment < found.end.segment && found.segments.contains_key(&segment));
    let appender = Appender::resume(&folder, found.end, &found.restored)?;
    floor.clear()?;
    // Writes that survived above the floor are acknowledged from now on without being written again, so the floor must cover them.
    // It is cleared first: a crash during this write must not tear one pair of slots while the other is still broken.
    let Bounds { last, vote, .. } = found.contents.bounds;
    floor.raise(Promise { last, vote, records: found.contents.records.state() })?;
    let journal = Journal::new(folder, appender, found.contents, found.segments, tail);
    journal.state().skipped_segments = found.skipped;
    Ok(journal)
}

struct Replay {
    contents: Contents,
    /// The length of what counts of each segment.
    segments: BTreeMap<u64, u64>,
    end: Place,
    /// The first frame of the segments that does not count.
    broken: Option<String>,
    /// The frames that the floor has in its place, up to `end`.
    restored: Vec<u8>,
    /// Whether an index was used.
    skipped: bool,
}

impl Replay {
    /// `run` has at least one segment.
    fn of(folder: &Folder, run: &[u64], carried: Option<&Frames>) -> Result<Self, LogFault> {
        // Only these may never have been synced, or in vain. The others may be gigabytes that the kernel still holds.
        let is_recent = |segment| run.iter().rev().take(2).any(|newest| *newest == segment);
        let open = |segment| {
            let reader = Reader::open(folder, segment)?;
            if is_recent(segment) {
                reader.sync()?;
                reader.bypass_cache();
            }
            Ok::<_, LogFault>(reader)
        };
        let mut reader = open(run[0])?;
        let Change::Head(head) = reader.expect()? else {
            return Err(LogFault::undecodable(&reader.name(), "the segment has no head"));
        };
        let (contents, end, indexes) = (Contents::from_head(*head), reader.place(), Indexes::of(folder));
        let (segments, restored) = Default::default();
        let mut replay = Self { contents, segments, end, broken: None, restored, skipped: false };
        for (&segment, &number) in run.iter().zip(&run[1..]) {
            if !is_recent(segment) && indexes.exists(segment) {
                let mut next = open(number)?;
                if replay.skip(&indexes, &reader, &mut next) {
                    reader = next;
                    continue;
                }
            }
            replay.follow(reader, carried)?;
            if replay.broken.is_some() {
                return Ok(replay);
            }
            reader = open(number)?;
            let (place, head) = (reader.name(), replay.contents.head(replay.end.offset));
            replay.broken = match reader.read()? {
                Some(Change::Head(found)) if *found == head => continue,
                Some(_) => Some(format!("the end of the segment before {place}")),
                None => Some(place),
            };
            return Ok(replay);
        }
        replay.follow(reader, carried)?;
        Ok(replay)
    }

    /// Takes in a segment by its index and the head of the `next` one. If anything does not match, nothing changes: reading the
    /// segment then shows what is wrong.
    fn skip(&mut self, indexes: &Indexes, reader: &Reader, next: &mut Reader) -> bool {
        let Ok(Some(Change::Head(head))) = next.read() else { return false };
        let segment = reader.place().segment;
        let entries = indexes.read(segment, &head).filter(|_| head.previous_bytes == reader.length());
        let Some(entries) = entries else { return false };
        self.segments.insert(segment, head.previous_bytes);
        self.contents.skip(entries, *head);
        self.skipped = true;
        true
    }

    /// Takes in what follows the head of a segment.
    fn follow(&mut self, mut reader: Reader, carried: Option<&Frames>) -> Result<(), LogFault> {
        self.end = reader.place();
        while let changes = reader.read_many()?
            && !changes.is_empty()
        {
            changes.iter().try_for_each(|(change, end)| self.take(change, *end))?;
        }
        self.broken = (!reader.is_at_end()).then(|| reader.name());
        if let Some(carried) = carried
            && let Some(rest) = carried.rest(self.end)
        {
            self.broken = Some(reader.name());
            while let Some(change) = reader.read_copy(carried)? {
                self.take(&change, reader.place())?;
            }
            if carried.rest(self.end).is_some() {
                return Err(LogFault::undecodable(&reader.name(), "the floor's copy of it is no frame"));
            }
            self.restored = rest.to_vec();
        }
        self.segments.insert(self.end.segment, self.end.offset);
        Ok(())
    }

    /// Takes in the next change, whose frame ends at `end`.
    fn take(&mut self, change: &Change, end: Place) -> Result<(), LogFault> {
        if let Change::Entry(entry) = change {
            check_follows(self.contents.bounds.last, entry.id)?;
        }
        self.contents.apply(change, self.end);
        self.end = end;
        Ok(())
    }
}

/// Whether the contents are whole, and keep the promise.
pub(super) fn check(contents: &Contents, promise: &Promise) -> Result<(), LogFault> {
    let Bounds { purged, last, committed, vote } = contents.bounds;
    check_log(contents, promise)?;
    check_vote(promise, vote)?;
    check_records(promise.records, contents.records.state())?;
    if contents.first() != next_index(purged) {
        return Err(LogFault::Gap { expected: next_index(purged), found: contents.first() });
    }
    match committed {
        Some(committed) if committed.index >= contents.end() => {
            Err(LogFault::CommittedBeyondLog { committed, last })
        }
        _ => Ok(()),
    }
}

fn check_log(contents: &Contents, promise: &Promise) -> Result<(), LogFault> {
    let Some(promised) = promise.last else {
        return Ok(());
    };
    if contents.end() <= promised.index {
        return Err(LogFault::ShorterThanPromised { promised, found: contents.bounds.last });
    }
    match contents.id_at(promised.index) {
        Some(found) if found != promised => Err(LogFault::OtherThanPromised { promised, found }),
        _ => Ok(()),
    }
}

fn check_vote(promise: &Promise, found: Option<Vote>) -> Result<(), LogFault> {
    match promise.vote {
        Some(promised) if !found.is_some_and(|found| found.keeps(&promised)) => {
            Err(LogFault::VoteForgotten { promised, found })
        }
        _ => Ok(()),
    }
}

fn check_records(promised: RecordsState, found: RecordsState) -> Result<(), LogFault> {
    if found.sequence < promised.sequence {
        return Err(LogFault::RecordsForgotten { promised: promised.sequence, found: found.sequence });
    }
    if found.sequence == promised.sequence && found.digest != promised.digest {
        return Err(LogFault::RecordsDamaged { sequence: found.sequence });
    }
    Ok(())
}
