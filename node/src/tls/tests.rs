//! Certificates and TLS clients for the tests of the API.

use std::{io, sync::Arc};

use quorate_core::position::Micros;
use quorate_net::tls::{Authority, Credentials, Issued, Roots};
use rustls::{
    ClientConfig, RootCertStore,
    pki_types::{ServerName, pem::PemObject},
};
use tokio::net::TcpStream;
use tokio_rustls::{TlsConnector, client::TlsStream};

use crate::clock::Clock;

pub(crate) fn now() -> Micros {
    Clock::system().now()
}

pub(crate) fn authority() -> Authority {
    Authority::create("test", now()).unwrap()
}

pub(crate) fn roots(authority: &Authority) -> Roots {
    Roots::from_pem(authority.certificate_pem()).unwrap()
}

pub(crate) fn server(authority: &Authority) -> Credentials {
    let issued = authority.issue_server(&["localhost".to_owned(), "127.0.0.1".to_owned()], now()).unwrap();
    Credentials::from_pem(&issued.certificate, &issued.key).unwrap()
}

/// A client that trusts `authority` and presents `own`.
pub(crate) fn client_config(authority: &Authority, own: Option<&Issued>) -> Arc<ClientConfig> {
    let mut store = RootCertStore::empty();
    store.add(parse(authority.certificate_pem())).unwrap();
    let builder = ClientConfig::builder_with_provider(Arc::new(quorate_base::http::tls::provider()));
    let builder = builder.with_safe_default_protocol_versions().unwrap().with_root_certificates(store);
    let mut config = match own {
        Some(own) => builder.with_client_auth_cert(vec![parse(&own.certificate)], parse(&own.key)).unwrap(),
        None => builder.with_no_client_auth(),
    };
    config.alpn_protocols = vec![b"h2".to_vec()];
    Arc::new(config)
}

pub(crate) async fn connect(address: &str, config: Arc<ClientConfig>) -> io::Result<TlsStream<TcpStream>> {
    let tcp = TcpStream::connect(address).await?;
    TlsConnector::from(config).connect(ServerName::try_from("localhost").unwrap(), tcp).await
}

fn parse<T: PemObject>(pem: &str) -> T {
    T::from_pem_slice(pem.as_bytes()).unwrap()
}
