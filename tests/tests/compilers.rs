//! The scripts in `tools/compilers`. `c++` compiles many files at once, and none is lost or compiled twice. `rustc` optimises all
//! but tests.

use std::{env, fmt::Write as _, fs, path::Path, process::Command, time::Duration};

use quorate_tests::{house::root, process};

/// More than two units, the last of which is not full.
const FILES: usize = 50;

/// The compiler that is found by this name under make.
fn compiler(name: &str) -> Command {
    let folder = root().join("tools/compilers");
    let path = env::join_paths([folder].into_iter().chain(env::split_paths(&env::var_os("PATH").unwrap())));
    let mut command = Command::new(name);
    command.env("PATH", path.unwrap());
    command
}

/// Calls the script as librocksdb-sys does: in the folder of the package, for one file.
fn compile(package: &Path, source: &str, object: &str) {
    let output = compiler("c++")
        .env_remove("RUSTC_WRAPPER")
        .current_dir(package)
        .args(["-I", ".", "-o", object, "-c", source])
        .output()
        .unwrap();
    assert!(output.status.success(), "{source}: {}", String::from_utf8_lossy(&output.stderr));
}

#[test]
fn every_file_is_compiled_once() {
    let package = tempfile::tempdir().unwrap();
    let package = package.path();
    fs::create_dir_all(package.join("rocksdb/util")).unwrap();
    // Listed, but compiled from another place; the folder lacks it as the real one does.
    let mut list = "util/build_version.cc\n".to_owned();
    let mut main = String::from("int build_version();\nint added();\n");
    let mut sum = String::from("build_version() + added()");
    for n in 0..FILES {
        writeln!(list, "util/f{n}.cc").unwrap();
        fs::write(package.join(format!("rocksdb/util/f{n}.cc")), format!("int f{n}() {{ return {n}; }}\n"))
            .unwrap();
        writeln!(main, "int f{n}();").unwrap();
        write!(sum, " + f{n}()").unwrap();
    }
    fs::write(package.join("rocksdb_lib_sources.txt"), list).unwrap();
    fs::write(package.join("build_version.cc"), "int build_version() { return 1000; }\n").unwrap();
    fs::write(package.join("rocksdb/util/added.cc"), "int added() { return 2000; }\n").unwrap();
    let expected = 3000 + (0..FILES).sum::<usize>();
    writeln!(main, "int main() {{ return {sum} == {expected} ? 0 : 1; }}").unwrap();
    fs::write(package.join("main.cc"), main).unwrap();

    let listed = (0..FILES).map(|n| format!("rocksdb/util/f{n}.cc"));
    let others = ["build_version.cc", "rocksdb/util/added.cc", "main.cc"].map(str::to_owned);
    let mut objects = Vec::new();
    for source in listed.chain(others) {
        let object = format!("{}.o", objects.len());
        compile(package, &source, &object);
        objects.push(object);
    }
    // A function that is missing, or there twice, is an error here.
    let linked =
        Command::new("c++").current_dir(package).args(["-o", "all"]).args(&objects).output().unwrap();
    assert!(linked.status.success(), "{}", String::from_utf8_lossy(&linked.stderr));
    assert!(Command::new(package.join("all")).status().unwrap().success());
    let functions = |object: &str| {
        let output = Command::new("nm").arg(package.join(object)).output().unwrap();
        String::from_utf8_lossy(&output.stdout).matches(" T ").count()
    };
    assert!(functions("0.o") > 1 && functions("1.o") == 0, "the files are compiled one by one");
}

#[test]
fn all_but_tests_is_optimised() {
    let folder = tempfile::tempdir().unwrap();
    let source = "#[unsafe(no_mangle)] fn sum() -> u32 { (1..11).sum() } fn main() {}";
    fs::write(folder.path().join("sum.rs"), source).unwrap();
    let is_optimised = |package: &str, kind: &str| {
        let output = compiler("rustc")
            .env("CARGO_PKG_NAME", package)
            .current_dir(folder.path())
            .args(["-C", "opt-level=3", "-C", "link-dead-code", kind, "--emit=llvm-ir=-", "sum.rs"])
            .output()
            .unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8_lossy(&output.stdout).contains("ret i32 55")
    };
    assert!(is_optimised("quorate-cli", "--crate-type=bin"));
    assert!(!is_optimised("quorate-cli", "--test"));
    assert!(is_optimised("quorate-ledger", "--test"));
}

#[test]
fn the_scripts_of_two_clones_do_not_call_each_other() {
    let clone = tempfile::tempdir().unwrap();
    let (ours, theirs) = (root().join("tools/compilers"), clone.path().join("compilers"));
    fs::create_dir(&theirs).unwrap();
    let usual = env::var_os("PATH").unwrap();
    let path = env::join_paths([ours.clone(), theirs.clone()].into_iter().chain(env::split_paths(&usual)));
    let path = path.unwrap();
    for name in ["c++", "rustc"] {
        // Not `fs::copy`: a file that this process has open for writing while another test forks cannot be run.
        assert!(Command::new("cp").arg(ours.join(name)).arg(&theirs).status().unwrap().success());
        let mut version = Command::new(name);
        let output = process::output(version.env("PATH", &path).arg("--version"), Duration::from_secs(20));
        assert!(output.status.success(), "{name}: {}", String::from_utf8_lossy(&output.stderr));
    }
}
