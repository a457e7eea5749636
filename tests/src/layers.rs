//! The layers of ARCHITECTURE.md: which packages of this repository a package may depend on.

use std::collections::BTreeMap;

/// Directories from the bottom up. A package may depend on its own layer and on lower ones. The longest prefix decides.
const LAYERS: &[&[&str]] = &[
    &["core/", "proto/", "ledger/"],
    &["foundation/"],
    &["archive/"],
    &["node/"],
    &["client/"],
    &["supply-chain/"],
    &["records/"],
    &["operations/"],
    &["gateway/"],
    &["cli/", "deploy/operator/", "client/python/", "client/web/"],
    &["tests/", "jepsen/"],
];

/// Directories whose packages may be used only from the listed ones.
const USED_ONLY_BY: &[(&str, &[&str])] =
    &[("node/", &["node/", "cli/", "tests/", "jepsen/"]), ("node/store/", &["node/", "tests/", "jepsen/"])];

/// Packages that must stay independent of the rest, with all that they may use.
const USES_ONLY: &[(&str, &[&str])] = &[
    ("core/", &[]),
    ("proto/", &["core/"]),
    ("ledger/", &["core/"]),
    ("foundation/keys/", &[]),
    ("supply-chain/versions/", &[]),
    ("supply-chain/status/check/", &["core/", "foundation/keys/"]),
    ("supply-chain/verdict/", &["core/", "foundation/keys/", "supply-chain/versions/"]),
    ("archive/verify-export/", &["core/"]),
    ("client/verifier/", &["core/", "proto/"]),
    (
        "client/web/wasm/",
        &[
            "core/",
            "proto/",
            "foundation/keys/",
            "client/verifier/",
            "supply-chain/status/check/",
            "supply-chain/verdict/",
        ],
    ),
    ("tests/model/", &["core/"]),
    // The checker of histories must not share code with the node that it checks.
    ("jepsen/", &["core/", "client/", "tests/", "foundation/base/"]),
];

/// The dependencies that violate the layers. `manifests` has the path and text of every `Cargo.toml`.
pub fn violations(manifests: &[(String, String)]) -> Vec<String> {
    let directories: BTreeMap<&str, &str> = manifests
        .iter()
        .filter_map(|(path, text)| Some((package_name(text)?, path.strip_suffix("Cargo.toml")?)))
        .collect();
    let mut problems = Vec::new();
    for (path, text) in manifests {
        let Some(user) = package_name(text).map(|name| directories[name]) else { continue };
        if layer(user).is_none() {
            problems.push(format!("{path} is in no layer of ARCHITECTURE.md"));
        }
        for name in dependencies(text) {
            if !directories.get(name).is_some_and(|used| may_use(user, used)) {
                problems.push(format!("{path} depends on {name}, which ARCHITECTURE.md does not allow"));
            }
        }
    }
    problems
}

fn may_use(user: &str, used: &str) -> bool {
    let is_user = |users: &[&str]| users.iter().any(|prefix| user.starts_with(prefix));
    layer(used) <= layer(user)
        && USED_ONLY_BY.iter().all(|(prefix, users)| !used.starts_with(prefix) || is_user(users))
        && USES_ONLY.iter().all(|(directory, allowed)| *directory != user || allowed.contains(&used))
}

fn layer(directory: &str) -> Option<usize> {
    let prefixes =
        LAYERS.iter().enumerate().flat_map(|(layer, prefixes)| prefixes.iter().map(move |it| (layer, it)));
    let matching = prefixes.filter(|(_, prefix)| directory.starts_with(**prefix));
    matching.max_by_key(|(_, prefix)| prefix.len()).map(|(layer, _)| layer)
}

fn package_name(manifest: &str) -> Option<&str> {
    let (_, package) = manifest.split_once("[package]\n")?;
    package.lines().find_map(|line| line.strip_prefix("name = \"")?.strip_suffix('"'))
}

/// The packages of this repository that a manifest depends on, except for its tests.
fn dependencies(manifest: &str) -> Vec<&str> {
    let mut is_dependency_table = false;
    let mut names = Vec::new();
    for line in manifest.lines() {
        if line.starts_with('[') {
            is_dependency_table = line.ends_with("dependencies]") && !line.ends_with("dev-dependencies]");
        } else if is_dependency_table && line.starts_with("quorate-") {
            names.extend(line.split(['.', ' ', '=']).next());
        }
    }
    names
}
