//! The page with its verifier as one file, for static hosting.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use quorate_core::hash::{Hash, sha256};
use quorate_core::name::LedgerName;
use quorate_core::policy::Policy;
use reqwest::Url;
use serde_json::{Value, json};

use super::server::{HTML, SCRIPT, STYLE, WASM, security_policy};

/// The console with a policy. It connects to `relay` alone.
pub fn single_file(policy: &Policy, ledger: Option<&LedgerName>, relay: Option<&Url>) -> String {
    let connect = relay.map_or_else(|| "'none'".to_owned(), |url| url.origin().ascii_serialization());
    let config = json!({
        "source": "file",
        "policy": policy.to_string(),
        "ledger": ledger.map(LedgerName::as_str),
        "relay": relay.map(Url::as_str),
    });
    page(config, &connect)
}

/// The page that checks downloads of a product. It connects only to its own site, for the status that the trust file verifies.
pub fn status_page(product: &str, series: &Hash, trust: &str) -> String {
    let config =
        json!({"source": "status", "product": product, "series": series.to_string(), "trust": trust});
    page(config, "'self'")
}

fn page(mut config: Value, connect: &str) -> String {
    let by_hash = |text: &str| format!("'sha256-{}'", sha256(&[text.as_bytes()]).to_base64());
    let security = security_policy(&by_hash(SCRIPT), &by_hash(STYLE), connect);
    config["wasm"] = BASE64_STANDARD.encode(WASM).into();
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
