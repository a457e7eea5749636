//! All checks that compare a history with the log.

use std::time::Duration;

use quorate_client::Client;
use quorate_tests::clock::now;

use super::{
    followers,
    model::Model,
    order, reads, registers,
    replicas::{self, Agreed},
    writes,
};
use crate::{
    history::{Answer, Operation},
    nodes::Nodes,
    workload::subscribers::{Followed, Subscriber},
};

/// How long it may take after the last fault until all is well.
pub const HEALED_IN: Duration = Duration::from_secs(60);

/// Compares everything with the log, once nobody writes any more.
pub async fn compare(
    nodes: &Nodes,
    client: &Client,
    operations: &[Operation],
    followers: [Subscriber; 2],
) -> Vec<String> {
    let agreed = match agreed(nodes, client).await {
        Ok(agreed) => agreed,
        Err(problem) => return vec![problem],
    };
    let (begun, size) = (now(), agreed.records.len() as u64);
    while followers.iter().any(|follower| follower.next() < size) && begun.elapsed() < HEALED_IN {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    problems(&agreed, operations, &followers.map(Subscriber::stop))
}

/// What cannot be true if this is the log.
pub fn problems(agreed: &Agreed, operations: &[Operation], followed: &[Followed]) -> Vec<String> {
    let model = match Model::replay(&agreed.records) {
        Ok(model) => model,
        Err(problem) => return vec![problem],
    };
    let mut problems = writes::problems(&model, operations);
    problems.extend(reads::problems(&model, &agreed.roots, operations));
    problems.extend(order::problems(&model, operations));
    problems.extend(registers::problems(&model, operations));
    problems.extend(followers::problems(&model, followed));
    problems.extend(operations.iter().filter_map(|operation| match &operation.answer {
        Answer::Wrong(what) => Some(format!("client {}, {:?}: {what}", operation.client, operation.call)),
        _ => None,
    }));
    problems
}

/// The logs of all nodes. Some may be a few blocks behind at first.
async fn agreed(nodes: &Nodes, client: &Client) -> Result<Agreed, String> {
    let begun = now();
    loop {
        match replicas::agreed(&nodes.cluster, client).await {
            Err(_) if begun.elapsed() < HEALED_IN => tokio::time::sleep(Duration::from_millis(500)).await,
            ended => return ended,
        }
    }
}
