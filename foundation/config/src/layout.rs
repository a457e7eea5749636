//! The paths of the files that [`provision`](crate::provision) creates, as reports show them.

use std::path::Path;

use quorate_core::report::Text;
use serde::Serialize;

use crate::cluster::Cluster;
use crate::provision::{CONFIG_FILE, NodePlan, OPERATOR, Plan, RECOVERY};

/// The document `init`.
#[derive(Debug, Default, Serialize)]
pub struct Layout {
    pub cluster: String,
    pub name: String,
    pub out: String,
    pub endpoints: Vec<String>,
    #[serde(flatten)]
    pub operator: OperatorFiles,
    /// The first client's certificate and its key; `null` in an open cluster.
    pub client_cert: Option<String>,
    pub client_key: Option<String>,
    #[serde(flatten)]
    pub recovery: Option<RecoveryFiles>,
    pub nodes: Vec<NodeFiles>,
}

/// The files with which an operator connects.
#[derive(Debug, Default, Serialize)]
pub struct OperatorFiles {
    pub policies: Vec<String>,
    pub cacert: String,
    pub cert: String,
    pub cert_key: String,
}

/// The recovery key of a hardened cluster, and its certificate.
#[derive(Debug, Serialize)]
pub struct RecoveryFiles {
    pub recovery_cert: String,
    pub recovery_key: String,
}

#[derive(Debug, Serialize)]
pub struct NodeFiles {
    pub id: Text<u64>,
    pub host: String,
    pub folder: String,
    pub config: String,
}

impl Layout {
    pub fn of(out: &Path, plan: &Plan, cluster: &Cluster) -> Self {
        let node = |node: &NodePlan| NodeFiles {
            id: Text(node.id),
            host: node.host.clone(),
            folder: below(out, &format!("node-{}", node.id)),
            config: below(out, &format!("node-{}/{CONFIG_FILE}", node.id)),
        };
        Self {
            cluster: cluster.id.to_string(),
            name: plan.name.clone(),
            out: out.display().to_string(),
            endpoints: cluster.members.values().map(|member| format!("https://{}", member.client)).collect(),
            operator: OperatorFiles::of(out),
            client_cert: (!plan.open).then(|| below(out, "client/client.crt")),
            client_key: (!plan.open).then(|| below(out, "client/client.key")),
            recovery: RecoveryFiles::of(out, cluster),
            nodes: plan.nodes.iter().map(node).collect(),
        }
    }
}

impl OperatorFiles {
    pub fn of(out: &Path) -> Self {
        Self {
            policies: vec![below(out, "client/default.policy"), below(out, "client/_system.policy")],
            cacert: below(out, "client/authority.crt"),
            cert: below(out, &format!("{OPERATOR}/operator.crt")),
            cert_key: below(out, &format!("{OPERATOR}/operator.key")),
        }
    }
}

impl RecoveryFiles {
    pub fn of(out: &Path, cluster: &Cluster) -> Option<Self> {
        let path = |extension| below(out, &format!("{RECOVERY}/{RECOVERY}.{extension}"));
        cluster.hardening.is_some().then(|| Self { recovery_cert: path("crt"), recovery_key: path("key") })
    }
}

fn below(out: &Path, path: &str) -> String {
    out.join(path).display().to_string()
}
