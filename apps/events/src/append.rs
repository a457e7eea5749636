//! Connects a pipe or a file to the writer.

use std::io::{ErrorKind, Read};
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use quorate_client::Ledger;
use quorate_keys::registry::EVENT;

use crate::error::Error;
use crate::file::{Follower, Rotation};
use crate::options::{FileOptions, Options};
use crate::position;
use crate::sink::{self, READ_BYTES, Sink};
use crate::writer::{Summary, write};

/// A request of a killed process can still be committed after its successor has read the position.
const CONFLICTS: usize = 4;

/// Appends each line of `input` until it ends. Nothing is read unless the cluster accepts writes.
///
/// # Errors
/// [`Error`]. The ledger then holds a prefix of the input, which includes at least the events in `summary`.
pub async fn append_pipe(
    ledger: &Ledger,
    input: impl Read + Send + 'static,
    options: &Options,
    summary: &mut Summary,
) -> Result<(), Error> {
    position::probe(ledger, &EVENT.key(format!("{}/", options.stream.name()))).await?;
    let for_reader = options.clone();
    let chunks = sink::spawn(options.split_long_lines, move |sink| read_pipe(input, sink, &for_reader));
    write(ledger, chunks, None, options, summary).await
}

fn read_pipe(mut input: impl Read, sink: &mut Sink, options: &Options) -> Result<(), Error> {
    let (name, mut buffer) = (Path::new("stdin"), vec![0; READ_BYTES]);
    // After a stop, one read takes what the pipe holds, and a second finds its end if the producer has stopped too.
    let mut last_reads = 2;
    while last_reads > 0 && !sink.is_closed() {
        last_reads -= usize::from(options.is_stopped());
        match input.read(&mut buffer) {
            Ok(0) => return sink.push(&[], name, None),
            Ok(length) => sink.push(&buffer[..length], name, None)?,
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(Error::read(name)(error)),
        }
    }
    Ok(())
}

/// Appends the lines of a file that earlier calls have not appended, including those in files that it was rotated to.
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
    for attempt in 0..CONFLICTS {
        let (cursor, saved) = position::load(ledger, key.clone()).await?;
        // A position that changed meanwhile and matches no file here belongs to another machine.
        let allow_gap = file.allow_gap && attempt == 0;
        let follower = Follower::new(rotation.clone(), file.follow, options.clone());
        let chunks = sink::spawn(options.split_long_lines, move |sink| follower.run(saved, allow_gap, sink));
        match write(ledger, chunks, Some(cursor), options, summary).await {
            Err(Error::Conflict) => {}
            result => return result,
        }
    }
    Err(Error::Conflict)
}
