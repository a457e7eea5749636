//! Why a gateway or a console cannot start.

use quorate_cluster::node_client::NodeClientError;
use quorate_config::cluster::ClusterError;
use quorate_core::failure::{Diagnose, Diagnosis, Kind};
use quorate_net::tls::{ListenError, TlsError};

/// The server did not start. Errors in single requests go to their senders instead.
#[derive(Debug, thiserror::Error)]
pub enum GatewayError {
    #[error(transparent)]
    Listen(#[from] ListenError),
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error(transparent)]
    Client(#[from] quorate_client::Error),
    #[error(transparent)]
    Log(#[from] quorate_sigstore::Error),
    #[error(transparent)]
    Metrics(#[from] metrics_exporter_prometheus::BuildError),
    #[error("{0}")]
    Kubernetes(String),
    #[error(transparent)]
    ClusterFile(#[from] ClusterError),
    #[error(transparent)]
    NodeFiles(#[from] NodeClientError),
    #[error("the operating system gives no random bytes: {0}")]
    Random(getrandom::Error),
}

impl Diagnose for GatewayError {
    fn diagnose(&self) -> Diagnosis<'_> {
        match self {
            Self::Client(error) => error.diagnose(),
            Self::Log(error) => error.diagnose(),
            Self::NodeFiles(error) => error.diagnose(),
            _ => Kind::Failed.diagnosis(),
        }
    }
}
