//! `quorate policy`: whose signatures this machine requires, and what that guarantees.

mod membership;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Subcommand;
use quorate_admin::access::ClientKey;
use quorate_admin::policy::{Report, administrators, of_ledger, of_trail};
use quorate_client::files::{publish, read_text};
use quorate_client::{CheckpointOptions, Client, Hash, MemoryTrust, Policy};
use quorate_context::public::{PublicLedger, certificates_in};
use quorate_context::{ContextError, policy_files};
use quorate_trail::names;
use serde::Serialize;

use crate::args::{Global, IfNotExists};
use crate::error::{CliError, Exit};
use crate::output::{Table, text};
use crate::session::{Session, online, trusting_builder};

/// Show or export the trust policy
#[derive(Debug, Subcommand)]
#[command(after_help = "  quorate policy show
  quorate policy export --ledger builds --out builds.policy")]
pub(crate) enum Command {
    /// Show the current trust policy and what it guarantees
    Show,
    /// Print or save the trust policy of one ledger (--ledger), with a fingerprint for out-of-band comparison
    #[command(after_help = "\
If the current policy does not list the ledger, the log's key is read from the registry in the
_system ledger and verified. The recipient of the file should confirm its fingerprint over a
separate channel, such as by phone.

The name of a rotated trail gives the policy of the whole trail.

--if-not-exists implies --follow, and fails if the policy in the file is no longer the current one.

  quorate policy export --out default.policy
  quorate policy export --ledger builds --out builds.policy
  quorate policy export --ledger audit --trail --out audit.policy")]
    Export {
        /// Save the policy to this file
        #[arg(long, value_name = "FILE")]
        out: Option<PathBuf>,

        /// Fetch the current cosigners and administrators from the cluster and verify each membership change; by default, the cosigners of the
        /// existing policy are printed
        #[arg(long)]
        follow: bool,

        /// Follow even to a set of cosigners that tolerates fewer lying nodes, without an administrator's signature on the change
        #[arg(long, requires = "follow")]
        accept_weaker: bool,

        /// Export the policy of the ledger's whole trail, even before its first rotation
        #[arg(long)]
        trail: bool,

        #[command(flatten)]
        if_not_exists: IfNotExists,
    },
    /// Save the proofs of membership changes beside receipts, ranges or archives that were already issued
    #[command(after_help = "\
Writes quorate-ID.membership into the directory of each proof. With that file, a policy from before
a node was replaced verifies later proofs offline, and a current policy verifies the receipts and
ranges that former members signed. See docs/ranges.md.

  quorate policy membership receipts
  quorate policy membership old.tlog-proof march.csv")]
    Membership {
        /// Receipt, exported range, archived ledger, or directory of receipts and ranges
        #[arg(value_name = "PATH", default_value = ".")]
        paths: Vec<PathBuf>,
    },
    /// Write the file from which anyone can set up a client for a public ledger (--ledger)
    #[command(after_help = "\
The file holds the current endpoints, the CA certificate and the ledger's trust policy, none of
which is secret. Put it on any web server, and publish the command that this prints.

  quorate access grant anonymous --role reader --ledger packages
  quorate policy publish --ledger packages --out packages.json")]
    Publish {
        /// Output file
        #[arg(long, value_name = "FILE")]
        out: PathBuf,

        /// Keep the policy in the existing file, so that its fingerprint stays valid after nodes are replaced
        #[arg(long)]
        keep_policy: bool,

        #[command(flatten)]
        if_not_exists: IfNotExists,
    },
}

/// The document `policy_export`.
#[derive(Debug, Serialize)]
struct Exported {
    ledger: String,
    fingerprint: String,
    file: Option<String>,
    policy: String,
}

pub(crate) fn run(global: &Global, command: &Command) -> Result<Exit, CliError> {
    let settings = global.settings()?;
    let (files, has_cluster) = (settings.policy, !settings.endpoints.is_empty());
    let policy = policy_files::load(&files)?;
    let ledger = global.ledger_name()?;
    let ledger = ledger.as_str();
    match command {
        Command::Show => {
            global.output().result("policy", &Report::of(&policy, &files), |report| table(report, &policy))
        }
        Command::Membership { paths } => membership::run(global, paths),
        Command::Publish { out, keep_policy, if_not_exists } => {
            publish_settings(global, out, *keep_policy, *if_not_exists)
        }
        Command::Export { out: None, if_not_exists, .. } if if_not_exists.is_set() => {
            Err(CliError::usage("--if-not-exists needs a file to check", "add --out FILE"))
        }
        Command::Export { out, follow, accept_weaker, trail, if_not_exists } => {
            // A client needs `_system` to follow a trail's rotations.
            let may_be_trail = has_cluster && !global.single_ledger && names::check(ledger).is_ok();
            let follow = *follow || if_not_exists.is_set();
            let export = |policy| export(global, policy, out.as_deref(), *if_not_exists);
            let existing = of_ledger(&policy, ledger).ok().filter(|_| !follow && !trail);
            match existing {
                Some(existing) if !may_be_trail => export(existing),
                existing => online(global, async |session| {
                    let is_trail =
                        *trail || (may_be_trail && session.client.rotation_of(ledger).await?.is_some());
                    if let Some(existing) = existing.filter(|_| !is_trail) {
                        return export(existing);
                    }
                    let policy = match follow {
                        true => current_policy(global, session, *accept_weaker, *if_not_exists).await?,
                        false => Policy::clone(&*session.ledger.policy().await?),
                    };
                    export(match is_trail {
                        true => of_trail(&session.client, ledger, &policy).await?,
                        false => of_ledger(&policy, ledger)?,
                    })
                }),
            }
        }
    }
}

