//! Connects to PostgreSQL with the settings that `psql` would use: the URL, a service file, the `PG…` variables and the files in the
//! home directory. The driver reads none of these but the URL, and cannot verify a certificate.
//!
//! The defaults differ from those of libpq in one way: unless a mode is chosen, another machine must prove its name with TLS before it
//! gets a password. A setting that asks for a protection that is not implemented here is an error.

mod passfile;
mod replication;
mod server;
mod settings;
mod tls;
mod url;
mod verifier;

pub use replication::Replication;
pub use server::Server;
