//! What admission control lets through although an image fails its policy: reapplying, scaling down and exempt images.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use quorate_net::tls::Security;
use quorate_notary::{Artifacts, Claim, Layers, Registries, RegistryImage};
use serde_json::{Value, json};
use tokio::net::TcpListener;

use crate::admission::{Fixture, moved, pod};
use crate::mock::Mock;

fn deployment(image: &str, replicas: u32) -> Value {
    let spec = json!({"replicas": replicas, "template": pod(image)["object"]});
    json!({"uid": "7", "kind": {"kind": "Deployment"}, "namespace": "team", "object": {"spec": spec}})
}

fn update(old: &Value, mut new: Value) -> Value {
    new["oldObject"] = old["object"].clone();
    new
}

fn tag_of(pinned: &str) -> &str {
    pinned.split_once('@').unwrap().0
}

fn pinned_by(response: &Value) -> Option<String> {
    let patch = BASE64_STANDARD.decode(response["patch"].as_str()?).unwrap();
    serde_json::from_slice::<Value>(&patch).unwrap()[0]["value"].as_str().map(str::to_owned)
}

#[track_caller]
fn assert_admitted(response: &Value, warning: Option<&str>) {
    assert_eq!(response["allowed"], true, "{response}");
    match warning {
        Some(start) => assert!(response["warnings"][0].as_str().unwrap().starts_with(start), "{response}"),
        None => assert!(response["warnings"].is_null(), "{response}"),
    }
}

#[tokio::test]
async fn reapplying_a_tag_restores_the_digest_of_the_same_container() {
    let fixture = Fixture::start().await;
    let pinned = fixture.image("trusted").await;
    let (tag, newer) = fixture.registry.push("trusted", "newer", "newer");
    let mut request = update(&deployment(&pinned, 1), deployment(&tag, 1));
    let response = fixture.review("strict/pin", &request).await;
    assert_eq!(pinned_by(&response).as_ref(), Some(&pinned));
    assert_admitted(&response, Some(&format!("{pinned} stays pinned")));

    request["object"]["spec"]["template"]["spec"]["containers"][0]["name"] = "renamed".into();
    assert_eq!(pinned_by(&fixture.review("strict/pin", &request).await), Some(format!("{tag}@{newer}")));
    // A reference that is only a prefix of the earlier one is another image.
    let request = update(&deployment(&pinned, 1), deployment(tag.strip_suffix(":1").unwrap(), 1));
    assert_eq!(pinned_by(&fixture.review("strict/pin", &request).await), None);
}

#[tokio::test]
async fn scaling_down_is_refused_only_if_it_also_starts_an_image_that_fails_its_policy() {
    let fixture = Fixture::start().await;
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let untrusted = fixture.image("untrusted").await;
    let unknown = fixture.image("unknown").await;
    let unreadable = moved(&unknown, silent.local_addr().unwrap());
    let old = deployment(&untrusted, 3);
    for (image, replicas, warning) in [
        (&*untrusted, 0, None),
        (tag_of(&untrusted), 0, None),
        (tag_of(&untrusted), 2, Some("new Pods will be refused: ")),
        (&unknown, 0, Some("scaling down: ")),
    ] {
        assert_admitted(
            &fixture.review("strict/check", &update(&old, deployment(image, replicas))).await,
            warning,
        );
    }
    let request = update(&old, deployment(&unreadable, 2));
    assert_admitted(&fixture.review_within("1s", "strict/check", &request).await, Some("scaling down: "));
    fixture.assert_refused(&update(&old, deployment(&unknown, 2)), "\"unknown\"").await;
    fixture.assert_refused(&update(&old, deployment(tag_of(&untrusted), 3)), "\"untrusted\"").await;
    fixture.assert_refused(&deployment(&unknown, 0), "\"unknown\"").await;
}

