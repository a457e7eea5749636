//! Tests of which requests are sent, and to whom. They use a scripted server, because a real registry cannot be made slow or wrong.

use std::collections::BTreeMap;
use std::fs;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate_core::hash::sha256;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Barrier;

use super::super::fixture::{Fixture, MANIFEST, digest, with};
use super::super::store::Layers;
use super::settings::Settings;
use super::{PullSecret, Registries, RegistryImage};

const BUNDLE: &str = "application/vnd.dev.sigstore.bundle.v0.3+json";

#[derive(Default)]
struct Script {
    /// For the end of a path: the status, which headers may follow, and the body. Other digests are served from the layout.
    responses: BTreeMap<String, (String, String)>,
    /// If it is set, requests without this header get a challenge, and `/token` exchanges anything for the token `t`.
    authorization: Option<String>,
    /// Requests for these digests are answered only when all of them have arrived.
    together: Vec<(Vec<String>, Arc<Barrier>)>,
    requests: Vec<String>,
    connections: usize,
}

#[derive(Clone)]
struct Server {
    host: String,
    layout: Arc<Fixture>,
    script: Arc<Mutex<Script>>,
}

impl Server {
    async fn start(layout: &Arc<Fixture>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let host = listener.local_addr().unwrap().to_string();
        let server = Self { host, layout: Arc::clone(layout), script: Arc::default() };
        let shared = server.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                shared.script.lock().unwrap().connections += 1;
                tokio::spawn(shared.clone().serve(BufReader::new(stream)));
            }
        });
        server
    }

    async fn serve(self, mut stream: BufReader<TcpStream>) -> Option<()> {
        loop {
            let mut request = String::new();
            while stream.read_line(&mut request).await.ok()? > 2 {}
            let target = request.split(' ').nth(1)?;
            let together = self.script.lock().unwrap().together.clone();
            for (_, barrier) in together.iter().filter(|(all, _)| all.iter().any(|it| target.ends_with(it))) {
                barrier.wait().await;
            }
            let (status, body) = self.respond(target, &request);
            let head = format!("HTTP/1.1 {status}\r\ncontent-length: {}\r\n\r\n", body.len());
            let body = if request.starts_with("HEAD") { &[] } else { body.as_slice() };
            stream.write_all(&[head.as_bytes(), body].concat()).await.ok()?;
        }
    }

    fn respond(&self, target: &str, request: &str) -> (String, Vec<u8>) {
        let mut script = self.script.lock().unwrap();
        script.requests.push(request.to_owned());
        let path = target.split("?ns=").next().unwrap();
        if path.starts_with("/token") {
            return ("200 OK".to_owned(), br#"{"token": "t"}"#.into());
        }
        if script.authorization.as_ref().is_some_and(|it| !request.contains(it)) {
            return (
                format!("401 No\r\nwww-authenticate: Bearer realm=\"http://{}/token\"", self.host),
                Vec::new(),
            );
        }
        if let Some((_, (status, body))) = script.responses.iter().find(|(end, _)| path.ends_with(*end)) {
            return (status.clone(), body.clone().into());
        }
        let file = self.layout.path().join("blobs/sha256").join(path.rsplit([':', '/']).next().unwrap());
        match fs::read(file).ok().filter(|_| !path.contains("/referrers/")) {
            Some(body) => ("200 OK".to_owned(), body),
            None => ("404 No".to_owned(), Vec::new()),
        }
    }

    fn set(&self, end: &str, status: &str, body: impl ToString) {
        self.script.lock().unwrap().responses.insert(end.to_owned(), (status.to_owned(), body.to_string()));
    }

    fn tag(&self, descriptor: &Value) {
        self.set(
            "manifests/latest",
            &format!("200 OK\r\ndocker-content-digest: sha256:{}", digest(descriptor)),
            "",
        );
    }

    /// The requests since the last call.
    fn requests(&self) -> Vec<String> {
        std::mem::take(&mut self.script.lock().unwrap().requests)
    }

    fn image(&self, descriptor: Option<&Value>) -> RegistryImage {
        let image = RegistryImage::parse(&format!("{}/app", self.host)).unwrap();
        descriptor.map_or(image.clone(), |it| image.at(digest(it)))
    }

    fn secret(&self, user: &str) -> PullSecret {
        let auths = json!({&self.host: {"username": user, "password": "secret"}});
        PullSecret::parse(auths.to_string().as_bytes()).unwrap()
    }
}