fn export(
    global: &Global,
    policy: Policy,
    out: Option<&Path>,
    if_not_exists: IfNotExists,
) -> Result<Exit, CliError> {
    if let Some(path) = out {
        let next =
            "to replace it, use --follow instead of --if-not-exists, and give the new file to its users";
        if if_not_exists.finds_text(path, &policy.to_string(), next)? {
            IfNotExists::report_unchanged(global.output(), path.display());
        } else {
            quorate_client::files::publish(path, &policy.to_bytes())?;
        }
    }
    let document = Exported {
        ledger: global.ledger_name()?.to_string(),
        fingerprint: policy.fingerprint().to_string(),
        file: out.map(|path| path.display().to_string()),
        policy: policy.to_string(),
    };
    global.output().result("policy_export", &document, |document| match &document.file {
        Some(file) => format!("{file}\n"),
        None => document.policy.clone(),
    })?;
    global.output().hint(&format!("fingerprint, to read out:\n{}", spoken(&policy.fingerprint())));
    Ok(Exit::Done)
}

fn table(document: &Report, policy: &Policy) -> String {
    let mut keys = Table::new(["KEY OF", "NAME", "VKEY"]);
    for (kind, named) in [("log", &document.logs), ("witness", &document.witnesses)] {
        for key in named {
            keys.row([kind, &key.name, &key.vkey]);
        }
    }
    let mut row =
        Table::new(["COSIGNERS", "NEEDED", "LIARS TOLERATED", "MAY BE DOWN", "PROVABLY GUILTY AFTER A FORK"]);
    row.row([
        &document.counted_witnesses,
        &document.threshold,
        document.fork_impossible_up_to.as_deref().unwrap_or("never"),
        &document.may_be_down,
        &document.provably_guilty,
    ]);
    let administrators = match document.administrators.as_slice() {
        [] => "none".to_owned(),
        ids => ids.join(" "),
    };
    format!(
        "{keys}\n{row}\nThis policy: {}.\nNodes run by one operator may lie together; only an outside witness or auditor \
         protects against the operator.\n\nadministrators (not covered by the fingerprint): {administrators}\n\
         files: {}\nfingerprint, to read out:\n{}\n",
        policy.promise(),
        document.files.join(" "),
        spoken(&policy.fingerprint())
    )
}

/// A hash in groups of four digits, eight groups on a line: easy to read out without losing the place.
fn spoken(hash: &Hash) -> String {
    let hex = hash.to_string();
    let groups: Vec<&str> = (0..hex.len()).step_by(4).filter_map(|start| hex.get(start..start + 4)).collect();
    let lines: Vec<String> = groups.chunks(8).map(|line| text::line(&line.join(" "))).collect();
    lines.join("\n")
}

/// `quorate policy export --follow`: the policy for the current members and administrators.
async fn current_policy(
    global: &Global,
    session: &Session,
    accept_weaker: bool,
    if_not_exists: IfNotExists,
) -> Result<Policy, CliError> {
    let settings = global.settings()?;
    let client: Client = match accept_weaker {
        true => trusting_builder(global, &settings)?.0.accept_weaker_sets().build()?,
        false => session.client.clone(),
    };
    if if_not_exists.is_set() {
        // If no node responds, a client keeps the policy that it has, and an outdated file would seem current.
        client.ledger(&session.ledger_name).single_ledger().checkpoint(CheckpointOptions::latest()).await?;
    }
    let policy = client.ledger(&session.ledger_name).policy().await?;
    if accept_weaker {
        let members: Vec<_> =
            policy.replicas(client.cluster()).map(|replica| replica.name().to_string()).collect();
        session.output.warn(&format!(
            "this policy requires {} of {}: use it only if these are the intended members",
            policy.threshold(),
            members.join(", ")
        ));
    }
    // The client has already reported a certificate that it cannot use.
    let certificate = settings.cert.and_then(|path| ClientKey::read(&path).ok());
    let administrators =
        administrators(&client, certificate.as_ref(), |why| session.output.warn(why)).await?;
    client.flush().await?;
    Ok(policy.with_administrators(administrators))
}

/// The document `policy_published`.
#[derive(Debug, Serialize)]
struct Document {
    ledger: String,
    fingerprint: String,
    file: String,
}

