//! The sources keep the rules of this repository, and each rule finds a planted violation.

use std::process::Command;

use quorate_tests::{
    house::{files, licence_allowed, path_attribute_problems, platform, root, source_problems, undeclared},
    import_cycles::import_cycles,
    layers,
};

fn read(path: &str) -> String {
    std::fs::read_to_string(root().join(path)).unwrap()
}

#[test]
fn sources_keep_to_the_layout() {
    let sources = files(&[".rs"]);
    assert!(sources.len() > 50, "found only {} source files", sources.len());
    let problems: Vec<String> = sources.iter().flat_map(|path| source_problems(path, &read(path))).collect();
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

#[test]
fn the_trust_model_names_tests_that_exist() {
    let sources: String = files(&[".rs"]).iter().map(|path| read(path)).collect();
    let page = read("tests/liar/README.md");
    let section =
        page.split("\n#").find(|section| section.starts_with("# What one bad node can still do")).unwrap();
    let last_cells = section.lines().filter_map(|row| row.strip_suffix('|')?.rsplit('|').next());
    let names: Vec<&str> = last_cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)).collect();
    assert!(names.len() > 10, "{names:?}");
    for name in names {
        assert!(sources.contains(&format!("fn {name}()")), "the table names the missing test {name}");
    }
}

#[test]
fn no_source_files_use_each_other() {
    let sources: Vec<(String, String)> =
        files(&[".rs"]).into_iter().map(|path| (read(&path), path)).collect();
    let cycles = import_cycles(sources.iter().map(|(text, path)| (path.as_str(), text.as_str())));
    assert!(cycles.is_empty(), "{}", cycles.join("\n"));
}

#[test]
fn a_planted_import_cycle_is_found() {
    let with = |last| {
        let lib = ("x/src/lib.rs", "pub mod a;\nmod b;");
        let a = ("x/src/a.rs", "use crate::b::{self, B};\nfn g(b: B) -> u8 { b::f(b) }");
        let b = ("x/src/b/mod.rs", "mod inner;\npub(crate) use inner::{B, f};");
        import_cycles([lib, a, b, ("x/src/b/inner.rs", last)])
    };
    let found = with("pub(crate) fn f(_: B) -> u8 { super::super::a::g(B) }");
    let uses = ["x/src/a.rs uses B, f of x/src/b/inner.rs", "x/src/b/inner.rs uses g of x/src/a.rs"];
    assert!(found.len() == 1 && uses.iter().all(|uses| found[0].contains(uses)), "{found:?}");
    assert!(with("#[cfg(test)]\nmod tests { use crate::a::g; }\n/* crate::a::g */ struct B;").is_empty());
}

#[test]
fn every_file_of_tests_is_in_the_program() {
    let paths = files(&[".rs"]);
    let directories = paths.iter().filter_map(|path| path.strip_suffix("main.rs"));
    for directory in directories.filter(|path| path.ends_with("/tests/integration/")).chain(["tests/tests/"])
    {
        let missing = undeclared(directory, &read(&format!("{directory}main.rs")), &paths);
        assert!(missing.is_empty(), "no `mod` in {directory}main.rs, so nobody compiles them: {missing:?}");
    }
    assert!(undeclared("tests/tests/", "mod other;", &paths).contains(&"tests/tests/house.rs"));
}

