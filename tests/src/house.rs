//! The rules of this repository: which code may use which library, how large a file may be, which licences are allowed.
//!
//! Each rule is a function that takes the text of a file and gives what is wrong with it. So the tests can show it a planted
//! violation, which it has to find.

use std::path::{Component, Path, PathBuf};

/// Most lines a source file may have.
pub const MAX_LINES: usize = 600;

/// A library, and the only places that may use it.
struct Fence {
    library: &'static str,
    allowed: &'static [&'static str],
}

/// Libraries that are used in a few places only (ARCHITECTURE.md, "Layers").
const FENCES: &[Fence] = &[
    Fence { library: "rocksdb", allowed: &["node/store/"] },
    Fence { library: "axum", allowed: &["gateway/"] },
    Fence { library: "openraft", allowed: &["node/src/consensus/"] },
    Fence {
        library: "tonic",
        allowed: &[
            "proto/",
            "node/src/api/",
            "node/src/peer/",
            "foundation/net/src/tls/connection.rs",
            "client/src/transport",
            "client/tests/",
            "node/tests/",
            "tests/examples/",
            "tests/liar/",
            "tests/memory/",
        ],
    },
];

/// Packages without runtime, input, output, clock and randomness.
const PURE: &[&str] = &[
    "core/",
    "ledger/",
    "client/verifier/",
    "foundation/keys/",
    "supply-chain/versions/",
    "supply-chain/verdict/",
    "supply-chain/status/check/",
];

/// The calls that create or name a file. Product code leaves them to `quorate_base::files`, which makes files private and durable.
const CREATING: &[&str] = &[
    "File::create(",
    "File::create_new",
    "File::options",
    "OpenOptions::new",
    "DirBuilder",
    "fs::write",
    "fs::create_dir",
    "fs::rename",
    "tempfile::tempdir",
    "NamedTempFile",
];

/// Parts of the paths of the code that may make those calls: that crate, the code that works only inside a node's private data
/// directory, and everything that is not shipped.
const MAY_CREATE: &[&str] = &[
    "foundation/base/src/files.rs",
    "node/store/",
    "node/src/consensus/",
    "jepsen/",
    "tests",
    "examples/",
    "benches/",
    "fuzz",
    "fixture",
    "/model",
    "/build.rs",
];

/// Licences that a dependency may have, or offer as a choice.
pub const LICENCES: &[&str] = &[
    "MIT",
    "Apache-2.0",
    "Apache-2.0 WITH LLVM-exception",
    "BSD-2-Clause",
    "bzip2-1.0.6",
    "BSD-3-Clause",
    "ISC",
    "Zlib",
    "0BSD",
    "CC0-1.0",
    "Unlicense",
    "Unicode-3.0",
    "CDLA-Permissive-2.0",
    "BSL-1.0",
    "MIT-0",
    "NCSA",
];

/// What is wrong with a source file: `path` is relative to the root, with forward slashes.
pub fn source_problems(path: &str, text: &str) -> Vec<String> {
    let mut problems = Vec::new();
    let lines = text.lines().count();
    if lines > MAX_LINES {
        problems.push(format!("{path} has {lines} lines; split it (at most {MAX_LINES})"));
    }
    if !text.trim_start().starts_with("//!") && !text.trim_start().starts_with("#![") {
        problems.push(format!("{path} does not begin with a module doc (//!)"));
    }
    for fence in FENCES {
        let allowed = fence.allowed.iter().any(|prefix| path.starts_with(prefix));
        if !allowed && names(text, fence.library) {
            problems.push(format!("{path} names {}; only {} may", fence.library, fence.allowed.join(", ")));
        }
    }
    if !MAY_CREATE.iter().any(|part| path.contains(part)) {
        let product = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
        let code = product.lines().filter_map(|line| line.split("//").next());
        for call in code.filter_map(|line| CREATING.iter().find(|call| line.contains(**call))) {
            problems.push(format!("{path} uses {call}; create files with quorate_base::files"));
        }
    }
    if PURE.iter().any(|prefix| path.starts_with(prefix)) {
        for forbidden in ["tokio", "std::fs", "std::net", "std::time", "std::thread", "getrandom"] {
            if !path.contains("/tests/") && !path.contains("/benches/") && names(text, forbidden) {
                problems.push(format!("{path} names {forbidden}; this package is pure"));
            }
        }
    }
    problems
}

