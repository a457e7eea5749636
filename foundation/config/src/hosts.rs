//! The host names by which a node is reached.

use std::path::Path;

use quorate_net::{reachable, tls::files};
use rustls_pki_types::{CertificateDer, pem::PemObject};
use x509_parser::extensions::GeneralName;

use crate::NodeConfig;

/// Where this machine reaches the node's client port, by a name in its certificate.
#[must_use]
pub fn client_address(config: &NodeConfig) -> String {
    let address = reachable(config.listen.client);
    let tls = config.tls.as_ref().filter(|_| !config.listen.insecure_plaintext);
    let name = tls.and_then(|tls| hosts(&tls.server_certificate)?.into_iter().next());
    match name {
        Some(name) if name.contains(':') => format!("[{name}]:{}", address.port()),
        Some(name) => format!("{name}:{}", address.port()),
        None => address.to_string(),
    }
}

/// The DNS names and addresses in a certificate; `None` if there are none, or it cannot be read.
pub(crate) fn hosts(path: &Path) -> Option<Vec<String>> {
    let pem = files::read_public(path).ok()?;
    let der = CertificateDer::from_pem_slice(&pem).ok()?;
    let (_, parsed) = x509_parser::parse_x509_certificate(&der).ok()?;
    let names = parsed.subject_alternative_name().ok()??;
    let host = |name: &GeneralName<'_>| match name {
        GeneralName::DNSName(name) => Some((*name).to_owned()),
        GeneralName::IPAddress(bytes) => address(bytes),
        _ => None,
    };
    let hosts: Vec<String> = names.value.general_names.iter().filter_map(host).collect();
    (!hosts.is_empty()).then_some(hosts)
}

fn address(bytes: &[u8]) -> Option<String> {
    if let Ok(four) = <[u8; 4]>::try_from(bytes) {
        return Some(std::net::Ipv4Addr::from(four).to_string());
    }
    <[u8; 16]>::try_from(bytes).ok().map(|sixteen| std::net::Ipv6Addr::from(sixteen).to_string())
}

/// The host of `host:port`.
pub(crate) fn host(address: &str) -> &str {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    host.trim_start_matches('[').trim_end_matches(']')
}
