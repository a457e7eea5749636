//! A source package covers its binary packages, but a binary package does not cover its source or its siblings.

use quorate_core::hash::sha256;
use quorate_notary::NotarizeOptions;
use quorate_notary::Verdict::{Trusted, Unknown, Untrusted};

use crate::support::Fixture;

const SOURCE: &str = "pkg:deb/debian/squash@1:5.6-1";
const LIBRARY: &str = "pkg:deb/debian/libsquash5@1:5.6-1?upstream=squash";
const TOOLS: &str = "pkg:deb/debian/squash-tools@1:5.6-1+b1?upstream=squash%401:5.6-1";

/// Describes two binary packages of one source in every way: as files, and in SBOMs and indexes.
async fn fixture() -> Fixture {
    let f = Fixture::new().await;
    for (name, version, url) in [("libsquash5", "1:5.6-1", LIBRARY), ("squash-tools", "1:5.6-1+b1", TOOLS)] {
        let digest = sha256(&[name.as_bytes()]);
        f.write(&format!("{name}.deb"), name);
        f.write(&format!("{name}.purls"), url);
        let component =
            format!(r#"{{"purl": "{url}", "hashes": [{{"alg": "SHA-256", "content": "{digest}"}}]}}"#);
        f.write(
            &format!("{name}.json"),
            &format!(r#"{{"bomFormat": "CycloneDX", "components": [{component}]}}"#),
        );
        let fields =
            format!("Package: {name}\nSource: squash (1:5.6-1)\nVersion: {version}\nSHA256: {digest}\n");
        f.write(&format!("{name}/Packages"), &fields);
    }
    f
}

#[tokio::test]
async fn an_untrusted_source_package_fails_its_binaries_until_it_is_lifted() {
    let f = fixture().await;
    f.notarize("sbom://libsquash5.json").await;
    let names = format!("libsquash5.deb sbom://squash-tools.json sbom://squash-tools.purls {TOOLS}");
    f.untrust("pkg:deb/debian/squash@2:5.6-1 pkg:deb/ubuntu/squash@1:5.6-1").await;
    assert_eq!(f.verdicts(&names).await, [Trusted, Unknown, Unknown, Unknown]);
    f.untrust(SOURCE).await;
    assert_eq!(f.verdicts(&names).await, [Untrusted; 4]);
    // The record of a source package confers no trust on its binaries.
    f.notarize_with(SOURCE, NotarizeOptions { retrust: true, ..NotarizeOptions::default() }).await.unwrap();
    assert_eq!(f.verdicts(&names).await, [Trusted, Unknown, Unknown, Unknown]);
}

#[tokio::test]
async fn an_untrusted_binary_package_does_not_fail_its_source_or_its_siblings() {
    let range = LIBRARY.replace("1:5.6-1", "*");
    let mut ways =
        vec![LIBRARY, &range, "libsquash5.deb", "sbom://libsquash5.json", "sbom://libsquash5.purls"];
    ways.extend(cfg!(feature = "repositories").then_some("apt://libsquash5"));
    for untrusted in ways {
        let f = fixture().await;
        f.notarize("sbom://libsquash5.json sbom://squash-tools.json").await;
        f.untrust(untrusted).await;
        let verdicts = f.verdicts(&format!("sbom://libsquash5.json squash-tools.deb {TOOLS} {SOURCE}")).await;
        assert_eq!(verdicts, [Untrusted, Trusted, Unknown, Unknown], "{untrusted}");
    }
}
