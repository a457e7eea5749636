//! Connects a pipe to the writer.

use std::io::{ErrorKind, Read};
use std::path::Path;

use quorate_client::Ledger;
use quorate_keys::registry::EVENT;
use quorate_trail::Route;

use crate::error::Error;
use crate::options::Options;
use crate::position;
use crate::sink::{self, READ_BYTES, Sink};
use crate::writer::{Summary, write_along};

/// Appends each line of `input` to the trail that starts with `ledger`, until the input ends. Nothing is read unless the cluster
/// accepts writes.
///
/// # Errors
/// [`Error`]. The trail then holds a prefix of the input, which includes at least the events in `summary`.
pub async fn append_pipe(
    ledger: &Ledger,
    input: impl Read + Send + 'static,
    options: &Options,
    summary: &mut Summary,
) -> Result<(), Error> {
    let route = Route::new(ledger);
    let current = writable_ledger(&route, options).await?;
    let for_reader = options.clone();
    let chunks = sink::spawn(options.split_long_lines, move |sink| read_pipe(input, sink, &for_reader));
    write_along(route, &current, chunks, None, options, summary).await
}

async fn writable_ledger(route: &Route, options: &Options) -> Result<Ledger, Error> {
    let key = EVENT.key(format!("{}/", options.stream.name()));
    let mut ledger = route.current().await?;
    loop {
        ledger = match position::probe(&ledger, &key).await {
            Ok(_) => return Ok(ledger),
            Err(Error::Client(refusal)) => route.after_refusal(&ledger, &refusal).await?.ok_or(refusal)?,
            Err(error) => return Err(error),
        };
    }
}

fn read_pipe(mut input: impl Read, sink: &mut Sink, options: &Options) -> Result<(), Error> {
    let (name, mut buffer) = (Path::new("stdin"), vec![0; READ_BYTES]);
    // After a stop, one read takes what the pipe holds, and a second finds its end if the producer has stopped too.
    let mut last_reads = 2;
    while last_reads > 0 && !sink.is_closed() {
        last_reads -= usize::from(options.is_stopped());
        match input.read(&mut buffer) {
            Ok(0) => return sink.push(&[], name),
            Ok(length) => sink.push(&buffer[..length], name)?,
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(Error::read(name)(error)),
        }
    }
    Ok(())
}
