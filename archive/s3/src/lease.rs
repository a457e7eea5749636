//! The lock of an archive in a bucket: a lease that its holder renews.
//!
//! Contract: a holder may be paused between any two instructions, and its requests may arrive arbitrarily late, without harm to
//! what a later holder has written. Checking the lease before a request cannot ensure that, so each kind of change is fenced:
//!
//! | Change | If it arrives after a takeover |
//! |---|---|
//! | A new object | It replaces nothing (`If-None-Match`). The next run removes it if the manifest does not name it |
//! | A segment without its erased values | `If-Match` fails, because the successor has made the same change first |
//! | The manifest | The same: the holder stores it in the lock first, and the successor writes it from there |
//! | A removal | The store refuses it: it is signed with an expiry time, which is in the lock and which the successor awaits |
//!
//! # Whether a lock that is in the store may be taken over
//!
//! Contract: when [`wait_until_free`] returns, no request of the former holder can harm the archive any more,
//! unless that holder is an earlier release. Only the store's clock and durations are used.

use std::{
    io,
    sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc},
    thread,
    time::Duration,
};

use object_store::{Error, PutMode, UpdateVersion, signer::Method};
use quorate_archive::{ArchiveError, MANIFEST};
use quorate_base::time::clock;

use crate::{
    holder::{Holder, Publication, Terms},
    objects::{Found, Objects, Removal, whole},
    signed::Request,
    upkeep::Upkeep,
};

/// How many times a lease is renewed within its duration.
const RENEWALS: u32 = 8;

/// How many times a removal is tried.
const ATTEMPTS: u32 = 6;

pub(crate) struct Lease {
    objects: Objects,
    name: String,
    holder: Holder,
    pub(crate) upkeep: Upkeep,
    /// Locked during a renewal, a removal and the write of the manifest, so that a release waits for them.
    state: Mutex<State>,
}

struct State {
    terms: Terms,
    phase: Phase,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Waiting,
    Held,
    Ended,
}

impl Lease {
    /// A lease that is not held yet.
    pub(crate) fn new(objects: &Objects, name: &str, seconds: u64) -> Result<Self, ArchiveError> {
        let token = getrandom::u64().map_err(|error| io::Error::other(error.to_string()));
        let token = token.map_err(ArchiveError::io("lock", objects.path(name)))?;
        let terms = Terms { token, seconds, renewal: 0, follows: None, removes_until: None, publishes: None };
        let state = Mutex::new(State { terms, phase: Phase::Waiting });
        Ok(Self {
            objects: objects.clone(),
            name: name.to_owned(),
            holder: Holder::this(),
            upkeep: Upkeep::new(objects, name)?,
            state,
        })
    }

    /// Takes the lock, and renews it until the returned sender is dropped.
    pub(crate) fn take(self: &Arc<Self>, notice: &dyn Fn(&str)) -> Result<mpsc::Sender<()>, ArchiveError> {
        let mode = wait_until_free(&self.objects, &self.name, &self.holder, notice)?;
        let mut state = self.state();
        if state.phase == Phase::Ended {
            return Err(self.lost());
        }
        state.phase = Phase::Held;
        let bytes = self.encode(&state.terms)?;
        if !self.upkeep.put(&self.name, &bytes, mode)? {
            return Err(ArchiveError::Busy { path: self.objects.path(""), hint: String::new() });
        }
        if let Some(why) = self.unsupported_condition(&bytes)? {
            // A release needs conditional writes.
            self.read(&mut state).and_then(|_| self.objects.delete(&self.name)).ok();
            return Err(ArchiveError::io("use this store", self.objects.path(""))(io::Error::other(why)));
        }
        let (lease, interval) = (Arc::clone(self), Duration::from_secs(state.terms.seconds) / RENEWALS);
        let (stop, stopped) = mpsc::channel();
        let renewer = thread::Builder::new().name("lease".to_owned()).spawn(move || {
            while stopped.recv_timeout(interval) == Err(mpsc::RecvTimeoutError::Timeout) {
                // If the lease is lost, the next change reports it.
                lease.renew(&mut lease.state()).ok();
            }
        });
        renewer.map(|_| stop).map_err(ArchiveError::io("lock", self.objects.path(&self.name)))
    }

    /// Finds a store that ignores the conditions of writes. It is tried with the lock itself, whose bytes stay the same
    /// whatever the store does.
    fn unsupported_condition(&self, held: &[u8]) -> Result<Option<String>, ArchiveError> {
        let stale = UpdateVersion { e_tag: Some(format!("\"{}\"", "0".repeat(32))), version: None };
        for (header, mode) in [("If-None-Match", PutMode::Create), ("If-Match", PutMode::Update(stale))] {
            return Ok(Some(match self.objects.send(&self.name, held, mode)? {
                Err(Error::AlreadyExists { .. } | Error::Precondition { .. }) => continue,
                Ok(()) => format!("it ignores {header} on writes, so two backups could replace each other"),
                Err(error) => format!("it does not know {header} on writes: {}", whole(&error)),
            }));
        }
        Ok(None)
    }

