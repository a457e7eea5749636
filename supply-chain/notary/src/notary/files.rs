//! Writes and reads the parts of a [`StoredFile`].

use futures::{StreamExt as _, TryStreamExt as _};
use quorate_client::{Error, Ledger, PutOptions, ReadOptions, Transaction};
use quorate_core::hash::sha256;
use quorate_verdict::StoredFile;

use super::handle::IN_FLIGHT;

/// Writes the parts of a file that are not there yet.
#[expect(clippy::disallowed_methods, reason = "users of this library choose their own prefix")]
pub async fn store_file(
    ledger: &Ledger,
    options: ReadOptions,
    prefix: &'static str,
    bytes: &[u8],
) -> Result<StoredFile, Error> {
    if bytes.len() > StoredFile::MAX_CHECKED_SIZE {
        let message = format!("a file may have at most {} MiB", StoredFile::MAX_CHECKED_SIZE >> 20);
        return Err(Error::InvalidArgument { field: prefix.to_owned(), message });
    }
    let file = StoredFile { prefix, sha256: sha256(&[bytes]).to_string(), size: bytes.len() };
    for (key, part) in file.keys().zip(bytes.chunks(StoredFile::PART_SIZE)) {
        let there = ledger.get(&key, options).await?.value;
        if there.is_none_or(|there| there.value != part || there.expires_at.is_some()) {
            // An amendment, so that a builder can repair a part, or store it at the same time as another build.
            let options = PutOptions::new().amendment();
            ledger.commit(Transaction::new().put_with(key, part.to_vec(), options)).await?;
        }
    }
    Ok(file)
}

/// Reads a file. Returns `None` if a part is missing or has been changed.
pub async fn fetch_file(
    file: &StoredFile,
    ledger: &Ledger,
    options: ReadOptions,
) -> Result<Option<Vec<u8>>, Error> {
    let mut bytes = Vec::with_capacity(file.size.min(StoredFile::MAX_CHECKED_SIZE));
    let reads: Vec<_> = file.keys().map(|key| ledger.get(key, options)).collect();
    let mut reads = futures::stream::iter(reads).buffered(IN_FLIGHT);
    while let Some(read) = reads.try_next().await? {
        match read.value {
            Some(part) if part.value.len() <= StoredFile::PART_SIZE => bytes.extend_from_slice(&part.value),
            _ => break,
        }
    }
    Ok((sha256(&[&bytes]).to_string() == file.sha256).then_some(bytes))
}
