//! The file of a saved verdict: a first line, and one gzip member with the text of the gate policy, a zero byte and the transcript.

use std::io::{self, BufRead as _, BufReader, ErrorKind, Read};

use flate2::Compression;
use flate2::bufread::GzDecoder;
use flate2::read::GzEncoder;
use quorate_client::Bytes;

use super::error::{MAX_BYTES, OfflineError};
use super::policy::WrittenPolicy;

const FIRST_LINE: &[u8] = b"quorate verdict v1\n";

pub(super) fn write(policy: &WrittenPolicy, transcript: &[u8]) -> Result<Vec<u8>, OfflineError> {
    if policy.text.len() + transcript.len() >= MAX_BYTES {
        return Err(OfflineError::TooLarge);
    }
    let body = policy.text.as_bytes().chain(&[0][..]).chain(transcript);
    let mut file = FIRST_LINE.to_vec();
    GzEncoder::new(body, Compression::default()).read_to_end(&mut file).map_err(OfflineError::Unreadable)?;
    Ok(file)
}

/// Returns the transcript, if the file was saved under a policy with the same rules.
pub(super) fn read(file: impl Read, expected: &WrittenPolicy) -> Result<Bytes, OfflineError> {
    let limit = MAX_BYTES as u64 + 1;
    let mut file = BufReader::new(file.take(limit));
    let mut first = Vec::new();
    file.by_ref().take(FIRST_LINE.len() as u64).read_to_end(&mut first).map_err(OfflineError::Unreadable)?;
    if first != FIRST_LINE {
        return Err(malformed("it does not begin with the line `quorate verdict v1`"));
    }
    let mut body = Vec::new();
    GzDecoder::new(&mut file).take(limit).read_to_end(&mut body).map_err(damaged)?;
    if body.len() > MAX_BYTES {
        return Err(malformed(format!("it expands to more than {} MiB", MAX_BYTES >> 20)));
    }
    if !file.fill_buf().map_err(OfflineError::Unreadable)?.is_empty() {
        return Err(malformed("other data follows its end"));
    }
    let end = body.iter().take(WrittenPolicy::MAX_BYTES + 1).position(|byte| *byte == 0);
    let end = end.ok_or_else(|| malformed("it has no gate policy"))?;
    let saved = str::from_utf8(&body[..end]).ok().and_then(|text| WrittenPolicy::parse(text).ok());
    if !saved.is_some_and(|saved| saved.decides_like(expected)) {
        return Err(OfflineError::OtherPolicy);
    }
    Ok(Bytes::from(body).slice(end + 1..))
}

fn malformed(problem: impl Into<String>) -> OfflineError {
    OfflineError::Malformed(problem.into())
}

fn damaged(error: io::Error) -> OfflineError {
    match error.kind() {
        ErrorKind::UnexpectedEof => malformed("it is cut short"),
        ErrorKind::InvalidInput | ErrorKind::InvalidData => malformed(format!("it is damaged ({error})")),
        _ => OfflineError::Unreadable(error),
    }
}
