//! Calls to the API server, about the objects of one cluster.
//!
//! Contract: reads come from the server, never from a cache. An object without this cluster's label is somebody else's, and is
//! neither overwritten nor deleted.

use std::fmt::Debug;

use anyhow::{Result, anyhow, ensure};
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::api::{
    ApiResource, DeleteParams, DynamicObject, EvictParams, GroupVersionKind, ListParams, Patch, PatchParams,
    PostParams, Preconditions,
};
use kube::{Api, Client, Resource, ResourceExt as _};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::objects::names::CLUSTER;

pub(crate) const MANAGER: &str = "quorate-operator";

/// Annotation: a digest of the object as the operator wrote it.
const REVISION: &str = "quorate.dev/revision";

pub(crate) trait Object:
    Resource<DynamicType = (), Scope = NamespaceResourceScope>
    + DeserializeOwned
    + Clone
    + Debug
    + Send
    + Sync
    + 'static
{
}

impl<K> Object for K where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
        + DeserializeOwned
        + Clone
        + Debug
        + Send
        + Sync
        + 'static
{
}

pub(crate) struct Kubernetes {
    client: Client,
    namespace: String,
    cluster: String,
}

impl Kubernetes {
    /// For the objects of `cluster` in the namespace of `beside`.
    pub(crate) fn new(client: &Client, beside: &impl Object, cluster: &str) -> Self {
        Self {
            client: client.clone(),
            namespace: beside.namespace().unwrap_or_default(),
            cluster: cluster.to_owned(),
        }
    }

    pub(crate) fn api<K: Object>(&self) -> Api<K> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    /// The endpoint for an object in JSON, and its name.
    fn locate<'a>(&self, object: &'a Value) -> (Api<DynamicObject>, &'a str) {
        let text = |pointer| object.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
        let (group, version) = text("/apiVersion").split_once('/').unwrap_or(("", text("/apiVersion")));
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, text("/kind")));
        (Api::namespaced_with(self.client.clone(), &self.namespace, &resource), text("/metadata/name"))
    }

    fn is_ours(&self, object: &impl Resource) -> bool {
        object.labels().get(CLUSTER) == Some(&self.cluster)
    }

    pub(crate) async fn get<K: Object>(&self, name: &str) -> Result<Option<K>> {
        self.api().get_opt(name).await.map_err(plain)
    }

    /// The cluster's objects whose labels match all of `selectors`.
    pub(crate) async fn list<K: Object>(&self, selectors: &[&str]) -> Result<Vec<K>> {
        let ours = format!("{CLUSTER}={}", self.cluster);
        let params = ListParams::default().labels(&[&[ours.as_str()], selectors].concat().join(","));
        Ok(self.api().list(&params).await.map_err(plain)?.items)
    }

    /// Fails if the object exists. So of two operators that make a key, one wins.
    pub(crate) async fn create(&self, object: &Value) -> Result<()> {
        self.post(stamped(object), false).await
    }

    /// Creates the object with a change that does not count for [`is_made_from`].
    pub(crate) async fn create_with(&self, object: &Value, change: impl FnOnce(&mut Value)) -> Result<()> {
        let mut object = stamped(object);
        change(&mut object);
        self.post(object, false).await
    }

    /// Fails if [`Self::create`] would.
    pub(crate) async fn dry_run(&self, object: &Value) -> Result<()> {
        self.post(stamped(object), true).await
    }

    /// Fails if the server would refuse this object in the place of the one that has its name.
    pub(crate) async fn validate(&self, mut object: Value) -> Result<()> {
        object["metadata"]["generateName"] = format!("{}-", self.cluster).into();
        object["metadata"]["name"] = Value::Null;
        match self.dry_run(&object).await {
            // The object that it would replace still counts.
            Err(error) if error.to_string().contains("exceeded quota") => Ok(()),
            result => result,
        }
    }

    async fn post(&self, object: Value, dry_run: bool) -> Result<()> {
        let params = PostParams { dry_run, field_manager: Some(MANAGER.to_owned()) };
        let (api, _) = self.locate(&object);
        api.create(&params, &serde_json::from_value(object)?).await.map(drop).map_err(plain)
    }

    /// Creates the object, or makes it so again.
    pub(crate) async fn apply(&self, object: &Value) -> Result<()> {
        let (api, name) = self.locate(object);
        let wanted = stamped(object);
        if let Some(found) = api.get_opt(name).await.map_err(plain)? {
            ensure!(
                self.is_ours(&found),
                "the {} {name} exists and is not of this cluster: delete it, or choose another name",
                object["kind"].as_str().unwrap_or_default()
            );
            if contains(&json!(found), &wanted) {
                return Ok(());
            }
        }
        api.patch(name, &PatchParams::apply(MANAGER).force(), &Patch::Apply(wanted))
            .await
            .map(drop)
            .map_err(plain)
    }

    pub(crate) async fn merge<K: Object>(&self, name: &str, patch: Value) -> Result<()> {
        self.api::<K>()
            .patch(name, &PatchParams::default(), &Patch::Merge(patch))
            .await
            .map(drop)
            .map_err(plain)
    }

    pub(crate) async fn set_status<K: Object>(&self, object: &K, status: Value) -> Result<()> {
        let patch = Patch::Merge(json!({"status": status}));
        self.api::<K>()
            .patch_status(&object.name_any(), &PatchParams::default(), &patch)
            .await
            .map(drop)
            .map_err(plain)
    }

    /// Deletes the object of this kind and name, if there is one. If `object` has a uid, only that very one.
    pub(crate) async fn delete(&self, object: &Value) -> Result<()> {
        let (api, name) = self.locate(object);
        let Some(found) = api.get_opt(name).await.map_err(plain)?.filter(|found| self.is_ours(found)) else {
            return Ok(());
        };
        let uid = object["metadata"]["uid"].as_str().map(str::to_owned).or(found.uid());
        api.delete(name, &only(uid)).await.map(drop).map_err(plain)
    }

    pub(crate) async fn delete_secret(&self, name: &str) -> Result<()> {
        self.delete(&json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}})).await
    }

    /// Evicts this very Pod. `false`: the PodDisruptionBudget does not allow it now.
    pub(crate) async fn evict(&self, name: &str, uid: &str) -> Result<bool> {
        let params =
            EvictParams { delete_options: Some(only(Some(uid.to_owned()))), ..EvictParams::default() };
        match self.api::<Pod>().evict(name, &params).await {
            Err(kube::Error::Api(status)) if status.code == 429 => Ok(false),
            result => result.map(|_| true).map_err(plain),
        }
    }
}

