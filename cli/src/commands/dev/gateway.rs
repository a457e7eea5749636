//! The gateway of a development cluster, with all interfaces enabled.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::Path;

use quorate_client::ClientBuilder;
use quorate_gateway::{Config, Gateway, Limits};
use quorate_sigstore::{Log, Setup};
use serde::Serialize;

use crate::commands::gateway::log_config;
use crate::error::CliError;
use crate::output::{Output, text};

/// The directory of the Sigstore log's files. Clusters of earlier releases lack it, and no ledger is added to them.
/// `--fresh` deletes it, so its name differs from the one that the manual uses for a real log.
pub(super) const SIGSTORE: &str = "dev-log";

#[derive(Debug, Serialize)]
pub(super) struct DevGateway {
    pub(super) url: String,
    sigstore_dir: Option<String>,
}

impl DevGateway {
    /// Serves until the process ends. It prefers the fourth port of node 1, so that its URL stays the same across restarts.
    pub(super) async fn start(
        client: ClientBuilder,
        endpoints: &[String],
        folder: &Path,
        output: Output,
    ) -> Result<Self, CliError> {
        let preferred =
            endpoints.first().and_then(|it| it.rsplit(':').next()?.parse::<u16>().ok()?.checked_add(3));
        let candidates =
            [preferred.unwrap_or(0), 0].map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
        let listen = TcpListener::bind(candidates.as_slice())
            .and_then(|it| it.local_addr())
            .map_err(CliError::other)?;
        let (url, directory) =
            (format!("http://{listen}"), Some(folder.join(SIGSTORE)).filter(|it| it.exists()));
        let mut log = None;
        if let Some(directory) = &directory {
            let setup = Setup { url: url.clone(), directory: directory.clone(), ..Setup::default() };
            setup.run(&client.clone().build()?, Log::DEFAULT_LEDGER).await?;
            log = Some(log_config(Log::DEFAULT_LEDGER, &directory.join(Setup::KEY))?);
        }
        let config = Config {
            listen,
            tls: None,
            api: true,
            console: quorate_gateway::console::IS_BUILT,
            log,
            hosts: Vec::new(),
            allow_origins: Vec::new(),
            limits: Limits::DEFAULT,
        };
        let gateway =
            Gateway::bind(client, config, move |message| output.warn(&format!("gateway: {message}"))).await?;
        tokio::spawn(gateway.serve(std::future::pending()));
        Ok(Self { url, sigstore_dir: directory.map(|it| it.display().to_string()) })
    }

    pub(super) fn examples(&self) -> String {
        let mut text =
            format!("Through the gateway:\n\n  curl {}/v1/ledgers/default/keys/greeting\n", self.url);
        if let Some(directory) = &self.sigstore_dir {
            let [config, root] = [Setup::SIGNING_CONFIG, Setup::TRUSTED_ROOT]
                .map(|name| text::shell_word(&format!("{directory}/{name}")));
            text += &format!(
                "  quorate sigstore allow me --key cosign.pub\n  cosign sign-blob FILE --key cosign.key --bundle FILE.sigstore.json \\\n    \
                 --signing-config {config} \\\n    --trusted-root {root}\n"
            );
        }
        text + "\n"
    }
}
