//! What the gateway reads from Kubernetes, from registries and from the callers of its JSON API.

use quorate_core::{hash::sha256, position::Revision};
use quorate_gateway::{fuzz_admission_review, fuzz_if_match, fuzz_transaction_body};
use quorate_notary::{RegistryImage, fuzz_registry_documents};
use serde_json::{Value, json};

use crate::target::Target;

pub(crate) fn targets() -> [Target; 5] {
    [reviews(), image_references(), registry_documents(), transactions(), entity_tags()]
}

/// The webhooks find every image that a walk of the JSON finds, at the place where they would pin it.
fn reviews() -> Target {
    let pinned = format!("r.example/app:1@sha256:{}", sha256(&[]));
    let pod = |image: &str| {
        json!({"metadata": {"name": "a", "ownerReferences": [{"controller": true}]}, "spec": {
            "containers": [{"name": "a", "image": image}, {"name": "b", "image": pinned}],
            "initContainers": [{"name": "c", "image": "busybox"}],
            "ephemeralContainers": [{"name": "d", "image": "localhost:5000/debug"}],
            "volumes": [{"name": "e", "emptyDir": {}}, {"name": "f", "image": {"reference": "r.example/data"}}],
            "imagePullSecrets": [{"name": "g"}], "serviceAccountName": "h",
        }})
    };
    let workload = |image| json!({"spec": {"replicas": 2, "template": pod(image)}});
    let cron_job = json!({"spec": {"suspend": false, "jobTemplate": workload("a")}});
    let changes = [
        ("Pod", pod("r.example/app:1"), pod(&pinned)),
        ("Deployment", workload("a:2"), workload("a:1")),
        ("CronJob", cron_job, Value::Null),
    ];
    let seeds = changes.map(|(kind, object, old)| {
        let request = json!({"uid": "1", "namespace": "n", "kind": {"kind": kind}, "object": object, "oldObject": old,
            "resource": {"resource": "pods"}, "userInfo": {"username": "u"}});
        json!({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "request": request}).to_string()
    });
    Target::new("admission-review", seeds, |input| {
        let Some(found) = fuzz_admission_review(input) else { return false };
        let review: Value = serde_json::from_slice(input).unwrap_or_default();
        for image in images_in(&review["request"]) {
            assert!(found.contains(&image), "{image:?}");
        }
        !found.is_empty()
    })
}

/// The JSON pointer and the reference of each image.
fn images_in(request: &Value) -> Vec<(String, String)> {
    let spec = match request["kind"]["kind"].as_str() {
        Some("Pod") => "/spec",
        Some("CronJob") => "/spec/jobTemplate/spec/template/spec",
        Some(_) => "/spec/template/spec",
        None => return Vec::new(),
    };
    let object = &request["object"];
    let lists = object.pointer(spec).and_then(Value::as_object);
    let mut images = Vec::new();
    for (list, items) in lists.into_iter().flatten() {
        let field = match list.as_str() {
            "containers" | "initContainers" | "ephemeralContainers" => "image",
            "volumes" => "image/reference",
            _ => continue,
        };
        for position in 0..items.as_array().map_or(0, Vec::len) {
            let pointer = format!("{spec}/{list}/{position}/{field}");
            let reference = object.pointer(&pointer).and_then(Value::as_str);
            images.extend(reference.map(|it| (pointer, it.to_owned())));
        }
    }
    images
}

/// Pinning a tag changes neither the registry nor the repository, and the normalised spelling names the same image.
fn image_references() -> Target {
    let digest = sha256(&[]);
    let seeds =
        ["alpine".to_owned(), "[::1]:5000/a/b__c:1.0".to_owned(), format!("R.example/a:b@sha256:{digest}")];
    Target::new("image-reference", seeds, move |input| {
        let text = String::from_utf8_lossy(input);
        let Ok(image) = RegistryImage::parse(&text) else { return false };
        if image.digest().is_none() {
            let pinned = RegistryImage::parse(&format!("{text}@sha256:{digest}")).unwrap();
            assert_eq!(pinned.digest(), Some(digest));
            assert_eq!(pinned.at(digest).to_string(), image.at(digest).to_string());
        }
        // In `A/b`, only the capital letter makes a host of the first part, and the normalised spelling has none.
        if image.registry().contains(['.', ':']) {
            assert_eq!(RegistryImage::parse(&image.to_string()).unwrap().to_string(), image.to_string());
        }
        true
    })
}

fn registry_documents() -> Target {
    let referrer = json!({"digest": format!("sha256:{}", sha256(&[])), "size": 1, "annotations": {"a": "b"}});
    let referrers = json!({"schemaVersion": 2, "manifests": [referrer]}).to_string();
    let seeds = [
        "server = 'https://r.example'\n[host.'m.example:5000/v2/a']\ncapabilities = ['pull']\nca = 'ca.crt'\n\
         client = [['a.cert', 'a.key']]\noverride_path = true\nheader = { a = ['b'] }\n",
        "[[registry]]\nprefix = 'r.example/team'\nlocation = 'o.example/a'\n\
         mirror = [{location = 'm.example/r', insecure = true, pull-from-mirror = 'tag-only'}]\n",
        "[[registry]]\nprefix = '*.example'\nmirror-by-digest-only = true\nmirror = [{location = 'm.example'}]\n",
        r#"{"auths": {"https://r.example/v1/": {"auth": "YTpi"}, "r.example/team": {"username": "a", "password": "b"}}}"#,
        r#"</v2/a/referrers?last=1>; rel="next""#,
        referrers.as_str(),
    ];
    Target::new("registry-documents", seeds, fuzz_registry_documents)
}

/// No write is dropped, and no member is ignored.
fn transactions() -> Target {
    let seed = r#"{"writes": [{"delete": {"base64": "/w=="}, "put": null}, {"put": {"key": "a", "value": {"utf8": "b"},
        "content_type": "a/b", "attributes": [{"name": "c", "value": "d"}], "expires_at": "2030-01-01T00:00:00Z"}}],
        "preconditions": [{"exists": "a"}, {"absent": "b"}, {"revision_equals": {"key": "c", "revision": "1"}},
        {"not_modified_after": {"key": "d", "index": "2"}}]}"#;
    Target::new("api-transaction", [seed], |input| {
        let Some(transaction) = fuzz_transaction_body(input) else { return false };
        let body: Value =
            serde_json::from_slice(input.strip_prefix("\u{feff}".as_bytes()).unwrap_or(input)).unwrap();
        assert_eq!(Some(transaction.len()), body["writes"].as_array().map(Vec::len));
        assert!(body.as_object().unwrap().keys().all(|name| name == "writes" || name == "preconditions"));
        true
    })
}

/// `If-Match` lets a write pass only if it is `*` or has the key's tag.
fn entity_tags() -> Target {
    let tag = format!("\"1-{}\"", &sha256(&[]).to_string()[..8]);
    Target::new("api-if-match", ["*".to_owned(), format!("W/\"a,b\", {tag}")], move |input| {
        let passes = fuzz_if_match(input, Revision::FIRST) == Some(true);
        assert!(!passes || input == b"*" || String::from_utf8_lossy(input).contains(&tag));
        passes
    })
}
