//! Finds the store, its region, the trusted CAs and the credentials where the AWS CLI looks for them, and in the same order.
//!
//! Contract: a setting that selects credentials, an endpoint or CAs is either followed or an error. It is never passed over in favour
//! of a later source. `object_store` reads only some of the variables and none of the files, and Amazon's own loader is a large SDK.

mod connection;
mod credentials;
mod endpoint;
mod environment;
mod http;

pub(crate) use connection::Connection;