fn registries() -> Registries {
    Registries::new(Settings::default())
}

#[tokio::test]
async fn the_parts_of_an_index_are_read_together_and_its_attestations_not_at_all() {
    let layout = Arc::new(Fixture::new());
    let images = ["a", "b", "c", "d"].map(|name| layout.image(name));
    let sbom = layout.image_with("", b"{}", layout.blob("application/vnd.in-toto+json", "{}"));
    let unknown = with(&sbom.manifest, json!({"platform": {"os": "unknown"}}));
    let manifests: Vec<_> = images.iter().map(|it| &it.manifest).chain([&unknown]).collect();
    let index = layout.index(&manifests);
    let server = Server::start(&layout).await;
    for group in [manifests, images.iter().map(|it| &it.config).collect()] {
        let digests = group.iter().map(|it| digest(it).to_string()).collect();
        server.script.lock().unwrap().together.push((digests, Arc::new(Barrier::new(group.len()))));
    }
    let (registries, image) = (registries(), server.image(Some(&index)));
    let read = tokio::time::timeout(Duration::from_secs(30), registries.read(&image, &[], Layers::Skip));
    assert_eq!(read.await.expect("the requests are concurrent").unwrap().len(), 4);
    // The probe for plain HTTP, the index, its manifests, and the configurations.
    assert_eq!(server.requests().len(), 1 + 1 + 5 + 4);
}

#[tokio::test]
async fn a_tag_costs_one_head_request_once_there_is_a_token_for_the_same_secret() {
    let layout = Arc::new(Fixture::new());
    let images = ["a", "b"].map(|name| layout.image(name).manifest);
    let server = Server::start(&layout).await;
    server.script.lock().unwrap().authorization = Some("Bearer t".to_owned());
    let (registries, tag) = (registries(), server.image(None));
    let resolve = async |user| registries.resolve(&tag, &[server.secret(user)]).await.unwrap();
    server.tag(&images[0]);
    assert_eq!(resolve("one").await, digest(&images[0]));
    server.requests();
    let connections = server.script.lock().unwrap().connections;
    server.tag(&images[1]);
    assert_eq!(resolve("one").await, digest(&images[1]));
    assert!(matches!(server.requests().as_slice(), [only] if only.starts_with("HEAD ")));
    assert_eq!(server.script.lock().unwrap().connections, connections);

    resolve("other").await;
    let requests = server.requests();
    assert!(!requests[0].contains("authorization") && requests[1].contains(&STANDARD.encode("other:secret")));

    server.set("manifests/latest", "200 OK\r\ndocker-content-digest: sha512:00", "content");
    assert_eq!(resolve("one").await, sha256(&[b"content"]));
}

