//! The files of the page, which `build.rs` puts into the program.

use std::io::Read as _;
use std::sync::OnceLock;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use flate2::{Compression, read::GzEncoder};
use quorate_core::hash::sha256;
use quorate_core::name::LedgerName;
use quorate_core::policy::Policy;
use reqwest::Url;
use serde_json::json;

const HTML: &str = include_str!(concat!(env!("OUT_DIR"), "/index.html"));
const STYLE: &str = include_str!(concat!(env!("OUT_DIR"), "/console.css"));
const SCRIPT: &str = include_str!(concat!(env!("OUT_DIR"), "/console.js"));
const SCRIPT_BROTLI: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/console.js.br"));
const WASM: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/quorate.wasm"));
const WASM_BROTLI: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/quorate.wasm.br"));

/// Whether this program has the page.
pub const IS_BUILT: bool = !HTML.is_empty();

pub(crate) struct File {
    pub(crate) name: &'static str,
    pub(crate) media_type: &'static str,
    pub(crate) bytes: &'static [u8],
    /// Empty unless the page was built with a compressed copy.
    pub(crate) brotli: &'static [u8],
    gzip: OnceLock<Option<Vec<u8>>>,
}

pub(crate) static FILES: [File; 4] = [
    File::new("", "text/html; charset=utf-8", HTML.as_bytes(), &[]),
    File::new("console.css", "text/css; charset=utf-8", STYLE.as_bytes(), &[]),
    File::new("console.js", "text/javascript; charset=utf-8", SCRIPT.as_bytes(), SCRIPT_BROTLI),
    File::new("quorate.wasm", "application/wasm", WASM, WASM_BROTLI),
];

impl File {
    const fn new(
        name: &'static str,
        media_type: &'static str,
        bytes: &'static [u8],
        brotli: &'static [u8],
    ) -> Self {
        Self { name, media_type, bytes, brotli, gzip: OnceLock::new() }
    }

    pub(crate) fn gzip(&self) -> Option<&[u8]> {
        let compress = || {
            let mut packed = Vec::new();
            GzEncoder::new(self.bytes, Compression::default()).read_to_end(&mut packed).ok()?;
            Some(packed)
        };
        self.gzip.get_or_init(compress).as_deref()
    }
}

/// The content security policy for these sources. With trusted types, the browser refuses to read any string as markup.
pub(crate) fn security_policy(script: &str, style: &str, connect: &str) -> String {
    format!(
        "default-src 'none'; script-src {script} 'wasm-unsafe-eval'; style-src {style}; connect-src {connect}; img-src data:; \
         base-uri 'none'; form-action 'none'; require-trusted-types-for 'script'; trusted-types 'none'"
    )
}

/// The page with its verifier and a policy, as one file that loads nothing and connects to `relay` alone.
pub fn single_file(policy: &Policy, ledger: Option<&LedgerName>, relay: Option<&Url>) -> String {
    let by_hash = |text: &str| format!("'sha256-{}'", sha256(&[text.as_bytes()]).to_base64());
    let connect = relay.map_or_else(|| "'none'".to_owned(), |url| url.origin().ascii_serialization());
    let security = security_policy(&by_hash(SCRIPT), &by_hash(STYLE), &connect);
    let config = json!({
        "source": "file",
        "policy": policy.to_string(),
        "ledger": ledger.map(LedgerName::as_str),
        "relay": relay.map(Url::as_str),
        "wasm": BASE64_STANDARD.encode(WASM),
    });
    // No name in the policy may end the element.
    let config = config.to_string().replace('<', "\\u003c");
    let head =
        format!(r#"<meta http-equiv="Content-Security-Policy" content="{security}"><style>{STYLE}</style>"#);
    let scripts = format!(
        r#"<script type="application/json" id="config">{config}</script><script type="module">{SCRIPT}</script>"#
    );
    HTML.replacen(r#"<link rel="stylesheet" href="console.css">"#, &head, 1).replacen(
        r#"<script type="module" src="console.js"></script>"#,
        &scripts,
        1,
    )
}