#[tokio::test]
async fn an_update_warns_about_the_images_that_it_keeps() {
    let fixture = Fixture::start().await;
    let refused = Some("new Pods will be refused: ");
    for (status, warnings) in [
        ("trusted", [None, None, None]),
        ("unknown", [refused, None, Some("report only: ")]),
        ("untrusted", [refused, refused, Some("report only: ")]),
    ] {
        let image = fixture.image(status).await;
        let request = update(&deployment(&image, 1), deployment(&image, 2));
        for (webhook, warning) in
            ["strict/check", "strict/break-glass", "trial/check"].into_iter().zip(warnings)
        {
            assert_admitted(&fixture.review(webhook, &request).await, warning);
        }
    }
    let absent = format!("{}/absent:1", fixture.registry.address);
    let request = update(&deployment(&absent, 1), deployment(&absent, 2));
    assert_admitted(&fixture.review("strict/check", &request).await, Some("new Pods may be refused: "));
}

async fn with_exempt_images() -> Fixture {
    Fixture::with(|config, registry| {
        let text = format!(
            "exempt_images = ['{registry}/mesh/*', '{registry}/untrusted', '{registry}/trusted', '{registry}/moved']
             components = 'require'
             approvals.authors = ['security']
             attestations = [{{type = 'https://slsa.dev/provenance', authors = ['ci']}}]"
        );
        config.gates.insert("strict".to_owned(), quorate_gate::parse_policy(&text).unwrap());
    })
    .await
}

#[tokio::test]
async fn an_exempt_image_needs_no_approval_but_can_be_withdrawn() {
    let fixture = with_exempt_images().await;
    let proxy = fixture.image("mesh/proxy").await;
    for image in [&proxy, &fixture.image("trusted").await] {
        assert_admitted(&fixture.review("strict/check", &pod(image)).await, None);
    }
    fixture.assert_refused(&pod(tag_of(&proxy)), "was not pinned").await;
    fixture.assert_refused(&pod(&fixture.image("untrusted").await), "\"untrusted\"").await;
    // The same content under another name, and the same name in another registry.
    let elsewhere = Mock::start(Security::Plaintext).await;
    for (registry, name) in [(&fixture.registry, "meshy"), (&elsewhere, "mesh/proxy")] {
        let (tag, digest) = registry.push(name, "mesh/proxy", "mesh/proxy");
        fixture.assert_refused(&pod(&format!("{tag}@{digest}")), "\"unknown\"").await;
    }
    let source = RegistryImage::parse(&proxy).unwrap();
    let platforms = Registries::from_environment().read(&source, &[], Layers::Skip).await.unwrap();
    drop(fixture.notary.unsupport(&Artifacts::from(platforms), &Claim::default()).await.unwrap());
    fixture.assert_refused(&pod(&proxy), "\"unsupported\"").await;
}

#[tokio::test]
async fn an_exempt_name_does_not_cover_a_digest_from_another_repository() {
    let fixture = with_exempt_images().await;
    let unknown = fixture.image("unknown").await;
    fixture.assert_refused(&pod(&unknown), "\"unknown\"").await;
    fixture.assert_refused(&pod(&moved(&unknown, fixture.registry.address)), "\"unreadable\"").await;
}

#[tokio::test]
async fn a_placeholder_is_admitted_unchanged_in_a_template_but_not_in_a_pod() {
    let fixture = with_exempt_images().await;
    let placeholder = format!("{}/mesh/auto", fixture.registry.address);
    assert_admitted(&fixture.review("strict/check", &deployment(&placeholder, 1)).await, None);
    fixture.assert_refused(&pod(&placeholder), "\"unreadable\"").await;
    let readable = fixture.image("mesh/proxy").await;
    assert_eq!(pinned_by(&fixture.review("strict/pin", &deployment(tag_of(&readable), 1)).await), None);
    assert_eq!(pinned_by(&fixture.review("strict/pin", &pod(tag_of(&readable))).await), Some(readable));
    let untrusted = moved(&fixture.image("untrusted").await, fixture.registry.address);
    fixture.assert_refused(&deployment(&untrusted, 1), "\"untrusted\"").await;
}