#[tokio::test]
async fn a_mirror_gets_only_its_own_secrets_and_what_it_lacks_comes_from_the_registry() {
    let layout = Arc::new(Fixture::new());
    let (image, stale) = (layout.image("amd64"), layout.image("stale"));
    let (registry, mirror) = (Server::start(&layout).await, Server::start(&layout).await);
    let hosts = layout.path().join("hosts");
    fs::create_dir_all(hosts.join("_default")).unwrap();
    let configure = |host: &str| {
        let text =
            format!("[host.'http://{host}']\ncapabilities = ['pull']\nheader = {{x-key = 'for-mirror'}}");
        fs::write(hosts.join("_default/hosts.toml"), text).unwrap();
    };
    configure(&mirror.host);
    for (server, manifest) in [(&registry, &image.manifest), (&mirror, &stale.manifest)] {
        server.script.lock().unwrap().authorization = Some("Bearer t".to_owned());
        server.tag(manifest);
    }
    let registries = registries().with_mirrors(vec![hosts.clone()]);
    let secrets = [registry.secret("upstream"), mirror.secret("mirror")];
    assert_eq!(registries.resolve(&registry.image(None), &secrets).await.unwrap(), digest(&image.manifest));
    assert!(!registry.requests().concat().contains("for-mirror"));

    let pinned = registry.image(Some(&image.manifest));
    let read = async || registries.read(&pinned, &secrets, Layers::Verify).await.unwrap().remove(0);
    assert_eq!(read().await.name, pinned.to_string());
    assert!(registry.requests().is_empty());
    let seen = mirror.requests().concat();
    assert!(seen.contains("?ns=127.0.0.1") && seen.contains("x-key: for-mirror"), "{seen}");
    assert!(
        seen.contains(&STANDARD.encode("mirror:secret"))
            && !seen.contains(&STANDARD.encode("upstream:secret"))
    );

    for status in ["404 No", "200 OK"] {
        mirror.set(&digest(&image.config).to_string(), status, "other content");
        assert_eq!(read().await.sha256, digest(&image.config));
    }
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    configure(&silent.local_addr().unwrap().to_string());
    tokio::time::timeout(Duration::from_secs(30), read()).await.expect("a silent mirror is not awaited");
}

#[tokio::test]
async fn attachments_are_found_in_every_place_and_a_bad_one_stops_no_other() {
    let layout = Arc::new(Fixture::new());
    let image = layout.image("amd64");
    let index = layout.index(&[&image.manifest]);
    let server = Server::start(&layout).await;
    let referrer = |layer: Value| layout.document(MANIFEST, json!({"layers": [layer]}));
    let list = |entries: &[Value]| json!({"manifests": entries});
    let bundle = |text| referrer(layout.blob(BUNDLE, text));
    let referrers = format!("referrers/sha256:{}", digest(&index));
    let bad = [
        layout.blob(MANIFEST, "not JSON"),
        referrer(json!({"mediaType": BUNDLE, "digest": format!("sha256:{}", "0".repeat(64)), "size": 1})),
        referrer(with(&layout.blob(BUNDLE, "huge"), json!({"size": 1_u64 << 40}))),
        json!({"digest": "sha256:../other", "size": 1}),
    ];
    server.set(&referrers, "200 OK\r\nlink: </v2/app/page2>; rel=\"next\"", list(&bad));
    server.set("page2", "200 OK", list(&[bundle("api"), referrer(image.layer.clone())]));
    server.set(&format!("sha256-{}", digest(&index)), "200 OK", list(&[bundle("api"), bundle("fallback")]));
    let signed = |by| {
        let layer = layout.blob("application/vnd.dev.cosign.simplesigning.v1+json", "sig");
        with(&layer, json!({"annotations": {"by": by}}))
    };
    let envelope = layout.blob("application/vnd.dsse.envelope.v1+json", "att");
    let platform = digest(&image.manifest);
    server.set(&format!("sha256-{platform}.sig"), "200 OK", json!({"layers": [signed("a"), signed("b")]}));
    server.set(&format!("sha256-{platform}.att"), "200 OK", json!({"layers": [envelope]}));

    let fetch = async || registries().attachments(&server.image(Some(&index)), &[]).await.unwrap();
    let found = fetch().await;
    let mut contents: Vec<_> = found.documents.iter().map(|it| String::from_utf8_lossy(&it.bytes)).collect();
    contents.sort();
    assert_eq!(contents, ["api", "att", "fallback", "sig", "sig"]);
    assert_eq!(
        (found.subjects.len(), found.unread.len(), found.is_incomplete),
        (2, bad.len(), false),
        "{found:?}"
    );

    let other = Server::start(&layout).await;
    server.set(&referrers, &format!("200 OK\r\nlink: <http://{}/>; rel=next", other.host), list(&[]));
    assert!(fetch().await.is_incomplete && other.requests().is_empty());
    let many: Vec<_> = (0..1001).map(|number| json!({"digest": format!("md5:{number}")})).collect();
    server.set(&referrers, "200 OK", list(&many));
    assert!(fetch().await.is_incomplete);
}
