//! A PostgreSQL server on the loopback address, with a password and a CA of its own.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, CertifiedIssuer, DnType, IsCa,
    KeyIdMethod, KeyPair, RevokedCertParams, date_time_ymd,
};
use tempfile::TempDir;

use crate::cluster::free_ports;
use crate::{clock, process, skip};

/// The password of the user `mirror`.
pub const PASSWORD: &str = "correct horse";
/// PostgreSQL refuses to run as root.
const NOBODY: u32 = 65_534;
const LIMIT: Duration = Duration::from_secs(60);

/// A running server. Dropping it stops the server and removes its files.
pub struct Postgres {
    binaries: PathBuf,
    dir: TempDir,
    port: u16,
    server: Option<Child>,
    /// Whether the server offers TLS after its next restart.
    pub has_tls: bool,
}

impl Postgres {
    /// Returns `None`, and skips the test, if PostgreSQL is not installed.
    pub fn start() -> Option<Self> {
        let versions = fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
        let installed =
            versions.map(|version| version.path().join("bin")).filter(|bin| bin.join("initdb").exists());
        let Some(binaries) = installed.max() else {
            skip::skip("PostgreSQL is not installed (tools/setup --tests)", &["QUORATE_NO_SKIP"]);
            return None;
        };
        let mut postgres = Self::without_data(binaries);
        let mut initdb = postgres.command("initdb");
        initdb.args(
            "-D data --no-sync -E UTF8 --locale C -U mirror --pwfile password -A scram-sha-256".split(' '),
        );
        postgres.start_after(&mut initdb);
        Some(postgres)
    }

    /// Starts a standby that streams from this server. It has a port and a CA of its own.
    #[must_use]
    pub fn standby(&self) -> Self {
        let mut standby = Self::without_data(self.binaries.clone());
        let mut copy = standby.command("pg_basebackup");
        copy.args(["-D", "data", "--no-sync", "-R", "-c", "fast", "-d", &self.url()])
            .env("PGPASSWORD", PASSWORD);
        standby.start_after(&mut copy);
        standby
    }

    /// Stops this server as a crash would, and moves its address to a standby, which is not promoted.
    pub fn give_way_to(&mut self, mut standby: Self) {
        standby.port = self.port;
        *self = standby;
        self.restart();
    }

    fn start_after(&mut self, creation: &mut Command) {
        let output = process::output(creation, LIMIT);
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        self.restart();
    }

    fn without_data(binaries: PathBuf) -> Self {
        let [port] = free_ports();
        let postgres = Self {
            binaries,
            dir: TempDir::new().expect("a temporary directory"),
            port,
            server: None,
            has_tls: true,
        };
        let rules = "hostssl all certified all cert\nhostssl all plain all reject\nhost all,replication all all scram-sha-256\n";
        postgres.give(postgres.dir.path());
        let files = [("password", PASSWORD.to_owned()), ("hba.conf", rules.to_owned())];
        for (name, text) in files.into_iter().chain(certificates().expect("certificates")) {
            let file = postgres.dir.path().join(name);
            fs::write(&file, text).expect("a file in a temporary directory");
            postgres.give(&file);
        }
        postgres
    }

    /// Stops the server as a crash would, if it is running, and starts it again.
    pub fn restart(&mut self) {
        self.stop();
        let settings = ["listen_addresses=127.0.0.1", "unix_socket_directories=", "fsync=off"];
        let files = [
            "ssl_cert_file=../server.crt",
            "ssl_key_file=../server.key",
            "ssl_ca_file=../ca.crt",
            "hba_file=hba.conf",
        ];
        let mut server = self.command("postgres");
        server.args(["-D", "data", "-p", &self.port.to_string()]).stderr(Stdio::null());
        server.args(["-c", if self.has_tls { "ssl=on" } else { "ssl=off" }]);
        server.args(settings.iter().chain(&files).flat_map(|setting| ["-c", setting]));
        self.server = Some(server.spawn().expect("PostgreSQL starts"));
        clock::wait_until("PostgreSQL accepts connections", || self.try_query("SELECT 1").is_ok());
    }

