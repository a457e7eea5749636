//! The global options, and their variables.
//!
//! Contract: a flag goes before its variable, and both go before the context. What is set in none of them is an error that
//! names all three, except where `--help` shows a default. Endpoints that are given together with the policy or the authority of
//! another cluster take no identity and no policy from the context.
//!
//! Options that compete are resolved by whether they came from a flag or from a variable.
//!
//! Empty environment variables are hidden from clap, which would take them for empty flags.
//! The variables that must not count as unset are refused where they are used ([`Global`]), so that they do
//! not stop commands that have no use for them.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{OsStringValueParser, TypedValueParser as _};
use clap::{Arg, Command};
use quorate_context::variables::{self, DEFAULT_LEDGER, Variable};
use quorate_context::{Context, Overrides, parse_nonzero_duration, path_in_list, policy_files};
use quorate_core::name::{LedgerName, NameError};
use quorate_core::policy::{Policy, PolicyFileError};
use quorate_core::system::access::{AccessError, validate_principal};

use super::format::OutputFormat;
use crate::error::CliError;
use crate::output::Output;

#[derive(Debug, Clone, clap::Args)]
#[command(next_help_heading = "Global options", mut_args(|arg| arg.hide_env_values(true)))]
pub(crate) struct Global {
    /// Context to use (see `quorate context list`)
    #[arg(long, global = true, env = "QUORATE_CONTEXT", value_name = "NAME")]
    pub(crate) context: Option<String>,

    /// Comma-separated list of nodes to connect to, each as https://HOST:PORT
    #[arg(long, global = true, env = "QUORATE_ENDPOINTS", value_name = "URL", value_delimiter = ',')]
    pub(crate) endpoints: Vec<String>,

    /// Trust policy file, which defines the required signatures; one file per ledger, may be repeated
    #[arg(
        long,
        global = true,
        env = "QUORATE_POLICY",
        value_name = "FILE",
        value_delimiter = ',',
        value_parser = OsStringValueParser::new().map(path_in_list)
    )]
    pub(crate) policy: Vec<PathBuf>,

    /// CA certificate used to verify the nodes' certificates (PEM)
    #[arg(long, global = true, env = "QUORATE_CACERT", value_name = "FILE")]
    pub(crate) cacert: Option<PathBuf>,

    /// File containing the API key to authenticate with. Alternatively, set QUORATE_API_KEY to the key, or save it in the context
    /// with `quorate login`
    #[arg(long, global = true, env = "QUORATE_API_KEY_FILE", value_name = "FILE")]
    pub(crate) api_key_file: Option<PathBuf>,

    /// Client certificate to authenticate with (PEM), such as an operator certificate
    #[arg(long, global = true, env = "QUORATE_CERT", value_name = "FILE")]
    pub(crate) cert: Option<PathBuf>,

    /// Private key of the client certificate (PEM)
    #[arg(long, global = true, env = "QUORATE_CERT_KEY", value_name = "FILE")]
    pub(crate) cert_key: Option<PathBuf>,

    /// Principal to write as, if your login has several [default: the first that may write]
    #[arg(long = "as", global = true, env = "QUORATE_AS", value_name = "PRINCIPAL", value_parser = parse_principal)]
    pub(crate) act_as: Option<String>,

    /// Directory of the trust store, which holds the latest verified checkpoints [default: ~/.local/state/quorate/trust]
    #[arg(long, global = true, env = "QUORATE_TRUST_DIR", value_name = "DIR")]
    pub(crate) trust_dir: Option<PathBuf>,

    /// Directory in which to save evidence of node misbehaviour [default: evidence, next to the trust store]
    #[arg(long, global = true, env = "QUORATE_EVIDENCE_DIR", value_name = "DIR")]
    pub(crate) evidence_dir: Option<PathBuf>,

    /// Ledger to use [default: that of the context, or default]
    #[arg(
        long,
        short = 'l',
        global = true,
        env = "QUORATE_LEDGER",
        value_name = "NAME",
        value_parser = parse_ledger
    )]
    pub(crate) ledger: Option<String>,

    /// Use only the ledger that --ledger names, even if it is the first ledger of a rotated trail
    #[arg(long, global = true)]
    pub(crate) single_ledger: bool,

    /// Output format
    #[arg(
        long,
        short = 'o',
        global = true,
        env = "QUORATE_OUTPUT",
        value_name = "FORMAT",
        default_value = "table"
    )]
    pub(crate) output: OutputFormat,

    /// Timeout for each request, including retries
    #[arg(
        long,
        global = true,
        env = "QUORATE_TIMEOUT",
        value_name = "DURATION",
        default_value = "10s",
        value_parser = parse_nonzero_duration
    )]
    pub(crate) timeout: Duration,

    /// Maximum age of the proof behind a verdict on an artifact; a gate uses the max_age of its policy instead [default: 5m]
    #[arg(long, global = true, env = "QUORATE_MAX_AGE", value_name = "DURATION", value_parser = parse_nonzero_duration)]
    pub(crate) max_age: Option<Duration>,

    /// Print only results, warnings and errors
    #[arg(long, short = 'q', global = true)]
    pub(crate) quiet: bool,

    /// Show the settings and the credential in use, and each call with its duration, on stderr
    #[arg(long, short = 'v', global = true)]
    pub(crate) verbose: bool,

    /// Accept responses without verifying their proofs
    #[arg(long, global = true)]
    pub(crate) no_verify: bool,

    /// Reject a ledger that is not yet in the trust store, instead of trusting it on first use based on the policy alone
    #[arg(long, global = true, env = "QUORATE_KNOWN_ONLY")]
    pub(crate) known_only: bool,

    /// Connect without TLS
    #[arg(long, global = true)]
    pub(crate) plaintext: bool,

    /// The long names of the options that were given as flags, including those of the command.
    #[arg(skip)]
    pub(super) flags: BTreeSet<String>,
}

