//! Builds the responses to Get, GetMany, Scan and History from a [`Storage`].
//!
//! A node, the client's reader of archives and the in-memory cluster of the tests all respond through this module. Each supplies
//! its storage, and adds what is its own: validation, the time by which values expire, page tokens and the checkpoint.
//!
//! Nothing here is verified. The client verifies every response, wherever it was built.

mod history;
mod reader;
mod scan;
mod storage;

pub use history::{HistoryPage, HistoryQuery};
pub use reader::{Prover, Reader};
pub use scan::{MAX_PAGE, ScanPage, page_limit, rest_of};
pub use storage::{AsOf, Held, Newest, ReadProblem, Storage};
