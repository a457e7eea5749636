//! Gives libFuzzer's inputs to the target that `FUZZ_TARGET` names. Without one, it writes the seeds of all targets into folders of
//! the current one.
//!
//! No input may make a target panic, hang or take much memory. Each also checks what must hold of an input that it accepts.

#![no_main]

mod admin;
mod archived;
mod artifact;
mod backup;
mod blocks;
mod choices;
mod decoders;
mod facts;
mod follower;
mod gate;
mod gateway;
mod history;
mod import;
mod membership;
mod node;
mod osv;
mod otlp;
mod peer;
mod range;
mod sigstore;
mod snapshot;
mod status;
mod stored;
mod target;
mod verifiers;

use std::{fs, sync::LazyLock};

use target::Target;

static TARGET: LazyLock<Target> = LazyLock::new(|| {
    let pure = decoders::targets().into_iter().chain(verifiers::targets()).chain(node::targets());
    let pure = pure
        .chain(artifact::targets())
        .chain(sigstore::targets())
        .chain(gate::targets())
        .chain(gateway::targets())
        .chain(admin::targets())
        .chain(archived::targets())
        .chain(status::targets())
        .chain(stored::targets())
        .chain(otlp::targets())
        .chain(range::targets())
        .chain([facts::target(), membership::target(), osv::target()])
        .chain(import::targets());
    let mut all = pure.chain([blocks::target(), backup::target(), snapshot::target(), peer::target()]);
    let name = std::env::var("FUZZ_TARGET").unwrap_or_default();
    if name.is_empty() {
        all.for_each(|target| write_seeds(&target));
        std::process::exit(0);
    }
    all.find(|target| target.name == name).expect("FUZZ_TARGET is the name of a target")
});

fn write_seeds(Target { name, seeds, accepts }: &Target) {
    fs::create_dir_all(name).unwrap();
    for (number, seed) in seeds.iter().enumerate() {
        // Otherwise the fuzzer would never get past the first check.
        assert!(accepts(seed), "{name} refuses its seed {number}");
        fs::write(format!("{name}/seed-{number}"), seed).unwrap();
    }
}

libfuzzer_sys::fuzz_target!(init: { LazyLock::force(&TARGET); }, |input: &[u8]| {
    (TARGET.accepts)(input);
});
