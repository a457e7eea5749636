//! What every Quorate program needs from its machine: clocks, files, outgoing connections, and the reloading of settings.

pub mod files;
pub mod http;
pub mod service;
pub mod text;
pub mod time;
