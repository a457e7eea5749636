//! An image is the same artifact wherever it is, and one with other layers is refused.
//!
//! Podman makes the images and is the daemon, with a store and a socket of its own. Both variables always name that socket, so
//! no daemon of the machine is asked.

use std::process::{Child, Command, Stdio};

use quorate_tests::{
    cluster::{Cluster, free_ports},
    shell::Shell,
    skip::{NO_SKIP, skip},
};

use crate::artifacts::run;

const PODMAN: &str = "env -u CONTAINER_HOST podman --root $P/root --runroot $P/run --tmpdir $P/tmp \
    --network-config-dir $P/net --storage-driver vfs --events-backend none --cgroup-manager cgroupfs";

struct Service(Child);

impl Drop for Service {
    fn drop(&mut self) {
        self.0.kill().ok();
        self.0.wait().ok();
    }
}

#[test]
fn an_image_is_known_by_its_id_and_its_layers_are_checked() {
    // Podman and sockets need short paths.
    let dir = tempfile::tempdir_in("/tmp").unwrap();
    let socket = format!("unix://{}/socket", dir.path().display());
    let cluster = Cluster::start(1);
    let shell = Shell::of(&cluster)
        .with("P", dir.path())
        .with("DOCKER_HOST", &socket)
        .with("CONTAINER_HOST", &socket);
    // Without subordinate ids, rootless Podman can unpack only files that root owns.
    // -b1: Podman 4.3 cannot write zstd:chunked of a layer with padding at its end.
    run(
        &shell,
        0,
        "for n in good evil; do (echo $n; seq 50000) > file && tar --owner 0 --group 0 -b1 -cf $n.tar file; done",
    );
    let made = shell.script(&format!("{PODMAN} import -q --arch amd64 good.tar app"));
    if made.code != 0 {
        return skip(&format!("podman does not run here: {}", made.stderr), &["QUORATE_NEED_PODMAN"]);
    }
    run(&shell, 0, &format!("{PODMAN} import -q --arch arm64 evil.tar app:evil"));
    let ran = run(&shell, 1, "quorate notarize podman://app");
    assert!(ran.stderr.contains("CONTAINER_HOST"), "{}", ran.stderr);

    let mut service = Command::new("bash");
    service.args(["-c", &format!("exec {PODMAN} system service --time 60 {socket}")]).env("P", dir.path());
    let _service = Service(service.stderr(Stdio::null()).spawn().unwrap());
    run(&shell, 0, "until [ -S $P/socket ]; do sleep 0.1; done");
    let document = run(&shell, 0, "quorate notarize podman://app -o json").document();
    assert_eq!(document["artifacts"][0]["sha256"], made.stdout.trim().trim_start_matches("sha256:"));
    let digest = format!("$({PODMAN} image inspect -f '{{{{.Digest}}}}' app)");
    run(&shell, 0, &format!("quorate inspect docker://localhost/app@{digest}"));
    run(&shell, 4, "quorate authenticate docker://app:evil");
    let ran = run(&shell, 1, "quorate authenticate docker://gone");
    assert!(ran.stderr.contains("failed to find image"), "{}", ran.stderr);

    saved_images_are_the_same(&shell);
    what_cannot_run_is_left_out(&shell);
    changed_images_are_refused(&shell);
}

#[test]
fn untrusting_any_digest_of_an_image_fails_it_in_a_registry_and_in_a_layout() {
    let dir = tempfile::tempdir_in("/tmp").unwrap();
    let [port] = free_ports();
    let address = format!("127.0.0.1:{port}");
    let config = serde_json::json!({
        "version": "0.1",
        "http": {"addr": address},
        "storage": {"filesystem": {"rootdirectory": dir.path().join("registry")}},
    });
    std::fs::write(dir.path().join("registry.yml"), config.to_string()).unwrap();
    let mut registry = Command::new("docker-registry");
    registry.arg("serve").arg(dir.path().join("registry.yml")).stdout(Stdio::null()).stderr(Stdio::null());
    let Ok(_registry) = registry.spawn().map(Service) else {
        return skip("docker-registry is not installed", &[NO_SKIP]);
    };
    let cluster = Cluster::start(1);
    let shell = Shell::of(&cluster).with("P", dir.path()).with("R", &address);
    let listed = shell.script(&format!("{PODMAN} images"));
    if listed.code != 0 {
        return skip(&format!("podman does not run here: {}", listed.stderr), &["QUORATE_NEED_PODMAN"]);
    }
    run(&shell, 0, &format!("until (: < /dev/tcp/127.0.0.1/{port}); do sleep 0.1; done"));

    // Each digest gets an image of its own, so that an earlier untrust cannot cause the failure.
    for (name, failing) in [("index", "2 of 2"), ("manifest", "1 of 2"), ("config", "1 of 2")] {
        let build = format!(
            "set -e; {PODMAN} manifest create localhost/{name}
            for arch in amd64 arm64; do
                echo {name} $arch > file && tar --owner 0 --group 0 -cf layer.tar file
                {PODMAN} import -q --arch $arch layer.tar localhost/{name}:$arch > config.digest
                {PODMAN} push -q --digestfile manifest.digest localhost/{name}:$arch oci:parts:$arch
                {PODMAN} manifest add localhost/{name} oci:$PWD/parts:$arch
            done
            {PODMAN} manifest push -q --all --digestfile index.digest localhost/{name} oci:{name}
            {PODMAN} manifest push -q --all --tls-verify=false localhost/{name} docker://$R/{name}"
        );
        run(&shell, 0, &build);
        run(
            &shell,
            0,
            &format!("quorate notarize registry://$R/{name} && quorate authenticate oci://{name}"),
        );
        run(&shell, 0, &format!("quorate untrust hash:$(cut -d: -f2 {name}.digest)"));
        for source in [format!("registry://$R/{name}"), format!("oci://{name}")] {
            let ran = run(&shell, 4, &format!("quorate authenticate {source}"));
            assert!(ran.stdout.contains(failing), "{source}: {}", ran.stdout);
        }
    }
    let ran = run(&shell, 1, "quorate authenticate registry://$R/index:gone");
    assert!(ran.stderr.contains("has no image"), "{}", ran.stderr);
}

