//! `--verbose`: where the settings come from, and how each call went.
//!
//! Contract: messages go to stderr, also with `--quiet`. They name options, variables and files, and never show the contents of a
//! file or the arguments of a command, which may be secret.

use std::path::Path;
use std::sync::OnceLock;

use clap::ArgMatches;
use clap::parser::ValueSource;
use quorate_base::time::clock::Stopwatch;
use quorate_client::ClientBuilder;
use quorate_context::{Context, contexts_file, identity};

use crate::args::Global;
use crate::output::Output;

/// Set only with `--verbose`.
static LOG: OnceLock<(Output, Stopwatch)> = OnceLock::new();

/// Enables the messages if they were asked for, and lists the global options that are set.
pub(crate) fn start(global: &Global, command: &clap::Command, matches: &ArgMatches) {
    if !global.verbose {
        return;
    }
    LOG.get_or_init(|| (Output::new(global.output.documents(), false), Stopwatch::start()));
    log(&format!("quorate {}", env!("QUORATE_BUILD_VERSION")));
    let options = command.get_arguments().filter(|option| option.is_global_set());
    let given = options.filter_map(|option| match matches.value_source(option.get_id().as_str())? {
        ValueSource::CommandLine => Some(format!("--{}", option.get_long()?)),
        ValueSource::EnvVariable => Some(option.get_env()?.to_string_lossy().into_owned()),
        _ => None,
    });
    log(&format!("flags and variables in use: {}", given.collect::<Vec<_>>().join(", ")));
}

pub(crate) fn log(message: &str) {
    if let Some((output, started)) = LOG.get() {
        output.hint(&format!("debug: [{:.3}s] {message}", started.elapsed().as_secs_f64()));
    }
}

/// Lists the settings of a client. This comes before any file is read, so that it also explains an error in one.
pub(crate) fn log_settings(global: &Global, settings: &Context) {
    if !global.verbose {
        return;
    }
    let context = global.settings_and_context().ok().and_then(|(_, name)| name);
    match context.zip(contexts_file().ok()) {
        Some((name, file)) => log(&format!("context: {name}, in {}", file.display())),
        None => log("context: none"),
    }
    let path = |path: &Path| path.display().to_string();
    // A URL with a password is refused later, and must not be shown here.
    let endpoint = |url: &String| url.rsplit('@').next().unwrap_or_default().to_owned();
    log_list("endpoints", settings.endpoints.iter().map(endpoint));
    log_list("policy", settings.policy.iter().map(|file| path(file)));
    log_list("CA certificate", settings.cacert.as_deref().map(path));
    log_list("trust store", settings.trust_path().ok().as_deref().map(path));
    log(&format!("credential: {}", identity::describe(settings)));
    log(&format!("timeout: {:?}", global.timeout));
}

fn log_list(setting: &str, values: impl IntoIterator<Item = String>) {
    let values = values.into_iter().collect::<Vec<_>>().join(", ");
    log(&format!("{setting}: {}", if values.is_empty() { "none" } else { &values }));
}

/// Lets a client report each attempt at a call.
pub(crate) fn observe(builder: ClientBuilder) -> ClientBuilder {
    if LOG.get().is_some() { builder.on_diagnostic(log) } else { builder }
}
