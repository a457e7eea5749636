//! Time for all of Quorate: [`clock`] reads the system clocks, [`rfc3339`] formats timestamps, and [`expiry`] decides when to warn
//! that a credential expires.

pub mod clock;
mod convert;
pub mod expiry;
mod text;

pub use convert::{to_micros, to_system_time};
pub use text::{rfc3339, rfc3339_nanos, rfc3339_secs, rfc3339_signed, seconds};
