//! MinIO, which has versions and retention locks. `curl` is the independent client that inspects its bucket.

use std::{
    collections::BTreeMap,
    fs,
    net::TcpListener,
    path::PathBuf,
    process::{Child, Command, Stdio},
    thread,
    time::Duration,
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use chrono::DateTime;
use quorate_base::time::clock;
use sha2::{Digest as _, Sha256};
use tempfile::TempDir;

const TOOLS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tools");
const USER: &str = "test-user";
const PASSWORD: &str = "test-password";

/// A server with the bucket `backups`, which has Object Lock but no default retention.
pub struct Minio {
    server: Child,
    endpoint: String,
    region: &'static str,
    data: TempDir,
}

impl Drop for Minio {
    fn drop(&mut self) {
        self.server.kill().ok();
        self.server.wait().ok();
    }
}

impl Minio {
    /// Returns `None`, and skips the test, if MinIO is not installed.
    pub fn start() -> Option<Self> {
        Self::start_in("us-east-1", false)
    }

    /// The same in another region, and optionally with TLS and a self-signed [certificate](Self::certificate).
    pub fn start_in(region: &'static str, has_tls: bool) -> Option<Self> {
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
        if has_tls {
            let own = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
            fs::write(data.path().join("public.crt"), own.cert.pem()).unwrap();
            fs::write(data.path().join("private.key"), own.signing_key.serialize_pem()).unwrap();
        }
        let mut server = Command::new(path.trim());
        server
            .args(["server", "--quiet", "--certs-dir", ".", "--address", &address, "store"])
            .current_dir(&data)
            .stdout(Stdio::null());
        server.env_clear().env("HOME", data.path()).envs([("MINIO_UPDATE", "off"), ("MINIO_BROWSER", "off")]);
        // It would otherwise refuse a directory on the root file system.
        server.envs([("MINIO_ROOT_USER", USER), ("MINIO_ROOT_PASSWORD", PASSWORD), ("MINIO_CI_CD", "on")]);
        server.env("MINIO_SITE_REGION", region);
        let endpoint = format!("{}://{address}", if has_tls { "https" } else { "http" });
        let minio = Self { server: server.spawn().unwrap(), endpoint, region, data };
        let is_created = (0..600).any(|_| {
            thread::sleep(Duration::from_millis(100));
            minio.curl("", &["-XPUT", "-Hx-amz-bucket-object-lock-enabled: true"]).is_some()
        });
        assert!(is_created, "MinIO has not started");
        Some(minio)
    }

    /// The file with the server's certificate, if it uses TLS.
    pub fn certificate(&self) -> PathBuf {
        self.data.path().join("public.crt")
    }

    /// The variables with which a client reaches it.
    pub fn variables(&self) -> BTreeMap<String, String> {
        let variables = [
            ("AWS_ENDPOINT_URL", self.endpoint.as_str()),
            ("AWS_ALLOW_HTTP", "true"),
            ("AWS_ACCESS_KEY_ID", USER),
            ("AWS_SECRET_ACCESS_KEY", PASSWORD),
        ];
        variables.map(|(name, value)| (name.to_owned(), value.to_owned())).into()
    }

    /// The body of a successful response. `target` follows the bucket in the URL.
    pub fn curl(&self, target: &str, arguments: &[&str]) -> Option<String> {
        let mut curl = Command::new("curl");
        curl.args([
            "-fs",
            "--noproxy",
            "*",
            "--aws-sigv4",
            &format!("aws:amz:{}:s3", self.region),
            "--user",
            &format!("{USER}:{PASSWORD}"),
        ]);
        if self.certificate().exists() {
            curl.arg("--cacert").arg(self.certificate());
        }
        curl.arg("-Hx-amz-content-sha256: UNSIGNED-PAYLOAD").args(arguments);
        let output = curl.arg(format!("{}/backups{target}", self.endpoint)).output().unwrap();
        output.status.success().then(|| String::from_utf8(output.stdout).unwrap())
    }

    /// Writes with the checksum that a retention requires.
    pub fn put(&self, target: &str, body: &str, arguments: &[&str]) {
        let checksum = format!("-Hx-amz-checksum-sha256: {}", STANDARD.encode(Sha256::digest(body)));
        self.curl(target, &[&["-XPUT", &checksum, "--data-binary", body], arguments].concat()).unwrap();
    }

    /// Sets the default retention.
    pub fn retain_for(&self, days: u32) {
        let rule = format!(
            "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention><Mode>COMPLIANCE</Mode>\
             <Days>{days}</Days></DefaultRetention></Rule></ObjectLockConfiguration>"
        );
        self.put("?object-lock=", &rule, &[]);
    }

    /// Every version and marker whose key ends with `suffix`, as the target of a request. Those of one key are newest first.
    pub fn versions(&self, suffix: &str) -> Vec<String> {
        let listing = self.curl("?versions=", &[]).unwrap();
        let target = |item: &str| {
            let (key, rest) = item.split_once("</Key>").filter(|(key, _)| key.ends_with(suffix))?;
            Some(format!("/{key}?versionId={}", rest.split_once("<VersionId>")?.1.split_once('<')?.0))
        };
        listing.split("<Key>").skip(1).filter_map(target).collect()
    }

    /// For how many more seconds a version is locked.
    pub fn locked_for(&self, version: &str) -> i64 {
        let headers = self.curl(version, &["-I"]).unwrap_or_default().to_lowercase();
        let until =
            headers.lines().find_map(|line| line.strip_prefix("x-amz-object-lock-retain-until-date: "));
        let now = i64::try_from(clock::now().as_secs()).unwrap();
        until.map_or(0, |date| DateTime::parse_from_rfc3339(date).unwrap().timestamp() - now)
    }
}
