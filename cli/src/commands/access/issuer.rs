//! `quorate access issuer`: identity providers whose tokens let jobs log in without a secret.

use std::path::PathBuf;

use clap::Subcommand;
use quorate_admin::access::{IssuerRule, add_issuer_rule, remove_issuer_rules};
use quorate_client::files::read_text;
use quorate_client::{ClaimPattern, Issuer, LoginRule};
use serde::Serialize;

use crate::error::CliError;
use crate::output::{Table, text};
use crate::session::Session;

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Add an OpenID Connect identity provider, or add a rule to an existing one
    #[command(after_help = "\
A token maps to the principal of the first rule whose claims all match. A claim value is either
exact or ends in the wildcard `*`. Put a separator before the wildcard: `team/*` matches team/app,
whereas `team*` also matches team-x/app.

  quorate access issuer add github --url https://token.actions.githubusercontent.com \\
    --key-in-audience --name ci:app --claim repository=team/app --claim ref=refs/heads/main
  quorate access issuer add gitlab --url https://gitlab.example \\
    --name ci:app --claim project_path=team/app --claim ref_protected=true
  quorate access grant ci:app --role notary --ledger builds")]
    Add(AddArgs),
    /// List identity providers and the principals to which their tokens map
    List,
    /// Remove an identity provider; its existing logins expire within an hour
    Remove {
        /// Name of the identity provider
        #[arg(value_name = "ISSUER")]
        issuer: String,
        /// Remove only the rules that map to this principal
        #[arg(long, value_name = "NAME")]
        name: Option<String>,
    },
}

#[derive(Debug, Clone, clap::Args)]
pub(super) struct AddArgs {
    /// Name to give the identity provider in this cluster
    #[arg(value_name = "ISSUER")]
    issuer: String,
    /// Issuer URL, as it appears in the iss claim of its tokens; required for a new provider
    #[arg(long, value_name = "URL")]
    url: Option<String>,
    /// Required audience (aud claim); use a different value for each cluster [default: the cluster's origin]
    #[arg(long, value_name = "TEXT")]
    audience: Option<String>,
    /// URL of the provider's public keys [default: taken from the provider's metadata]
    #[arg(long, value_name = "URL")]
    keys_url: Option<String>,
    /// File containing the provider's public keys (a JWK set), for nodes that cannot reach the provider
    #[arg(long, value_name = "FILE", conflicts_with = "keys_url")]
    keys_file: Option<PathBuf>,
    /// Require the token's audience to name the job's key, so that unauthenticated clients cannot write anything. For providers
    /// whose jobs choose the audience, such as GitHub Actions
    #[arg(long)]
    key_in_audience: bool,
    /// Principal to which a token maps if it matches all of the claims
    #[arg(long, value_name = "NAME")]
    name: String,
    /// Claim that a token must contain; may be repeated
    #[arg(long = "claim", value_name = "CLAIM=VALUE", required = true, value_parser = parse_claim)]
    claims: Vec<ClaimPattern>,
}

#[derive(Debug, thiserror::Error)]
#[error("expected CLAIM=VALUE, such as repository=team/app")]
struct ClaimError;

fn parse_claim(text: &str) -> Result<ClaimPattern, ClaimError> {
    let (name, value) = text.split_once('=').ok_or(ClaimError)?;
    Ok(ClaimPattern { name: name.to_owned(), value: value.to_owned() })
}

/// The document `issuers`.
#[derive(Debug, Serialize)]
pub(super) struct Document {
    issuers: Vec<Shown>,
}

#[derive(Debug, Serialize)]
struct Shown {
    name: String,
    url: String,
    audience: String,
    keys_url: Option<String>,
    /// Whether the cluster keeps its public keys, and does not fetch them.
    keys_kept: bool,
    key_in_audience: bool,
    rules: Vec<ShownRule>,
}

#[derive(Debug, Serialize)]
struct ShownRule {
    principal: String,
    /// `CLAIM=VALUE`
    claims: Vec<String>,
}

pub(super) async fn run(session: &Session, command: &Command) -> Result<Document, CliError> {
    let access = match command {
        Command::List => session.client.list_access().await?,
        Command::Add(args) => {
            let keys = args.keys_file.as_deref().map(read_text).transpose()?;
            let AddArgs { issuer, url, audience, keys_url, key_in_audience, name: principal, claims, .. } =
                args.clone();
            let keys = keys.map(|keys| keys.to_string()).filter(|keys| !keys.is_empty());
            let rule =
                IssuerRule { issuer, url, audience, keys_url, keys, key_in_audience, principal, claims };
            add_issuer_rule(&session.client, &rule).await?
        }
        Command::Remove { issuer, name } => {
            remove_issuer_rules(&session.client, issuer, name.as_deref()).await?
        }
    };
    Ok(Document { issuers: access.issuers.iter().map(Shown::of).collect() })
}

impl Shown {
    fn of(issuer: &Issuer) -> Self {
        let rule = |rule: &LoginRule| ShownRule {
            principal: rule.principal.clone(),
            claims: rule.claims.iter().map(|claim| format!("{}={}", claim.name, claim.value)).collect(),
        };
        Self {
            name: issuer.name.clone(),
            url: issuer.url.clone(),
            audience: issuer.audience.clone(),
            keys_url: Some(issuer.keys_url.clone()).filter(|url| !url.is_empty()),
            keys_kept: !issuer.keys.is_empty(),
            key_in_audience: issuer.key_in_audience,
            rules: issuer.rules.iter().map(rule).collect(),
        }
    }
}

pub(super) fn table(document: &Document) -> String {
    if document.issuers.is_empty() {
        return "no identity provider: `quorate access issuer add --help` shows how jobs log in\n".to_owned();
    }
    let (mut issuers, mut rules) =
        (Table::new(["ISSUER", "URL", "AUDIENCE"]), Table::new(["ISSUER", "LETS IN", "IF"]));
    for issuer in &document.issuers {
        let key = if issuer.key_in_audience { "#KEY" } else { "" };
        issuers.row([&issuer.name, &issuer.url, &format!("{}{key}", issuer.audience)]);
        for rule in &issuer.rules {
            rules.row([&issuer.name, &rule.principal, &rule.claims.join(", ")]);
        }
    }
    text::lines(&format!("{issuers}\n{rules}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::golden::compact;

    #[test]
    fn a_missing_url_names_the_flag() {
        let error = CliError::from(quorate_admin::access::AccessError::MissingIssuerUrl("ci".into()));
        assert!(error.to_string().contains("--url"));
    }

    #[test]
    fn the_document_keeps_its_form() {
        let rules =
            vec![LoginRule { principal: "ci:app".into(), claims: vec![parse_claim("sub=a=b").unwrap()] }];
        let issuer =
            Issuer { name: "ci".into(), url: "https://ci.example".into(), rules, ..Issuer::default() };
        let expected = concat!(
            r#"{"schema": 1,"kind": "issuers","issuers": [{"name": "ci","url": "https://ci.example","audience": "","#,
            r#""keys_url": null,"keys_kept": false,"key_in_audience": false,"#,
            r#""rules": [{"principal": "ci:app","claims": ["sub=a=b"]}]}]}"#
        );
        let document = Document { issuers: vec![Shown::of(&issuer)] };
        assert_eq!(compact("issuers", &document), expected);
    }
}