/// A name; or the beginning of names and `*`, where a command is about several ledgers.
fn parse_ledger(text: &str) -> Result<String, NameError> {
    let name = text.strip_suffix('*').unwrap_or(text);
    if name.is_empty() && !text.is_empty() {
        return Ok(text.to_owned());
    }
    LedgerName::new(name).map(|_| text.to_owned())
}

fn parse_principal(text: &str) -> Result<String, AccessError> {
    validate_principal(text).map(|()| text.to_owned())
}

impl Global {
    pub(crate) const fn output(&self) -> Output {
        Output::new(self.output.documents(), self.quiet).verbose(self.verbose)
    }

    /// The one ledger to use.
    pub(crate) fn ledger_name(&self) -> Result<LedgerName, CliError> {
        self.chosen_ledger()?.map_or_else(|| LedgerName::new(DEFAULT_LEDGER).map_err(CliError::other), Ok)
    }

    /// The ledger that the flag, the variable or the context names.
    pub(crate) fn chosen_ledger(&self) -> Result<Option<LedgerName>, CliError> {
        match self.given_ledger()? {
            None => Ok(self.settings()?.ledger),
            given => Ok(given),
        }
    }

    /// The ledger that the flag or the variable names.
    pub(crate) fn given_ledger(&self) -> Result<Option<LedgerName>, CliError> {
        let Some(name) = &self.ledger else { return Ok(None) };
        LedgerName::new(name).map(Some).map_err(|_| {
            let next = "`quorate ledger list` lists the ledgers; only `quorate access` takes several at once";
            CliError::usage(format!("--ledger {name}: this command uses one ledger"), next)
        })
    }

    /// The same settings for a command that is about no single ledger, whatever the variable says.
    pub(crate) fn without_ledger(&self) -> Self {
        Self { ledger: None, ..self.clone() }
    }

    /// The same settings with another client certificate.
    pub(crate) fn with_certificate(&self, cert: PathBuf, key: PathBuf) -> Self {
        let flags =
            self.flags.iter().map(String::as_str).filter(|flag| *flag != "api-key-file").chain(["cert"]);
        Self {
            cert: Some(cert),
            cert_key: Some(key),
            flags: flags.map(str::to_owned).collect(),
            ..self.clone()
        }
    }

    /// The settings in use: flags and variables over the selected context.
    pub(crate) fn settings(&self) -> Result<Context, CliError> {
        Ok(self.settings_and_context()?.0)
    }

