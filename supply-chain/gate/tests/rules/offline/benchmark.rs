//! Measures the size of a saved verdict, and the time that it takes to verify (`docs/offline-verdicts.md`).

use std::time::Duration;

use quorate_base::time::clock::Stopwatch;
use quorate_core::hash::sha256;
use quorate_notary::{ImportOptions, Notary};
use serde_json::json;

use super::parts::{Parts, expand};
use super::support::{advisory, save};
use crate::support::{DEFAULTS, Fixture};

fn setting(name: &str, default: usize) -> usize {
    std::env::var(name).map_or(default, |text| text.parse().unwrap())
}

#[tokio::test]
#[ignore = "a benchmark; ADVISORIES and COMPONENTS set its size"]
async fn the_size_and_time_of_a_saved_verdict() {
    let (advisories, components) = (setting("ADVISORIES", 250_000), setting("COMPONENTS", 1_000));
    let fixture = Fixture::new();
    let client = fixture.cluster.builder().timeout(Duration::from_secs(300)).build().unwrap();
    let fixture = Fixture { notary: Notary::new(client.ledger("default")), client, ..fixture };
    let watch = Stopwatch::start();
    for numbers in Vec::from_iter(0..advisories).chunks(5_000) {
        let feed = numbers.iter().map(|it| advisory(&format!("MAL-{it}"), &format!("pkg:npm/p{it}@<1.0.0")));
        fixture.notary.import(&Vec::from_iter(feed), ImportOptions::default()).await.unwrap();
    }
    println!("imported {advisories} advisories in {:?}", watch.elapsed());

    for has_hashes in [false, true] {
        let component = |number: usize| {
            // One in ten has an advisory for its earlier versions.
            let name =
                if number.is_multiple_of(10) { format!("p{number}") } else { format!("clean{number}") };
            let hash = json!({"alg": "SHA-256", "content": sha256(&[name.as_bytes()]).to_string()});
            json!({"purl": format!("pkg:npm/{name}@1.0.0"), "hashes": Vec::from_iter(has_hashes.then_some(hash))})
        };
        let sbom = fixture.attach("app", 0, (0..components).map(component).collect()).await;
        let file = save(&fixture.client, DEFAULTS).await;
        let watch = Stopwatch::start();
        assert!(fixture.verify(&file, DEFAULTS, "app").await.unwrap().summary.allowed);
        let elapsed = watch.elapsed();
        println!(
            "{components} components, a further SBOM of {sbom} bytes (with hashes: {has_hashes}): {} parts, {} bytes in the file \
             with its SBOMs, {} expanded, verified in {elapsed:?}",
            Parts::of(&file).all.len(),
            file.len(),
            expand(&file).len(),
        );
    }
}