/// `quorate policy publish`: the settings of a public ledger as one file.
fn publish_settings(
    global: &Global,
    out: &Path,
    keep_policy: bool,
    if_not_exists: IfNotExists,
) -> Result<Exit, CliError> {
    let settings = global.settings()?;
    let cacert = certificates_in(&read_text(settings.cacert.as_ref().ok_or(ContextError::NoCaCertificate)?)?);
    online(global, async |session| {
        let ledger = &session.ledger_name;
        session.ledger.require_unrotated().await?;
        if if_not_exists.is_set() {
            // If no node responds, a client keeps the policy that it has, and an outdated file would seem current.
            session.ledger.checkpoint(CheckpointOptions::latest()).await?;
        }
        let policy = of_ledger(&*session.ledger.policy().await?, ledger)?;
        let policy = match (keep_policy || out.is_file()).then(|| published_policy(out)) {
            Some(published) if keep_policy => published?,
            Some(Ok(published))
                if !if_not_exists.is_set() && published.fingerprint() != policy.fingerprint() =>
            {
                session.output.warn(
                    "the file gets another policy, so readers need the new fingerprint; --keep-policy would have kept the old one",
                );
                policy
            }
            _ => policy,
        };
        let public = settings
            .anonymous_builder()?
            .policy(policy.clone())
            .trust(Arc::new(MemoryTrust::new()))
            .build()?;
        match public.ledger(ledger).single_ledger().checkpoint(CheckpointOptions::latest()).await {
            Err(error) if error.denial().is_some() => {
                let next = format!(
                    "`quorate access grant anonymous --role reader --ledger {ledger}` makes it public"
                );
                return Err(CliError::usage(format!("ledger {ledger} is not public"), next));
            }
            Err(error @ quorate_client::Error::Unavailable { .. }) if keep_policy => return Err(error.into()),
            Err(error) if keep_policy => {
                let problem =
                    format!("the policy in {} does not verify ledger {ledger}: {error}", out.display());
                return Err(CliError::usage(
                    problem,
                    "after a restore, omit --keep-policy and publish the new fingerprint",
                ));
            }
            _ => {}
        }
        let file = PublicLedger { endpoints: settings.endpoints.clone(), cacert, policy: policy.to_string() };
        let file = format!("{:#}\n", serde_json::json!(file));
        if if_not_exists.finds_text(out, &file, "to replace it, leave out --if-not-exists")? {
            IfNotExists::report_unchanged(session.output, out.display());
        } else {
            publish(out, file.as_bytes())?;
        }
        let document = Document {
            ledger: ledger.clone(),
            fingerprint: policy.fingerprint().to_string(),
            file: out.display().to_string(),
        };
        session.output.result("policy_published", &document, |Document { ledger, fingerprint, file }| {
            text::lines(&format!(
                "Put {file} on a web server. With its URL, readers run:\n\n  quorate context add {ledger} --from URL --fingerprint \
                 {fingerprint}\n"
            ))
        })
    })
}

fn published_policy(file: &Path) -> Result<Policy, CliError> {
    let invalid = |problem: String| {
        CliError::usage(
            format!("{}: {problem}", file.display()),
            "--keep-policy needs a file that this command has written",
        )
    };
    let published: PublicLedger =
        serde_json::from_str(&read_text(file)?).map_err(|error| invalid(error.to_string()))?;
    Policy::parse(published.policy).map_err(|error| invalid(error.to_string()))
}

#[cfg(test)]
mod tests {
    use quorate_admin::policy::Key;

    use super::*;
    use crate::output::golden::{compact, some};

    #[test]
    fn the_documents_keep_their_form() {
        let key = |name: &str| Key { name: name.into(), vkey: format!("{name}+1+2") };
        let document = Report {
            files: vec!["p".into()],
            fingerprint: "00".into(),
            logs: vec![key("o")],
            witnesses: vec![key("node-1")],
            counted_witnesses: "3".into(),
            threshold: "2".into(),
            fork_impossible_up_to: some("0"),
            may_be_down: "1".into(),
            provably_guilty: "1".into(),
            administrators: vec!["ab".into()],
        };
        let expected = concat!(
            r#"{"schema": 1,"kind": "policy","files": ["p"],"fingerprint": "00","logs": [{"name": "o","vkey": "o+1+2"}],"#,
            r#""witnesses": [{"name": "node-1","vkey": "node-1+1+2"}],"counted_witnesses": "3","threshold": "2","#,
            r#""fork_impossible_up_to": "0","may_be_down": "1","provably_guilty": "1","administrators": ["ab"]}"#
        );
        assert_eq!(compact("policy", &document), expected);
        let document =
            Exported { ledger: "l".into(), fingerprint: "00".into(), file: None, policy: "log\n".into() };
        let expected = r#"{"schema": 1,"kind": "policy_export","ledger": "l","fingerprint": "00","file": null,"policy": "log\n"}"#;
        assert_eq!(compact("policy_export", &document), expected);
    }

    #[test]
    fn a_fingerprint_is_read_out_in_groups() {
        let text = spoken(&Hash::new([0xab; 32]));
        assert_eq!(text.lines().count(), 2);
        assert!(text.starts_with("abab abab "), "{text}");
    }
}
