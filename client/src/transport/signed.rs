//! Calls that carry an administrator's signature in their metadata.

use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use prost::Message as _;
use quorate_core::system::hardening::AdminSignature;
use quorate_proto::{ADMIN_SIGNATURE_METADATA, v1};
use tonic::Request;
use tonic::metadata::MetadataValue;

use super::failure::Failure;
use super::link::Link;
use super::rpc::{Route, Rpc, within};

#[derive(Debug, Clone)]
pub(crate) struct Signed<R> {
    pub(crate) request: R,
    pub(crate) signature: AdminSignature,
}

macro_rules! signed {
    ($($request:ident => $service:ident.$method:ident;)*) => { $(
        impl Rpc for Signed<v1::$request> {
            type Response = <v1::$request as Rpc>::Response;
            const ROUTE: Route = Route::Leader;

            fn send_on(self, link: &Arc<Link>, timeout: Duration) -> impl Future<Output = Result<Self::Response, Failure>> {
                let call = async move {
                    let mut client = link.$service.clone();
                    let mut request = Request::new(self.request);
                    request.set_timeout(timeout);
                    let signature = MetadataValue::from_bytes(&self.signature.encode_to_vec());
                    request.metadata_mut().insert_bin(ADMIN_SIGNATURE_METADATA, signature);
                    let response = pin!(client.$method(request));
                    within(link, timeout, response).await
                };
                call.boxed()
            }

            fn min_cosigners(&mut self) -> Option<&mut u32> {
                Rpc::min_cosigners(&mut self.request)
            }

            fn bytes(&self) -> usize {
                self.request.bytes()
            }
        }
    )* };
}

signed! {
    CommitRequest => client.commit;
    InviteRequest => admin.invite;
    PromoteRequest => admin.promote;
    RemoveRequest => admin.remove;
    ReplaceRequest => admin.replace;
    MoveNodesRequest => admin.move_nodes;
    FreezeRequest => admin.freeze;
    ThawRequest => admin.thaw;
    DropLedgerRequest => admin.drop_ledger;
    ExpireLedgerRequest => admin.expire_ledger;
    ChangeAccessRequest => admin.change_access;
    HardenRequest => admin.harden;
    AcceptRestoreRequest => admin.accept_restore;
}
