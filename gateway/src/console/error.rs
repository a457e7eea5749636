//! Why a console cannot be served.

use quorate_cluster::node_client::NodeClientError;
use quorate_config::cluster::ClusterError;
use quorate_core::failure::{Diagnose, Diagnosis, Kind};
use quorate_net::tls::ListenError;

/// The console did not start. Errors in single requests go to the browser instead.
#[derive(Debug, thiserror::Error)]
pub enum ConsoleError {
    #[error(transparent)]
    Listen(#[from] ListenError),
    #[error(transparent)]
    Client(#[from] quorate_client::Error),
    #[error(transparent)]
    ClusterFile(#[from] ClusterError),
    #[error(transparent)]
    NodeFiles(#[from] NodeClientError),
    #[error("the operating system gives no random bytes: {0}")]
    Random(getrandom::Error),
}

impl Diagnose for ConsoleError {
    fn diagnose(&self) -> Diagnosis<'_> {
        match self {
            Self::Client(error) => error.diagnose(),
            Self::NodeFiles(error) => error.diagnose(),
            Self::Listen(_) | Self::ClusterFile(_) | Self::Random(_) => Kind::Failed.diagnosis(),
        }
    }
}
