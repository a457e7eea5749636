//! `quorate context`: named settings.

use std::path::{Path, PathBuf};

use clap::Subcommand;
use quorate_context::public::{PublicLedger, PublicLedgerError};
use quorate_context::{Context, Contexts, contexts_file};
use quorate_core::hash::{Hash, ParseHashError};
use serde::Serialize;

use crate::args::{Global, IfNotExists};
use crate::error::{CliError, Exit};
use crate::output::{Output, Table};
use crate::process::block_on;
use crate::session::client_builder;

/// Manage contexts, which are named connection settings
#[derive(Debug, Subcommand)]
#[command(after_help = "\
A context holds the endpoints, trust policies, certificates and trust store of one cluster, and the
ledger to use there. `quorate dev` creates a context named dev. If you pass endpoints together with
the --policy or --cacert of another cluster, the context's client certificate, policies and ledger
are not used.

  quorate context add prod --endpoints https://ledger-1.example:7400,https://ledger-2.example:7400 \\
    --policy client/default.policy,client/_system.policy --cacert client/authority.crt \\
    --ledger builds
  quorate context use prod
  quorate context list
  quorate context show
  quorate context remove prod
  quorate context add packages --from https://downloads.example/packages.json \\
    --fingerprint \"$FINGERPRINT\"")]
pub(crate) enum Command {
    /// List all contexts
    List,
    /// Save the settings given by flags and environment variables as a context
    Add {
        /// Name of the new context
        #[arg(value_name = "NAME")]
        name: String,
        /// Take the settings of a public ledger from this URL or file instead (see `quorate policy publish`)
        #[arg(long, value_name = "URL", requires = "fingerprint")]
        from: Option<String>,
        /// Fingerprint that the public ledger's trust policy must have
        #[arg(long, value_name = "HEX", requires = "from", value_parser = parse_fingerprint)]
        fingerprint: Option<Hash>,
        #[command(flatten)]
        if_not_exists: IfNotExists,
    },
    /// Remove a context, keeping the files that it refers to
    Remove {
        /// Name of the context
        #[arg(value_name = "NAME")]
        name: String,
    },
    /// Set the default context
    Use {
        /// Name of the context
        #[arg(value_name = "NAME")]
        name: String,
    },
    /// Show the effective settings, including flags and environment variables
    Show {
        /// Show the saved settings of this context instead
        #[arg(value_name = "NAME")]
        name: Option<String>,
    },
}

/// The document `contexts`.
#[derive(Debug, Serialize)]
struct Document {
    file: String,
    contexts: Vec<Shown>,
}

/// A context of it.
#[derive(Debug, Serialize)]
struct Shown {
    name: String,
    default: bool,
    endpoints: Vec<String>,
    policy: Vec<String>,
    cacert: Option<String>,
    cert: Option<String>,
    cert_key: Option<String>,
    api_key_file: Option<String>,
    trust_dir: Option<String>,
    plaintext: bool,
    ledger: Option<String>,
}

impl Shown {
    fn of(name: &str, context: &Context, contexts: &Contexts) -> Self {
        let path = |path: &PathBuf| path.display().to_string();
        Self {
            name: name.to_owned(),
            default: contexts.default.as_deref() == Some(name),
            endpoints: context.endpoints.clone(),
            policy: context.policy.iter().map(path).collect(),
            cacert: context.cacert.as_ref().map(path),
            cert: context.cert.as_ref().map(path),
            cert_key: context.cert_key.as_ref().map(path),
            api_key_file: context.api_key_file.as_ref().map(path),
            trust_dir: context.trust_dir.as_ref().map(path),
            plaintext: context.plaintext,
            ledger: context.ledger.as_ref().map(ToString::to_string),
        }
    }
}

pub(crate) fn run(global: &Global, command: &Command) -> Result<Exit, CliError> {
    let output = global.output();
    if let Command::Show { name } = command {
        return show(global, name.as_deref());
    }
    let path = contexts_file()?;
    let mut contexts = Contexts::load(&path)?;
    match command {
        Command::List | Command::Show { .. } => {}
        Command::Add { name, from, fingerprint, if_not_exists } => {
            let context = match from.as_deref().zip(fingerprint.as_ref()) {
                Some((from, fingerprint)) => public(global, from, fingerprint, &path)?,
                None => checked(global)?,
            };
            let before = contexts.contexts.get(name).cloned();
            // This refuses a context that exists with other settings.
            contexts.add(name, context)?;
            if if_not_exists.is_set() && before.as_ref() == contexts.contexts.get(name) {
                IfNotExists::report_unchanged(output, format_args!("context {name}"));
            } else {
                contexts.save(&path)?;
                say_default(output, &contexts, name);
            }
        }
        Command::Remove { name } => {
            contexts.remove(name)?;
            contexts.save(&path)?;
            output.hint(&format!("context {name} is removed"));
        }
        Command::Use { name } => {
            contexts.set_default(name)?;
            contexts.save(&path)?;
            say_default(output, &contexts, name);
        }
    }
    let shown = contexts.contexts.iter().map(|(name, context)| Shown::of(name, context, &contexts));
    let document = Document { file: path.display().to_string(), contexts: shown.collect() };
    output.result("contexts", &document, table)?;
    if document.contexts.is_empty() {
        output.hint(&format!(
            "{} has no contexts; `quorate dev` creates one, and `quorate context add` saves one",
            document.file
        ));
    }
    Ok(Exit::Done)
}

