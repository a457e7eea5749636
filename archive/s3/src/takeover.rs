//! Decides whether a lock that is in the store may be taken over.
//!
//! Contract: when [`wait_until_free`] returns, no request of the former holder can harm the archive any more (see
//! [`lease`](crate::lease)), unless that holder is an earlier release. Only the store's clock and durations are used.

use std::{thread, time::Duration};

use object_store::{PutMode, signer::Method};
use quorate_archive::{ArchiveError, MANIFEST};

use crate::{
    holder::Holder,
    objects::{Found, Objects},
    record::{Publication, Terms},
    signed::Request,
};

/// Earlier releases do not renew their locks, but write an object for every 16 MiB. Such a run counts as dead after this
/// many seconds without a write.
const SILENCE: u64 = 3600;

/// The longest wait, in seconds. Stores refuse requests that are dated more than 15 minutes ahead, so no valid lock lasts longer.
const LONGEST_WAIT: u64 = 1200;

/// Returns the condition under which the lock may be written. `notice` is told before a wait.
pub(crate) fn wait_until_free(
    objects: &Objects,
    name: &str,
    here: &Holder,
    notice: &dyn Fn(&str),
) -> Result<PutMode, ArchiveError> {
    // Read first: a store that ignores conditions would replace the lock of another process.
    let Some(lock) = objects.find(name)? else { return Ok(PutMode::Create) };
    let holder = Holder::parse(&String::from_utf8_lossy(&lock.bytes));
    let has_ended = holder.as_ref().is_some_and(|holder| holder.ended_on(here));
    let who = holder.map_or_else(|| "an unknown process".to_owned(), |holder| holder.to_string());
    let busy =
        |more: &str| ArchiveError::Busy { path: objects.path(""), hint: format!(" (it is {who}){more}") };
    let by_hand = format!("if it was killed, you can remove the object {}", objects.path(name).display());
    let now = Request::of(Method::HEAD, name).send(objects)?.time().unwrap_or_default().max(lock.written);
    let Some(terms) = Terms::parse(&lock.bytes) else {
        let silent = now.saturating_sub(objects.last_write("")?);
        if has_ended || silent >= SILENCE {
            return Ok(PutMode::Update(lock.version));
        }
        let minutes = (SILENCE - silent).div_ceil(60);
        return Err(busy(&format!(
            "; it is an earlier release, whose lock expires in {minutes} min unless it writes again; {by_hand}"
        )));
    };
    let wait = seconds_left(&lock, &terms, has_ended, now);
    if wait > LONGEST_WAIT {
        return Err(busy(&format!("; {by_hand}")));
    }
    if wait > 0 {
        notice(&format!(
            "the backup is locked by {who}; waiting up to {wait} s to see whether it still runs"
        ));
    }
    for _ in 0..wait {
        thread::sleep(Duration::from_secs(1));
        match objects.find(name)? {
            None => return Ok(PutMode::Create),
            Some(again) if again.bytes == lock.bytes => {}
            Some(_) => return Err(busy("")),
        }
    }
    if let Some(publication) = terms.publishes.as_ref().filter(|_| terms.is_timely(lock.written)) {
        publish(objects, publication)?;
    }
    Ok(PutMode::Update(lock.version))
}

/// How long until both the lease and the holder's last removal have expired.
fn seconds_left(lock: &Found, terms: &Terms, has_ended: bool, now: u64) -> u64 {
    let lease = (!has_ended).then(|| lock.written.saturating_add(terms.seconds));
    lease.max(terms.removes_until).map_or(0, |end| end.saturating_add(1).saturating_sub(now))
}

/// Makes the write that the former holder announced, unless it was made. Its own request then fails whenever it arrives.
fn publish(objects: &Objects, publication: &Publication) -> Result<(), ArchiveError> {
    let present = objects.find(MANIFEST)?.map(|found| found.version);
    if present.as_ref().and_then(|version| version.e_tag.as_ref()) == publication.replaces.as_ref() {
        objects.put(
            MANIFEST,
            publication.manifest.as_bytes(),
            present.map_or(PutMode::Create, PutMode::Update),
        )?;
    }
    Ok(())
}
