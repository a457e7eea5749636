//! `spec.pods` of a `QuorateCluster`: what the platform requires of every Pod.

use std::borrow::Cow;
use std::collections::BTreeMap;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Pods {
    /// Additional labels.
    #[schemars(extend("maxProperties" = 64, "x-kubernetes-validations" = [{
        "rule": "self.all(key, !key.startsWith('quorate.dev/') && !(key in ['app.kubernetes.io/name', 'app.kubernetes.io/component', 'app.kubernetes.io/managed-by']))",
        "message": "the operator sets quorate.dev/* and app.kubernetes.io/name, component and managed-by: remove them",
    }]))]
    pub(crate) labels: BTreeMap<String, String>,
    /// Additional annotations.
    pub(crate) annotations: BTreeMap<String, String>,
    /// As for a Pod.
    pub(crate) priority_class_name: Option<String>,
    /// As for a Pod. Its token is not mounted.
    pub(crate) service_account_name: Option<String>,
    /// Additional volumes, as for a Pod.
    pub(crate) volumes: Vec<Passed>,
    /// Additional mounts, as for a container.
    pub(crate) volume_mounts: Vec<Passed>,
    /// Additional environment variables, as for a container.
    pub(crate) env: Vec<Passed>,
    /// Replaces the user and groups, which are 65532 by default. With {}, the platform assigns them, which is the default on
    /// OpenShift. The user owns the members' files, so set it when you create the cluster.
    pub(crate) security_context: Option<Ids>,
}

/// Part of a Pod specification, which the API server validates when the Pod is created.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Passed(serde_json::Value);

impl JsonSchema for Passed {
    fn schema_name() -> Cow<'static, str> {
        "Passed".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "object", "x-kubernetes-preserve-unknown-fields": true})
    }
}

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Ids {
    /// As for a Pod.
    #[schemars(range(min = 1))]
    pub(crate) run_as_user: Option<i32>,
    /// As for a Pod.
    #[schemars(range(min = 0))]
    pub(crate) run_as_group: Option<i32>,
    /// As for a Pod. Members can read their certificates only through this group.
    #[schemars(range(min = 0))]
    pub(crate) fs_group: Option<i32>,
}
