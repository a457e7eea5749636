//! Exercises each call of the in-memory cluster through the real client, which verifies the responses.

mod access;
mod cluster;
mod log;
mod reads;
mod support;
mod time;
mod writes;