/// Whether the code of `text` (not its comments) names the path `library`.
fn names(text: &str, library: &str) -> bool {
    text.lines().map(|line| line.split("//").next().unwrap_or("")).any(|code| {
        code.match_indices(library).any(|(at, _)| {
            let before = code[..at].chars().next_back();
            let after = &code[at + library.len()..];
            let starts = !before.is_some_and(|c| c.is_alphanumeric() || c == '_' || c == '"' || c == '-');
            starts
                && (after.starts_with("::")
                    || after.starts_with(';')
                    || (library.contains("::") && !after.starts_with('_')))
        })
    })
}

/// The `#[path]` attributes of a source file that point outside its crate. `manifests` lists every `Cargo.toml`.
///
/// Code that two crates need belongs in a crate of its own, where it is compiled once and the dependency rules apply to it.
pub fn path_attribute_problems(path: &str, text: &str, manifests: &[String]) -> Vec<String> {
    // Crates nest, so a file belongs to the innermost one.
    let crate_of = |file: &Path| {
        let mut candidates = file.ancestors().map(|directory| directory.join("Cargo.toml"));
        candidates.find(|candidate| manifests.iter().any(|manifest| Path::new(manifest) == candidate))
    };
    let resolve = |target: &str| {
        let mut resolved = Path::new(path).parent()?.to_path_buf();
        for component in Path::new(target).components() {
            match component {
                Component::ParentDir => resolved = resolved.parent()?.to_path_buf(),
                component => resolved.push(component),
            }
        }
        Some(resolved)
    };
    text.lines()
        .map(str::trim_start)
        .filter(|line| line.starts_with("#[path") || line.starts_with("#[cfg_attr("))
        .filter_map(|line| line.split_once("path = \"")?.1.split('"').next())
        .filter(|target| resolve(target).and_then(|file| crate_of(&file)) != crate_of(Path::new(path)))
        .map(|target| format!("{path} includes {target} from outside its crate; depend on a crate instead"))
        .collect()
}

/// The files in `directory`, which ends with a slash, that are not modules of the test program there.
pub fn undeclared<'a>(directory: &str, program: &str, paths: &'a [String]) -> Vec<&'a str> {
    let modules =
        paths.iter().filter_map(|path| Some((path, path.strip_prefix(directory)?.split(['/', '.']).next()?)));
    let missing = modules.filter(|(_, name)| *name != "main" && !program.contains(&format!("mod {name};")));
    missing.map(|(path, _)| path.as_str()).collect()
}

/// Whether an SPDX licence expression offers a choice that is allowed.
pub fn licence_allowed(expression: &str) -> bool {
    let expression = expression.replace(['(', ')'], "").replace('/', " OR ");
    expression.split(" OR ").any(|choice| choice.split(" AND ").all(|one| LICENCES.contains(&one.trim())))
}

/// The platform that this is built for, such as `x86_64-unknown-linux-gnu`. Only its dependencies are downloaded.
pub fn platform() -> String {
    let output = std::process::Command::new("rustc").arg("-vV").output();
    let text = output.map(|output| String::from_utf8_lossy(&output.stdout).into_owned()).unwrap_or_default();
    text.lines().find_map(|line| line.strip_prefix("host: ")).unwrap_or_default().to_owned()
}

/// The root of the workspace.
pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().map(Path::to_path_buf).unwrap_or_default()
}

/// Every file below the root with one of these endings that belongs to the project, relative to the root.
pub fn files(endings: &[&str]) -> Vec<String> {
    let mut found = Vec::new();
    let mut folders = vec![root()];
    while let Some(folder) = folders.pop() {
        let Ok(entries) = std::fs::read_dir(&folder) else {
            continue;
        };
        for entry in entries.flatten() {
            let path = entry.path();
            let name = entry.file_name().to_string_lossy().into_owned();
            if path.is_dir() {
                if !name.starts_with('.') && name != "target" && name != "node_modules" {
                    folders.push(path);
                }
            } else if endings.iter().any(|ending| name.ends_with(ending))
                && let Ok(relative) = path.strip_prefix(root())
            {
                found.push(relative.to_string_lossy().replace('\\', "/"));
            }
        }
    }
    found.sort();
    found
}
