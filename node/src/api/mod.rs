//! The interface of a node: the gRPC services of `quorate.v1`, and what the HTTP port shows.
//!
//! Contract: [`Api::new`] takes the running parts ([`ApiParts`]), [`Api::serve`] answers clients over the connections
//! of [`crate::tls`], and [`Api`] is the [`HttpSource`](crate::http::HttpSource) of [`crate::http`]. Every
//! answer is made from one view of the store at one size, and its proof covers everything that it claims, in
//! the form that `quorate_core::answer` verifies. Writes reach the log only through the sequencer.
//!
//! Every field is checked before any work is done (`validation`); every refusal has a reason from one table
//! (`errors`) and names its field. Calls, streams, pages and messages are bounded; anything over a bound is
//! refused at once. A node with a fault answers only `Status` and health checks; a store fault found here
//! stops the node. A node whose files are damaged at the start runs nothing behind the interface, and serves
//! [`Stopped`] instead of [`Api`].
//!
//! | part | what |
//! |---|---|
//! | `ledger_service`, `serve` | the calls, their bounds and timeouts; the server |
//! | `access`, `unnamed_callers` | who may make which call, and who is not known |
//! | `intake`, `shares`, `paced` | what is on its way is bounded, and shared fairly |
//! | `quotas`, `accounts`, `rate` | how much each principal may use, and how fast |
//! | `admin_service`, `access_service` | the calls for operators and administrators |
//! | `login`, `announcements` | tokens of identity providers |
//! | `actions` | what the audit trail keeps of administrative actions |
//! | `callers` | errors as each kind of caller reads them |
//! | `stopped` | the interface of a node that does not take part |
//! | `interface`, `backend` | the shared handle, and the parts behind it |
//! | `validation`, `errors`, `page_token` | validation, refusals, page tokens |
//! | `commit`, `same_request`, `commit_stream`, `ledgers` | writes |
//! | `read`, `item`, `scan`, `history`, `times` | keys |
//! | `transactions`, `subscribe`, `log`, `checkpoint`, `epochs`, `proofs`, `recent_proofs` | the log, and proofs |
//! | `status`, `resources`, `metrics`, `call_metrics`, `metric_table`, `http_source` | the state of this node |

mod access;
mod access_service;
mod accounts;
mod actions;
mod admin_service;
mod announcements;
mod backend;
mod call_metrics;
mod callers;
mod checkpoint;
mod commit;
mod commit_stream;
mod epochs;
mod errors;
#[cfg(feature = "fuzzing")]
pub mod fuzz;
mod history;
mod http_source;
mod intake;
mod interface;
mod item;
mod ledger_service;
mod ledgers;
mod log;
mod login;
mod metric_table;
mod metrics;
mod paced;
mod page_token;
mod proofs;
mod quotas;
mod rate;
mod read;
mod recent_proofs;
mod resources;
mod same_request;
mod scan;
mod serve;
mod shares;
mod status;
mod stopped;
mod subscribe;
#[cfg(test)]
mod tests;
mod times;
mod transactions;
mod unnamed_callers;
mod validation;

pub use access::is_for_everybody;
pub use backend::{Backend, NodeBackend};
pub use interface::{Api, ApiParts};
pub use metric_table::metric_list;
pub use metrics::recorder;
pub use serve::ServeError;
pub use stopped::{Absence, Stopped};
