//! Time for all of Quorate: [`clock`] reads the system clocks, and [`rfc3339`] formats timestamps.

pub mod clock;
mod convert;
mod text;

pub use convert::{to_micros, to_system_time};
pub use text::{rfc3339, rfc3339_nanos, rfc3339_secs, rfc3339_signed};