    /// Fails unless nobody else has held the lock since it was taken.
    pub(crate) fn confirm(&self) -> Result<(), ArchiveError> {
        self.read(&mut self.state()).map(drop)
    }

    /// Writes the manifest, and says whether it still had the version `present`.
    pub(crate) fn publish(
        &self,
        manifest: &[u8],
        present: Option<UpdateVersion>,
    ) -> Result<bool, ArchiveError> {
        let text = str::from_utf8(manifest)
            .map_err(|error| ArchiveError::file(self.objects.path(MANIFEST), error))?;
        let replaces = present.as_ref().and_then(|version| version.e_tag.clone());
        let mut state = self.state();
        state.terms.publishes = Some(Publication { replaces, manifest: text.to_owned() });
        let mode = present.map_or(PutMode::Create, PutMode::Update);
        let written = self.announce(&mut state).and_then(|()| self.upkeep.put(MANIFEST, manifest, mode));
        match written {
            Ok(_) => state.terms.publishes = None,
            // The request may still arrive, so the next holder has to find the announcement.
            Err(_) => state.phase = Phase::Ended,
        }
        written
    }

    pub(crate) fn remove(&self, name: &str) -> Result<(), ArchiveError> {
        self.remove_fenced(&mut self.state(), name)
    }

    /// Removes the lock if it is still ours. Every later change fails. If the store cannot be reached, the lease lapses.
    pub(crate) fn release(&self) {
        let mut state = self.state();
        self.remove_fenced(&mut state, &self.name).ok();
        state.phase = Phase::Ended;
    }

    fn remove_fenced(&self, state: &mut State, name: &str) -> Result<(), ArchiveError> {
        let (mut refusals, mut attempt) = (0, 0);
        loop {
            // The signature is dated by this machine's clock, and checked by that of the store.
            let behind = self.read(state)?.written.saturating_sub(clock::now().as_secs());
            let valid_for = state.terms.seconds / 2 + behind;
            let request = self.objects.sign_removal(name, Duration::from_secs(valid_for))?;
            let unanswered = state.terms.removes_until;
            state.terms.removes_until = unanswered.max(Some(clock::now().as_secs() + valid_for));
            self.announce(state)?;
            attempt += 1;
            match self.objects.send_removal(name, request)? {
                Removal::Done => {
                    state.terms.removes_until = unanswered;
                    return Ok(());
                }
                Removal::Refused if refusals == 0 => refusals += 1,
                // Twice under a valid lease, so it has not expired: the bucket's policy forbids presigned requests.
                Removal::Refused => return self.read(state).and_then(|_| self.objects.delete(name)),
                Removal::Failed(error) if attempt >= ATTEMPTS => return Err(error),
                Removal::Failed(_) => thread::sleep(Duration::from_millis(125 << attempt)),
            }
        }
    }

    /// Stores the terms in the lock, and makes sure that they arrived in time.
    fn announce(&self, state: &mut State) -> Result<(), ArchiveError> {
        self.renew(state)?;
        self.read(state).map(drop)
    }

    fn renew(&self, state: &mut State) -> Result<(), ArchiveError> {
        let lock = self.read(state)?;
        state.terms.renewal += 1;
        state.terms.follows = Some(lock.written);
        let written =
            self.upkeep.put(&self.name, &self.encode(&state.terms)?, PutMode::Update(lock.version))?;
        if written { Ok(()) } else { Err(self.lost()) }
    }

    /// The lock object, if it is ours.
    fn read(&self, state: &mut State) -> Result<Found, ArchiveError> {
        if state.phase == Phase::Held {
            let is_ours = |lock: &Found| {
                Terms::parse(&lock.bytes)
                    .is_some_and(|terms| terms.token == state.terms.token && terms.is_timely(lock.written))
            };
            if let Some(lock) = self.objects.find(&self.name)?.filter(is_ours) {
                return Ok(lock);
            }
        }
        state.phase = Phase::Ended;
        Err(self.lost())
    }

    fn lost(&self) -> ArchiveError {
        let why = "this run has lost its lock, for example because it was paused or could not reach the store; the backup is \
                   intact, and the next run continues it";
        ArchiveError::io("continue", self.objects.path(""))(io::Error::other(why))
    }

    fn encode(&self, terms: &Terms) -> Result<Vec<u8>, ArchiveError> {
        terms.encode(&self.holder).map_err(|error| ArchiveError::file(self.objects.path(&self.name), error))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Earlier releases do not renew their locks, but write an object for every 16 MiB. Such a run counts as dead after this
/// many seconds without a write.
const SILENCE: u64 = 3600;

/// The longest wait, in seconds. Stores refuse requests that are dated more than 15 minutes ahead, so no valid lock lasts longer.
const LONGEST_WAIT: u64 = 1200;

/// Returns the condition under which the lock may be written. `notice` is told before a wait.
fn wait_until_free(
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
