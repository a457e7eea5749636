//! `quorate-operator` runs Quorate clusters on Kubernetes (docs/kubernetes.md).
//!
//! [`api`] has the resources, [`plan`] decides, [`objects`] says what Pods and Services look like, and [`cluster`] and
//! [`backup`] put them together. A Lease lets one replica work. Safety does not depend on it: see [`plan`].

mod api;
mod authority;
mod backup;
mod clock;
mod cluster;
mod context;
mod controllers;
mod definitions;
mod job_status;
mod kubernetes;
mod metrics;
mod objects;
mod plan;
mod pod_status;

use std::io::Write as _;
use std::net::{Ipv6Addr, SocketAddr};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use clap::Parser;
use kube::runtime::reflector::store::Writer;
use kube_lease_manager::LeaseManagerBuilder;
use quorate_net::http::serve_monitoring;
use tokio::signal::unix::{SignalKind, signal};

use context::Context;
use controllers::Controllers;
use kubernetes::MANAGER;
use metrics::Metrics;

/// Run Quorate clusters on Kubernetes
#[derive(Debug, Parser)]
#[command(
    version = env!("QUORATE_BUILD_VERSION"),
    after_help = "It runs in a Pod, where it reaches the members by their names. docs/kubernetes.md shows how to install it."
)]
struct Args {
    /// Manage this namespace only [default: all]
    #[arg(long, value_name = "NAME")]
    namespace: Option<String>,

    /// Where /livez and /metrics are served [default: port 8080 on all IPv4 and IPv6 addresses]
    #[arg(long, value_name = "ADDRESS:PORT")]
    http: Option<SocketAddr>,

    /// How much to log: error, warn, info, debug or trace
    #[arg(long, value_name = "LEVEL", default_value = "info")]
    log: tracing::Level,

    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Print the CustomResourceDefinitions
    Crds,
}

#[tokio::main(worker_threads = 2)]
async fn main() -> ExitCode {
    let args = Args::parse();
    let ended = match args.command {
        Some(Command::Crds) => {
            definitions::yaml().and_then(|text| Ok(std::io::stdout().write_all(text.as_bytes())?))
        }
        None => run(args).await,
    };
    ended.inspect_err(|error| eprintln!("error: {error:#}")).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

async fn run(args: Args) -> Result<()> {
    tracing_subscriber::fmt().with_max_level(args.log).with_target(false).with_writer(std::io::stderr).init();
    let mut terminated = signal(SignalKind::terminate())?;
    let Ok(mut config) = kube::Config::incluster() else {
        bail!("this is no Pod with a service account: install the operator as docs/kubernetes.md shows");
    };
    // A refused eviction is decided anew, not sent again when the reasons for it are old.
    config.default_retry = false;
    let client = kube::Client::try_from(config)?;
    let (clusters, schedules) = (Writer::default(), Writer::default());
    let metrics = Arc::new(Metrics { clusters: clusters.as_reader(), schedules: schedules.as_reader() });
    // [::] also accepts IPv4, and falls back to it on machines that have IPv6 disabled.
    let address = args.http.unwrap_or(SocketAddr::from((Ipv6Addr::UNSPECIFIED, 8080)));
    tokio::spawn(serve_monitoring(address, metrics).await.context("--http")?);

    let assigns_users = cluster::platform::assigns_users(&client).await?;
    let instance = std::env::var("HOSTNAME").context("HOSTNAME should be the name of the Pod")?;
    let lease = LeaseManagerBuilder::new(client.clone(), MANAGER).with_namespace(client.default_namespace());
    let lease = lease.with_identity(&instance).with_duration(20).with_grace(12).build().await;
    let (mut leads, renewing) = lease.context("the Lease cannot be made")?.watch().await;
    let context = Arc::new(Context { client, instance, assigns_users, connections: Default::default() });
    let controllers = Controllers { context, namespace: args.namespace };
    let work = async move {
        tracing::info!(
            version = env!("CARGO_PKG_VERSION"),
            commit = env!("QUORATE_BUILD_COMMIT"),
            "waiting for the Lease"
        );
        leads.wait_for(|leads| *leads).await?;
        tracing::info!("this replica leads");
        tokio::select! {
            () = controllers.run(clusters, schedules) => Ok(()),
            _ = leads.wait_for(|leads| !leads) => bail!("the Lease is lost: ending, so that Kubernetes starts this replica anew"),
        }
    };
    let ended = tokio::select! {
        ended = work => ended,
        _ = terminated.recv() => Ok(()),
    };
    // With `leads` dropped, the task gives the Lease up, and the next replica need not wait for its end.
    tokio::time::timeout(Duration::from_secs(5), renewing).await.ok();
    ended
}
