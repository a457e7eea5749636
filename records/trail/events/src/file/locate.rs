//! Decides where a position is in a listing, and says when that is not certain.
//!
//! Rotation removes the oldest files first. No file is therefore missing if one that was read, or the one that was to be read next, still
//! exists. Content identifies the file of a position. Inodes and times only identify files without content, and choose between files that
//! match equally.

use super::listing::{Entry, Listing};
use super::log_file::LogFile;
use super::names::Kinship;
use super::resume::Evidence;
use crate::error::Error;
use crate::position::{Finished, Position, Stamp};

pub(super) enum Place {
    /// In the file with this index, which is ready to be read.
    Within(usize, Box<LogFile>),
    /// The files from this index on are unread.
    Before(usize),
    /// In a file with this scheme of names, which the listing does not count as rotated.
    Unlisted(String),
}

/// Why lines may be missing if reading continues at a place.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Doubt {
    /// Files could have come and gone unseen, although nothing suggests it.
    Unproven(&'static str),
    /// The file that was read is gone.
    Gone,
    /// It was truncated, and no copy has all that was read.
    Truncated,
    /// The evidence is insufficient, or contradicts itself.
    Undecided(String),
}

pub(super) type Located = (Place, Option<Doubt>);

pub(super) struct Search<'a> {
    pub(super) listing: &'a Listing,
    pub(super) position: &'a Position,
    pub(super) evidence: Evidence<'a>,
}

