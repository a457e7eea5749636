//! `quorate member invite`.

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use quorate_client::files::{check_place_of_secret, write_secret};
use quorate_cluster::membership::{Invited, invite};
use quorate_net::tls::Authority;
use serde::Serialize;

use crate::args::{Global, NodeSpec, NodeSpecError, parse_nonzero_duration};
use crate::error::{CliError, Exit};
use crate::output::time;
use crate::session::Session;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The authority directory created by `quorate init`; its key never leaves this machine. Not needed for a cluster without TLS
    #[arg(long, value_name = "DIR")]
    authority: Option<PathBuf>,
    /// Host name or address at which clients and peers will reach the node, and its client, peer and HTTP ports [default:
    /// 7400:7401:7402]
    #[arg(long, value_name = "HOST[:CLIENT[:PEER[:HTTP]]]", value_parser = parse_host)]
    host: NodeSpec,
    /// Address that the node listens on; :: serves IPv6 and IPv4 [default: 0.0.0.0, or :: if HOST is an IPv6 address, or HOST if
    /// it is a loopback address]
    #[arg(long, value_name = "ADDRESS")]
    listen: Option<IpAddr>,
    /// Lifetime of the invitation, at most 7 days
    #[arg(long = "expires-in", value_name = "DURATION", default_value = "1h", value_parser = parse_nonzero_duration)]
    valid: Duration,
    /// Write the invitation to this file (mode 0600) instead of stdout
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

/// The cluster chooses the id.
fn parse_host(text: &str) -> Result<NodeSpec, NodeSpecError> {
    NodeSpec::parse(&format!("1={text}"))
}

/// The document `invitation`.
#[derive(Debug, Serialize)]
struct Document {
    node: String,
    expires_at: String,
    file: Option<String>,
    /// Without `--out`: the invitation itself, which is a secret.
    invitation: Option<String>,
}

pub(super) async fn run(global: &Global, session: &Session, args: &Args) -> Result<Exit, CliError> {
    let authority = authority(global, args)?;
    if let Some(path) = &args.out {
        check_place_of_secret(path)?;
    }
    let Invited { node, expires_at, invitation } =
        invite(&session.client, args.host.plan(args.listen), args.valid, authority.as_ref()).await?;
    let text = if args.out.is_some() { invitation.to_text() } else { invitation.to_base64() };
    let text = text.map_err(CliError::other)?;
    let document = Document {
        node: node.to_string(),
        expires_at: time::rfc3339(expires_at),
        file: args.out.as_ref().map(|path| path.display().to_string()),
        invitation: args.out.is_none().then(|| text.as_str().to_owned()),
    };
    let lost = |error: CliError| CliError::Partly {
        done: format!(
            "node {node} is invited until {}, but nobody holds the invitation",
            document.expires_at
        ),
        next: "repeat the command, which invites another node ID; the lost invitation cannot be used"
            .to_owned(),
        source: Box::new(error.of_secret()),
    };
    if let Some(path) = &args.out {
        write_secret(path, text.as_bytes()).map_err(|error| lost(error.into()))?;
    }
    let shown = session.output.result("invitation", &document, |document| {
        let shown = document.file.as_ref().or(document.invitation.as_ref());
        format!("{}\n", shown.cloned().unwrap_or_default())
    });
    shown.map_err(|error| if args.out.is_some() { error } else { lost(error) })?;
    session.output.hint(&format!(
        "anyone with this invitation can join as node {node} until {}: keep it secret; on the new machine, run `quorate join \
         --invite FILE --dir node-{node}`",
        document.expires_at
    ));
    Ok(Exit::Done)
}

fn authority(global: &Global, args: &Args) -> Result<Option<Authority>, CliError> {
    match &args.authority {
        Some(folder) => Authority::load(folder).map(Some).map_err(|error| {
            CliError::usage(error, "--authority takes the authority directory that `quorate init` created")
        }),
        None if global.settings()?.plaintext => Ok(None),
        None => Err(CliError::usage(
            "--authority is missing: a node of a cluster with TLS needs certificates",
            "give the authority directory that `quorate init` created; it is not stored on the nodes",
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::golden::{compact, some};

    #[test]
    fn the_document_keeps_its_form() {
        let document = Document {
            node: "4".into(),
            expires_at: "2026-11-24T00:00:00Z".into(),
            file: some("f"),
            invitation: None,
        };
        let expected = concat!(
            r#"{"schema": 1,"kind": "invitation","node": "4","expires_at": "2026-11-24T00:00:00Z","file": "f","#,
            r#""invitation": null}"#
        );
        assert_eq!(compact("invitation", &document), expected);
    }
}
