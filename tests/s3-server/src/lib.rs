//! An S3-compatible store that another project wrote, on a port of its own.

mod minio;
mod relay;

use std::{
    collections::BTreeMap,
    fs, io,
    net::TcpListener,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, Ordering},
    },
    thread,
};

use hyper::{Method, Request, body::Incoming, service::service_fn};
use hyper_util::{
    rt::{TokioExecutor, TokioIo},
    server::conn::auto::Builder,
};
use s3s::{
    Body, HttpResponse,
    auth::SimpleAuth,
    service::{S3Service, S3ServiceBuilder},
};
use s3s_fs::FileSystem;

pub use minio::Minio;
pub use relay::Relay;

/// Who may use it.
pub const ACCESS_KEY: &str = "AKEXAMPLE";
/// What they sign with.
pub const SECRET_KEY: &str = "an-example-of-a-secret";
/// The bucket that it has.
pub const BUCKET: &str = "backups";

/// The environment that selects a store without TLS.
pub fn variables(endpoint: &str, access_key: &str, secret_key: &str) -> BTreeMap<String, String> {
    let variables = [
        ("AWS_ENDPOINT_URL", endpoint),
        ("AWS_ALLOW_HTTP", "true"),
        ("AWS_ACCESS_KEY_ID", access_key),
        ("AWS_SECRET_ACCESS_KEY", secret_key),
        ("AWS_REGION", "us-east-1"),
    ];
    variables.map(|(name, value)| (name.into(), value.into())).into()
}

/// A store with a bucket, until the process ends. Its objects are files in a directory.
pub struct Store {
    /// Where it answers.
    pub endpoint: String,
    pub faults: Arc<Faults>,
    dir: tempfile::TempDir,
}

/// What is wrong with a store.
#[derive(Default)]
pub struct Faults {
    /// How many of the next writes are carried out, but answered by a reset of their connection.
    pub resets: AtomicU32,
    /// Whether `If-None-Match` is ignored.
    pub replaces: AtomicBool,
}

impl Faults {
    async fn answer(
        &self,
        service: S3Service,
        dir: &Path,
        request: Request<Incoming>,
    ) -> io::Result<HttpResponse> {
        let is_write = request.method() == Method::PUT;
        if is_write && self.replaces.load(Ordering::Relaxed) {
            fs::remove_file(dir.join(request.uri().path().trim_start_matches('/'))).ok();
        }
        let answer = service
            .call(request.map(Body::from))
            .await
            .map_err(|error| io::Error::other(format!("{error:?}")))?;
        let is_lost = |left: u32| left.checked_sub(1).filter(|_| is_write);
        match self.resets.try_update(Ordering::Relaxed, Ordering::Relaxed, is_lost) {
            Ok(_) => Err(io::ErrorKind::ConnectionReset.into()),
            Err(_) => Ok(answer),
        }
    }
}

impl Store {
    /// Starts it.
    pub fn start() -> Self {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join(BUCKET)).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let endpoint = format!("http://{}", listener.local_addr().unwrap());
        listener.set_nonblocking(true).unwrap();
        let mut service = S3ServiceBuilder::new(FileSystem::new(dir.path()).unwrap());
        service.set_auth(SimpleAuth::from_single(ACCESS_KEY, SECRET_KEY));
        let service = service.build();
        let faults = Arc::new(Faults::default());
        let (serving, path) = (Arc::clone(&faults), dir.path().to_owned());
        thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            runtime.block_on(async move {
                let listener = tokio::net::TcpListener::from_std(listener).unwrap();
                while let Ok((socket, _)) = listener.accept().await {
                    // A connection that is given up is reset at once.
                    socket.set_zero_linger().unwrap();
                    let (service, faults, dir) = (service.clone(), Arc::clone(&serving), path.clone());
                    let service = service_fn(move |request| {
                        let (service, faults, dir) = (service.clone(), Arc::clone(&faults), dir.clone());
                        async move { faults.answer(service, &dir, request).await }
                    });
                    tokio::spawn(async move {
                        let builder = Builder::new(TokioExecutor::new());
                        builder.serve_connection(TokioIo::new(socket), service).await.ok();
                    });
                }
            });
        });
        Self { endpoint, faults, dir }
    }

    /// The file behind an object.
    pub fn file(&self, name: &str) -> PathBuf {
        self.dir.path().join(BUCKET).join(name)
    }
}
