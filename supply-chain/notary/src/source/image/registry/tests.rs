//! Tests against a real registry, `docker-registry`, on the loopback interface.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpListener;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::{fs, thread};

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use quorate_verdict::Artifact;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair};
use serde_json::{Value, json};

use super::super::fixture::{
    Fixture, Identities, Image, LAYER, MANIFEST, digest, identities, is_installed, tar, with,
};
use super::settings::Settings;
use crate::error::ImageError;

fn read(place: &str, reference: &str, settings: &Settings) -> Result<Vec<Artifact>, ImageError> {
    super::image::read(place, reference, settings.clone())
}

/// The user `ci` with the password `secret`.
const HTPASSWD: &str = "ci:$2y$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW";

struct Registry {
    process: Child,
    host: String,
}

impl Drop for Registry {
    fn drop(&mut self) {
        self.process.kill().ok();
        self.process.wait().ok();
    }
}

/// A registry's storage with the image `app:latest` for two platforms, and the client's settings.
struct Setup {
    layout: Fixture,
    images: [Image; 2],
    index: Value,
    settings: Settings,
}

impl Setup {
    /// Returns `None` if the test is skipped.
    fn new() -> Option<Self> {
        if !is_installed("docker-registry") {
            return None;
        }
        let layout = Fixture::new();
        let images = [layout.image("amd64"), layout.image("arm64")];
        let attestation = layout.image_with("", b"{}", layout.blob("application/vnd.in-toto+json", "{}"));
        let unknown = with(&attestation.manifest, json!({"platform": {"os": "unknown"}}));
        let index = layout.index(&[&images[0].manifest, &images[1].manifest, &unknown]);
        let settings = Settings {
            auth_files: vec![layout.path().join("config.json")],
            certificate_directories: vec![layout.path().join("certs.d")],
            ..Settings::default()
        };
        let setup = Self { layout, images, index, settings };
        let registry = setup.start(json!({}));
        for image in setup.images.iter().chain([&attestation]) {
            setup.push(&registry, &image.layer, None);
            setup.push(&registry, &image.config, None);
            setup.push(&registry, &image.manifest, image.manifest["digest"].as_str());
        }
        setup.push(&registry, &setup.index, Some("latest"));
        Some(setup)
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) -> PathBuf {
        let path = self.layout.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, content).unwrap();
        path
    }

    fn start(&self, sections: Value) -> Registry {
        let config = json!({"version": "0.1", "log": {"level": "info"}, "http": {"addr": "127.0.0.1:0"},
            "storage": {"filesystem": {"rootdirectory": self.layout.path()}}});
        let mut command = Command::new("docker-registry");
        command.arg("serve").arg(self.write("registry.yml", with(&config, sections).to_string()));
        let mut process = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
        let mut log = BufReader::new(process.stderr.take().unwrap()).lines().map_while(Result::ok);
        let host = log
            .find_map(|line| Some(line.split_once("listening on ")?.1.split([',', '"']).next()?.to_owned()));
        thread::spawn(|| log.count());
        Registry { process, host: host.expect("docker-registry starts") }
    }

    /// Uploads a manifest under `name`, or a blob.
    #[tokio::main(flavor = "current_thread")]
    async fn push(&self, registry: &Registry, descriptor: &Value, name: Option<&str>) {
        let client = quorate_base::http::client().no_proxy().tls_certs_only([]).build().unwrap();
        let repository = format!("http://{}/v2/app", registry.host);
        let request = if let Some(name) = name {
            let media_type = descriptor["mediaType"].as_str().unwrap();
            client.put(format!("{repository}/manifests/{name}")).header("content-type", media_type)
        } else {
            let upload = client.post(format!("{repository}/blobs/uploads/")).send().await.unwrap();
            client.put(format!(
                "{}&digest=sha256:{}",
                upload.headers()["location"].to_str().unwrap(),
                digest(descriptor)
            ))
        };
        let response = request.body(fs::read(self.layout.file(descriptor)).unwrap()).send().await.unwrap();
        assert!(response.status().is_success(), "{}", response.text().await.unwrap());
    }

    /// Uploads a manifest with these fields under `tag`.
    fn push_manifest(&self, registry: &Registry, tag: &str, fields: Value) {
        self.push(registry, &self.layout.document(MANIFEST, fields), Some(tag));
    }

    /// The file in which the registry stores a blob.
    fn stored(&self, descriptor: &Value) -> PathBuf {
        let hex = digest(descriptor).to_string();
        self.layout.path().join(format!("docker/registry/v2/blobs/sha256/{}/{hex}/data", &hex[..2]))
    }

    fn read(&self, registry: &Registry, name: &str) -> Result<Vec<Identities>, ImageError> {
        read("image", &format!("{}/{name}", registry.host), &self.settings).map(identities)
    }

    #[track_caller]
    fn assert_readable(&self, registry: &Registry) {
        assert_eq!(
            self.read(registry, "app").unwrap(),
            self.images.each_ref().map(|one| one.below(&[&self.index]))
        );
    }

    #[track_caller]
    fn assert_fails(&self, registry: &Registry, name: &str, problem: &str) {
        let error = self.read(registry, name).unwrap_err().to_string();
        assert!(error.contains(problem) && !error.contains("secret"), "{error}");
    }

    #[track_caller]
    fn assert_corrupt(&self, registry: &Registry, name: &str, problem: &str) {
        let error = self.read(registry, name).unwrap_err();
        assert!(
            matches!(error, ImageError::Corrupt { .. }) && error.to_string().contains(problem),
            "{error}"
        );
    }

    fn log_in(&self, registry: &Registry, entry: Value) {
        self.write("config.json", json!({"auths": {&registry.host: entry}}).to_string());
    }

    fn htpasswd(&self) -> Value {
        json!({"htpasswd": {"realm": "test", "path": self.write("htpasswd", HTPASSWD)}})
    }
}