fn saved_images_are_the_same(shell: &Shell) {
    for (save, named) in [
        ("save -o saved app", "saved"),
        ("save app | gzip > saved.gz", "- < saved.gz"),
        ("save --format oci-archive -o oci.tar app", "oci.tar:latest"),
        ("push --digestfile digest app oci:layout:1", "layout@$(cat digest)"),
        ("push --compression-format zstd:chunked app oci:zstd", "zstd"),
        ("push app:evil oci:layout:2", "layout:1"),
        ("save -m -o both app app:evil", "both:app:latest"),
    ] {
        run(shell, 0, &format!("{PODMAN} {save} && quorate authenticate oci://{named}"));
    }
    run(shell, 0, "set -o pipefail; (cat saved; head -c 1M /dev/zero) | quorate authenticate oci://-");
    run(shell, 2, "quorate authenticate oci://layout:3");
    for step in [
        "create all",
        "add all oci:$PWD/layout:1",
        "add all oci:$PWD/layout:2",
        "push --all all oci:platforms",
    ] {
        run(shell, 0, &format!("{PODMAN} manifest {step}"));
    }
    for named in ["layout", "both", "platforms"] {
        let ran = run(shell, 4, &format!("quorate authenticate oci://{named}"));
        assert!(
            ran.stdout.contains("1 of 2 artifacts NOT") && ran.stdout.contains("linux/arm64"),
            "{}",
            ran.stdout
        );
    }
}

/// An index with an attestation, and with a platform that was not pulled.
fn what_cannot_run_is_left_out(shell: &Shell) {
    let script = r#"cp -rT layout partial && cd partial
        blob() { h=$(echo "$1" | sha256sum | cut -c-64); echo "$1" > blobs/sha256/$h; echo "\"digest\":\"sha256:$h\""; }
        statement=$(blob '{"config":{'$(blob {})'},"layers":[{"mediaType":"application/vnd.in-toto+json",'$(blob {})'}]}')
        absent='{"digest":"sha256:'$(printf %064d 1)'"}'
        index=$(blob '{"manifests":[{"digest":"'$(cat ../digest)'"},'$absent',{"platform":{"os":"'$os'"},'$statement'}]}')
        echo '{"manifests":[{'$index'}]}' > index.json
        quorate authenticate oci://."#;
    run(shell, 0, &format!("os=unknown; {script}"));
    run(shell, 2, &format!("os=linux; {script}"));
}

fn changed_images_are_refused(shell: &Shell) {
    for (change, code, said) in [
        ("tar xf ../saved && cp -f ../evil.tar *.tar", 10, "does not unpack to the layer"),
        (
            r#"tar xf ../saved && cp ../evil.tar e && sed -i 's/.tar"]/.tar","e"]/' manifest.json"#,
            10,
            "has 2 layers",
        ),
        ("tar xf ../oci.tar && echo >> $(ls -S blobs/*/* | head -1)", 10, "has the SHA-256"),
        ("tar xf ../oci.tar && rm $(ls -S blobs/*/* | head -1)", 2, "is missing"),
        // index.json lists the good image alone, but Docker would load what manifest.json lists.
        ("tar xf ../oci.tar && tar xf ../both", 4, ""),
    ] {
        run(shell, 0, &format!("rm -rf x && mkdir x && cd x && {change} && tar cf ../x.tar ."));
        for named in ["x", "x.tar"] {
            let ran = run(shell, code, &format!("quorate authenticate oci://{named}"));
            assert!(ran.stderr.contains(said), "{change}: {}", ran.stderr);
        }
    }
    for (archive, said) in [
        ("tar rf x.tar -C x manifest.json && cat x.tar", "twice"),
        ("head -c 9000 saved", "ends in the middle"),
        ("cat file", "no tar file"),
        ("cat good.tar", "no index.json"),
    ] {
        let ran = run(shell, 2, &format!("{archive} | quorate authenticate oci://-"));
        assert!(ran.stderr.contains(said), "{archive}: {}", ran.stderr);
    }
}
