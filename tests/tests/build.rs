//! The build: `tools/rocksdb-cxx` loses no file and reuses no stale object, only debug builds use a matching prebuilt RocksDB, and
//! the program contains its allocator settings.

use std::{fmt::Write as _, fs, path::Path, process::Command};

use quorate_tests::{cluster::binary, house::root};

/// More than two units, the last of which is not full.
const FILES: usize = 50;

/// Calls the launcher as librocksdb-sys does: in the directory of the package, for one file. Returns the object.
fn compile(package: &Path, source: &str, object: &str, flags: &[&str]) -> Vec<u8> {
    compile_with(&[], package, source, object, flags)
}

fn compile_with(env: &[(&str, &str)], package: &Path, source: &str, object: &str, flags: &[&str]) -> Vec<u8> {
    let output = Command::new(root().join("tools/rocksdb-cxx"))
        .envs(env.iter().copied())
        .env_remove("RUSTC_WRAPPER")
        .env("QUORATE_BUILD_CACHE", package.join("cache"))
        .current_dir(package)
        .args(flags)
        .args(["-I", ".", "-o", object, "-c", source])
        .output()
        .unwrap();
    assert!(output.status.success(), "{source}: {}", String::from_utf8_lossy(&output.stderr));
    fs::read(package.join(object)).unwrap()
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
        compile(package, &source, &object, &[]);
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
fn an_object_is_reused_until_a_flag_or_a_header_changes() {
    let package = tempfile::tempdir().unwrap();
    let package = package.path();
    fs::create_dir(package.join("rocksdb")).unwrap();
    fs::write(package.join("rocksdb_lib_sources.txt"), "first.cc\nsecond.cc\n").unwrap();
    fs::write(package.join("rocksdb/first.cc"), "").unwrap();
    fs::write(package.join("rocksdb/second.cc"), "#include \"value.h\"\n").unwrap();
    fs::write(package.join("value.h"), "int value = 1;\n").unwrap();
    let unit = |object, flags| compile(package, "rocksdb/first.cc", object, flags);

    unit("debug.o", &[]);
    let cached = fs::read_dir(package.join("cache")).unwrap().next().unwrap().unwrap().path();
    fs::write(cached, "cached").unwrap();
    assert_eq!(unit("release.o", &["-I", "another/target"]), b"cached");
    assert_ne!(unit("debug.o", &["-fno-rtti"]), b"cached");
    fs::write(package.join("value.h"), "int value = 2;\n").unwrap();
    assert_ne!(unit("debug.o", &[]), b"cached");
}

/// As Zig does, which `tools/portable` uses.
#[test]
fn a_compiler_may_fail_after_printing_its_version() {
    let package = tempfile::tempdir().unwrap();
    let package = package.path();
    fs::create_dir(package.join("rocksdb")).unwrap();
    fs::write(package.join("rocksdb_lib_sources.txt"), "first.cc\n").unwrap();
    fs::write(package.join("rocksdb/first.cc"), "int value = 1;\n").unwrap();
    fs::write(package.join("compiler"), "c++ \"$@\" && [ \"$1\" != -v ]\n").unwrap();
    compile_with(&[("CXX", "sh compiler")], package, "rocksdb/first.cc", "first.o", &[]);
    assert_eq!(fs::read_dir(package.join("cache")).unwrap().count(), 1);
}

/// Runs `tools/dev-cargo` on a system that has this version of RocksDB. Returns the library directory that cargo was given.
fn library_for(installed: &str, arguments: &[&str]) -> Option<String> {
    let directory = tempfile::tempdir().unwrap();
    let pkg_config = format!("[ $1 = --modversion ] && echo {installed} || echo /system/lib");
    for (name, script) in [("pkg-config", pkg_config.as_str()), ("cargo", "printf %s \"$ROCKSDB_LIB_DIR\"")] {
        // Written by another process: one that a parallel test forks could inherit the open file, which makes it busy.
        let write = format!("printf '#!/bin/sh\\n%s\\n' \"$0\" >{name} && chmod +x {name}");
        assert!(
            Command::new("sh")
                .args(["-c", &write, script])
                .current_dir(&directory)
                .status()
                .unwrap()
                .success()
        );
    }
    let output = Command::new(root().join("tools/dev-cargo"))
        .args(arguments)
        .env("PATH", format!("{}:/usr/bin:/bin", directory.path().display()))
        .env("CARGO_TARGET_DIR", directory.path())
        .env_remove("ROCKSDB_LIB_DIR")
        .env_remove("QUORATE_PREBUILT_ROCKSDB")
        .output()
        .unwrap();
    output.status.success().then(|| String::from_utf8(output.stdout).unwrap())
}

#[test]
fn only_a_debug_build_links_a_prebuilt_rocksdb_and_only_the_same_version() {
    let lock = fs::read_to_string(root().join("Cargo.lock")).unwrap();
    let (_, package) = lock.split_once("name = \"librocksdb-sys\"").unwrap();
    let version = package.split(['+', '"']).nth(2).unwrap();
    assert_eq!(library_for(version, &["build"]).unwrap(), "/system/lib");
    assert_eq!(library_for("7.8.3", &["build"]).unwrap(), "");
    assert_eq!(library_for(version, &["build", "--release"]), None);
}

#[test]
fn the_program_contains_its_allocator_settings() {
    let output =
        Command::new(binary()).arg("--version").env("MALLOC_CONF", "confirm_conf:true").output().unwrap();
    let settings = String::from_utf8_lossy(&output.stderr);
    for setting in ["dirty_decay_ms:1000", "background_thread:true"] {
        assert!(settings.contains(&format!("Set conf value: {setting}")), "{settings}");
    }
}
