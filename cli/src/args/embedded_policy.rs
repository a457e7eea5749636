//! Chooses the policy by which a backup or an archive is verified.

use quorate_core::policy::{Policy, PolicyFileError};

use super::global::Global;
use crate::error::CliError;

#[derive(Debug, clap::Args)]
pub(crate) struct EmbeddedPolicyArgs {
    /// Verify with the policy stored in the backup or archive, if yours is lost. This proves integrity, but not which cluster made it
    #[arg(long)]
    trust_embedded_policy: bool,
}

impl EmbeddedPolicyArgs {
    /// The policy and its origin: `given`, and extended to the ledgers of the archive; or `inside` the archive.
    pub(crate) fn choose(
        &self,
        global: &Global,
        inside: &Policy,
        extend: impl FnOnce(&Policy) -> Result<Policy, PolicyFileError>,
    ) -> Result<(Policy, &'static str), CliError> {
        if !self.trust_embedded_policy {
            return Ok((global.archive_policy(extend)?, "given"));
        }
        if global.has_flag("policy") {
            return Err(CliError::usage(
                "--policy and --trust-embedded-policy each name a policy",
                "give only one of them",
            ));
        }
        let fingerprint = inside.fingerprint();
        global.output().warn(&format!(
            "the signers are not checked: the embedded policy has the fingerprint {fingerprint}"
        ));
        Ok((inside.clone(), "inside"))
    }
}
