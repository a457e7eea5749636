//! Checks that every node becomes ready once the faults have ended.
//!
//! Clients notice nothing while a majority works, and the next restart would hide a node that is stuck.

use std::{io, time::Duration};

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    time::{sleep, timeout},
};
use turmoil::{Result, net::TcpStream};

use crate::{
    kernel,
    machine::{HTTP_PORT, name},
    world::World,
};

const READY_WITHIN: Duration = Duration::from_secs(60);
const PROBE_EVERY: Duration = Duration::from_secs(1);

pub(crate) fn wait_for_all(world: &mut World) -> Result {
    let probes = futures::future::try_join_all(world.all().into_iter().map(wait_for));
    world.call("all nodes to be ready", probes)??;
    Ok(())
}

async fn wait_for(machine: u64) -> std::result::Result<(), String> {
    let end = kernel::elapsed() + READY_WITHIN;
    loop {
        let reason = match timeout(PROBE_EVERY, probe(machine)).await.unwrap_or_else(|late| Err(late.into()))
        {
            Ok(response) if response.starts_with("HTTP/1.1 200") => return Ok(()),
            Ok(response) => response.lines().last().unwrap_or_default().to_owned(),
            Err(error) => error.to_string(),
        };
        if kernel::elapsed() >= end {
            return Err(format!(
                "{} is not ready {READY_WITHIN:?} after the faults ended: {reason}",
                name(machine)
            ));
        }
        sleep(PROBE_EVERY).await;
    }
}

async fn probe(machine: u64) -> io::Result<String> {
    let mut stream = TcpStream::connect((name(machine), HTTP_PORT)).await?;
    stream.write_all(b"GET /readyz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    Ok(response)
}