fn password(text: &str) -> Value {
    json!({"auth": STANDARD.encode(format!("ci:{text}"))})
}

fn authority() -> CertifiedIssuer<'static, KeyPair> {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, "authority");
    CertifiedIssuer::self_signed(params, KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap())
        .unwrap()
}

/// Starts an HTTP server. `respond` returns the status, which headers may follow, and the body. Also returns the requests.
fn serve(mut respond: impl FnMut(&str) -> (String, Vec<u8>) + Send + 'static) -> (String, Receiver<String>) {
    let (listener, (sender, requests)) = (TcpListener::bind("127.0.0.1:0").unwrap(), channel());
    let host = listener.local_addr().unwrap().to_string();
    thread::spawn(move || {
        for stream in listener.incoming() {
            let (mut stream, mut request) = (BufReader::new(stream.unwrap()), String::new());
            while stream.read_line(&mut request).unwrap() > 2 {}
            let length = request.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
            stream.by_ref().take(length.unwrap_or(0)).read_to_string(&mut request).unwrap();
            let (status, body) = respond(&request);
            sender.send(request).ok();
            let head =
                format!("HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: {}\r\n\r\n", body.len());
            stream.get_mut().write_all(&[head.as_bytes(), &body].concat()).ok();
        }
    });
    (host, requests)
}

#[test]
fn all_platforms_are_read_and_every_document_is_verified() {
    let Some(setup) = Setup::new() else { return };
    let (registry, arm) = (setup.start(json!({})), &setup.images[1]);
    let at = |descriptor| format!("app@sha256:{}", digest(descriptor));
    let artifacts = read("image", &format!("{}/app", registry.host), &setup.settings).unwrap();
    assert_eq!(
        (artifacts[1].size, &*artifacts[1].metadata["image.platform"]),
        (tar("arm64").len() as u64, "linux/arm64")
    );
    setup.assert_readable(&registry);
    assert_eq!(setup.read(&registry, &at(&setup.index)).unwrap().len(), 2);
    assert_eq!(
        setup.read(&registry, &at(&arm.manifest).replace('@', ":ignored@")).unwrap(),
        [arm.below(&[])]
    );
    setup.assert_fails(&registry, "app:gone", "has no image");

    // The registry serves changed files under their old digests.
    for (part, name) in [(&arm.config, "app"), (&arm.manifest, "app"), (&setup.index, &at(&setup.index))] {
        let original = fs::read_to_string(setup.stored(part)).unwrap();
        fs::write(setup.stored(part), format!("{original} ")).unwrap();
        setup.assert_fails(&registry, name, &format!("{} has the SHA-256", digest(part)));
        fs::write(setup.stored(part), original).unwrap();
    }
    fs::remove_file(setup.stored(&arm.manifest)).unwrap();
    setup.assert_fails(&registry, "app", "is missing");
}