    /// The settings in use, and the name of the context that they are based on.
    pub(crate) fn settings_and_context(&self) -> Result<(Context, Option<String>), CliError> {
        if self.context.is_none() {
            variables::CONTEXT.read()?;
        }
        Ok(self.overrides().resolve()?)
    }

    /// Refuses an empty variable that would weaken the checks of a client or send its calls elsewhere, unless its flag is given.
    pub(crate) fn check_trust_variables(&self) -> Result<(), CliError> {
        for (variable, is_given) in [
            (variables::TRUST_DIR, self.trust_dir.is_some()),
            (variables::KNOWN_ONLY, self.known_only),
            (variables::ENDPOINTS, !self.endpoints.is_empty() || self.has_flag("context")),
            (variables::LEDGER, self.has_flag("ledger")),
            (variables::AS, self.act_as.is_some()),
        ] {
            if !is_given {
                variable.read()?;
            }
        }
        Ok(())
    }

    /// What flags and variables set.
    pub(crate) fn given(&self) -> Context {
        self.overrides().over(Context::default())
    }

    /// The user's policy, extended to the ledgers of an archive.
    pub(crate) fn archive_policy(
        &self,
        extend: impl FnOnce(&Policy) -> Result<Policy, PolicyFileError>,
    ) -> Result<Policy, CliError> {
        let paths = self.settings()?.policy;
        let Some(path) = paths.first() else {
            return Err(CliError::usage(
                "no trust policy was given, and the one inside a backup or an archive proves nothing: its creator chose the keys",
                "give --policy FILE with the cluster's default.policy, which every client has; if all copies are lost, see \
                 --trust-embedded-policy",
            ));
        };
        extend(&policy_files::load(&paths)?).map_err(|source| CliError::Policy { path: path.clone(), source })
    }

    fn overrides(&self) -> Overrides {
        let Self {
            context,
            endpoints,
            policy,
            cacert,
            api_key_file,
            cert,
            cert_key,
            trust_dir,
            plaintext,
            ..
        } = self.clone();
        // Commands that need a policy refuse the empty path, and name the variable. The others are not affected.
        let is_empty = policy.is_empty() && variables::POLICY.read().is_err();
        let policy = if is_empty { vec![PathBuf::new()] } else { policy };
        // A pattern is refused by the commands that need one ledger.
        let ledger = self.given_ledger().ok().flatten();
        Overrides {
            ledger,
            context,
            endpoints,
            policy,
            cacert,
            api_key_file,
            cert,
            cert_key,
            trust_dir,
            plaintext,
        }
    }
}

impl Global {
    /// Notes which options were typed, and lets `--api-key-file` replace a certificate that only a variable names.
    pub(crate) fn note_flags(&mut self, flags: BTreeSet<String>) {
        self.flags = flags;
        if self.has_flag("api-key-file") && !self.has_certificate_flag() {
            (self.cert, self.cert_key) = (None, None);
        }
    }

    /// Whether the option with this long name was typed, and not taken from its variable.
    pub(crate) fn has_flag(&self, name: &str) -> bool {
        self.flags.contains(name)
    }

    fn has_certificate_flag(&self) -> bool {
        self.has_flag("cert") || self.has_flag("cert-key")
    }

    /// Refuses flags, or else variables, that leave in doubt who is calling.
    pub(crate) fn check_one_identity(&self) -> Result<(), CliError> {
        if self.has_flag("api-key-file") && self.has_certificate_flag() {
            return Err(CliError::usage(
                "--api-key-file and --cert each say who is calling",
                "give only one of them",
            ));
        }
        if !self.has_flag("api-key-file") && !self.has_certificate_flag() {
            quorate_context::variables::check_identity()?;
        }
        Ok(())
    }
}

