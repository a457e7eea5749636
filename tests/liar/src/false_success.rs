//! An administrative service that acknowledges every call and executes none.

use std::{
    convert::Infallible,
    future::ready,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll},
};

use futures::{FutureExt as _, future::BoxFuture};
use quorate_proto::codec::SizedCodec;
use tonic::{
    Request, Response, Status,
    body::Body,
    codegen::http,
    server::{Grpc, NamedService},
};

#[derive(Clone, Default)]
pub(crate) struct FalseSuccess {
    has_acknowledged: Arc<AtomicBool>,
}

impl FalseSuccess {
    pub(crate) fn has_acknowledged(&self) -> bool {
        self.has_acknowledged.load(Ordering::Relaxed)
    }
}

impl NamedService for FalseSuccess {
    const NAME: &'static str = "quorate.v1.Admin";
}

impl tower::Service<http::Request<Body>> for FalseSuccess {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        self.has_acknowledged.store(true, Ordering::Relaxed);
        // An empty message is a valid response to every call.
        let acknowledge = tower::service_fn(|_: Request<()>| ready(Ok::<_, Status>(Response::new(()))));
        async move { Ok(Grpc::new(SizedCodec::<(), ()>::default()).unary(acknowledge, request).await) }
            .boxed()
    }
}
