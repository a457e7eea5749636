//! `quorate gateway`: serves a Rekor v2 log, the JSON API, the console and admission control over HTTP.

use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_gateway::{AdmissionConfig, Config, Gateway, Limits, LogConfig, TlsFiles};
use quorate_net::tls::files::read_secret;
use quorate_sigstore::SecretKey;

use super::console::require_built;
use crate::args::{AdmissionArgs, Global, LogArgs, parse_duration, parse_nonzero_duration};
use crate::error::{CliError, Exit};
use crate::gate::{check_settings, outbox_directory, results_directory};
use crate::output::json;
use crate::process::{StopSignal, block_on, raise_open_file_limit};
use crate::session::{stay_logged_in, trusting_builder};

/// Serve a log for cosign, a JSON API, the console and Kubernetes admission control
#[derive(Debug, clap::Args)]
#[command(
    group = clap::ArgGroup::new("interfaces").required(true).multiple(true),
    after_help = "\
A gateway is a stateless, verifying client of the cluster; run as many as you need. Each interface
is off until you enable it. /livez, /readyz and /metrics are always served.

Only the Sigstore log and admission control use the gateway's own credentials. API callers send their
own keys, so they must trust the gateway (docs/gateway.md).

  quorate gateway --api
  quorate gateway --sigstore-key log.key --listen 0.0.0.0:7480 --tls-cert tls.crt --tls-key tls.key"
)]
pub(crate) struct Args {
    /// Serve the JSON API at /v1/, and receive OpenTelemetry logs at /v1/logs
    #[arg(long, group = "interfaces")]
    api: bool,

    /// Serve the console at /console/, showing public data only
    #[arg(long, group = "interfaces")]
    console: bool,

    /// Serve the Rekor v2 log at /api/v2/, with this key from `quorate sigstore create`; it is reloaded after `rotate-log`
    #[arg(long, value_name = "FILE", group = "interfaces")]
    sigstore_key: Option<PathBuf>,

    #[command(flatten)]
    log: LogArgs,

    #[command(flatten)]
    admission: AdmissionArgs,

    /// Address to listen on
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:7480")]
    listen: SocketAddr,

    /// Server certificate chain (PEM); it is reloaded when it changes
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    tls_cert: Option<PathBuf>,

    /// Private key of the server certificate (PEM)
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    tls_key: Option<PathBuf>,

    /// Allow plain HTTP on an address other than loopback, for use behind a proxy that terminates TLS
    #[arg(long, conflicts_with = "tls_cert")]
    insecure_http: bool,

    /// DNS name under which the console, and API requests without a key, are served; may be repeated
    #[arg(long, value_name = "NAME")]
    host: Vec<String>,

    /// Another site that may read through the console; may be repeated
    #[arg(long, value_name = "URL", requires = "console")]
    allow_origin: Vec<String>,

    /// Maximum size of a request body
    #[arg(long, value_name = "BYTES", default_value_t = Limits::DEFAULT.body_bytes)]
    max_body_bytes: usize,

    /// Maximum number of requests per second from one address
    #[arg(long, value_name = "N", default_value_t = Limits::DEFAULT.requests_per_second)]
    rate_limit: NonZeroU32,

    /// Maximum time to receive a request and produce its response
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = parse_nonzero_duration)]
    request_timeout: Duration,

    /// After SIGTERM, keep serving for this long while /readyz fails
    #[arg(long, value_name = "DURATION", default_value = "0s", value_parser = parse_duration)]
    shutdown_delay: Duration,

    /// Recognise a repeated write for this many minutes; a ledger cannot be dropped until that long after its last write
    #[arg(long, value_name = "MINUTES", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=14))]
    idempotency_minutes: u64,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let (settings, output) = (global.settings()?, global.output());
    if args.tls_cert.is_none() && !args.insecure_http && !args.listen.ip().to_canonical().is_loopback() {
        let next = "give --tls-cert and --tls-key, or --insecure-http if a proxy terminates TLS";
        return Err(CliError::usage(format!("{} would be served without encryption", args.listen), next));
    }
    if args.console {
        require_built()?;
    }
    let config = Config {
        listen: args.listen,
        tls: args
            .tls_cert
            .clone()
            .zip(args.tls_key.clone())
            .map(|(certificate, key)| TlsFiles { certificate, key }),
        api: args.api,
        console: args.console,
        log: args.sigstore_key.as_deref().map(|path| log_config(args.log.ledger(), path)).transpose()?,
        admission: admission_config(global, &args.admission)?,
        hosts: args.host.clone(),
        allow_origins: args.allow_origin.clone(),
        limits: Limits {
            body_bytes: args.max_body_bytes,
            requests_per_second: args.rate_limit,
            request_timeout: args.request_timeout,
            shutdown_delay: args.shutdown_delay,
            idempotency_window: Duration::from_secs(60 * args.idempotency_minutes),
        },
    };
    if let Err(error) = raise_open_file_limit() {
        output.warn(&format!("cannot raise the limit of open files, so connections may be refused: {error}"));
    }
    block_on(async {
        let mut stop = StopSignal::listen()?;
        let (client, _) = trusting_builder(global, &settings)?;
        stay_logged_in(global, &client).await?;
        let gateway = Gateway::bind(client, config, move |message| output.warn(message)).await?;
        let url = gateway.url();
        output.result("gateway", &json::field("url", &url), |_| format!("listening on {url}\n"))?;
        gateway.serve(async { output.hint(&format!("stopping: {}", stop.received().await)) }).await;
        Ok(Exit::Done)
    })
}

fn admission_config(global: &Global, args: &AdmissionArgs) -> Result<Option<AdmissionConfig>, CliError> {
    let files = args.files().map_err(|path| {
        let next = "give each policy file a different name of letters, digits and hyphens";
        CliError::usage(format!("{} cannot be the name of a gate", path.display()), next)
    })?;
    if files.is_empty() {
        return Ok(None);
    }
    let gates = files.into_iter().map(|(name, path)| {
        let policy = quorate_gate::read_policy(path)?;
        check_settings(global, &policy).map(|()| (name, policy))
    });
    for path in &args.registry_mirrors {
        std::fs::metadata(path).map_err(CliError::io("read", path))?;
    }
    Ok(Some(AdmissionConfig {
        gates: gates.collect::<Result<_, _>>()?,
        default_ledger: global.ledger_name()?.to_string(),
        results: results_directory(global),
        outbox: outbox_directory(global)?,
        api_server: args.api_server().ok_or_else(|| {
            CliError::usage(
                "this is not a Kubernetes Pod",
                "give --kubernetes-url and --kubernetes-credentials",
            )
        })?,
        credentials: args.kubernetes_credentials.clone(),
        exempt: args.admission_exempt.clone(),
        webhook_credential: args.webhook_credential().ok_or_else(|| {
            CliError::usage(
                "anyone could call the webhooks, and so use the pull secrets of any namespace",
                "give --admission-token-file or --admission-webhooks (docs/admission.md)",
            )
        })?,
        listing_token_file: args.admission_listing_token_file.clone(),
        registry_mirrors: args.registry_mirrors.clone(),
    }))
}

pub(super) fn log_config(ledger: &str, key: &Path) -> Result<LogConfig, CliError> {
    let parsed = SecretKey::from_pem(&read_secret(key).map_err(CliError::other)?);
    Ok(LogConfig {
        ledger: ledger.to_owned(),
        required: true,
        key_file: Some(key.to_owned()),
        key: parsed.map_err(|error| CliError::other(format!("{}: {error}", key.display())))?,
    })
}
