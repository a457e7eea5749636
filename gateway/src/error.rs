//! Why a gateway cannot start.

use quorate_core::failure::{Diagnose, Diagnosis, Kind};
use quorate_net::tls::{ListenError, TlsError};

/// The gateway cannot start.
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
}

impl Diagnose for GatewayError {
    fn diagnose(&self) -> Diagnosis<'_> {
        match self {
            Self::Client(error) => error.diagnose(),
            Self::Log(error) => error.diagnose(),
            Self::Listen(_) | Self::Tls(_) | Self::Metrics(_) | Self::Kubernetes(_) => {
                Kind::Failed.diagnosis()
            }
        }
    }
}
