//! Receipts of single artifacts, made from the receipt of their transaction.
//!
//! A transaction about many artifacts has one receipt, with all their records. Whoever gets one artifact should get a
//! receipt for it alone: the same leaf, checkpoint and signatures, and one operation with its own inclusion path.

use std::path::{Path, PathBuf};

use quorate_base::files::{Draft, Readers};
use quorate_client::files::FileError;
use quorate_client::{Hash, LogIndex, Receipt, VerifiedReceipt};
use quorate_core::answer::{Contents, Meta, RevealedOperation, TransactionProof};
use quorate_core::entry::Operation;

use super::handle::Notary;
use crate::error::Error;

impl Notary {
    /// Fetches the receipt of a transaction and verifies it against the ledger's policy.
    pub async fn receipt(&self, index: LogIndex) -> Result<(Receipt, VerifiedReceipt), Error> {
        let receipt = self.ledger.receipt_for(index).await?;
        let policy = self.ledger.policy().await?;
        let verified =
            receipt.verify(&policy).map_err(|error| Error::Receipt { index, source: Box::new(error) })?;
        Ok((receipt, verified))
    }
}

/// Saves a receipt for each of these keys (hex digits) that the transaction wrote. The files are not synced one by one: the
/// ledger can give a lost one again.
pub(super) fn save_receipts(directory: &Path, receipt: &Receipt, keys: &[String]) -> Result<usize, Error> {
    let mut saved = 0;
    let path = inclusion_path(receipt);
    for revealed in &receipt.extra().operations {
        let operation = Operation::decode(&revealed.operation).map_err(|error| {
            Error::Internal(format!("an operation in the receipt does not decode: {error}"))
        })?;
        let Some(key) = keys.iter().find(|key| key.as_bytes() == operation.key) else {
            continue;
        };
        let file = receipt_file(directory, key);
        let single = with_one_operation(receipt, &path, revealed);
        let write =
            || Draft::new(&file, Readers::Everyone)?.with(single.to_string().as_bytes())?.replace_unsynced();
        write().map_err(FileError::io("write receipt", &file))?;
        saved += 1;
    }
    Ok(saved)
}

/// Where the receipt for a key is saved.
pub fn receipt_file(directory: &Path, key: &str) -> PathBuf {
    directory.join(format!("{key}.tlog-proof"))
}

/// The receipt with only one of its operations.
fn with_one_operation(
    receipt: &Receipt,
    path: &[Hash],
    revealed: &quorate_core::receipt::RevealedOperation,
) -> Receipt {
    let extra = receipt.extra();
    let salt = |bytes: &[u8]| <[u8; 16]>::try_from(bytes).ok();
    let contents = salt(&revealed.salt).map(|salt| Contents {
        salt,
        attributes: revealed.attributes.clone(),
        value: revealed.value.clone(),
    });
    let hashes = revealed.path.iter().filter_map(|hash| Hash::try_from(hash.as_slice()).ok());
    let proof = TransactionProof {
        index: receipt.index(),
        leaf: extra.leaf.clone(),
        path: path.to_vec(),
        operations: vec![RevealedOperation {
            operation: revealed.operation.clone(),
            position: revealed.position,
            path: hashes.collect(),
            contents,
        }],
        meta: salt(&extra.meta_salt).map(|salt| Meta { salt, bytes: extra.meta.clone() }),
    };
    Receipt::of_transaction(receipt.note().clone(), &proof)
}

/// The inclusion path of the leaf: the lines of the file between the index and the empty line.
fn inclusion_path(receipt: &Receipt) -> Vec<Hash> {
    let text = receipt.to_string();
    let lines = text.lines().skip(3).take_while(|line| !line.is_empty());
    lines.filter_map(|line| Hash::from_base64(line).ok()).collect()
}
