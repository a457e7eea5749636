//! Chooses what to read when the current file has ended, or there is none. Nothing here changes the follower, because a plan is
//! discarded if files were renamed while it was made.

use super::listing::Listing;
use super::locate::{Doubt, Place, Search};
use super::log_file::{LogFile, SHORT};
use super::resume::Evidence;
use crate::error::Error;
use crate::position::{Finished, Stamp};

/// Two files whose first bytes agree to this length are one file. Vector and Filebeat use a prefix in the same way.
const FINGERPRINT_BYTES: u64 = 1_024;

pub(super) struct Plan {
    pub(super) action: Action,
    pub(super) doubt: Option<Doubt>,
}

pub(super) enum Action {
    /// Count the files with this scheme of names as rotated, and plan again.
    Learn(String),
    /// The current file is the newest.
    Stay,
    /// Go on in a file that has the content that was read.
    Continue { file: Box<LogFile>, previous: Option<Stamp>, is_original: bool },
    /// Leave the current file for the next that has data, if there is one.
    Leave { finished: Box<Finished>, next: Option<Box<LogFile>>, is_newest: bool },
}

/// Files that were rotated before the first run are not read. A series is read from its first file.
pub(super) fn begin(listing: &Listing, first_of_series: Option<usize>) -> Result<Plan, Error> {
    let unread = match first_of_series {
        Some(first) => first,
        None => listing.before(listing.rotated().len())?.map_or(0, |index| index + 1),
    };
    Ok(Plan { doubt: None, ..leave(listing, unread)? })
}

/// `is_original` says that the current file was once the log file itself, and so is not a copy of a later one.
pub(super) fn resume(search: &Search<'_>, is_original: bool) -> Result<Plan, Error> {
    let listing = search.listing;
    let (place, doubt) = search.locate()?;
    let current = match search.evidence {
        Evidence::Open { file, is_truncated: false } => Some(file),
        _ => None,
    };
    let unread = match place {
        Place::Unlisted(scheme) => return Ok(Plan { action: Action::Learn(scheme), doubt: None }),
        Place::Before(index) => index,
        Place::Within(index, file) => {
            let is_live = Some(index) == listing.live;
            let is_same = current.is_some_and(|current| current.identity == file.identity);
            let has_more = file.short_length().map_err(Error::read(&file.path))? != file.offset % SHORT;
            // A removed original stays open in preference to its copy, because the program may still write to it.
            if current.is_none() || (!is_same && (is_live || has_more)) {
                let is_original = is_live || file.identity.inode == search.position.inode;
                let action = Action::Continue { file, previous: listing.stamp_before(index)?, is_original };
                return Ok(Plan { action, doubt });
            } else if is_live {
                return Ok(Plan { action: Action::Stay, doubt: None });
            }
            index + 1
        }
    };
    let plan = leave(listing, unread)?;
    if current.is_some_and(|current| !is_original && current.offset >= FINGERPRINT_BYTES)
        && let Action::Leave { next: Some(next), .. } = &plan.action
        && let Some(entry) = listing.files.iter().find(|entry| entry.identity == next.identity)
        && let Some(file) = search.evidence.open(entry, search.position)?
    {
        let previous = listing.stamp_before(unread)?;
        let doubt = Some(Doubt::Unproven(
            "a file begins with all lines of the one before it, and is taken to continue it",
        ));
        return Ok(Plan {
            action: Action::Continue { file: file.into(), previous, is_original: false },
            doubt,
        });
    }
    Ok(Plan { doubt: plan.doubt.or(doubt), ..plan })
}

fn leave(listing: &Listing, unread: usize) -> Result<Plan, Error> {
    // It is opened before copies are compared with it, so that a later truncation is noticed when it is read.
    let live = listing.live().map(|live| live.open()).transpose()?;
    let mut last = match listing.files[..unread].last() {
        Some(entry) if entry.is_empty()? => Some(entry.stamp()?),
        _ => listing.stamp_before(unread)?,
    };
    let (mut next, mut doubt) = (listing.live, None);
    let mut listed_ns = listing.likely().map(|entry| entry.modified_ns).max().unwrap_or_default();
    for (index, entry) in listing.rotated().iter().enumerate().skip(unread) {
        if entry.follows_hole {
            let path = entry.path.display();
            doubt = Some(Doubt::Undecided(format!("the rotated file before {path} is missing")));
        }
        match (listing.is_copy(entry)?, entry.is_empty()?) {
            (true, false) => {}
            // The copy may only have begun.
            (true, true) => listed_ns = listed_ns.max(entry.modified_ns),
            (false, true) => last = Some(entry.stamp()?),
            (false, false) => {
                next = Some(index);
                break;
            }
        }
    }
    let finished =
        Finished { last, next: next.map(|index| listing.files[index].stamp()).transpose()?, listed_ns };
    let file = if next == listing.live {
        live
    } else {
        next.map(|index| listing.files[index].open()).transpose()?
    };
    let file = file.filter(|file| !file.head.is_empty()).map(Box::new);
    Ok(Plan {
        action: Action::Leave { finished: finished.into(), next: file, is_newest: next == listing.live },
        doubt,
    })
}
