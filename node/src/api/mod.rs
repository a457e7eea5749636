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
//! | `server/` | the gRPC server, the bounds and timeouts of its calls, and its replacement on a stopped node |
//! | `auth/` | authentication and authorization, including login with the token of an identity provider |
//! | `limits/` | backpressure and quotas: bounds on the work in flight, its fair division, and what each principal may use |
//! | `admin/` | calls for operators and administrators, and what the audit trail records of them |
//! | `writes/` | calls that commit transactions and create ledgers |
//! | `keys/` | reads of keys: gets, scans and histories, now or at an earlier time |
//! | `log/` | reads of the log, checkpoints and epochs, and the proofs in all responses |
//! | `monitoring/` | the status and metrics of this node, and what the HTTP port serves |
//! | `validation/` | checks of every field of a request |
//! | `interface`, `backend` | the shared handle, and the parts behind it |
//! | `read_view` | the choice of the view from which a read is served |
//! | `errors`, `callers` | refusals, and how each kind of caller reads them |

mod admin;
mod auth;
mod backend;
mod callers;
mod errors;
mod evidence;
#[cfg(feature = "fuzzing")]
pub mod fuzz;
mod interface;
mod keys;
mod limits;
mod log;
mod monitoring;
mod read_view;
mod server;
#[cfg(test)]
mod tests;
mod validation;
mod writes;

pub use auth::needs::is_for_everybody;
pub use backend::{Backend, NodeBackend};
pub use interface::{Api, ApiParts, Attester};
pub use monitoring::metrics::recorder;
use quorate_runtime::metric_table;
pub use server::serve::ServeError;
pub use server::stopped::{Absence, Stopped};
