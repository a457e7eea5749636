//! `quorate server`: one node of a cluster, in this process.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_config::{NodeConfig, SharedQuotas};
use quorate_context::policy_files;
use quorate_node::{api, lifecycle, traces};
use quorate_runtime::abort;
use tokio::signal::unix::SignalKind;
use tokio::sync::Notify;

use crate::args::Global;
use crate::error::{CliError, Exit};
use crate::process::{self, StopSignal, block_on};

mod logging;
mod systemd;

use logging::Logging;

/// Run one node of a cluster
#[derive(Debug, clap::Args)]
#[command(after_help = "\
All settings are in the configuration file, which `quorate init` or `quorate dev` generates. The
node logs to stderr.

SIGINT or SIGTERM shuts the node down gracefully, and a second signal stops it immediately. SIGHUP
reloads the certificates, which are otherwise checked every 30 seconds, and the [log] and [quota]
settings, without a restart.

  quorate server --config node-1/quorate.toml")]
pub(crate) struct Args {
    /// Configuration file of the node
    #[arg(long, value_name = "FILE")]
    config: PathBuf,

    /// Stop when standard input is closed, so that the node exits with its parent process
    #[arg(long, hide = true)]
    until_stdin_closes: bool,
}

pub(crate) fn run(_: &Global, args: &Args) -> Result<Exit, CliError> {
    let config = NodeConfig::load(&args.config).map_err(|error| {
        CliError::usage(
            error,
            format!("correct {} (deploy/quorate.toml explains every key)", args.config.display()),
        )
    })?;
    let logging = Logging::start(&config.log, &args.config)?;
    abort::install_panic_hook();
    if let Err(error) = crate::process::raise_open_file_limit() {
        tracing::warn!(%error, "the limit of open files stays low: connections may be refused");
    }
    if api::recorder().is_none() {
        tracing::warn!("metrics cannot be recorded: /metrics stays empty");
    }
    let _exporter = traces::Exporter::start(config.node.id).map_err(|problem| {
        let next =
            "correct the variables OTEL_EXPORTER_OTLP_*, or unset them (docs/operations/monitoring.md)";
        CliError::usage(format!("traces cannot be sent: {problem}"), next)
    })?;
    block_on(serve(config, args, logging))
}

async fn serve(config: NodeConfig, args: &Args, logging: Logging) -> Result<Exit, CliError> {
    let mut stop = StopSignal::listen()?;
    if args.until_stdin_closes {
        stop = stop.or_stdin_closes();
    }
    let id = config.node.id;
    let stopped = async move {
        let reason = stop.received().await;
        tracing::info!(node = id, reason, "asked to stop");
        systemd::stopping();
        tokio::spawn(exit_at_once(stop));
    };
    let reload = Arc::new(Notify::new());
    let mut hangup = process::on(SignalKind::hangup())?;
    let (file, quotas) = (args.config.clone(), config.quota.clone());
    let asking = Arc::clone(&reload);
    tokio::spawn(async move {
        while hangup.recv().await.is_some() {
            tracing::info!(
                node = id,
                "SIGHUP: looking for new certificates, and reading [log] and [quota] again"
            );
            logging.reload();
            reload_quotas(&file, &quotas);
            asking.notify_one();
        }
    });
    let commit = env!("QUORATE_BUILD_COMMIT");
    quorate_node::build_info::set_commit(commit);
    tracing::info!(node = id, version = env!("CARGO_PKG_VERSION"), commit, "starting");
    serve_console(&config).await?;
    let ended = lifecycle::run(config, stopped, reload, |running| systemd::serving(running.http)).await;
    ended.map_err(|error| match error.is_configuration() {
        true => CliError::usage(error, "all nodes have the same cluster file: copy it from another one"),
        false => CliError::other(format!("node {id}: {error}")),
    })?;
    tracing::info!(node = id, "stopped");
    Ok(Exit::Done)
}

/// Opens the console port, if the configuration has one.
async fn serve_console(config: &NodeConfig) -> Result<(), CliError> {
    let Some(console) = &config.console else { return Ok(()) };
    if let Err(error) = super::console::require_built() {
        // The cluster needs this node more than its page.
        tracing::error!(%error, "[console] is not served");
        return Ok(());
    }
    let policy = if console.policy.is_empty() { None } else { Some(policy_files::load(&console.policy)?) };
    let address =
        quorate_gateway::console::serve_for_node(config, console, policy, api::is_for_everybody).await?;
    tracing::info!("the console is at http://{address}/console/");
    Ok(())
}

fn reload_quotas(file: &Path, quotas: &SharedQuotas) {
    match NodeConfig::load(file) {
        Ok(config) => {
            quotas.replace(config.quota.into());
            tracing::info!("[quota] was read again");
        }
        Err(problem) => tracing::error!(%problem, "[quota] cannot be read again, and stays as it was"),
    }
}

/// Exits at the next signal. Nothing is lost: the next start recovers as it does after a power cut.
async fn exit_at_once(mut stop: StopSignal) {
    let reason = stop.received().await;
    tracing::warn!(reason, "asked again: stopping at once");
    std::process::exit(1);
}

#[cfg(test)]
mod tests;
