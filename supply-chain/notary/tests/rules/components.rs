//! The components of an SBOM.

use quorate_client::Transaction;
use quorate_notary::Outcome::{Passed, Unknown, Unsupported, Untrusted};
use quorate_notary::rule::Slot;
use quorate_notary::{Error, NotarizeOptions, Requirements, SourceError, Verdict};
use serde_json::json;

use crate::support::Fixture;

/// `allowed` is written like the value of `--allow`.
fn requirements(components: bool, allowed: &str) -> Requirements {
    Requirements {
        components,
        allow_unknown_components: allowed.contains("unknown"),
        allow_unsupported_components: allowed.contains("unsupported"),
        ..Requirements::default()
    }
}

#[tokio::test]
async fn the_worst_component_decides() {
    let fixture = Fixture::new().await;
    fixture.write("app", "app\n");
    fixture.write("lib", "lib\n");
    let hashes = json!([{"alg": "SHA-256", "content": fixture.key("lib").await}]);
    let components = json!([
        {"name": "lib", "purl": "pkg:deb/debian/lib@1?arch=all", "hashes": hashes},
        {"name": "long", "version": "2", "description": "in two parts".repeat(50_000)},
    ]);
    fixture.write("bom", &json!({"bomFormat": "CycloneDX", "components": components}).to_string());
    let check = async |names, requirements| {
        let result = fixture.notary.authenticate(&fixture.hash(names).await, &requirements).await;
        result.map(|authentication| authentication.outcome())
    };
    let outcome = async |allowed| check("app", requirements(true, allowed)).await.unwrap();

    let unreadable = fixture.notarize_with("app", fixture.attaching("lib")).await;
    assert!(matches!(unreadable, Err(Error::Source(SourceError::Sbom { .. }))), "{unreadable:?}");
    fixture.notarize("app").await;
    assert_eq!(outcome("unknown").await, Unknown);
    fixture.notarize_with("app", fixture.attaching("bom")).await.unwrap();
    assert_eq!(outcome("unknown").await, Passed);
    // A name does not vouch for bytes.
    fixture.notarize("pkg:generic/long@2 pkg:deb/debian/lib@1").await;
    assert_eq!(outcome("unsupported").await, Unknown);
    fixture.unsupport("pkg:deb/debian/lib@1").await.unwrap();
    assert_eq!(outcome("unknown").await, Unsupported);
    fixture.notarize("lib").await;
    assert_eq!(outcome("unsupported").await, Passed);
    fixture.unsupport("app").await.unwrap();
    assert_eq!(outcome("unsupported").await, Unsupported);
    fixture.untrust("pkg:deb/debian/lib@1").await;
    assert_eq!(outcome("unknown,unsupported").await, Untrusted);

    fixture.commit(Transaction::new().put(format!("sbom/{}/1", fixture.key("bom").await), "\"}]}")).await;
    let changed = check("app", requirements(true, "unknown")).await;
    assert_eq!(changed.unwrap(), Untrusted);
    let lift = NotarizeOptions { retrust: true, ..fixture.attaching("bom") };
    fixture.notarize_with("app sbom://bom", lift).await.unwrap();
    assert_eq!(outcome("unknown").await, Untrusted);

    assert_eq!(check("bom", requirements(false, "unknown")).await.unwrap(), Unknown);
    assert_eq!(check("app", requirements(false, "")).await.unwrap(), Untrusted);
    fixture
        .notarize_with(
            "pkg:deb/debian/lib@1",
            NotarizeOptions { retrust: true, ..NotarizeOptions::default() },
        )
        .await
        .unwrap();
    fixture.unsupport("app").await.unwrap();
    assert_eq!(check("app bom", requirements(false, "")).await.unwrap(), Unknown);
    fixture.untrust("lib").await;
    assert_eq!(check("app lib bom", requirements(false, "")).await.unwrap(), Untrusted);
}

/// Hundreds of components take the path that scans the alias entries, and then the one that reads each.
#[tokio::test]
async fn a_large_sbom_fails_for_exactly_the_untrusted_components() {
    let fixture = Fixture::new().await;
    let packages = |name: &str, count: usize| {
        (0..count).map(|n| format!("pkg:npm/{name}{n}@1.0.0")).collect::<Vec<_>>().join(" ")
    };
    for count in [3, 60] {
        let untrusted = fixture.untrust(&packages("Left", count)).await.artifacts;
        let entry = Slot::aliases_of(&untrusted.all()[count - 1].identity());
        fixture.commit(Transaction::new().delete(entry.to_string())).await;
        let mut expected = vec![Verdict::Untrusted; count];
        expected.resize(300, Verdict::Unknown);
        assert_eq!(fixture.verdicts(&packages("left", 300)).await, expected);
    }
}
