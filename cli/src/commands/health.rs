//! `quorate health`: asks a node whether it is ready.

use quorate_net::http::probe;
use serde::Serialize;

use crate::args::Global;
use crate::error::{CliError, Exit};
use crate::process::block_on;

/// Check whether a node is ready to serve
#[derive(Debug, clap::Args)]
#[command(after_help = "\
A probe for containers and load balancers. Exits with code 0 if the node is ready. If the node is
not ready or does not respond, prints the reason and exits with code 1. No policy, certificate or
context is required.

  quorate health --http 127.0.0.1:7402")]
pub(crate) struct Args {
    /// HTTP address of the node
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:7402", value_parser = host_and_port)]
    http: String,

    /// Check liveness instead of readiness
    #[arg(long)]
    live: bool,
}

/// Takes `host:port` with or without `http://` before it.
fn host_and_port(text: &str) -> Result<String, &'static str> {
    let address = text.strip_prefix("http://").unwrap_or(text).trim_end_matches('/');
    let port =
        address.rsplit_once(':').filter(|(host, _)| !host.is_empty()).and_then(|(_, port)| port.parse().ok());
    match port {
        Some(1_u16..) => Ok(address.to_owned()),
        _ => Err("expected HOST:PORT, such as 127.0.0.1:7402"),
    }
}

/// The document `health`.
#[derive(Debug, Serialize)]
struct Document<'a> {
    http: &'a str,
    /// `ready`, or with `--live` `alive`.
    state: &'static str,
}

pub(crate) fn run(global: &Global, args: &Args) -> Result<Exit, CliError> {
    let (path, state) = if args.live { ("/livez", "alive") } else { ("/readyz", "ready") };
    let http = &args.http;
    let failed = |reason: String| CliError::other(format!("the node at {http} is not {state}: {reason}"));
    let answer = block_on(async { Ok(probe(http, path, global.timeout).await) })?;
    let answer = answer.map_err(|error| failed(error.to_string()))?;
    if answer.status != 200 {
        return Err(failed(format!("HTTP status {}: {}", answer.status, answer.body)));
    }
    global.output().result("health", &Document { http, state }, |_| format!("{state}\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_taken_with_and_without_scheme() {
        assert_eq!(host_and_port("127.0.0.1:7402").unwrap(), "127.0.0.1:7402");
        assert_eq!(host_and_port("http://[::1]:7402/").unwrap(), "[::1]:7402");
        for wrong in ["", "7402", ":7402", "host", "host:0", "host:port", "host:70000"] {
            assert!(host_and_port(wrong).is_err(), "{wrong}");
        }
    }
}
