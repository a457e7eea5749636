//! Which replica a request goes to, when it is tried again or elsewhere, and how many writes are in flight.
//!
//! Everything that replicas say about each other is unverified here. It decides where a request goes, never whether an
//! answer is trusted.
//!
//! | Question | Answer |
//! |---|---|
//! | What happens to a call that fails, or is not answered? | `retry`; `progress` chooses the next replica |
//! | How long is one replica waited for alone? | `patience` |
//! | Which replicas are there, and where does a call begin? | `replicas`; `learnt` tells the next process |
//! | Who leads, and where is it? | `discovery` |
//! | Why is a write held back? | `write_limit` |

mod discovery;
mod learnt;
mod patience;
mod progress;
mod replicas;
mod retry;
mod write_limit;

pub(crate) use replicas::{BeforeCall, Replicas};
pub(crate) use retry::Answered;
