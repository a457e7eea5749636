//! The client of the scenarios in tests/kubernetes: one process that lives through all changes of a cluster.
//!
//! It writes the keys `w/0`, `w/1`, … and prints a line for each: `ok KEY MILLISECONDS` once the write is certified and
//! verified, or `failed KEY ERROR`. An answer that fails verification ends it. It takes the variables of the command line.

use std::env::var;
use std::sync::Arc;
use std::time::Duration;

use quorate_client::{Client, MemoryTrust, Policy, Transaction};

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    let client = Client::builder()
        .endpoints([var("QUORATE_ENDPOINTS")?])
        .policy(Policy::parse(std::fs::read(var("QUORATE_POLICY")?)?)?)
        .ca_pem(std::fs::read(var("QUORATE_CACERT")?)?)
        .api_key(var("QUORATE_API_KEY")?.parse()?)
        .trust(Arc::new(MemoryTrust::default()))
        .timeout(Duration::from_secs(30))
        .build()?;
    let ledger = client.ledger("default");
    for key in (0..u64::MAX).map(|number| format!("w/{number}")) {
        let begun = tokio::time::Instant::now();
        match ledger.commit(Transaction::new().put(key.clone(), key.clone())).await {
            Ok(_) => println!("ok {key} {}", begun.elapsed().as_millis()),
            Err(error) if error.is_untrusted() => return Err(error.into()),
            Err(error) => println!("failed {key} {error}"),
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    Ok(())
}
