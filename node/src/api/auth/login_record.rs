//! Writes the system record of a login, which only the leader does.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use prost::Message as _;
use quorate_core::{
    position::{NodeId, Revision},
    precondition::Precondition,
    system::{
        hardening::HardeningError,
        login::{LoginRecord, TokenId, issuer_key},
    },
};
use quorate_ledger::{
    access::Denial,
    outcome::{Rejection, RequestOutcome},
};

use crate::{
    api::{
        errors::{Problem, Reason},
        interface::Api,
        writes::salts::draw,
    },
    consensus::Role,
    sequencer::{SubmitError, system_records},
    store::state::ReadView,
};

impl Api {
    /// A state that includes everything that was acknowledged, if this node leads.
    pub(super) async fn view_as_leader(&self) -> Result<Arc<ReadView>, Problem> {
        let consensus = self.backend().consensus();
        if consensus.role != Role::Leader {
            return Err(SubmitError::NotLeader { leader: consensus.leader.map(NodeId::new) }.into());
        }
        self.read_barrier().await?;
        Ok(self.view())
    }

    /// Writes a login that was decided in the state `view`.
    pub(super) async fn write_login(
        &self,
        view: &ReadView,
        id: TokenId,
        login: &LoginRecord,
    ) -> Result<(), Problem> {
        let revision = view.system_revision(&id.key())?.map_or(0, Revision::get);
        let issuer_revision = view.system_revision(&issuer_key(&login.issuer))?.map_or(0, Revision::get);
        // An administrator who removes the rule at this moment would not see this login, and so not revoke it.
        let issuer_is_unchanged = Precondition::at_revision(issuer_key(&login.issuer), issuer_revision);
        let request = system_records::request(
            Bytes::copy_from_slice(&draw()?),
            vec![(id.key(), login.encode_to_vec())],
            vec![Precondition::at_revision(id.key(), revision), issuer_is_unchanged],
            &self.parts().node.clock,
        );
        let request = request.map_err(|error| Reason::OutcomeUnknown.refuse(error.to_string()))?;
        match self.backend().submit(request, Duration::MAX).await? {
            RequestOutcome::Committed(_) | RequestOutcome::Known { .. } => Ok(()),
            RequestOutcome::Rejected(
                Rejection::Precondition { .. }
                | Rejection::Denied(Denial::Hardening(HardeningError::TooFewAttestations { .. })),
            ) => {
                let problem = "the issuer or the cluster was changed, or the token was used, during this login: try again";
                Err(Reason::IssuerUnreachable.refuse(problem).into())
            }
            RequestOutcome::Rejected(rejection) => Err(rejection.into()),
        }
    }
}