impl Search<'_> {
    pub(super) fn locate(&self) -> Result<Located, Error> {
        if let Some(renamed) = self.unlisted()? {
            return Ok((Place::Unlisted(renamed.name.scheme.clone()), None));
        }
        match self.position.finished {
            Some(finished) => self.after(finished),
            // Earlier releases stored only a time before the first line.
            None if !self.has_content() => {
                self.after(Finished { listed_ns: self.position.modified_ns, ..Finished::default() })
            }
            None => self.within()?.map_or_else(|| self.lost(), Ok),
        }
    }

    fn has_content(&self) -> bool {
        self.position.end > 0 || matches!(self.evidence, Evidence::Open { .. })
    }

    /// Whether this is the inode of the position. A file that was created after the position has only reused its number.
    fn is_own(&self, entry: &Entry) -> bool {
        let (identity, position) = (entry.identity, self.position);
        let is_unknown = position.created_ns == 0 && identity.created_ns <= position.modified_ns;
        identity.inode == position.inode && (identity.created_ns == position.created_ns || is_unknown)
    }

    fn open(&self, entry: &Entry) -> Result<Option<LogFile>, Error> {
        self.evidence.open(entry, self.position)
    }

    /// A file that the position knows, under a name that was not known to be that of a rotated file.
    fn unlisted(&self) -> Result<Option<&Entry>, Error> {
        let finished = self.position.finished.unwrap_or_default();
        let stamps = [self.position.previous, finished.last, finished.next];
        for entry in &self.listing.others {
            let is_compressed = |stamp: &Stamp| {
                entry.name.kinship == Kinship::Likely
                    && entry.name.is_compressed
                    && entry.is_unchanged(stamp).unwrap_or_default()
            };
            if stamps.iter().flatten().any(|stamp| entry.is_certainly(stamp) || is_compressed(stamp))
                || (self.has_content() && self.is_own(entry) && self.open(entry)?.is_some())
            {
                return Ok(Some(entry));
            }
        }
        Ok(None)
    }

    /// The file with the position's content, if there is one.
    fn within(&self) -> Result<Option<Located>, Error> {
        let listing = self.listing;
        if let Some(index) = listing.rotated().iter().position(|entry| self.is_own(entry))
            && let Some(file) = self.open(&listing.files[index])?
        {
            return Ok(Some((Place::Within(index, file.into()), self.doubt_about_name(index))));
        }
        let previous = self.previous()?;
        let mut matches = self.matches(previous)?;
        if matches.iter().all(|(index, _)| Some(*index) == listing.live)
            && let Some(other) = self.matching_other(matches.is_empty())?
        {
            let doubt = (!self.evidence.is_distinctive(self.position)).then(|| may_be_rotated(other));
            let place = match matches.pop() {
                Some((index, file)) if doubt.is_some() => Place::Within(index, file.into()),
                _ if doubt.is_some() => Place::Before(listing.after_time(self.position.modified_ns)),
                _ => Place::Unlisted(other.name.scheme.clone()),
            };
            return Ok(Some((place, doubt)));
        }
        let is_only = matches.len() == 1;
        let Some((index, file)) = matches.pop() else { return Ok(None) };
        let doubt =
            self.doubt_about_match(index, previous, is_only)?.or_else(|| self.doubt_about_name(index));
        // If the user accepts the doubt, losing lines is better than appending erased ones again.
        let newest = matches.into_iter().next().filter(|_| matches!(doubt, Some(Doubt::Undecided(_))));
        let (index, file) = newest.unwrap_or((index, file));
        Ok(Some((Place::Within(index, file.into()), doubt)))
    }

    /// The index of the file before the position's, to which late lines may have been added.
    fn previous(&self) -> Result<Option<usize>, Error> {
        // One that was created later is a copy, and one that follows the position's file was emptied and used again.
        let grown =
            self.position.previous.filter(|it| it.created_ns <= self.position.created_ns).and_then(|stamp| {
                let mut earlier = self.listing.rotated().iter().take_while(|entry| !self.is_own(entry));
                earlier.position(|entry| entry.is_certainly(&stamp) && entry.size > stamp.length)
            });
        Ok(self.listing.find(self.position.previous)?.or(grown))
    }

    /// The files that can be the position's and have its content, newest first.
    fn matches(&self, previous: Option<usize>) -> Result<Vec<(usize, LogFile)>, Error> {
        let (listing, position) = (self.listing, self.position);
        let is_replaceable = match self.evidence {
            Evidence::Open { file, is_truncated: false } => {
                file.is_removed().map_err(Error::read(&file.path))?
            }
            _ => true,
        };
        let mut matches = Vec::new();
        // The log file comes first, so that its truncation during the search is noticed when it is read.
        for index in (previous.map_or(0, |index| index + 1)..listing.files.len()).rev() {
            let entry = &listing.files[index];
            let is_candidate = if Some(index) == listing.live {
                is_replaceable || self.is_own(entry)
            } else {
                // Logrotate gives a compressed file the time from before the rotation, although lines may have been added since.
                previous.is_some()
                    || entry.modified_ns >= position.modified_ns
                    || (matches.is_empty()
                        && self.evidence.is_distinctive(position)
                        && self.is_after_previous(entry))
            };
            if is_candidate
                && let Some(file) = self.open(entry)?
                && !listing.is_copy(entry)?
            {
                matches.push((index, file));
            }
        }
        Ok(matches)
    }

    fn is_after_previous(&self, entry: &Entry) -> bool {
        self.position
            .previous
            .is_none_or(|previous| previous.length == 0 || entry.modified_ns > previous.modified_ns)
    }

    /// A file with an unknown name that has the position's content. Files that cannot be read belong to other programs.
    fn matching_other(&self, is_lost: bool) -> Result<Option<&Entry>, Error> {
        let least = if is_lost && self.evidence.has_bytes() { Kinship::Similar } else { Kinship::Likely };
        for entry in &self.listing.others {
            if entry.name.kinship >= least
                && entry.modified_ns.max(entry.identity.created_ns) >= self.position.modified_ns
                && matches!(self.open(entry), Ok(Some(_)))
                && !self.listing.is_copy(entry)?
            {
                return Ok(Some(entry));
            }
        }
        Ok(None)
    }

    /// The oldest match is the position's file, unless that was removed, or an older file has got a new time.
    fn doubt_about_match(
        &self,
        index: usize,
        previous: Option<usize>,
        is_only: bool,
    ) -> Result<Option<Doubt>, Error> {
        let (listing, position) = (self.listing, self.position);
        let entry = &listing.files[index];
        let is_distinctive = self.evidence.is_distinctive(position);
        if (is_distinctive && is_only) || entry.modified_ns == position.modified_ns {
            return Ok(None);
        }
        let (mut skips_a_file, mut follows_previous) = (false, previous.is_some());
        for (other, file) in listing.rotated().iter().enumerate().skip(previous.map_or(0, |index| index + 1))
        {
            if previous.is_none() && file.modified_ns < position.modified_ns {
                continue;
            }
            let length = Some(file.short_length()?);
            let may_be_previous = previous.is_none() && position.previous.map(|it| it.length) == length;
            // The previous file is not recognised once it has got late lines and was compressed. If all lines have one length, it matches.
            let has_grown = |it: Stamp| Some(it.length) < length && [0, file.name.date()].contains(&it.date);
            let may_have_grown = previous.is_none()
                && !is_distinctive
                && !self.is_own(entry)
                && position.previous.is_some_and(has_grown);
            if !is_only && ((may_be_previous && other >= index) || (may_have_grown && other == index)) {
                return Ok(Some(undecided(
                    entry,
                    "and a later file both match the lines that were appended last",
                )));
            }
            if other < index && !file.is_empty()? && !listing.is_copy(file)? {
                skips_a_file |= !may_be_previous;
                follows_previous = false;
            }
        }
        let is_live = Some(index) == listing.live;
        // Of a dropped batch of an earlier release, only the offsets are known.
        let has_lengths = position.lengths.iter().any(|it| *it > 0)
            || matches!(self.evidence, Evidence::Committed([_, ..]));
        Ok(if !is_distinctive && (skips_a_file || ((is_live || !has_lengths) && !self.is_own(entry))) {
            Some(undecided(
                entry,
                "may be the file that was read last, but its events are erased or unreadable, and their lengths prove nothing",
            ))
        } else if follows_previous || is_live {
            None
        } else {
            Some(Doubt::Unproven("the file that was read last could only be told from later ones by its age"))
        })
    }

    fn doubt_about_name(&self, index: usize) -> Option<Doubt> {
        let name = &self.listing.files[index].name;
        let is_learned = name.kinship != Kinship::Rotated && Some(index) != self.listing.live;
        let has_others =
            self.listing.others.iter().any(|other| other.modified_ns > self.position.modified_ns);
        (is_learned && name.is_opaque() && has_others).then_some(Doubt::Unproven(
            "the names of its rotated files are not understood, so name them with --rotated",
        ))
    }

    /// No file has the position's content.
    fn lost(&self) -> Result<Located, Error> {
        let (listing, position) = (self.listing, self.position);
        let first = self.previous()?.map_or(0, |index| index + 1);
        let unread = first.max(listing.after_time(position.modified_ns));
        // Rotation would have removed an older file first. A later one seems older if the position's file got late lines.
        if first == 0 && unread > 0 && matches!(self.evidence, Evidence::Open { is_truncated: false, .. }) {
            let problem = "may be older or newer than the file that was read last, which is gone";
            return Ok((Place::Before(unread), Some(undecided(&listing.files[unread - 1], problem))));
        }
        let Evidence::Open { file, is_truncated: true } = self.evidence else {
            return Ok((Place::Before(unread), Some(Doubt::Gone)));
        };
        // The last lines that were read can have been written between the copy and the truncation.
        for (index, entry) in listing.rotated().iter().enumerate().skip(first).rev() {
            if entry.modified_ns >= file.first_modified_ns && entry.size > 0 {
                let mut copy = entry.open()?;
                let is_shorter =
                    !copy.continues(file).map_err(Error::read(&entry.path))? && copy.offset < file.offset;
                if is_shorter && copy.starts_like(file) {
                    let doubt = Doubt::Unproven("it was written to between its copy and its truncation");
                    return Ok((Place::Before(index + 1), Some(doubt)));
                }
            }
        }
        Ok((Place::Before(unread), Some(Doubt::Truncated)))
    }

    /// The position's file was read to its end.
    fn after(&self, finished: Finished) -> Result<Located, Error> {
        let listing = self.listing;
        // It may have been written to since.
        if let Evidence::Committed(_) = self.evidence
            && let Some(index) =
                listing.files.iter().position(|entry| self.has_content() && self.is_own(entry))
            && let Some(file) = self.open(&listing.files[index])?
        {
            return Ok((Place::Within(index, file.into()), None));
        }
        if let Some(index) = listing.find(finished.last)? {
            return Ok((Place::Before(index + 1), None));
        }
        let own = if self.has_content() { self.within()? } else { None };
        if let Some((place, None)) = own {
            return Ok((place, None));
        }
        let was_empty = finished.last.filter(|last| last.length == 0);
        // Lines may have been added to it during its rotation. If it was a copy that had only begun, compression gives it the time
        // that the log file had then.
        let copied_ns = finished.next.filter(|next| next.length == 0).map(|next| next.modified_ns);
        let is_unread = |entry: &Entry| {
            was_empty.is_some_and(|last| entry.may_be(&last) || Some(entry.modified_ns) == copied_ns)
                || finished.next.is_some_and(|next| entry.is_certainly(&next))
        };
        if let Some(index) = listing.rotated().iter().position(is_unread) {
            return Ok((Place::Before(index), None));
        }
        if let Some(index) = listing.find(finished.next)? {
            return Ok((Place::Before(index), None));
        }
        let (unread, doubt) = self.after_by_time(finished)?;
        Ok(own.filter(|_| doubt.is_some()).unwrap_or((Place::Before(unread), doubt)))
    }

    /// Neither the last file nor the next is among the rotated files.
    fn after_by_time(&self, finished: Finished) -> Result<(usize, Option<Doubt>), Error> {
        let listing = self.listing;
        let last_ns = finished.last.map_or(0, |last| last.modified_ns).max(finished.listed_ns);
        let next_ns =
            finished.next.filter(|next| next.length > 0).map(|next| next.modified_ns.saturating_sub(1));
        let unread = listing.after_time(last_ns.min(next_ns.unwrap_or(u64::MAX)));
        let live = finished.next.zip(listing.live()).filter(|(next, live)| live.has_identity_of(next));
        if let Some((next, live)) = live {
            // Without a rotation since, only the last file can have changed, by late writes and compression.
            let was_empty = finished.last.filter(|last| last.length == 0);
            let is_unchanged = (live.modified_ns, live.size) == (next.modified_ns, next.length);
            if is_unchanged || was_empty.is_some_and(|last| last.created_ns < next.created_ns) {
                let skipped = listing.rotated().len().saturating_sub(was_empty.iter().len());
                return Ok((unread.max(skipped), None));
            }
        }
        let is_new = |entry: &&Entry| {
            entry.modified_ns.min(entry.identity.created_ns.wrapping_sub(1)) > finished.listed_ns
        };
        let oldest = listing.rotated().get(unread);
        let nothing_moved = live.is_some() || (finished.next.is_none() && finished.last.is_none());
        let doubt = match (oldest, listing.likely().find(is_new)) {
            (None, Some(other)) if self.position.finished.is_some() => Some(may_be_rotated(other)),
            (None, _) if nothing_moved || (finished.next.is_none() && listing.live.is_none()) => None,
            (Some(oldest), _) if live.is_some() && !oldest.is_empty()? && listing.is_copy(oldest)? => None,
            (Some(_), _) if finished.last.is_none_or(|last| last.length == 0) && unread > 0 => None,
            (Some(_), Some(other)) if finished.last.is_none() && self.position.finished.is_some() => {
                Some(may_be_rotated(other))
            }
            (Some(_), _) if finished.last.is_none() => Some(Doubt::Unproven(
                "it had no rotated files at the last run, so none shows that rotation has removed nothing",
            )),
            _ => Some(Doubt::Gone),
        };
        Ok((unread, doubt))
    }
}

fn undecided(entry: &Entry, problem: &str) -> Doubt {
    Doubt::Undecided(format!("{} {problem}", entry.path.display()))
}

fn may_be_rotated(entry: &Entry) -> Doubt {
    undecided(entry, "may be a rotated file, or the log of another program")
}
