//! Serves one in-memory connection, and routes its calls by path.

use std::convert::Infallible;
use std::future::ready;
use std::io;

use quorate_proto::codec::SizedCodec;
use quorate_proto::v1::ledger_server::{LedgerServer, SERVICE_NAME};
use tokio::io::DuplexStream;
use tonic::body::Body;
use tonic::codegen::http;
use tonic::server::Grpc;
use tonic::transport::Server;
use tower::{ServiceExt as _, service_fn};

use crate::errors::unimplemented;
use crate::service::Connection;

const BUFFER_BYTES: usize = 1 << 20;
const HEALTH_CHECK: &str = "/grpc.health.v1.Health/Check";
/// The only field of the response to a successful health check.
const SERVING: i32 = 1;

/// Returns the client's end. The server's tasks end when that is dropped.
pub(crate) fn serve(connection: Connection) -> DuplexStream {
    let (client, server) = tokio::io::duplex(BUFFER_BYTES);
    let service = service_fn(move |request: http::Request<Body>| route(connection.clone(), request));
    let incoming = futures::stream::iter([io::Result::Ok(server)]);
    tokio::spawn(Server::builder().serve_with_incoming(service, incoming));
    client
}

async fn route(
    connection: Connection,
    request: http::Request<Body>,
) -> Result<http::Response<Body>, Infallible> {
    let path = request.uri().path();
    if path == HEALTH_CHECK {
        let health = connection.state().map(|_| SERVING);
        let check = service_fn(move |_: tonic::Request<()>| ready(health.clone().map(tonic::Response::new)));
        return Ok(Grpc::new(SizedCodec::<i32, ()>::default()).unary(check, request).await);
    }
    if path.split('/').nth(1) != Some(SERVICE_NAME) {
        return Ok(unimplemented(path).into_http());
    }
    connection.state.lock().unwrap().calls += 1;
    LedgerServer::new(connection).max_decoding_message_size(usize::MAX).oneshot(request).await
}
