//! The status file: the receipts of the changes of nodes, if any, followed by the receipt of the status.

use std::fmt;

use quorate_core::receipt::Receipt;
use quorate_core::text;

use crate::refusal::Refusal;

/// The longest status file that is read: the largest value of a default cluster in base64, and the changes of nodes.
pub const MAX_STATUS_BYTES: usize = 8 << 20;
/// Bounds the signatures that a hostile file has checked.
const MAX_CHANGES: usize = 200;
const HEADER: &str = "c2sp.org/tlog-proof@v1\n";

/// A status file whose form is right. Nothing in it is verified. Prints as the file.
#[derive(Debug)]
pub struct StatusFile {
    /// The changes of nodes, oldest first.
    pub changes: Vec<Receipt>,
    /// The status.
    pub status: Receipt,
}

impl StatusFile {
    /// Splits a file into its receipts.
    pub fn parse(file: &[u8]) -> Result<Self, Refusal> {
        if file.len() > MAX_STATUS_BYTES {
            return Err(malformed(format!("it is longer than {MAX_STATUS_BYTES} bytes")));
        }
        let text = text::read(file).map_err(|_| malformed("it is not text"))?;
        let receipts =
            text.strip_prefix(HEADER).ok_or_else(|| malformed("it does not begin with a receipt"))?;
        if receipts.matches(HEADER).count() > MAX_CHANGES {
            return Err(malformed(format!("it has more than {MAX_CHANGES} changes of nodes")));
        }
        let parse = |rest: &str| Receipt::parse(&format!("{HEADER}{rest}")).map_err(malformed);
        let mut changes = receipts.split(HEADER).map(parse).collect::<Result<Vec<_>, _>>()?;
        let status = changes.pop().ok_or_else(|| malformed("it has no receipt"))?;
        Ok(Self { changes, status })
    }
}

impl fmt::Display for StatusFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.changes.iter().chain([&self.status]).try_for_each(|receipt| write!(f, "{receipt}"))
    }
}

fn malformed(problem: impl fmt::Display) -> Refusal {
    Refusal::Malformed(problem.to_string())
}
