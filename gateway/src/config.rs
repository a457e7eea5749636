//! The settings of a gateway.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::path::PathBuf;
use std::time::Duration;

use quorate_gate::GatePolicy;
use quorate_sigstore::SecretKey;

/// The settings of a [`Gateway`](crate::Gateway).
#[derive(Debug, Clone)]
pub struct Config {
    pub listen: SocketAddr,
    /// Without these, the gateway serves plain HTTP.
    pub tls: Option<TlsFiles>,
    /// Enables the JSON API.
    pub api: bool,
    /// Enables the console.
    pub console: bool,
    /// Enables the Rekor v2 log.
    pub log: Option<LogConfig>,
    /// Enables admission control for Kubernetes.
    pub admission: Option<AdmissionConfig>,
    /// The DNS names under which the console, and API requests without a key, are served.
    pub hosts: Vec<String>,
    /// Other sites that may read through the console.
    pub allow_origins: Vec<String>,
    pub limits: Limits,
}

/// A certificate chain and its key in PEM. They are reloaded while the gateway runs.
#[derive(Debug, Clone)]
pub struct TlsFiles {
    pub certificate: PathBuf,
    pub key: PathBuf,
}

/// The Sigstore log that a gateway serves.
#[derive(Debug, Clone)]
pub struct LogConfig {
    pub ledger: String,
    pub key: SecretKey,
    /// The file of `key`. It is read again when the log has a successor.
    pub key_file: Option<PathBuf>,
    /// Whether the gateway needs the log to start and to be ready. Otherwise, the log may be created later.
    pub required: bool,
}

/// The gates that a gateway applies in a Kubernetes cluster.
#[derive(Debug, Clone)]
pub struct AdmissionConfig {
    /// By the names that namespaces select them with.
    pub gates: BTreeMap<String, GatePolicy>,
    /// The ledger of policies that name none.
    pub default_ledger: String,
    /// The directory in which results are kept for an outage.
    pub results: Option<PathBuf>,
    /// The directory in which records of break-glass and decisions wait for their ledger.
    pub outbox: PathBuf,
    /// The URL of the Kubernetes API server.
    pub api_server: String,
    /// The directory with the service account's `token`, `ca.crt` and `namespace`.
    pub credentials: PathBuf,
    /// Namespaces in which everything is admitted, besides `kube-system` and the gateway's own.
    pub exempt: Vec<String>,
    /// What a caller of the webhooks must know.
    pub webhook_credential: WebhookCredential,
    /// The file with the tokens for the listing of Pods. Without it, only a [`WebhookCredential::TokenFile`] opens the listing.
    pub listing_token_file: Option<PathBuf>,
    /// Directories of containerd's `hosts.toml` files, and `registries.conf` files, in order of precedence.
    pub registry_mirrors: Vec<PathBuf>,
}

/// How the Kubernetes API server authenticates to the webhooks.
#[derive(Debug, Clone)]
pub enum WebhookCredential {
    /// It sends one of the bearer tokens in this file.
    TokenFile(PathBuf),
    /// It calls the secret paths in the mutating and the validating webhook configuration of this name.
    PathsOf(String),
}

/// Limits on size, rate and time.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    pub body_bytes: usize,
    /// For each client address. Probes and metrics are exempt.
    pub requests_per_second: NonZeroU32,
    /// For receiving a request's body and producing its response.
    pub request_timeout: Duration,
    /// How long the gateway keeps serving after it is asked to stop, so that load balancers notice first.
    pub shutdown_delay: Duration,
    /// How long a repeated write is recognised. HTTP clients retry with long pauses, so the library's default of a minute is too short.
    pub idempotency_window: Duration,
}

impl Limits {
    pub const DEFAULT: Self = Self {
        body_bytes: 64 << 20,
        requests_per_second: NonZeroU32::new(10_000).unwrap(),
        request_timeout: Duration::from_secs(30),
        shutdown_delay: Duration::ZERO,
        idempotency_window: Duration::from_secs(600),
    };
}