fn only(uid: Option<String>) -> DeleteParams {
    // By default, a deleted Job would leave its Pods behind.
    DeleteParams::background().preconditions(Preconditions { uid, resource_version: None })
}

/// The server's own sentence names the object and the cause. The library would add a dump of the whole answer.
fn plain(error: kube::Error) -> anyhow::Error {
    match error {
        kube::Error::Api(status) => anyhow!(status.message),
        error => error.into(),
    }
}

/// Whether `found` was made from `wanted`, whatever the server and its webhooks added.
pub(crate) fn is_made_from(found: &impl Resource, wanted: &Value) -> bool {
    found.annotations().get(REVISION).map(String::as_str)
        == stamped(wanted)["metadata"]["annotations"][REVISION].as_str()
}

/// An entry of a Secret.
pub(crate) fn entry(secret: &Secret, key: &str) -> Result<String> {
    let bytes = secret.data.as_ref().and_then(|data| data.get(key));
    let text = bytes.and_then(|bytes| String::from_utf8(bytes.0.clone()).ok());
    text.ok_or_else(|| anyhow!("the Secret {} has no {key}", secret.name_any()))
}

/// The object as it is sent: without fields that are null, and with its revision.
fn stamped(object: &Value) -> Value {
    let mut object = object.clone();
    remove_nulls(&mut object);
    object["metadata"]["annotations"][REVISION] = revision(&object.to_string()).into();
    object
}

/// A short digest, which tells whether a text has changed.
pub(crate) fn revision(text: &str) -> String {
    hex::encode(&ring::digest::digest(&ring::digest::SHA256, text.as_bytes()).as_ref()[..8])
}

fn remove_nulls(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, field| !field.is_null());
            fields.values_mut().for_each(remove_nulls);
        }
        Value::Array(items) => items.iter_mut().for_each(remove_nulls),
        _ => {}
    }
}

/// Whether everything in `wanted` is so in `found`. The server adds defaults, and leaves out what is empty.
fn contains(found: &Value, wanted: &Value) -> bool {
    match wanted {
        Value::Object(fields) => fields.iter().all(|(name, field)| contains(&found[name], field)),
        Value::Array(items) => {
            found.as_array().map_or(0, Vec::len) == items.len()
                && items.iter().enumerate().all(|(place, item)| contains(&found[place], item))
        }
        _ => found == wanted,
    }
}
