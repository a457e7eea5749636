//! Tests of layouts and archives: aliases, attachments, compression, and skopeo's format.

use std::fs;
use std::process::Command;

use serde_json::{Value, json};

use super::fixture::{
    CONFIG, Fixture, Identities, Image, LAYER, MANIFEST, digest, identities, is_installed, tar, with,
};
use super::place::ImagePlace;

const EMPTY: &str = "application/vnd.oci.empty.v1+json";
const SIGNATURE: &str = "application/vnd.dev.cosign.simplesigning.v1+json";
const IN_TOTO: &str = "application/vnd.in-toto+json";

fn read(layout: &Fixture, suffix: &str) -> Result<Vec<Identities>, String> {
    let place = ImagePlace::parse(&format!("oci://{}{suffix}", layout.path().display())).unwrap();
    place.read().map(identities).map_err(|error| error.to_string())
}

fn tagged(descriptor: &Value, tag: &str) -> Value {
    with(descriptor, json!({"annotations": {"org.opencontainers.image.ref.name": tag}}))
}

fn on(descriptor: &Value, os: &str) -> Value {
    with(descriptor, json!({"platform": {"os": os}}))
}

/// The form in which cosign and BuildKit store documents.
fn documents(layout: &Fixture, media_type: &str, content: &[u8]) -> Image {
    layout.image_with("", content, layout.blob(media_type, content))
}

#[test]
fn every_path_to_a_configuration_is_an_alias() {
    let layout = Fixture::new();
    let (amd, arm) = (layout.image("amd64"), layout.image("arm64"));
    let (one, both) = (layout.index(&[&amd.manifest]), layout.index(&[&amd.manifest, &arm.manifest]));
    let outer = layout.index(&[&one, &both]);
    let uncompressed = layout.image_with("amd64", &tar("amd64"), layout.blob(LAYER, tar("amd64"))).manifest;
    layout.list(&[&tagged(&outer, "all"), &tagged(&uncompressed, "plain")]);
    let path = |descriptor| format!("blobs/sha256/{}", digest(descriptor));
    let saved =
        json!([{"Config": path(&amd.config), "RepoTags": ["app:saved"], "Layers": [path(&amd.layer)]}]);
    fs::write(layout.path().join("manifest.json"), saved.to_string()).unwrap();

    let expected = [amd.below(&[&one, &both, &outer, &uncompressed]), arm.below(&[&both, &outer])];
    let at = |descriptor| format!("@sha256:{}", digest(descriptor));
    for selector in ["", ":all", &at(&outer), &at(&both)] {
        assert_eq!(read(&layout, selector).unwrap(), expected, "{selector}");
    }
    for selector in [":plain", ":saved", &at(&one), &at(&amd.manifest), &at(&amd.config)] {
        assert_eq!(read(&layout, selector).unwrap(), expected[..1], "{selector}");
    }
}

#[test]
fn attachments_are_left_out() {
    let layout = Fixture::new();
    let image = layout.image("amd64");
    let referrer = |config: &str, layer: Value| {
        let fields =
            json!({"config": layout.blob(config, "{}"), "layers": [layer], "subject": image.manifest});
        layout.document(MANIFEST, fields)
    };
    let bundle = referrer(EMPTY, layout.blob("application/vnd.dev.sigstore.bundle.v0.3+json", "{ }"));
    let attestation = documents(&layout, IN_TOTO, b"{}").manifest;
    let index = layout.index(&[&image.manifest, &on(&attestation, "unknown")]);
    for attachment in [
        // `oras attach DIRECTORY`, notation, and the index that replaces the referrers API.
        referrer(EMPTY, layout.blob(LAYER, tar("docs"))),
        referrer("application/vnd.cncf.notary.signature", layout.blob("application/cose", [0xd2, 0x84])),
        tagged(&layout.index(&[&bundle]), "sha256-0"),
        documents(&layout, "application/vnd.dsse.envelope.v1+json", b"{}").manifest,
        tagged(&documents(&layout, SIGNATURE, b"{}").manifest, "sha256-0.sig"),
        tagged(&documents(&layout, "text/spdx", &b"SPDXVersion: 2.3\n".repeat(99)).manifest, "sha256-0.sbom"),
    ] {
        layout.list(&[&index, &attachment]);
        assert_eq!(read(&layout, "").unwrap(), [image.below(&[&index])], "{attachment}");
        layout.list(&[&attachment]);
        assert!(read(&layout, "").unwrap_err().contains("lists an image"), "{attachment}");
    }
}