#[test]
fn a_trusted_configuration_with_other_layers_is_corrupt() {
    let Some(setup) = Setup::new() else { return };
    let (registry, [amd, arm]) = (setup.start(json!({})), &setup.images);
    setup.push_manifest(&registry, "mixed", json!({"config": amd.config, "layers": [arm.layer]}));
    setup.assert_corrupt(&registry, "app:mixed", "does not unpack to the layer");

    // The same layer, labelled as an attestation.
    let layer = with(&arm.layer, json!({"mediaType": "application/vnd.in-toto+json"}));
    let hidden = setup.layout.document(MANIFEST, json!({"config": amd.config, "layers": [layer]}));
    setup.push(&registry, &hidden, Some("hidden"));
    let index = setup.layout.index(&[&amd.manifest, &with(&hidden, json!({"platform": {"os": "unknown"}}))]);
    setup.push(&registry, &index, Some("index"));
    setup.assert_corrupt(&registry, "app:index", "does not unpack to the layer");

    // Byte 4 is in the timestamp of the gzip header, so the layer still unpacks to the same content.
    let mut changed = fs::read(setup.stored(&arm.layer)).unwrap();
    changed[4] ^= 1;
    fs::write(setup.stored(&arm.layer), &changed).unwrap();
    setup.assert_corrupt(&registry, "app", &format!("{} has the SHA-256", digest(&arm.layer)));
    for len in [changed.len() - 1, 1 << 20] {
        changed.resize(len, 0);
        fs::write(setup.stored(&arm.layer), &changed).unwrap();
        setup.assert_corrupt(&registry, "app", "bytes that its manifest states");
    }
}

#[test]
fn a_foreign_layer_is_not_fetched_from_its_urls() {
    let Some(setup) = Setup::new() else { return };
    let (registry, amd) = (setup.start(json!({"validation": {"disabled": true}})), &setup.images[0]);
    let content = fs::read(setup.stored(&amd.layer)).unwrap();
    let (host, requests) = serve(move |_| ("200 OK".into(), content.clone()));
    let foreign = json!({"mediaType": "application/vnd.oci.image.layer.nondistributable.v1.tar+gzip",
        "urls": [format!("http://{host}/layer")]});
    setup.push_manifest(
        &registry,
        "foreign",
        json!({"config": amd.config, "layers": [with(&amd.layer, foreign)]}),
    );
    setup.read(&registry, "app:foreign").unwrap();
    fs::remove_file(setup.stored(&amd.layer)).unwrap();
    setup.assert_fails(&registry, "app:foreign", &format!("{} is missing", digest(&amd.layer)));
    assert_eq!(requests.try_iter().count(), 0);
}

#[test]
fn a_layer_is_downloaded_once_and_a_broken_connection_is_not_corruption() {
    let layout = Fixture::new();
    let amd = layout.image("amd64");
    // This layer is long enough for the connection to break while it is being unpacked.
    let content = fs::read(layout.file(&amd.layer)).unwrap().repeat(99);
    let layer = layout.blob(LAYER, &content);
    let images = ["a", "b"].map(|name| layout.image_with(name, &tar("amd64").repeat(99), layer.clone()));
    let index = layout.index(&[&images[0].manifest, &images[1].manifest]);
    let (blobs, hex) = (layout.path().join("blobs/sha256"), digest(&layer).to_string());
    let mut is_broken = false;
    let (host, requests) = serve(move |request| {
        let name = request.split(' ').nth(1).unwrap().rsplit(':').next().unwrap();
        if name == hex && std::mem::replace(&mut is_broken, true) {
            let chunk =
                [format!("{:x}\r\n", content.len()).as_bytes(), &content[..content.len() / 2]].concat();
            return ("200 OK\r\ntransfer-encoding: chunked".into(), chunk);
        }
        ("200 OK".into(), if name == "/v2/" { Vec::new() } else { fs::read(blobs.join(name)).unwrap() })
    });
    let read = || read("image", &format!("{host}/app@sha256:{}", digest(&index)), &Settings::default());
    assert_eq!(read().unwrap().len(), 2);
    assert_eq!(
        requests.try_iter().filter(|request| request.contains(&digest(&layer).to_string())).count(),
        1
    );
    let error = read().unwrap_err();
    assert!(
        matches!(error, ImageError::Registry { .. }) && error.to_string().contains("download"),
        "{error}"
    );
}

