//! Notarizes a file, then authenticates it: `cargo run -p quorate-notary --example notarize -- FILE`.

use quorate_context::Context;
use quorate_notary::{Artifacts, NotarizeOptions, Notary, Requirements, Source};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let file = std::env::args_os().nth(1).ok_or("usage: notarize FILE")?;
    // Connects like the command line, with the default context and the QUORATE_* variables.
    let context = Context::current()?;
    let client = context.connect()?;
    let notary = Notary::new(client.ledger(context.ledger_name()));

    let artifacts = Artifacts::hash([Source::Path(file.into())]).await?;
    notary.notarize(&artifacts, &NotarizeOptions::default()).await?;

    let result = notary.authenticate(&artifacts, &Requirements::default()).await?;
    // Waits until every response is proven consistent with the trust store.
    client.flush().await?;
    for finding in &result.findings {
        println!("{}: {}", finding.artifact.name, finding.assessment.verdict.word());
    }
    if result.passed() { Ok(()) } else { Err("the file is not trusted".into()) }
}
