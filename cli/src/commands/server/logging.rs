//! The log of a node: on stderr, as `[log]` of its configuration says. What is logged can change while the node runs.

use std::io::{self, IsTerminal as _};
use std::path::{Path, PathBuf};

use quorate_config::{ConfigError, Log, LogFormat, NodeConfig};
use quorate_node::stages;
use quorate_runtime::log_filter;
use tracing_subscriber::{EnvFilter, filter::ParseError, reload};

use crate::error::CliError;

/// Replaces the filter of the running log.
type SetFilter = Box<dyn Fn(EnvFilter) -> Result<(), reload::Error> + Send + Sync>;

/// The running log.
pub(super) struct Logging {
    config: PathBuf,
    set_filter: SetFilter,
}

impl Logging {
    /// Starts to log. `config` is the file that [`Logging::reload`] reads.
    pub(super) fn start(log: &Log, config: &Path) -> Result<Self, CliError> {
        let filter = filter(log).map_err(|problem| {
            CliError::usage(problem, "write LEVEL or MODULE=LEVEL, separated by commas: info,openraft=error")
        })?;
        let colours =
            io::stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty());
        let builder = tracing_subscriber::fmt().with_env_filter(filter).with_writer(io::stderr);
        let (started, set_filter): (_, SetFilter) = match log.format {
            LogFormat::Text => {
                let builder = builder.with_ansi(colours).with_filter_reloading();
                let handle = builder.reload_handle();
                (builder.try_init(), Box::new(move |filter: EnvFilter| handle.reload(filter)))
            }
            LogFormat::Json => {
                let builder = builder.json().flatten_event(true).with_filter_reloading();
                let handle = builder.reload_handle();
                (builder.try_init(), Box::new(move |filter: EnvFilter| handle.reload(filter)))
            }
        };
        started.map_err(|error| CliError::other(format!("cannot start logging: {error}")))?;
        stages::log_calls_slower_than(log.slow_call_ms);
        Ok(Self { config: config.to_owned(), set_filter })
    }

    /// Reads `[log]` again, and logs accordingly from now on. A file with a mistake changes nothing.
    pub(super) fn reload(&self) {
        match self.apply_config() {
            Ok(Log { filter, slow_call_ms, .. }) => {
                tracing::info!(filter, slow_call_ms, "[log] was read again")
            }
            Err(problem) => tracing::error!(%problem, "[log] cannot be read again, and stays as it was"),
        }
    }

    fn apply_config(&self) -> Result<Log, LogError> {
        let log = NodeConfig::load(&self.config)?.log;
        (self.set_filter)(filter(&log)?)?;
        stages::log_calls_slower_than(log.slow_call_ms);
        Ok(log)
    }
}

#[derive(Debug, thiserror::Error)]
enum LogError {
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error("log.filter = {filter:?}: {source}")]
    Filter { filter: String, source: ParseError },
    #[error(transparent)]
    Reload(#[from] reload::Error),
}

fn filter(log: &Log) -> Result<EnvFilter, LogError> {
    EnvFilter::try_new(log_filter::expand(&log.filter))
        .map_err(|source| LogError::Filter { filter: log.filter.clone(), source })
}
