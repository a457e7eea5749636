//! The subcommands of `quorate sigstore` that register signers and their trusted roots.

use std::cell::Cell;
use std::path::PathBuf;

use quorate_sigstore::{
    Error, RootId, RootSummary, RuleDefinition, SignerRegistry, Signers, Standing, TrustedRoot,
    read_public_key,
};

use crate::args::{LogArgs, SignerArgs, read_file};
use crate::error::{CliError, Exit};
use crate::output::{Output, Table};
use crate::session::Session;

/// Register a key or certificate identities, for the log or for bundles of another Sigstore instance
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Without --trusted-root, the signer may submit entries to the log. With it, the signer's bundles count
if that root proves them; such a signer cannot submit entries, and needs no log.

The identity of a CI job names its workflow, which other repositories may be able to call. Use
--source-repository and --source-ref to say what it must have built.

Examples:
  quorate sigstore allow release --key cosign.pub
  quorate sigstore allow ci --ca-file fulcio.pem --issuer https://gitlab.example.org \\
      --identity 'https://gitlab.example.org/platform/*' \\
      --source-repository 'https://gitlab.example.org/platform/*' --source-ref refs/heads/main
  quorate sigstore allow vendor --trusted-root trusted_root.json \\
      --issuer https://token.actions.githubusercontent.com \\
      --identity 'https://github.com/vendor/tool/.github/workflows/release.yml@refs/tags/*' \\
      --source-repository https://github.com/vendor/tool")]
pub(super) struct AllowArgs {
    /// A name for the signer
    name: String,

    #[command(flatten)]
    rule: RuleArgs,
}

/// Give a registered signer another key or identity under the same name
#[derive(Debug, clap::Args)]
#[command(after_help = "\
A gate counts all keys of a signer as one party. The earlier keys stay valid until you retire them:

  quorate sigstore rotate release --key next.pub
  quorate sigstore untrust --key cosign.pub --since 0s")]
pub(super) struct RotateArgs {
    /// The name that was given to `allow`
    name: String,

    #[command(flatten)]
    rule: RuleArgs,

    /// Remove the signer's other rules, for example to narrow one; signatures that only they admitted no longer count
    #[arg(long)]
    replace: bool,
}

/// Replace a trusted root for all signers that use it, after its Sigstore instance has changed its keys
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Stored bundles are verified against the new root from then on, so it must still list the earlier keys
that they need.

  gh attestation trusted-root | quorate sigstore update-root -")]
pub(super) struct UpdateRootArgs {
    /// A trusted_root.json, or JSON Lines of several; - for stdin
    file: PathBuf,

    /// The number that `quorate sigstore signers` shows for the root [default: the only one]
    #[arg(long, value_name = "NUMBER")]
    root: Option<u32>,
}

#[derive(Debug, clap::Args)]
#[command(group = clap::ArgGroup::new("authority").args(["ca", "trusted_root"]))]
struct RuleArgs {
    /// Public key (PEM)
    #[arg(
        long,
        value_name = "FILE",
        required_unless_present = "identity",
        conflicts_with_all = ["identity", "issuer", "ca", "source_repository", "source_ref"]
    )]
    key: Option<PathBuf>,

    /// Email address, URI or USER!DOMAIN in the certificate; * matches any text, but a workflow and its ref are matched separately
    #[arg(long, value_name = "PATTERN", requires_all = ["issuer", "authority"])]
    identity: Option<String>,

    /// OIDC issuer in the certificate
    #[arg(long, value_name = "URL")]
    issuer: Option<String>,

    /// Root and intermediate certificates of the certificate authority (PEM)
    #[arg(long = "ca-file", value_name = "FILE")]
    ca: Option<PathBuf>,

    /// The trusted_root.json of the Sigstore instance that the signer uses, or JSON Lines of several; - for stdin
    #[arg(long, value_name = "FILE")]
    trusted_root: Option<PathBuf>,

    /// Require that the certificate names this source repository, such as https://github.com/org/app; * matches any text
    #[arg(long, value_name = "PATTERN")]
    #[allow(rustdoc::bare_urls, reason = "this is help text, which would show the markup of a link")]
    source_repository: Option<String>,

    /// Require that the certificate names this source ref, such as refs/heads/main; * matches any text
    #[arg(long, value_name = "PATTERN")]
    source_ref: Option<String>,
}

impl RuleArgs {
    fn read(&self) -> Result<RuleDefinition, CliError> {
        let root = self.trusted_root.as_ref().map(|path| read_file(path, |it| TrustedRoot::parse_all(&it)));
        let key = self.key.as_ref().map(|path| read_file(path, |file| read_public_key(&file)));
        let identity = self.identity.as_deref().zip(self.issuer.as_deref());
        let definition = match (key.transpose()?, identity, root.transpose()?, &self.ca) {
            (Some(key), _, root, _) => RuleDefinition::key(&key, root.as_deref())?,
            (_, Some((pattern, issuer)), Some(root), _) => {
                RuleDefinition::outside_identity(pattern, issuer, &root)?
            }
            (_, Some((pattern, issuer)), _, Some(ca)) => {
                read_file(ca, |chain| RuleDefinition::identity(pattern, issuer, &chain))?
            }
            _ => unreachable!("clap requires one of these forms"),
        };
        Ok(definition.with_source(self.source_repository.as_deref(), self.source_ref.as_deref())?)
    }
}

