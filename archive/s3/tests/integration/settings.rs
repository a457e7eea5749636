//! The region, the trusted CAs and redirections are handled as the AWS CLI handles them.

use std::{
    fs,
    io::{BufRead as _, BufReader, Write as _},
    net::TcpListener,
    sync::Arc,
    thread,
};

use quorate_archive::{Archive, Storage as _};
use quorate_archive_s3::Bucket;
use quorate_s3_server::{BUCKET, Minio};

use crate::bucket::storied;

#[test]
fn a_profile_reaches_a_store_with_its_own_ca_in_a_region_that_nobody_named() {
    let Some(minio) = Minio::start_in("eu-test-1", true) else { return };
    minio.retain_for(1);
    let (home, server) = (tempfile::tempdir().unwrap(), minio.variables());
    let [config, foreign, absent] = ["config", "foreign", "absent"].map(|name| home.path().join(name));
    let profile = format!(
        "[profile store]\nendpoint_url = {}\naws_access_key_id = {}\naws_secret_access_key = {}\nca_bundle = {}\n",
        server["AWS_ENDPOINT_URL"],
        server["AWS_ACCESS_KEY_ID"],
        server["AWS_SECRET_ACCESS_KEY"],
        minio.certificate().display()
    );
    fs::write(&config, profile).unwrap();
    let open = |more: &[(&str, &str)]| {
        let variables = [
            ("AWS_CONFIG_FILE", config.to_str().unwrap()),
            ("AWS_PROFILE", "store"),
            ("AWS_EC2_METADATA_DISABLED", "true"),
        ];
        let variables =
            variables.iter().chain(more).map(|(name, value)| (name.to_string(), value.to_string()));
        Bucket::from_variables(variables.collect(), BUCKET, "prod").map(Arc::new)
    };
    let cluster = storied();
    cluster.backup_in(open(&[]).unwrap()).unwrap();
    Archive::open_in(open(&[]).unwrap()).unwrap().verify(&cluster.policy(), |_| {}).unwrap();
    // Only a request that the library does not send sets such a short lock.
    assert!(minio.locked_for(&minio.versions("/lock")[0]) <= 120);

    fs::write(&foreign, rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap().cert.pem())
        .unwrap();
    let distrusting =
        open(&[("AWS_CA_BUNDLE", foreign.to_str().unwrap()), ("AWS_MAX_ATTEMPTS", "1")]).unwrap();
    let error = distrusting.read("lock").unwrap_err().to_string();
    assert!(error.contains("invalid peer certificate"), "{error}");
    let error = open(&[("AWS_CA_BUNDLE", absent.to_str().unwrap())]).unwrap_err().to_string();
    assert!(error.contains("AWS_CA_BUNDLE"), "{error}");
}

#[test]
fn a_redirection_is_not_followed() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    thread::spawn(move || {
        for stream in listener.incoming() {
            let (mut stream, mut request) = (BufReader::new(stream.unwrap()), String::new());
            while stream.read_line(&mut request).unwrap() > 2 {}
            let status = if request.contains("/moved") { "404 -" } else { "307 -\r\nlocation: /moved" };
            write!(stream.get_mut(), "HTTP/1.1 {status}\r\nconnection: close\r\n\r\n").unwrap();
        }
    });
    let error =
        Bucket::from_variables(quorate_s3_server::variables(&endpoint, "id", "secret"), BUCKET, "prod")
            .unwrap()
            .read("lock")
            .unwrap_err();
    assert!(error.to_string().contains("307"), "{error}");
}