#[test]
fn an_image_that_is_labelled_as_an_attachment_is_still_checked() {
    let layout = Fixture::new();
    let (good, other) = (layout.image("amd64"), layout.image("other"));
    let fields = json!({"config": other.config, "layers": [other.layer], "subject": good.manifest, "artifactType": SIGNATURE});
    let relabelled = |media_type| with(&other.layer, json!({"mediaType": media_type}));
    let empty_type = json!({"config": with(&other.config, json!({"mediaType": EMPTY}))});
    let attestation = documents(&layout, IN_TOTO, b"{}").manifest;
    for entry in [
        layout.document(MANIFEST, fields.clone()),
        layout.document(MANIFEST, with(&fields, empty_type)),
        tagged(&on(&other.manifest, "unknown"), "sha256-0.sig"),
        layout.image_with("other", &tar("other"), relabelled(SIGNATURE)).manifest,
        on(&layout.image_with("other", &tar("other"), relabelled(IN_TOTO)).manifest, "unknown"),
        // This tar file begins like JSON.
        documents(&layout, SIGNATURE, &tar("{\"a\":")).manifest,
        layout.document(
            MANIFEST,
            json!({"manifests": [other.manifest], "layers": [layout.blob(IN_TOTO, "{}")]}),
        ),
        layout.index(&[&on(&attestation, "unknown"), &on(&attestation, "linux")]),
    ] {
        layout.list(&[&good.manifest, &entry]);
        assert_eq!(read(&layout, "").unwrap().len(), 2, "{entry}");
    }
}

#[test]
fn what_a_runtime_could_read_differently_is_refused() {
    let layout = Fixture::new();
    let (good, other) = (layout.image("amd64"), layout.image("other"));
    let referrer = |config| json!({"config": layout.blob(config, "{}"), "layers": [other.layer], "subject": good.manifest});
    let honest = json!({"config": good.config, "layers": [good.layer]});
    for (media_type, fields, problem) in [
        (MANIFEST, referrer(CONFIG), "rootfs"),
        ("application/vnd.docker.distribution.manifest.v2+json", referrer(EMPTY), "rootfs"),
        (MANIFEST, with(&referrer(EMPTY), json!({"Config": other.config})), "ambiguous"),
        (MANIFEST, with(&honest, json!({"layerſ": [other.layer]})), "ambiguous"),
        (MANIFEST, with(&honest, json!({"fsLayers": []})), "schema 1"),
    ] {
        layout.list(&[&good.manifest, &layout.document(media_type, fields)]);
        let error = read(&layout, "").unwrap_err();
        assert!(error.contains(problem), "{error}");
    }
}

fn shell(layout: &Fixture, script: &str) {
    let status = Command::new("bash").args(["-ec", script]).current_dir(layout.path()).status().unwrap();
    assert!(status.success(), "{script}");
}

#[test]
fn compressed_archives_and_layers_are_read_to_their_end() {
    let layout = Fixture::new();
    fs::write(layout.path().join("layer"), tar("BZh9")).unwrap();
    for pack in ["cat", "xz", "bzip2", "pzstd"].into_iter().filter(|program| is_installed(program)) {
        shell(&layout, &format!("{pack} < layer > packed"));
        let layer = layout.blob(LAYER, fs::read(layout.path().join("packed")).unwrap());
        let image = layout.image_with("amd64", &tar("BZh9"), layer);
        layout.list(&[&image.manifest]);
        // Parallel compressors write several streams.
        let streams = format!("head -c 1024 all | {pack}; tail -c +1025 all | {pack}");
        shell(
            &layout,
            &format!(
                "tar -b1 -cf all blobs index.json; ({streams}) > packed; head -c $(($(wc -c < packed) * 2 / 3)) packed > cut"
            ),
        );
        assert_eq!(read(&layout, "/packed").unwrap(), [image.below(&[])], "{pack}");
        assert!(read(&layout, "/cut").is_err(), "{pack}");
    }
}

#[test]
fn an_xz_archive_cannot_demand_more_memory_than_the_limit() {
    if !is_installed("xz") {
        return;
    }
    let layout = Fixture::new();
    shell(&layout, "xz -T1 -0 <<< text > packed");
    // The block header is bytes 12 to 23. It holds the dictionary size, here 1 GiB, and ends with its CRC.
    let (mut packed, mut crc) = (fs::read(layout.path().join("packed")).unwrap(), flate2::Crc::new());
    packed[16] = 36;
    crc.update(&packed[12..20]);
    packed[20..24].copy_from_slice(&crc.sum().to_le_bytes());
    fs::write(layout.path().join("packed"), packed).unwrap();
    let error = read(&layout, "/packed").unwrap_err();
    assert!(error.contains("memory"), "{error}");
}

#[test]
fn a_skopeo_directory_is_read_and_checked() {
    let layout = Fixture::new();
    let (amd, arm) = (layout.image("amd64"), layout.image("arm64"));
    let index = layout.index(&[&amd.manifest, &arm.manifest]);
    let copy = |from, name: &str| fs::copy(layout.file(from), layout.path().join(name)).unwrap();
    shell(&layout, "cp blobs/sha256/* . && echo 'Directory Transport Version: 1.1' > version");
    copy(&amd.manifest, "manifest.json");
    assert_eq!(read(&layout, "").unwrap(), [amd.below(&[])]);

    copy(&index, "manifest.json");
    for manifest in [&amd.manifest, &arm.manifest] {
        copy(manifest, &format!("{}.manifest.json", digest(manifest)));
    }
    assert_eq!(read(&layout, "").unwrap(), [amd.below(&[&index]), arm.below(&[&index])]);
    for (from, name) in [
        (&amd.layer, digest(&arm.layer).to_string()),
        (&amd.manifest, format!("{}.manifest.json", digest(&arm.manifest))),
    ] {
        copy(from, &name);
        assert!(read(&layout, "").unwrap_err().contains(&format!("{name} has the SHA-256")), "{name}");
    }
}