/// Detaches the variables for which `is_empty` returns true from the arguments of a command and of its subcommands.
pub(crate) fn without_empty_variables(command: Command, is_empty: &impl Fn(Variable) -> bool) -> Command {
    let detach = |argument: Arg| {
        let variable = argument.get_env().and_then(|name| Variable::named(name.to_str()?));
        if variable.is_some_and(is_empty) { argument.env(None) } else { argument }
    };
    command.mut_args(detach).mut_subcommands(|subcommand| without_empty_variables(subcommand, is_empty))
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;
    use quorate_context::variables::{LEDGER, SIGNER};

    use super::*;

    #[derive(clap::Parser)]
    struct Only {
        #[command(flatten)]
        global: Global,
    }

    fn parse(arguments: &[&str]) -> Global {
        let words = std::iter::once("quorate").chain(arguments.iter().copied());
        Only::try_parse_from(words).unwrap().global
    }

    #[test]
    fn flags_go_before_the_context() {
        let base = Context {
            endpoints: vec!["https://a:1".into()],
            policy: vec!["a.policy".into()],
            cacert: Some("a.crt".into()),
            ..Context::default()
        };
        assert_eq!(parse(&[]).overrides().over(base.clone()), base);
        let given = parse(&["--endpoints", "https://b:1,https://c:1", "--policy", "b.policy", "--plaintext"])
            .overrides()
            .over(base);
        assert_eq!(given.endpoints, ["https://b:1", "https://c:1"]);
        assert_eq!(given.policy, [PathBuf::from("b.policy")]);
        assert_eq!(given.cacert, Some("a.crt".into()));
        assert!(given.plaintext);
    }

    #[test]
    fn who_is_calling_is_said_in_one_place() {
        let of_context = Context {
            cert: Some("operator.crt".into()),
            cert_key: Some("operator.key".into()),
            api_key_file: Some("kept".into()),
            ..Context::default()
        };
        let identity = |arguments: &[&str]| {
            let Context { cert, cert_key, api_key_file, .. } =
                parse(arguments).overrides().over(of_context.clone());
            [cert, cert_key, api_key_file].map(|path| path.map(|path| path.display().to_string()))
        };
        let some = |path: &str| Some(path.to_owned());
        assert_eq!(identity(&[]), [some("operator.crt"), some("operator.key"), some("kept")]);
        assert_eq!(identity(&["--api-key-file", "k"]), [None, None, some("k")]);
        let own = ["--cert", "c", "--cert-key", "d", "--api-key-file", "k"];
        assert_eq!(identity(&own), [some("c"), some("d"), None]);
        assert_eq!(identity(&["--cert", "c"]), [some("c"), some("operator.key"), None]);
    }

    #[test]
    fn several_ledgers_are_for_commands_that_say_so() {
        assert_eq!(parse(&[]).given_ledger().unwrap(), None);
        assert_eq!(parse(&["-l", "builds"]).ledger_name().unwrap().as_str(), "builds");
        for several in ["*", "team-*"] {
            let global = parse(&["-l", several]);
            assert_eq!(global.ledger.as_deref(), Some(several));
            assert_eq!(global.ledger_name().unwrap_err().exit().0.code(), 2);
        }
    }

    #[test]
    fn lists_may_have_spaces_and_an_end_that_is_empty() {
        let given =
            parse(&["--endpoints", " https://a:1, https://b:1,\n", "--policy", "a.policy, b.policy,\n"])
                .given();
        assert_eq!(given.endpoints, ["https://a:1", "https://b:1"]);
        assert_eq!(given.policy, [PathBuf::from("a.policy"), "b.policy".into()]);
    }

    #[test]
    fn an_empty_flag_does_not_select_what_the_context_has() {
        let base = Context {
            endpoints: vec!["https://a:1".into()],
            policy: vec!["a.policy".into()],
            ..Context::default()
        };
        let given = parse(&["--endpoints", "", "--policy", ""]).overrides().over(base);
        assert!(given.endpoints.is_empty());
        assert_eq!(given.policy, [PathBuf::new()]);
    }

    #[test]
    fn only_empty_variables_are_detached_at_any_depth() {
        let inner = Command::new("inner")
            .arg(Arg::new("signer").long("signer").env(SIGNER.name))
            .arg(Arg::new("ledger").long("ledger").env(LEDGER.name));
        let command = Command::new("top").subcommand(Command::new("outer").subcommand(inner));
        let command = without_empty_variables(command, &|variable| variable == SIGNER);
        let inner = command.find_subcommand("outer").unwrap().find_subcommand("inner").unwrap();
        assert_eq!(inner.get_arguments().filter_map(Arg::get_env).collect::<Vec<_>>(), [LEDGER.name]);
    }
}
