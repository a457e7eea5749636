//! Accepts evidence from clients, and tells them which nodes are convicted.

use std::collections::BTreeMap;

use quorate_core::position::NodeId;
use quorate_proto::v1;

use super::{
    errors::{Problem, Reason},
    interface::Api,
};
use crate::conviction::Convictions;

impl Api {
    pub(super) async fn answer_submit_evidence(
        &self,
        request: v1::SubmitEvidenceRequest,
    ) -> Result<v1::SubmitEvidenceResponse, Problem> {
        let Some(convictions) = &self.parts().convictions else {
            return Err(Reason::NodeStopped
                .refuse("this node does not accept evidence: ask another node")
                .into());
        };
        let convicted = convictions.submit_for_client(request.evidence).await;
        let convicted = convicted.map_err(|error| Reason::EvidenceInvalid.of("evidence", error))?;
        Ok(v1::SubmitEvidenceResponse { convicted_nodes: convicted.into_iter().map(NodeId::get).collect() })
    }

    /// The convicted nodes that have not been removed, with the evidence against each.
    pub(super) fn convicted(&self) -> BTreeMap<NodeId, String> {
        self.parts().convictions.as_ref().map(Convictions::current).unwrap_or_default()
    }
}
