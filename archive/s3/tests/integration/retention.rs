//! Versions and retention locks, in MinIO. `curl` is the independent client that inspects the bucket.

use std::{
    net::TcpListener,
    process::{Child, Command, Stdio},
    sync::Arc,
    thread,
    time::Duration,
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use chrono::DateTime;
use quorate_archive::{Archive, MANIFEST, Storage as _};
use quorate_archive_s3::Bucket;
use quorate_model::{Op, put};
use quorate_time::clock;
use sha2::{Digest as _, Sha256};
use tempfile::TempDir;

use crate::bucket::storied;

const TOOLS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tools");
const USER: &str = "test-user";
const PASSWORD: &str = "test-password";
const DAY: i64 = 86_400;

/// A server with the bucket `backups`, which has Object Lock but no default retention.
struct Minio {
    server: Child,
    endpoint: String,
    _data: TempDir,
}

impl Drop for Minio {
    fn drop(&mut self) {
        self.server.kill().ok();
        self.server.wait().ok();
    }
}

impl Minio {
    fn start() -> Option<Self> {
        let path =
            String::from_utf8(Command::new(format!("{TOOLS}/minio")).output().unwrap().stdout).unwrap();
        if path.is_empty() {
            let mut skip = Command::new(format!("{TOOLS}/skip"));
            assert!(
                skip.args(["tests of retention locks: MinIO is not installed", "QUORATE_NO_SKIP"])
                    .status()
                    .unwrap()
                    .success()
            );
            return None;
        }
        let address = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().to_string();
        let data = TempDir::new().unwrap();
        let mut server = Command::new(path.trim());
        server
            .args(["server", "--quiet", "--address", &address, "store"])
            .current_dir(&data)
            .stdout(Stdio::null());
        server.env_clear().env("HOME", data.path()).envs([("MINIO_UPDATE", "off"), ("MINIO_BROWSER", "off")]);
        // It would otherwise refuse a directory on the root file system.
        server.envs([("MINIO_ROOT_USER", USER), ("MINIO_ROOT_PASSWORD", PASSWORD), ("MINIO_CI_CD", "on")]);
        let minio =
            Self { server: server.spawn().unwrap(), endpoint: format!("http://{address}"), _data: data };
        let is_created = (0..600).any(|_| {
            thread::sleep(Duration::from_millis(100));
            minio.curl("", &["-XPUT", "-Hx-amz-bucket-object-lock-enabled: true"]).is_some()
        });
        assert!(is_created, "MinIO has not started");
        Some(minio)
    }

    fn curl(&self, target: &str, arguments: &[&str]) -> Option<String> {
        let mut curl = Command::new("curl");
        curl.args([
            "-fs",
            "--noproxy",
            "*",
            "--aws-sigv4",
            "aws:amz:us-east-1:s3",
            "--user",
            &format!("{USER}:{PASSWORD}"),
        ]);
        curl.arg("-Hx-amz-content-sha256: UNSIGNED-PAYLOAD").args(arguments);
        let output = curl.arg(format!("{}/backups{target}", self.endpoint)).output().unwrap();
        output.status.success().then(|| String::from_utf8(output.stdout).unwrap())
    }

    fn bucket(&self) -> Arc<Bucket> {
        Arc::new(Bucket::at(&self.endpoint, USER, PASSWORD, "backups", "prod").unwrap())
    }

    fn retain_for(&self, days: u32) {
        let rule = format!(
            "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention><Mode>COMPLIANCE</Mode>\
             <Days>{days}</Days></DefaultRetention></Rule></ObjectLockConfiguration>"
        );
        let checksum = format!("-Hx-amz-checksum-sha256: {}", STANDARD.encode(Sha256::digest(&rule)));
        self.curl("?object-lock=", &["-XPUT", &checksum, "--data-binary", &rule]).unwrap();
    }

    /// Every version and marker whose key ends with `suffix`, as the target of a request. Those of one key are newest first.
    fn versions(&self, suffix: &str) -> Vec<String> {
        let listing = self.curl("?versions=", &[]).unwrap();
        let target = |item: &str| {
            let (key, rest) = item.split_once("</Key>").filter(|(key, _)| key.ends_with(suffix))?;
            Some(format!("/{key}?versionId={}", rest.split_once("<VersionId>")?.1.split_once('<')?.0))
        };
        listing.split("<Key>").skip(1).filter_map(target).collect()
    }

    /// For how many more seconds a version is locked.
    fn locked_for(&self, version: &str) -> i64 {
        let headers = self.curl(version, &["-I"]).unwrap_or_default().to_lowercase();
        let until =
            headers.lines().find_map(|line| line.strip_prefix("x-amz-object-lock-retain-until-date: "));
        let now = i64::try_from(clock::now().as_secs()).unwrap();
        until.map_or(0, |date| DateTime::parse_from_rfc3339(date).unwrap().timestamp() - now)
    }
}

#[test]
fn locks_cover_the_newest_backup_and_no_erased_value() {
    let Some(minio) = Minio::start() else { return };
    let mut cluster = storied();
    // Objects without a lock are like those whose period has ended.
    cluster.backup_in(minio.bucket()).unwrap();
    let with_value = minio.versions("default/00000000000000000000.segment").remove(0);
    minio.retain_for(1);
    cluster.default().next_block(&[vec![Op::Erase(b"a".to_vec(), 1)]]);
    assert_eq!(cluster.backup_in(minio.bucket()).unwrap().erased, 1);
    assert_eq!(minio.locked_for(&with_value), 0);

    minio.retain_for(2);
    cluster.backup_in(minio.bucket()).unwrap();
    let system = minio.versions("_system/00000000000000000000.segment").remove(0);
    assert!((2 * DAY - 600..=2 * DAY).contains(&minio.locked_for(&system)));
    assert!(minio.versions("/lock").iter().all(|version| minio.locked_for(version) <= 120));

    let objects = [minio.versions(".segment"), minio.versions(MANIFEST)].concat();
    let destroyed = objects.iter().filter(|version| minio.curl(version, &["-XDELETE"]).is_some());
    assert!(Vec::from_iter(destroyed).contains(&&with_value));
    Archive::open_in(minio.bucket()).unwrap().verify(&cluster.policy(), |_| {}).unwrap();
}

#[test]
fn the_manifests_between_two_renewals_are_locked_briefly() {
    let Some(minio) = Minio::start() else { return };
    minio.retain_for(1);
    let bucket = minio.bucket();
    let _lock = bucket.lock("lock").unwrap();
    let newest = || minio.locked_for(&minio.versions(MANIFEST)[0]);
    bucket.replace(MANIFEST, None, b"1").unwrap();
    assert!(newest() > DAY - 600);
    bucket.retain(&[]).unwrap();
    bucket.replace(MANIFEST, Some(b"1"), b"2").unwrap();
    assert!((1..=120).contains(&newest()));
    bucket.retain(&[]).unwrap();
    assert!(newest() > DAY - 600);
}

#[test]
fn versions_do_not_pile_up_but_a_deleted_manifest_stays() {
    let Some(minio) = Minio::start() else { return };
    let mut cluster = storied();
    cluster.backup_in(minio.bucket()).unwrap();
    let deleted = minio.versions(MANIFEST).remove(0);
    minio.curl("/prod/manifest.json", &["-XDELETE"]).unwrap();
    minio.bucket().write("UNFINISHED", b"").unwrap();
    // A dropped ledger leaves such a folder.
    minio.bucket().write("ledgers/old/segment", b"").unwrap();
    minio.bucket().remove_folder("ledgers").unwrap();
    for run in 0..10 {
        cluster.default().next_block(&[vec![put("k", run.to_string())]]);
        cluster.backup_in(minio.bucket()).unwrap();
    }
    for name in ["/lock", "/UNFINISHED", MANIFEST] {
        let versions = minio.versions(name);
        assert!((1..=6).contains(&versions.len()), "{versions:?}");
    }
    assert!(minio.versions(MANIFEST).contains(&deleted));
    Archive::open_in(minio.bucket()).unwrap().verify(&cluster.policy(), |_| {}).unwrap();
}
