//! A ledger with three transactions, and exports that are verified as they are made.

use std::ops::Range;
use std::time::Duration;

use quorate_client::{Committed, Ledger, Micros, PutOptions, Transaction};
use quorate_memory::MemoryCluster;
use quorate_range::{Format, Summary, export, verify};

pub(crate) const END_OF_TIME: Micros = Micros::new(u64::MAX);

pub(crate) struct Sample {
    pub(crate) cluster: MemoryCluster,
    pub(crate) ledger: Ledger,
    /// An hour old, and a minute apart. They have two, six and one operations.
    pub(crate) commits: Vec<Committed>,
}

pub(crate) struct Export {
    pub(crate) rows: String,
    pub(crate) proof: Vec<u8>,
    /// The verifier's summary.
    pub(crate) summary: Summary,
}

impl Sample {
    pub(crate) async fn new() -> Self {
        let cluster = MemoryCluster::starting_ago(Duration::from_secs(3_600));
        let ledger = cluster.ledger().await;
        let described = PutOptions::new().content_type("text/plain").attribute("by", "a,b");
        let first = Transaction::new().put("k", "one").put("old", "x");
        let middle = Transaction::new()
            .put("k", "two")
            .put_with("=formula", "=1+1", described)
            .put(vec![0xff], vec![0, 0x80])
            .put("secret", "to be erased")
            .put_with("expired", "to be erased", PutOptions::new().expires_at(Micros::new(1)))
            .delete("old");
        let mut commits = Vec::new();
        for transaction in [first, middle, Transaction::new().put("k", "three")] {
            cluster.advance(Duration::from_secs(60));
            commits.push(ledger.commit(transaction).await.unwrap());
        }
        Self { cluster, ledger, commits }
    }

    pub(crate) async fn export(&self, times: Range<Micros>, format: Format) -> Export {
        let mut rows = Vec::new();
        let mut proof = Vec::new();
        let stated = export(&self.ledger, times, format, (&mut rows, &mut proof), |_, _| {}).await.unwrap();
        let summary = verify(&self.cluster.policy(), &*rows, &*proof).unwrap();
        let claims =
            |it: &Summary| (it.since, it.complete_until, it.end, it.transactions, it.rows, it.erased);
        assert_eq!(claims(&stated), claims(&summary));
        Export { rows: String::from_utf8(rows).unwrap(), proof, summary }
    }
}
