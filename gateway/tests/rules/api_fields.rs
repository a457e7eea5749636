//! Unset fields as generated clients send them, and errors that name their field.

use quorate_memory::MemoryCluster;
use serde_json::{Value, json};

use crate::harness::{Server, send};

const PACKAGE: &str = "pkg:npm/demo@1.0.0";

#[tokio::test]
async fn null_and_zero_values_are_unset() {
    let gateway = Server::api(&MemoryCluster::new()).await;
    let nulls = json!({"key": null, "value": {"utf8": "v", "base64": null}, "content_type": null, "attributes": null, "expires_at": null});
    let zeros =
        json!({"key": "", "value": {"utf8": "", "base64": "dg=="}, "content_type": "", "attributes": []});
    for body in [nulls, zeros, json!({"value": "v", "expires_at": "0001-01-01T00:00:00Z"})] {
        gateway.post("PUT keys/k", &body).await.json(200);
        let item = gateway.call("GET keys/k?at=").await.json(200);
        assert_eq!((&item["value"], &item["expires_at"]), (&json!({"utf8": "v"}), &Value::Null), "{body}");
    }
    let page = gateway.call("GET keys?prefix=&cursor=&at=&limit=0&reverse=False").await.json(200);
    assert_eq!(page["items"].as_array().unwrap().len(), 1);

    let writes = json!([{"put": {"key": "a", "value": ""}, "delete": ""}, {"put": null, "delete": "k"}]);
    let condition = |revision| {
        let equals = json!({"key": "k", "revision": revision});
        json!([{"exists": null, "absent": "", "revision_equals": equals, "not_modified_after": {"key": "", "index": ""}}])
    };
    // Revision 0 is a condition, and not an unset one.
    let conflict =
        gateway.post("POST transactions", &json!({"writes": writes, "preconditions": condition("0")})).await;
    assert_eq!(conflict.json(409)["field"], "preconditions[0]");
    gateway
        .post("POST transactions", &json!({"writes": writes, "preconditions": condition("3")}))
        .await
        .json(200);
    gateway.post("POST transactions", &json!({"writes": [writes[0]], "preconditions": null})).await.json(200);

    let artifacts = json!([{"id": PACKAGE, "name": null}]);
    let record = json!({"artifacts": artifacts, "signer": null, "metadata": null, "reason": null, "retrust": false, "advisory": ""});
    let check = json!({
        "artifacts": artifacts, "signer": null, "author": null, "signed_by": null, "components": null,
        "allow_unknown_components": null, "allow_unsupported_components": null,
    });
    for (line, verdict) in [("POST notarize", "passed"), ("POST untrust", "untrusted")] {
        assert_eq!(gateway.post(line, &record).await.json(200)["ranges"], json!([]));
        assert_eq!(gateway.post("POST authenticate", &check).await.json(200)["verdict"], verdict);
    }
}

#[tokio::test]
async fn an_error_names_its_field() {
    let gateway = Server::api(&MemoryCluster::new()).await;
    let put = json!({"put": {"key": "k", "value": "v"}});
    let write = |second: Value| ("POST transactions", json!({"writes": [put, second]}));
    let condition =
        |condition: Value| ("POST transactions", json!({"writes": [put], "preconditions": [condition]}));
    let artifacts = json!([{"id": PACKAGE}]);
    let large = json!([{"name": "a", "value": "x".repeat(70_000)}]);
    for ((line, body), field) in [
        (("PUT keys/k", json!({"value": null})), "value"),
        (("PUT keys/k", json!({"value": {"utf8": "a", "base64": "Yg=="}})), "value"),
        (("PUT keys/k", json!({"value": "v", "attributes": [{"name": "a"}]})), "attributes[0].value"),
        (("PUT keys/k", json!({"value": "v", "attributes": large})), "attributes"),
        (("PUT keys/k", json!({"value": "v", "expires": null})), "expires"),
        (("POST transactions", json!({})), "writes"),
        (write(json!({"put": {"key": "b", "value": 1}})), "writes[1].put.value"),
        (write(json!({"put": {"key": "b", "value": "", "expires_at": ""}})), "writes[1].put.expires_at"),
        (write(json!({"put": {"value": ""}})), "writes[1].put.key"),
        (write(json!({"put": {"key": "b", "value": ""}, "delete": "c"})), "writes[1]"),
        (condition(json!({"exists": null})), "preconditions[0]"),
        (condition(json!({"absent": ""})), "preconditions[0]"),
        (condition(json!({"absent": "k", "exists": "b"})), "preconditions[0]"),
        (
            condition(json!({"revision_equals": {"key": "k", "revision": ""}})),
            "preconditions[0].revision_equals.revision",
        ),
        (
            condition(json!({"not_modified_after": {"key": "k", "index": null}})),
            "preconditions[0].not_modified_after.index",
        ),
        (("POST notarize", json!({"artifacts": artifacts, "metadata": {"build": 17}})), "metadata.build"),
        (
            ("POST notarize", json!({"artifacts": [artifacts[0], {"id": "pkg:npm/demo@<2.0.0"}]})),
            "artifacts[1].id",
        ),
        (("POST untrust", json!({"artifacts": artifacts, "advisory": "two words"})), "advisory"),
        (("POST authenticate", json!({"artifacts": artifacts, "signed_by": [""]})), "signed_by[0]"),
        (("POST gate", json!({"artifacts": artifacts, "policy": ""})), "policy"),
        (("GET keys?limit=many", Value::Null), "limit"),
    ] {
        let reply = gateway.post(line, &body).await;
        reply.assert_problem(400, "invalid_argument", &format!("{field}: "));
        assert_eq!(reply.json(400)["field"], field);
    }
    for text in ["{\"value\": \"v\"} {}", "{\"value\": \"v"] {
        let request = gateway.request("PUT keys/k").header("content-type", "application/json").body(text);
        send(request).await.assert_problem(400, "invalid_argument", "body: ");
    }
    assert_eq!(gateway.call("GET keys").await.json(200)["items"], json!([]));
}
