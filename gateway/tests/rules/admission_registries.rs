//! How admission control reads from registries that are slow, or that it reaches through a mirror.

use std::fs;

use quorate_net::tls::Security;

use crate::admission::{Fixture, pod};
use crate::harness::eventually;
use crate::mock::Mock;

#[tokio::test]
async fn a_read_continues_after_its_request_and_serves_the_next_one() {
    let fixture = Fixture::start().await;
    let request = pod(&fixture.image("trusted").await);
    let count =
        |part: &str| fixture.registry.paths.lock().unwrap().iter().filter(|it| it.contains(part)).count();
    fixture.registry.paths.lock().unwrap().clear();
    let pause = fixture.registry.pause.write().await;
    assert_eq!(fixture.review_within("1s", "strict/check", &request).await["allowed"], false);
    drop(pause);
    eventually(async || count("/blobs/") == 1).await;
    assert_eq!(fixture.review("strict/check", &request).await["allowed"], true);
    assert_eq!([count("/manifests/"), count("/blobs/")], [1, 1]);
}

#[tokio::test]
async fn an_image_that_only_a_mirror_has_is_admitted() {
    let directory = tempfile::tempdir().unwrap();
    let empty = Mock::start(Security::Plaintext).await;
    let fixture = Fixture::with(|config, mirror| {
        let path = directory.path().join("registries.conf");
        let text =
            format!("[[registry]]\nlocation = '{}'\nmirror = [{{location = '{mirror}'}}]", empty.address);
        fs::write(&path, text).unwrap();
        config.registry_mirrors.push(path);
    })
    .await;
    let image = fixture.image("trusted").await;
    let image = image.replace(&fixture.registry.address.to_string(), &empty.address.to_string());
    assert_eq!(fixture.review("strict/check", &pod(&image)).await["allowed"], true);
}
