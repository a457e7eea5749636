//! Serves the page for browsers (`client/web`), and relays its reads to the replicas.
//!
//! Contract: the browser verifies what is relayed, and nothing is written to a ledger, but for a login. A node or a gateway
//! relays without a key, so it shows what is public, and it takes no key from anybody. `quorate console` and `quorate dev` relay
//! with the user's rights, for whoever shows the secret in the address that they print
//! (docs/design/verification.md).
//!
//! | path below `/console/` | answer |
//! |---|---|
//! | `GET` a file | the page |
//! | `GET config.json` | who serves it, and the policy |
//! | `GET relay` | the replicas |
//! | `POST relay/<call>?replica=<endpoint>` | that replica's answer; both bodies are messages of `quorate.v1` |
//! | `POST impact` | what an advisory or a package affects, from the user's copy of the ledger; not on nodes or gateways |
//! | `POST session` | signs in with the key or token in the body, or out without one; not on nodes or gateways |

mod export;
pub(crate) mod guard;
mod host;
mod impact;
mod node;
pub(crate) mod public;
pub(crate) mod server;
mod user;

pub use export::{single_file, status_page};
pub use node::serve_for_node;
pub use server::IS_BUILT;
pub use user::serve_for_user;