#[test]
fn tls_uses_the_certificates_of_the_registry() {
    let Some(setup) = Setup::new() else { return };
    let (authority, key) = (authority(), KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap());
    let certificate =
        CertificateParams::new(["127.0.0.1".to_owned()]).unwrap().signed_by(&key, &authority).unwrap();
    let tls = json!({"certificate": setup.write("tls.crt", certificate.pem()), "key": setup.write("tls.key", key.serialize_pem()),
        "clientcas": [setup.write("ca.crt", authority.pem())]});
    let registry =
        setup.start(json!({"http": {"addr": "127.0.0.1:0", "tls": tls}, "auth": setup.htpasswd()}));
    setup.log_in(&registry, password("secret"));
    let install = |name: &str, pem: String| setup.write(&format!("certs.d/{}/{name}", registry.host), pem);
    install("client.cert", certificate.pem());
    install("client.key", key.serialize_pem());
    install("ca.crt", self::authority().pem());
    setup.assert_fails(&registry, "app", "invalid peer certificate");
    install("ca.crt", authority.pem());
    setup.assert_readable(&registry);
}

#[test]
fn a_password_is_sent_to_the_registry_and_not_to_its_storage() {
    let Some(setup) = Setup::new() else { return };
    let (root, challenge) = (setup.layout.path().to_owned(), setup.layout.path().join("challenge"));
    let (storage, requests) = serve(move |request| match fs::read_to_string(root.join("challenge")) {
        Ok(header) => (format!("401 Unauthorized\r\n{header}"), Vec::new()),
        Err(_) => ("200 OK".into(), fs::read(root.join(&request.split(' ').nth(1).unwrap()[1..])).unwrap()),
    });
    let redirect =
        json!({"storage": [{"name": "redirect", "options": {"baseurl": format!("http://{storage}")}}]});
    let registry = setup.start(json!({"auth": setup.htpasswd(), "middleware": redirect}));
    setup.assert_fails(&registry, "app", "denied without credentials");
    setup.log_in(&registry, password("old secret"));
    setup.assert_fails(&registry, "app", "denied with the stored credentials");
    setup.log_in(&registry, password("secret"));
    setup.assert_readable(&registry);
    fs::write(challenge, format!("www-authenticate: Bearer realm=\"http://{storage}/challenge\"")).unwrap();
    setup.assert_fails(&registry, "app", "denied");
    let requests: Vec<String> = requests.try_iter().collect();
    assert!(
        requests.concat().contains("/challenge") && !requests.concat().contains("authorization"),
        "{requests:?}"
    );
}

/// A token that permits pulling `app`, and the certificate that verifies it.
fn token() -> (String, String) {
    let (authority, random) = (authority(), SystemRandom::new());
    let header = json!({"alg": "ES256", "typ": "JWT", "x5c": [STANDARD.encode(authority.der())]});
    let claims = json!({"iss": "test", "aud": "registry", "exp": u32::MAX,
        "access": [{"type": "repository", "name": "app", "actions": ["pull"]}]});
    let signed = [header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
    let key =
        EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &authority.key().serialize_der(), &random);
    let signature = key.unwrap().sign(&random, signed.as_bytes()).unwrap();
    (format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature)), authority.pem())
}

#[test]
fn a_token_service_is_asked_with_each_kind_of_credential() {
    let Some(setup) = Setup::new() else { return };
    let ((token, certificate), mut overloads) =
        (token(), ["408 Timeout", "429 Too Many Requests", "503 Unavailable"].into_iter());
    let issued = json!({"registrytoken": token});
    let (service, requests) = serve(move |request| {
        let has = |text: &str| request.contains(text);
        let field = match overloads.next() {
            Some(status) => return (format!("{status}\r\nretry-after: 0"), Vec::new()),
            None if !has("scope=repository%3Aapp%3Apull&service=registry") => None,
            None if has("POST ") => {
                (has("=refresh%5Ftoken&") && has("refresh_token=a%26secret")).then_some("access_token")
            }
            None => (!has("authorization") || has(&STANDARD.encode("ci:secret"))).then_some("token"),
        };
        field.map_or(("401 No".into(), Vec::new()), |field| {
            ("200 OK".into(), json!({field: token}).to_string().into())
        })
    });
    let auth = json!({"realm": format!("http://{service}/token"), "service": "registry", "issuer": "test",
        "rootcertbundle": setup.write("token.crt", certificate)});
    let registry = setup.start(json!({"auth": {"token": auth}}));
    setup.assert_readable(&registry);
    assert_eq!(requests.try_iter().count(), 4);
    setup.log_in(&registry, issued);
    setup.assert_readable(&registry);
    assert_eq!(requests.try_iter().count(), 0);
    for (entry, sent) in
        [(password("secret"), "authorization: Basic"), (json!({"identitytoken": "a&secret"}), "POST")]
    {
        setup.log_in(&registry, entry);
        setup.assert_readable(&registry);
        assert!(requests.try_recv().unwrap().contains(sent));
    }
    for entry in [password("old secret"), json!({"identitytoken": "old secret"})] {
        setup.log_in(&registry, entry);
        setup.assert_fails(&registry, "app", "denied with the stored credentials");
    }
}

