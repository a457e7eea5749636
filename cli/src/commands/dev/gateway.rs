//! The gateway of a development cluster, with all interfaces enabled.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::Path;

use quorate_client::ClientBuilder;
use quorate_client::files::{create_directory, write_secret};
use quorate_dev::SIGSTORE;
use quorate_gateway::{Config, Gateway, Limits, LogConfig};
use quorate_sigstore::{Log, SecretKey, Setup};
use serde::Serialize;

use crate::commands::gateway::log_config;
use crate::error::CliError;
use crate::output::text;

#[derive(Debug, Serialize)]
pub(super) struct DevGateway {
    pub(super) url: String,
    sigstore_dir: String,
}

impl DevGateway {
    /// Serves until the process ends. It prefers the fourth port of node 1, so that its URL stays the same across restarts.
    pub(super) async fn start(
        client: ClientBuilder,
        endpoints: &[String],
        folder: &Path,
    ) -> Result<Self, CliError> {
        let preferred =
            endpoints.first().and_then(|it| it.rsplit(':').next()?.parse::<u16>().ok()?.checked_add(3));
        let candidates =
            [preferred.unwrap_or(0), 0].map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
        let listen = TcpListener::bind(candidates.as_slice())
            .and_then(|it| it.local_addr())
            .map_err(CliError::other)?;
        let directory = folder.join(SIGSTORE);
        let key = directory.join(Setup::KEY);
        if !key.exists() {
            create_directory(&directory)?;
            write_secret(&key, SecretKey::generate_pem().map_err(CliError::other)?.as_bytes())?;
        }
        // Scripts rely on which ledgers a new cluster has, so the user creates the log. That reuses this key.
        let log = Some(LogConfig { required: false, ..log_config(Log::DEFAULT_LEDGER, &key)? });
        let config = Config {
            listen,
            tls: None,
            api: true,
            console: quorate_gateway::console::IS_BUILT,
            log,
            admission: None,
            hosts: Vec::new(),
            allow_origins: Vec::new(),
            limits: Limits::DEFAULT,
        };
        // Its warnings name endpoints, which scripts extract from the output of `dev`. Callers get their errors in the responses.
        let gateway = Gateway::bind(client, config, |_| ()).await?;
        let url = gateway.url();
        tokio::spawn(gateway.serve(std::future::pending()));
        Ok(Self { url, sigstore_dir: directory.display().to_string() })
    }

    pub(super) fn examples(&self) -> String {
        let (url, directory) = (&self.url, text::shell_word(&self.sigstore_dir));
        format!(
            r"Through the gateway:

  curl {url}/v1/ledgers/default/keys/greeting
  quorate sigstore create --url {url} --out {directory}
  quorate sigstore allow me --key cosign.pub
  cosign sign-blob FILE --key cosign.key --bundle FILE.sigstore.json \
    --signing-config {directory}/signing_config.json \
    --trusted-root {directory}/trusted_root.json

"
        )
    }
}