pub(super) async fn allow(session: &Session, log: &LogArgs, args: &AllowArgs) -> Result<Exit, CliError> {
    let definition = args.rule.read()?;
    let change = |signers: &mut Signers| {
        let rule = signers.rule_for(&definition);
        signers.allow(&args.name, &rule)
    };
    let registry = match log.registry(&session.client).await {
        Err(Error::NoLog(ledger)) if args.rule.trusted_root.is_some() => {
            // An invalid rule must not leave a new ledger behind.
            change(&mut Signers::default())?;
            let created = SignerRegistry::create(&session.client, &ledger).await?;
            session
                .output
                .hint(&format!("signers are stored in ledger {ledger}; gates need the role reader there"));
            created
        }
        opened => opened?,
    };
    apply(&registry, change, session.output).await
}

pub(super) async fn rotate(
    registry: &SignerRegistry,
    args: &RotateArgs,
    output: Output,
) -> Result<Exit, CliError> {
    let definition = args.rule.read()?;
    let change = |signers: &mut Signers| {
        let rule = signers.rule_for(&definition);
        if args.replace { signers.replace(&args.name, &rule) } else { signers.rotate(&args.name, &rule) }
    };
    let exit = apply(registry, change, output).await?;
    if !args.replace {
        output.hint(
            "earlier keys can still sign; `quorate sigstore untrust --key FILE --since 0s` retires one",
        );
    }
    Ok(exit)
}

pub(super) async fn update_root(
    registry: &SignerRegistry,
    args: &UpdateRootArgs,
    output: Output,
) -> Result<Exit, CliError> {
    let documents = read_file(&args.file, |file| TrustedRoot::parse_all(&file))?;
    let root = match (args.root, registry.signers().await?.roots().as_slice()) {
        (Some(number), _) => RootId(number),
        (None, [only]) => only.root,
        (None, []) => {
            let next = "`quorate sigstore allow --trusted-root` registers a signer with one";
            return Err(CliError::usage("no signer has a trusted root", next));
        }
        (None, _) => {
            let next = "choose one with --root; `quorate sigstore signers` lists them";
            return Err(CliError::usage("there are several trusted roots", next));
        }
    };
    apply(registry, |signers| signers.update_root(root, &documents), output).await
}

pub(super) async fn retrust(
    registry: &SignerRegistry,
    args: &SignerArgs,
    output: Output,
) -> Result<Exit, CliError> {
    let signer = args.resolve(registry).await?;
    show(&registry.change_signers(|signers| signers.retrust(&signer)).await?, output)
}

/// Commits a change, shows the result, and warns of the consequences that its author may not expect.
async fn apply(
    registry: &SignerRegistry,
    change: impl Fn(&mut Signers) -> Result<(), Error>,
    output: Output,
) -> Result<Exit, CliError> {
    let replaced = Cell::new(Signers::default());
    let record_and_change = |signers: &mut Signers| {
        replaced.set(signers.clone());
        change(signers)
    };
    let after = registry.change_signers(record_and_change).await?;
    let before = replaced.into_inner();
    let exit = show(&after, output)?;
    if after == before {
        output.hint("nothing has changed");
    }
    if after.roots().len() > before.roots().len() && !before.roots().is_empty() {
        output.hint("this trusted root differs from the stored ones; `quorate sigstore update-root` updates each separately");
    }
    Ok(exit)
}

pub(super) fn show(signers: &Signers, output: Output) -> Result<Exit, CliError> {
    if signers.rules().is_empty() {
        output.hint("no signer is registered, so the log accepts nothing; `quorate sigstore allow` adds one");
    }
    output.result("sigstore_signers", &signers.report(), |_| describe(signers, &signers.roots()))
}

fn describe(signers: &Signers, roots: &[RootSummary]) -> String {
    let mut table = Table::new(["NAME", "SIGNER"]);
    signers.registrations().for_each(|(name, rule)| table.row([name, &rule.to_string()]));
    let mut text = table.to_string();
    if !roots.is_empty() {
        let mut table = Table::new(["TRUSTED ROOT", "SERVICES"]);
        for root in roots {
            let services = if root.withdrawn {
                "none: it was withdrawn after a restore, and needs `quorate sigstore update-root`".to_owned()
            } else {
                Vec::from_iter(root.services.iter().cloned()).join(", ")
            };
            table.row([&root.root.to_string(), &services]);
        }
        text += &format!("\n{table}");
    }
    if signers.untrusted().next().is_some() {
        let mut table = Table::new(["UNTRUSTED SIGNER", "STATUS"]);
        for (id, since) in signers.untrusted() {
            table.row([&id.to_string(), &Standing::Untrusted(since).to_string()]);
        }
        text += &format!("\n{table}");
    }
    text
}
