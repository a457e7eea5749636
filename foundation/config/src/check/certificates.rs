//! Checks the certificate files: whether they can be used, for this node, and for how long.

use std::path::Path;

use quorate_core::position::{Micros, NodeId};
use quorate_net::tls::{Credentials, PeerIdentity, PeerTls, Roots, ServerTls, TlsError};

use super::{Finding, Verdict};
use crate::{
    NodeConfig, Tls,
    addresses::{host, hosts},
    cluster::Cluster,
};

const DAY_S: u64 = 24 * 60 * 60;

/// A certificate that expires sooner gets a warning.
const SOON_DAYS: u64 = 30;

/// Checks the server certificate and the peer certificate of a node.
#[must_use]
pub fn node_certificates(config: &NodeConfig, cluster: &Cluster, now: Micros) -> Vec<Finding> {
    let Some(tls) = config.tls.as_ref().filter(|_| !config.listen.insecure_plaintext) else {
        let next = "remove listen.insecure_plaintext, and configure [tls]";
        let found = "there is no TLS: anyone who can reach the ports can read, write and forge";
        return vec![Finding::warn("certificates", "this node", found, next)];
    };
    let id = NodeId::new(config.node.id);
    // How clients call a node that joined later is in the cluster's state: its certificate is judged by its own names,
    // and the caller sees whether the node can be reached by that address.
    let host = match cluster.members.get(&id) {
        Some(founder) => host(&founder.client).to_owned(),
        None => hosts(&tls.server_certificate).and_then(|hosts| hosts.into_iter().next()).unwrap_or_default(),
    };
    let own = PeerIdentity { cluster: cluster.id, node: id };
    vec![
        judged("server certificate", &tls.server_certificate, now, || server(tls, &host, now)),
        judged("peer certificate", &tls.peer_certificate, now, || peer(tls, own, now)),
    ]
}

/// Judges the certificate with which a client shows that it is an operator of the cluster with this authority.
#[must_use]
pub fn operator_certificate(certificate: &Path, key: &Path, authority: &Path, now: Micros) -> Finding {
    let mut finding = judged("operator certificate", certificate, now, || {
        let credentials = Credentials::load(certificate, key)?;
        ServerTls::new(&credentials)?;
        credentials.check_valid(now)?;
        credentials.check_for_node(&Roots::load(authority)?, now)?;
        Ok(credentials.expires_at())
    });
    if finding.verdict == Verdict::Fail {
        finding.next = format!("give the operator's certificate of this cluster; {}", finding.next);
    }
    finding
}

fn server(tls: &Tls, host: &str, now: Micros) -> Result<Option<Micros>, TlsError> {
    let credentials = Credentials::load(&tls.server_certificate, &tls.server_key)?;
    ServerTls::new(&credentials)?;
    credentials.check_valid(now)?;
    credentials.check_for_client(&Roots::load(&tls.authority)?, host, now)?;
    Ok(credentials.expires_at())
}

fn peer(tls: &Tls, own: PeerIdentity, now: Micros) -> Result<Option<Micros>, TlsError> {
    let credentials = Credentials::load(&tls.peer_certificate, &tls.peer_key)?;
    let ends = credentials.expires_at();
    credentials.check_valid(now)?;
    PeerTls::new(own, credentials, Roots::load(&tls.authority)?, now)?;
    Ok(ends)
}

fn judged(
    check: &'static str,
    file: &Path,
    now: Micros,
    examine: impl FnOnce() -> Result<Option<Micros>, TlsError>,
) -> Finding {
    let place = file.display().to_string();
    let next = "`quorate certificates renew --authority DIR FOLDER` issues new ones";
    match examine() {
        Ok(ends) => {
            let days = ends.map_or(0, |ends| ends.as_secs().saturating_sub(now.as_secs()) / DAY_S);
            let verdict = if days < SOON_DAYS { Verdict::Warn } else { Verdict::Ok };
            Finding::new(verdict, check, place, format!("valid for {days} more days"), next)
        }
        Err(error) => Finding::fail(check, place, error, next),
    }
}
