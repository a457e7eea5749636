//! What clients do while nodes fail.
//!
//! ```text
//! asking        one call of the client library, and its answer as the history has it
//! clients       the calls that each client makes, by chance from a seed
//! neighbours    writes to many other ledgers
//! promises      erased and expired values, revoked keys and repeated requests
//! strangers     those who have no key, and try to read
//! subscribers   those who follow the log
//! ```
//!
//! | keys | what is done with them |
//! |---|---|
//! | `register/N` | read, written, and written if nobody else has written since |
//! | `append/N` | written; the newest writes are listed |
//! | `account/N` | money is moved between two of them; all are read together |
//! | `toggle/N` | written and deleted; listed together, page by page |
//! | `absent/N` | read, and never written |

pub mod asking;
pub mod clients;
pub mod neighbours;
pub mod promises;
pub mod strangers;
pub mod subscribers;

/// How many keys of each kind there are, but for accounts. Many clients have more registers.
pub const KEYS: u64 = 8;
/// Accounts, each with this much money at first.
pub const ACCOUNTS: u64 = 6;
pub const MONEY: u64 = 100;