/// Accepts a fingerprint as it is printed for reading out, too.
fn parse_fingerprint(text: &str) -> Result<Hash, ParseHashError> {
    Hash::from_hex(&text.split_whitespace().collect::<String>().to_ascii_lowercase())
}

/// The context of a public ledger. Its files are kept beside the contexts file.
fn public(global: &Global, from: &str, fingerprint: &Hash, contexts: &Path) -> Result<Context, CliError> {
    let failed = |error: PublicLedgerError| match error {
        PublicLedgerError::File(error) => error.into(),
        PublicLedgerError::Fingerprint => CliError::unverified(
            format!("{from}: {error}"),
            "nothing was saved; compare the URL and the fingerprint with those that the ledger's owner has published",
        ),
        error => {
            CliError::usage(format!("{from}: {error}"), "give the URL that the ledger's owner has published")
        }
    };
    block_on(async {
        let directory = contexts.with_file_name("public").join(fingerprint.to_string());
        let (context, ledger) = PublicLedger::fetch(from)
            .await
            .and_then(|file| file.install(fingerprint, &directory))
            .map_err(failed)?;
        context.anonymous_builder()?.build()?;
        global.output().hint(&format!("the context uses the ledger {ledger}"));
        Ok(context.with_absolute_paths()?)
    })
}

fn say_default(output: Output, contexts: &Contexts, name: &str) {
    match contexts.default.as_deref() {
        Some(default) if default != name => output.hint(&format!(
            "context {name} is saved, and {default} is still the default; `quorate context use {name}` changes that"
        )),
        _ => output.hint(&format!("context {name} is now the default")),
    }
}

/// The settings in use, or a context. Without a home there is no file, but there can be settings.
fn show(global: &Global, name: Option<&str>) -> Result<Exit, CliError> {
    let path = match contexts_file() {
        Ok(path) => path,
        Err(error) if name.is_some() => return Err(error.into()),
        Err(_) => PathBuf::new(),
    };
    let contexts = Contexts::load(&path)?;
    let saved = name.map(|_| contexts.select(name)).transpose()?.flatten();
    let (settings, base) = match saved {
        Some((name, context)) => (context.clone(), Some(name.to_owned())),
        None => global.settings_and_context()?,
    };
    let shown = Shown::of(base.as_deref().unwrap_or("(none)"), &settings, &contexts);
    let document = Document { file: path.display().to_string(), contexts: vec![shown] };
    global.output().result("contexts", &document, details)
}

/// The settings that flags and variables give, with absolute paths. They are good for a client, or refused.
pub(super) fn checked(global: &Global) -> Result<Context, CliError> {
    global.given_ledger()?;
    let given = global.given().with_absolute_paths()?;
    // A client connects with its first call, so this only reads the files.
    block_on(async { Ok(client_builder(global, &given)?.build()?) })?;
    Ok(given)
}

fn table(document: &Document) -> String {
    let mut table = Table::new(["DEFAULT", "NAME", "LEDGER", "ENDPOINTS"]);
    for context in &document.contexts {
        let default = if context.default { "*" } else { "" };
        table.row([
            default,
            &context.name,
            context.ledger.as_deref().unwrap_or("-"),
            &context.endpoints.join(" "),
        ]);
    }
    table.to_string()
}

fn details(document: &Document) -> String {
    let mut table = Table::new(["SETTING", "VALUE"]);
    for context in &document.contexts {
        table.row(["context", &context.name]);
        table.row(["ledger", context.ledger.as_deref().unwrap_or("(none: default is used)")]);
        table.row(["endpoints", &context.endpoints.join(" ")]);
        table.row(["policy", &context.policy.join(" ")]);
        table.row(["cacert", context.cacert.as_deref().unwrap_or("(none: only --plaintext works)")]);
        table.row(["cert", context.cert.as_deref().unwrap_or("(none: not an operator)")]);
        table.row(["api_key_file", context.api_key_file.as_deref().unwrap_or("(none)")]);
        table.row(["trust_dir", context.trust_dir.as_deref().unwrap_or("(the default)")]);
        table.row(["plaintext", &context.plaintext.to_string()]);
    }
    let file = if document.file.is_empty() { "(none: HOME is not set)" } else { &document.file };
    table.row(["contexts file", file]);
    table.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::golden::compact;

    #[test]
    fn the_document_keeps_its_form() {
        let shown = Shown {
            name: "dev".into(),
            default: true,
            endpoints: vec!["https://a:1".into()],
            policy: vec!["p".into()],
            cacert: None,
            cert: None,
            cert_key: None,
            api_key_file: None,
            trust_dir: None,
            plaintext: false,
            ledger: Some("builds".into()),
        };
        let expected = concat!(
            r#"{"schema": 1,"kind": "contexts","file": "f","contexts": [{"name": "dev","default": true,"#,
            r#""endpoints": ["https://a:1"],"policy": ["p"],"cacert": null,"cert": null,"cert_key": null,"api_key_file": null,"trust_dir": null,"plaintext": false,"ledger": "builds"}]}"#
        );
        assert_eq!(compact("contexts", &Document { file: "f".into(), contexts: vec![shown] }), expected);
    }
}
