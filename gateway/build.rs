//! Puts the page for browsers into the program if `make page` has built it. Cargo never builds it: that takes Node.js and Rust's
//! WebAssembly target (docs/design/verification.md).
use std::{env, error::Error, fs, io::ErrorKind, path::PathBuf};

fn main() -> Result<(), Box<dyn Error>> {
    // The folder is in the repository: cargo takes a path that is missing for one that has changed, at every build.
    // `cargo install --git` has a checkout of its own, and is told where the page is.
    let built = PathBuf::from(env::var_os("QUORATE_PAGE").unwrap_or_else(|| "../client/web/embedded".into()));
    println!("cargo:rerun-if-env-changed=QUORATE_PAGE");
    println!("cargo:rerun-if-changed={}", built.display());
    let out = PathBuf::from(env::var("OUT_DIR")?);
    for name in
        ["index.html", "console.css", "console.js", "console.js.br", "quorate.wasm", "quorate.wasm.br"]
    {
        let file = match fs::read(built.join(name)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
            read => read?,
        };
        fs::write(out.join(name), file)?;
    }
    Ok(())
}