    /// The URL of its database, without the password.
    pub fn url(&self) -> String {
        format!("postgresql://mirror@localhost:{}/postgres", self.port)
    }

    /// The directory with `ca.crt`, `revoked.crl`, which revokes the server's certificate, and `certified.crt` and `certified.key`,
    /// with which the user `certified` can log in once it is created.
    pub fn files(&self) -> &Path {
        self.dir.path()
    }

    /// Runs statements with `psql` in the schema `quorate`, and returns their output or the error.
    pub fn try_query(&self, statements: &str) -> Result<String, String> {
        let mut psql = self.command("psql");
        psql.args([&self.url(), "-XqAt", "-c", statements]);
        psql.env("PGPASSWORD", PASSWORD)
            .env("PGOPTIONS", "-c search_path=quorate")
            .env("PGCLIENTENCODING", "UTF8");
        let output = process::output(&mut psql, LIMIT);
        let text = |bytes| String::from_utf8_lossy(bytes).trim_end().to_owned();
        if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(self.binaries.join(program));
        command.env_clear().current_dir(self.dir.path());
        if is_root() {
            command.uid(NOBODY).gid(NOBODY);
        }
        command
    }

    /// Makes a file private to the server's user.
    fn give(&self, path: &Path) {
        let mode = if path == self.dir.path() { 0o700 } else { 0o600 };
        fs::set_permissions(path, fs::Permissions::from_mode(mode)).expect("a file of ours");
        if is_root() {
            chown(path, Some(NOBODY), Some(NOBODY)).expect("root can give a file away");
        }
    }

    fn stop(&mut self) {
        if let Some(mut server) = self.server.take() {
            process::signal(&mut server, "QUIT", LIMIT);
        }
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        self.stop();
    }
}

/// The server's certificate also names `0.0.0.0`, which leads to the loopback address, but which clients take for another machine.
fn certificates() -> Result<Vec<(&'static str, String)>, rcgen::Error> {
    let parameters = |name: &str, serial: u64, hosts: &[&str]| {
        let mut parameters = CertificateParams::new(Vec::from_iter(hosts.iter().map(ToString::to_string)))?;
        parameters.distinguished_name.push(DnType::CommonName, name);
        parameters.serial_number = Some(serial.into());
        Ok::<_, rcgen::Error>(parameters)
    };
    let mut authority = parameters("authority", 1, &[])?;
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let authority =
        CertifiedIssuer::self_signed(authority, KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?)?;
    let (server, client, past) = (
        KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?,
        KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?,
        date_time_ymd(2020, 1, 1),
    );
    let revoked = RevokedCertParams {
        serial_number: 2_u64.into(),
        revocation_time: past,
        reason_code: None,
        invalidity_date: None,
    };
    let revocations = CertificateRevocationListParams {
        this_update: past,
        next_update: date_time_ymd(2999, 1, 1),
        crl_number: 1_u64.into(),
        issuing_distribution_point: None,
        revoked_certs: vec![revoked],
        key_identifier_method: KeyIdMethod::Sha256,
    };
    Ok(vec![
        ("ca.crt", authority.pem()),
        (
            "server.crt",
            parameters("server", 2, &["localhost", "0.0.0.0"])?.signed_by(&server, &authority)?.pem(),
        ),
        ("server.key", server.serialize_pem()),
        ("certified.crt", parameters("certified", 3, &["certified"])?.signed_by(&client, &authority)?.pem()),
        ("certified.key", client.serialize_pem()),
        ("revoked.crl", revocations.signed_by(&authority)?.pem()?),
    ])
}

fn is_root() -> bool {
    fs::metadata("/proc/self").is_ok_and(|process| process.uid() == 0)
}