#[test]
fn no_path_attribute_leaves_its_crate() {
    let manifests = files(&["Cargo.toml"]);
    let check = |path: &String| path_attribute_problems(path, &read(path), &manifests);
    let problems: Vec<String> = files(&[".rs"]).iter().flat_map(check).collect();
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

#[test]
fn a_planted_path_attribute_is_found() {
    let manifests = ["", "a/", "a/inner/", "b/"].map(|directory| format!("{directory}Cargo.toml"));
    for (path, target, expected) in [
        ("a/src/lib.rs", "../../b/src/x.rs", 1),
        ("a/src/lib.rs", "../inner/src/x.rs", 1),
        ("a/inner/src/lib.rs", "../../src/x.rs", 1),
        ("a/src/lib.rs", "../../../a/x.rs", 1),
        ("a/src/lib.rs", "/a/x.rs", 1),
        ("a/examples/x.rs", "../tests/x.rs", 0),
    ] {
        for text in [format!("#[path = {target:?}]"), format!("    #[cfg_attr(unix, path = {target:?})]")] {
            assert_eq!(path_attribute_problems(path, &text, &manifests).len(), expected, "{path}: {text}");
        }
    }
}

fn manifests() -> Vec<(String, String)> {
    files(&["Cargo.toml"]).into_iter().map(|path| (path.clone(), read(&path))).collect()
}

#[test]
fn packages_depend_in_one_direction() {
    let problems = layers::violations(&manifests());
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

#[test]
fn a_planted_dependency_against_the_layers_is_found() {
    for (user, used) in [
        ("client", "quorate-node"),
        ("node", "quorate-client"),
        ("cli", "quorate-store"),
        ("operations/audit", "quorate-node"),
        ("supply-chain/notary", "quorate-gateway"),
        ("supply-chain/gate", "quorate-memory"),
        ("supply-chain/notary", "quorate-trail"),
        ("records/sql", "quorate-admin"),
        ("operations/admin", "quorate-gateway"),
        ("gateway", "quorate-cli"),
        ("foundation/net", "quorate-client"),
        ("client/verifier", "quorate-base"),
    ] {
        let mut manifests = manifests();
        let (_, text) = manifests.iter_mut().find(|(path, _)| *path == format!("{user}/Cargo.toml")).unwrap();
        text.push_str(&format!("[target.'cfg(unix)'.dependencies]\n{used}.workspace = true\n"));
        assert_eq!(layers::violations(&manifests).len(), 1, "{user} uses {used}");
    }
    let stray = ("utils/Cargo.toml".to_owned(), "[package]\nname = \"quorate-utils\"\n".to_owned());
    assert_eq!(layers::violations(&[stray]).len(), 1);
}

#[test]
fn every_package_takes_the_lints_of_its_workspace() {
    let packages = manifests().into_iter().filter(|(_, text)| text.contains("[package]"));
    let others: Vec<String> = packages
        .filter(|(_, text)| !text.contains("[lints]\nworkspace = true"))
        .map(|(path, _)| path)
        .collect();
    // These need unsafe code.
    let expected = ["jepsen/simulation/system-calls", "node/allocator"];
    assert_eq!(others, expected.map(|directory| format!("{directory}/Cargo.toml")));
}

#[test]
fn the_applications_have_all_the_clippy_settings_of_the_workspace() {
    let applications = read("supply-chain/clippy.toml");
    for line in read("clippy.toml").lines() {
        assert!(applications.contains(line), "supply-chain/clippy.toml lacks {line}");
    }
}

#[test]
fn a_planted_violation_of_each_rule_is_found() {
    let long = "//! x\n".repeat(601);
    for (path, text, word) in [
        ("cli/src/x.rs", long.as_str(), "601 lines"),
        ("cli/src/x.rs", "fn f() {}\n", "module doc"),
        ("node/src/api/x.rs", "//! x\nuse rocksdb::DB;\n", "rocksdb"),
        ("node/src/api/x.rs", "//! x\nlet x: openraft::Vote;\n", "openraft"),
        ("client/src/verify.rs", "//! x\nuse tonic::Status;\n", "tonic"),
        ("cli/src/x.rs", "//! x\nfs::write(path, value)\n", "quorate_base::files"),
        ("core/src/x.rs", "//! x\nuse std::time::Instant;\n", "pure"),
        ("ledger/src/x.rs", "//! x\nuse tokio::sync::Mutex;\n", "pure"),
    ] {
        let problems = source_problems(path, text);
        assert!(problems.iter().any(|p| p.contains(word)), "{path}: {word} not found in {problems:?}");
    }
    assert!(!licence_allowed("GPL-3.0-only"));
    assert!(!licence_allowed("MIT AND AGPL-3.0"));
}

#[test]
fn comments_do_not_count_and_allowed_places_may() {
    assert!(source_problems("cli/src/x.rs", "//! x\n// openraft::Vote is not known here\n").is_empty());
    assert!(source_problems("node/store/src/log/x.rs", "//! x\nuse rocksdb::DB;\n").is_empty());
}

#[test]
fn every_workspace_has_the_same_lints() {
    let lints = |manifest: &str| {
        let text = read(manifest);
        let (_, lints) = text.split_once("[workspace.lints.rust]").expect("lints at the end of the manifest");
        lints.trim().to_owned()
    };
    for workspace in ["client/python", "deploy/operator"] {
        assert_eq!(lints(&format!("{workspace}/Cargo.toml")), lints("Cargo.toml"));
    }
    // To export a function by its name counts as unsafe.
    assert_eq!(lints("client/web/wasm/Cargo.toml"), lints("Cargo.toml").replace("forbid", "deny"));
}

#[test]
fn the_client_only_build_has_no_server_dependencies() {
    const SERVER_ONLY: [&str; 7] = [
        "quorate-node",
        "quorate-store",
        "quorate-allocator",
        "librocksdb-sys",
        "bindgen",
        "openraft",
        "tikv-jemalloc-sys",
    ];
    let found = |features: &[&str]| {
        let output = Command::new(env!("CARGO"))
            .args(["tree", "--locked", "-p", "quorate-cli", "--edges", "normal,build", "--prefix", "none"])
            .args(features)
            .current_dir(root())
            .output()
            .unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let tree = String::from_utf8(output.stdout).unwrap();
        SERVER_ONLY.into_iter().filter(|name| tree.contains(&format!("\n{name} v"))).collect::<Vec<_>>()
    };
    assert_eq!(found(&[]), SERVER_ONLY, "the check must find them in the full build");
    assert_eq!(found(&["--no-default-features"]), [""; 0]);
}

#[test]
fn licences_of_all_dependencies_are_allowed() {
    check_licences("");
    check_licences("client/python");
    check_licences("client/web/wasm");
    check_licences("deploy/operator");
}

/// Checks those of the workspace in this folder.
fn check_licences(workspace: &str) {
    let output = Command::new(env!("CARGO"))
        .args(["metadata", "--format-version", "1", "--locked", "--filter-platform", &platform()])
        .current_dir(root().join(workspace))
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let metadata: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    let packages = metadata["packages"].as_array().unwrap();
    assert!(packages.len() > 50, "metadata names only {} packages", packages.len());
    let refused: Vec<String> = packages
        .iter()
        .filter(|package| !licence_allowed(package["license"].as_str().unwrap_or("none")))
        .map(|package| format!("{} {}: {}", package["name"], package["version"], package["license"]))
        .collect();
    assert!(refused.is_empty(), "licences not allowed:\n{}", refused.join("\n"));
}
