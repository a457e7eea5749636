//! What a transaction proves on its own.

use std::collections::BTreeSet;

use getter_methods::Getters;

use super::rule::{KeyRule, Rule};
use crate::entry::{Operation, TransactionLeaf, ops_root};

/// A transaction leaf with all its operations, which lead to its `ops_root` and name each key once.
#[derive(Debug, Clone, Getters)]
pub struct Transaction {
    /// The leaf in the log.
    leaf: TransactionLeaf,
    /// The operations, in request order.
    operations: Vec<Operation>,
}

impl Transaction {
    /// Checks the encoded operations against their leaf, and decodes them.
    pub fn open(leaf: TransactionLeaf, encoded: &[impl AsRef<[u8]>]) -> Result<Self, Rule> {
        if usize::try_from(leaf.op_count) != Ok(encoded.len()) {
            return Err(Rule::OpCount { claimed: leaf.op_count, found: encoded.len() });
        }
        if ops_root(encoded) != leaf.ops_root {
            return Err(Rule::OpsRoot);
        }
        let mut operations = Vec::with_capacity(encoded.len());
        for (position, bytes) in encoded.iter().enumerate() {
            operations
                .push(Operation::decode(bytes.as_ref()).map_err(|error| Rule::Operation(position, error))?);
        }
        let mut keys = BTreeSet::new();
        if let Some(repeated) = operations.iter().find(|operation| !keys.insert(operation.key.as_slice())) {
            return Err(Rule::Key(repeated.key.clone(), KeyRule::Repeated));
        }
        Ok(Self { leaf, operations })
    }
}
