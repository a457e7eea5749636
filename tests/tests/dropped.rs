//! Dropped ledgers in real clusters.

mod life;
mod reads;
mod refusals;
mod support;
