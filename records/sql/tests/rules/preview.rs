//! A preview names exactly the artifacts that the import then stops.

use quorate_base::time::clock;
use quorate_mirror::Effect::{self, AlreadyStopped, Exempt, NotImported, Stops};
use quorate_notary::rule::{Names, Proposal, Severity};
use quorate_notary::{Advisory, ImportOptions, PackageRange};

use crate::impact::{file_name, sbom};
use crate::sample::Sample;

fn proposal(id: &str, severity: Severity, ranges: &[&str]) -> Proposal {
    let ranges = ranges.iter().map(|url| PackageRange::parse(url).unwrap().unwrap()).collect();
    Proposal { names: Names { id: id.to_owned(), aliases: Vec::new() }, severity, is_selected: true, ranges }
}

async fn assert_preview(sample: &Sample, proposals: &[Proposal], expected: &[(Effect, &str, &str, usize)]) {
    let preview = sample.artifacts().await.preview("default", proposals).await.unwrap();
    let rows = preview.matches.iter().map(|it| {
        (it.effect, it.advisory.as_str(), file_name(it.name.as_deref().unwrap()), it.findings.len())
    });
    assert_eq!(Vec::from_iter(rows), expected);
}

async fn import(sample: &Sample, Proposal { names, ranges, .. }: &Proposal) {
    let advisory = Advisory { id: names.id.clone(), ranges: ranges.clone(), ..Advisory::default() };
    sample.notary().import(&[advisory], ImportOptions::default()).await.unwrap();
}

#[tokio::test]
async fn each_advisory_is_previewed_with_its_own_components_and_effect() {
    let sample = Sample::empty().await;
    let mut all = Vec::new();
    for (name, components) in [
        ("both", &["pkg:npm/a@1.0.0", "pkg:npm/b@1.0.0", "pkg:npm/c@1.0.0"][..]),
        ("fixed", &["pkg:npm/a@2.0.0"]),
        ("old", &["pkg:npm/a@1.0.0"]),
        ("other", &["pkg:npm/c@1.0.0"]),
    ] {
        all.push(sample.build(name, Some(sbom(components))).await);
    }
    // Two ranges that cover the same component are one finding.
    let first = proposal("A", Severity::Low, &["pkg:npm/a@<2.0.0", "pkg:npm/a@<1.5.0", "pkg:npm/b@*"]);
    let skipped = |id, severity| Proposal { is_selected: false, ..proposal(id, severity, &["pkg:npm/c@*"]) };
    assert_preview(
        &sample,
        &[skipped("B", Severity::Medium), skipped("C", Severity::Critical), first.clone()],
        &[
            (Stops, "A", "both", 2),
            (Stops, "A", "old", 1),
            (NotImported, "C", "both", 1),
            (NotImported, "C", "other", 1),
            (NotImported, "B", "both", 1),
            (NotImported, "B", "other", 1),
        ],
    )
    .await;
    sample.assert_stopped(&all, "").await;
    import(&sample, &first).await;
    sample.assert_stopped(&all, "both old").await;

    let expires = clock::from_now(std::time::Duration::from_secs(600));
    sample.notary().exempt(&all[2], "A", expires, "not used").await.unwrap();
    let wider = [proposal("A", Severity::Low, &["pkg:npm/a@*"])];
    let expected = [(Stops, "A", "fixed", 1), (AlreadyStopped, "A", "both", 1), (Exempt, "A", "old", 1)];
    assert_preview(&sample, &wider, &expected).await;
    import(&sample, &wider[0]).await;
    sample.assert_stopped(&all, "both fixed").await;
}