#[test]
fn a_registry_that_another_redirects_to_gets_only_its_own_anonymous_token() {
    let Some(setup) = Setup::new() else { return };
    let (token, certificate) = token();
    let response = json!({"token": token}).to_string();
    let (service, token_requests) = serve(move |_| ("200 OK".into(), response.clone().into()));
    let auth = json!({"realm": format!("http://{service}/token"), "service": "registry", "issuer": "test",
        "rootcertbundle": setup.write("token.crt", certificate)});
    let mut registry = setup.start(json!({"auth": {"token": auth}}));
    let target = registry.host.clone();
    let (front, requests) = serve(move |request| {
        let status = match request.split(' ').nth(1).unwrap() {
            _ if !request.contains("authorization: Basic") => {
                "401 No\r\nwww-authenticate: Basic realm=\"front\"".to_owned()
            }
            "/v2/" => "200 OK".to_owned(),
            path => format!("307 There\r\nlocation: http://{target}{path}"),
        };
        (status, Vec::new())
    });
    registry.host = front;
    setup.log_in(&registry, password("secret"));
    setup.assert_readable(&registry);
    let asked: String = token_requests.try_iter().collect();
    assert!(asked.contains("scope=") && !asked.contains("authorization"), "{asked}");
    assert!(requests.try_iter().all(|request| !request.contains(&token)));
}

#[test]
fn another_host_can_only_ask_for_a_pull_token_of_its_own_site() {
    let pull = "repository:library/app:pull";
    for (origin, realm, scope, is_own) in [
        ("https://registry-1.hub.example", "https://auth.hub.example/token", pull, true),
        ("https://registry.forge.example", "https://forge.example/jwt/auth", pull, true),
        ("https://hub.example", "https://hub.example:8443/token", pull, true),
        ("https://hub.example", "https://corp.example/token", pull, false),
        ("https://registry.hub.example", "https://otherhub.example/token", pull, false),
        ("https://hub.example", "https://hub.example/token", "repository:app:push,pull", false),
        ("https://hub.example", "https://hub.example/token", "repository:a:push repository:b:pull", false),
    ] {
        assert_eq!(
            super::client::is_own_challenge(origin, &realm.parse().unwrap(), scope),
            is_own,
            "{realm} {scope}"
        );
    }
}

#[test]
fn a_repository_may_respond_with_403_for_a_missing_file() {
    for (status, is_missing) in
        [("403 Forbidden", true), ("404 Not Found", true), ("401 Unauthorized", false)]
    {
        let (host, _) = serve(move |_| (status.into(), Vec::new()));
        let fetched = super::fetch::fetch(&format!("http://{host}/InRelease").parse().unwrap(), 1024);
        assert_eq!(fetched.ok(), is_missing.then_some(None), "{status}");
    }
}

#[test]
fn a_misbehaving_server_causes_a_clear_error() {
    let traversal =
        json!({"mediaType": MANIFEST, "manifests": [{"digest": "sha256:../../other"}]}).to_string();
    for (status, body, problem) in [
        ("200 OK", vec![b' '; 5 << 20], "larger than 4 MiB"),
        ("200 OK", b"<html>".to_vec(), "does not describe a container image"),
        ("200 OK", traversal.into(), "not named by a SHA-256"),
        ("307 Again\r\nlocation: /v2/app/manifests/latest", Vec::new(), "more than 10 redirects"),
        ("500 Broken\r\nretry-after: 0", Vec::new(), "status 500"),
        ("429 Later\r\nretry-after: 3600", Vec::new(), "status 429"),
    ] {
        let (host, _) = serve(move |request| {
            if request.starts_with("GET /v2/ ") {
                ("200 OK".into(), Vec::new())
            } else {
                (status.into(), body.clone())
            }
        });
        let error = read("image", &format!("{host}/app"), &Settings::default()).unwrap_err().to_string();
        assert!(error.contains(problem), "{error}");
    }
}
