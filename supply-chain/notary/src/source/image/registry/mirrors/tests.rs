//! Tests of which routes each format selects.

use std::fs;

use super::super::reference::RegistryImage;
use super::super::route::Route;
use super::routes::routes;

/// Each route as its repository's URL, followed by what it lacks or adds. `path` is relative to the files.
fn select(files: &[(&str, &str)], path: &str, image: &str) -> Result<Vec<String>, String> {
    let dir = tempfile::tempdir().unwrap();
    for (name, text) in files {
        fs::create_dir_all(dir.path().join(name).parent().unwrap()).unwrap();
        fs::write(dir.path().join(name), text).unwrap();
    }
    let routes = routes(&[dir.path().join(path)], &RegistryImage::parse(image).unwrap());
    let describe = |route: &Route| {
        let mut words = vec![format!("{}{}", route.server.api, route.repository)];
        words.extend(route.namespace.iter().map(|it| format!("ns={it}")));
        words.extend((!route.can_pull).then(|| "no-pull".to_owned()));
        words.extend((!route.can_resolve).then(|| "no-resolve".to_owned()));
        let files = route.server.authorities.iter().chain(route.server.identity.iter().map(|(_, key)| key));
        words.extend(files.map(|it| it.strip_prefix(dir.path()).unwrap().display().to_string()));
        words.join(" ")
    };
    Ok(routes.map_err(|error| error.to_string())?.iter().map(describe).collect())
}

#[test]
fn hosts_are_tried_in_the_order_of_the_file_and_then_the_server() {
    let hub = r#"
        server = "https://registry-1.docker.io"
        [host."z.example"]
        capabilities = ["pull"]
        ca = "ca.crt"
        client = [["client.cert", "client.key"]]
        [host."https://harbor.example/v2/hub"]
        override_path = true
        [host."http://a.example:5000/cache"]
        skip_verify = true"#;
    let files = [
        ("docker.io/hosts.toml", hub),
        ("r.example_5000_/hosts.toml", "server = 'https://other.example'"),
        ("_default/hosts.toml", "[host.'all.example']"),
    ];
    assert_eq!(
        select(&files, "", "alpine").unwrap(),
        [
            "https://z.example/v2/library/alpine ns=docker.io no-resolve docker.io/ca.crt docker.io/client.key",
            "https://harbor.example/v2/hub/library/alpine ns=docker.io",
            "http://a.example:5000/cache/v2/library/alpine ns=docker.io",
            "https://registry-1.docker.io/v2/library/alpine",
        ]
    );
    assert_eq!(
        select(&files, "", "r.example:5000/a").unwrap(),
        ["https://other.example/v2/a ns=r.example:5000"]
    );
    assert_eq!(
        select(&files, "", "r.example/a").unwrap(),
        ["https://all.example/v2/a ns=r.example", "https://r.example/v2/a"]
    );
}

#[test]
fn the_longest_prefix_of_registries_conf_applies() {
    let main = r#"
        unqualified-search-registries = ["docker.io"]
        [[registry]]
        location = "r.example"
        mirror = [{location = "m.example/r", insecure = true, pull-from-mirror = "tag-only"}]
        [[registry]]
        prefix = "r.example/team"
        location = "moved.example/group"
        mirror-by-digest-only = true
        mirror = [{location = "m.example"}]
        [[registry]]
        prefix = "*.wild.example"
        mirror = [{location = "m.example/wild"}]
        [[registry]]
        location = "bad.example""#;
    let files =
        [("r.conf", main), ("r.conf.d/9.conf", "[[registry]]\nlocation = 'bad.example'\nblocked = true")];
    let select = |image| select(&files, "r.conf", image);
    assert_eq!(
        select("r.example/team/a").unwrap(),
        ["https://m.example/v2/a no-resolve", "https://moved.example/v2/group/a"]
    );
    assert_eq!(
        select("r.example/teams").unwrap(),
        [
            "https://m.example/v2/r/teams no-pull",
            "http://m.example/v2/r/teams no-pull",
            "https://r.example/v2/teams"
        ]
    );
    assert_eq!(
        select("a.b.wild.example/a").unwrap(),
        ["https://m.example/v2/wild/a", "https://a.b.wild.example/v2/a"]
    );
    assert_eq!(select("r.example.org/a").unwrap(), ["https://r.example.org/v2/a"]);
    assert!(select("bad.example/a").unwrap_err().contains("9.conf: it blocks bad.example/a"));
}

#[test]
fn a_mistake_is_an_error_that_quotes_nothing() {
    for (name, text, problem) in [
        ("r.example/hosts.toml", "\nheader = 'secret'", "line 2"),
        ("r.example/hosts.toml", "[host.'https://me:secret@m.example']", "without a user"),
        ("r.example/hosts.toml", "capabilities = ['pul']", "a capability must be"),
        ("r.conf", "[[registry]]\nprefix = 'r.example'\nlocation = 'mirror'", "HOST[:PORT]"),
    ] {
        let path = if name == "r.conf" { name } else { "" };
        let error = select(&[(name, text)], path, "r.example/a").unwrap_err();
        assert!(error.contains(problem) && !error.contains("secret"), "{error}");
    }
    assert!(select(&[], "absent", "r.example/a").unwrap_err().contains("absent"));
}
