//! `quorate doctor`: whether a restore or a recovery awaits acceptance.

use quorate_base::time::rfc3339;
use quorate_client::{Client, Micros};
use quorate_config::check::Finding;

const CHECK: &str = "restore";

/// A cluster that was never restored has no finding.
pub(super) async fn examine(client: &Client) -> Option<Finding> {
    let cluster = client.cluster().as_str();
    let restore = match client.restore().await {
        Ok(restore) => restore?,
        Err(error) => {
            return Some(Finding::warn(
                CHECK,
                cluster,
                error,
                "gates refuse until a node proves it; run `quorate status`",
            ));
        }
    };
    if restore.accepted {
        return Some(Finding::ok(CHECK, cluster, "an administrator has accepted it"));
    }
    let gates = if restore.hardened { "all gates refuse" } else { "gates that saw them refuse" };
    Some(Finding::warn(
        CHECK,
        cluster,
        format!(
            "not accepted: untrusts, erasures and revocations after about {} may be lost, and {gates}",
            rfc3339(Micros::new(restore.cut_off_time))
        ),
        "run `quorate backup reconcile` for each newer source, then `quorate backup accept` (docs/operations/restore.md)",
    ))
}
