//! Connects a file to the writer, and starts again from the stored position whenever that is in doubt.

use std::os::unix::ffi::OsStrExt as _;
use std::time::Duration;

use quorate_client::{Error as ClientError, Ledger};
use quorate_keys::Key;
use quorate_trail::Route;
use tokio::time::{Instant, sleep};

use super::follower::{Follower, Step};
use super::rotation::Rotation;
use super::stored::{self, Stored};
use crate::error::Error;
use crate::options::{FileOptions, Options};
use crate::position;
use crate::sink::{self, Sink};
use crate::writer::{Summary, write_along};

/// A request of a killed process can still be committed after its successor has read the position.
const CONFLICTS: usize = 4;
const POLL: Duration = Duration::from_millis(100);
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// A rotation that takes longer than this was probably interrupted.
const USUAL_ROTATION: Duration = Duration::from_secs(2);

/// Appends the lines of a file that earlier calls have not appended, including those in files that it was rotated to. The events go
/// to the trail that starts with `ledger`.
///
/// # Errors
/// [`Error`]. The next call continues after the last batch that was committed.
pub async fn append_file(
    ledger: &Ledger,
    file: &FileOptions,
    options: &Options,
    summary: &mut Summary,
) -> Result<(), Error> {
    let rotation = Rotation::new(&file.path, file.rotated.as_deref())?;
    let source = file.source.as_ref().map_or(rotation.path().as_os_str().as_bytes(), String::as_bytes);
    let key = position::key(&options.stream, source);
    let route = Route::new(ledger);
    let mut stored = load(&route, &key, file, options, false).await?;
    if stored.cursor.revision == 0 && stored.saved.is_none() && !file.from_start {
        stored::warn_of_other_ledgers(&stored.ledger, &key, options).await;
    }
    let (mut file, mut conflicts) = (file.clone(), 0);
    loop {
        let Stored { ledger, cursor, saved } = stored;
        let (before, events) = (saved.as_ref().map(|saved| saved.position), summary.events);
        let saved = saved.filter(|_| !file.from_start);
        let follower = Follower::new(rotation.clone(), file.clone(), options.split_long_lines, saved);
        let for_reader = options.clone();
        let chunks = sink::spawn(options.split_long_lines, move |sink| read(follower, sink, &for_reader));
        match write_along(route.clone(), &ledger, chunks, Some(cursor), options, summary).await {
            Err(Error::Rotated) => {}
            Err(Error::Conflict) if conflicts + 1 < CONFLICTS => {
                conflicts += 1;
                // A position that changed meanwhile and matches no file here belongs to another machine.
                file.allow_gap = false;
            }
            result => return result,
        }
        stored = load(&route, &key, &file, options, true).await?;
        file.from_start &=
            summary.events == events && stored.saved.as_ref().map(|saved| saved.position) == before;
    }
}

fn read(mut follower: Follower, sink: &Sink, options: &Options) -> Result<(), Error> {
    let started = Instant::now();
    while !options.is_stopped() && !sink.is_closed() {
        let step = follower.step(started.elapsed());
        follower.output.warnings.drain(..).for_each(|warning| (options.warn)(&warning));
        follower.output.chunks.drain(..).for_each(|chunk| sink.send(chunk));
        match step? {
            Step::Now => {}
            Step::Later => std::thread::sleep(POLL),
            Step::Never => break,
        }
    }
    Ok(())
}

/// Waits for a rotation to be completed. Once appending has begun, it also waits for the end of an outage.
async fn load(
    route: &Route,
    key: &Key,
    file: &FileOptions,
    options: &Options,
    has_begun: bool,
) -> Result<Stored, Error> {
    let (started, mut has_warned) = (Instant::now(), false);
    loop {
        let error =
            match Box::pin(stored::load(route, key, file.from_start)).await {
                Err(error @ Error::RotationIncomplete(_)) => error,
                Err(
                    error @ Error::Client(ClientError::Unavailable { .. } | ClientError::NotAgreed { .. }),
                ) if has_begun => error,
                result => return result,
            };
        if started.elapsed() >= options.retry_for || options.is_stopped() {
            return Err(error);
        }
        if started.elapsed() >= USUAL_ROTATION && !std::mem::replace(&mut has_warned, true) {
            (options.warn)(&format!("{error}; retrying"));
        }
        sleep(RETRY_PAUSE).await;
    }
}
