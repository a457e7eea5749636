//! `quorate access issuer`: the identity providers and certificate authorities that vouch for people and jobs.

use std::path::PathBuf;

use clap::Subcommand;
use clap::builder::NonEmptyStringValueParser;
use quorate_admin::access::{
    CLIENT_SECRET_WARNING, IssuerChange, IssuerReport, IssuersReport, KeySource, change_issuer,
    enable_issuer, parse_client_secret, read_ca_certificates, remove_issuer_rules, warnings,
};
use quorate_client::files::read_text;
use quorate_client::{ClaimPattern, LoginRule};

use crate::error::{CliError, Exit};
use crate::output::{Table, text};
use crate::session::Session;

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Add an OpenID Connect identity provider or a CA, add a rule to one, or change its settings
    #[command(after_help = "\
A token maps to the principal of the first rule whose claims all match. A claim value is either
exact or ends in the wildcard `*`. A list matches if any of its values does, and dots select nested
claims, as in realm_access.roles. One claim must name an owner, such as a repository, an organisation
or a group, so `repository=team/*` is accepted, whereas `repository=team*` or a branch alone is not.

  quorate access issuer add github --url https://token.actions.githubusercontent.com \\
    --key-in-audience --name ci:app --claim repository=team/app --claim ref=refs/heads/main
  quorate access issuer add gitlab --url https://gitlab.example \\
    --name ci:app --claim project_path=team/app --claim ref_protected=true
  quorate access grant ci:app --role builder --ledger builds

With --client-id, people log in with `quorate login`, and get the roles of every matching rule:

  quorate access issuer add sso --url https://sso.example --client-id quorate \\
    --name developers --claim groups=engineering

The rules of a CA match the names in a client certificate: uri, dns, email, cn, o and ou.

  quorate access issuer add corp --ca-file ca.crt --name app --claim 'uri=spiffe://corp/ns/ci/*'")]
    Add(Box<AddArgs>),
    /// List issuers and the principals to which their tokens and certificates map
    List,
    /// Enable an issuer that a restore has disabled, with all of its rules
    Enable {
        /// Name of the issuer
        #[arg(value_name = "ISSUER")]
        issuer: String,
    },
    /// Remove an issuer, and revoke its logins
    Remove {
        /// Name of the issuer
        #[arg(value_name = "ISSUER")]
        issuer: String,
        /// Remove only the rules that map to this principal
        #[arg(long, value_name = "NAME")]
        name: Option<String>,
    },
}

#[derive(Debug, Clone, clap::Args)]
pub(crate) struct AddArgs {
    /// Name to give the issuer in this cluster
    #[arg(value_name = "ISSUER")]
    issuer: String,
    /// Issuer URL, as it appears in the iss claim of its tokens; required for a new provider
    #[arg(long, value_name = "URL")]
    url: Option<String>,
    /// Required audience (aud claim); use a different value for each cluster [default: the client ID, or the cluster's origin]
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    audience: Option<String>,
    /// URL of the provider's public keys; replaces --keys-file
    #[arg(long, value_name = "URL")]
    keys_url: Option<String>,
    /// File containing the provider's public keys (a JWK set), for nodes that cannot reach the provider; replaces --keys-url
    #[arg(long, value_name = "FILE", conflicts_with = "keys_url")]
    keys_file: Option<PathBuf>,
    /// Fetch the provider's public keys from the URL in its metadata [default for a new provider]
    #[arg(long, conflicts_with_all = ["keys_url", "keys_file"])]
    discover_keys: bool,
    /// Require the token's audience to name the job's key, so that unauthenticated clients cannot write anything. For providers
    /// whose jobs choose the audience, such as GitHub Actions
    #[arg(long)]
    key_in_audience: bool,
    /// Stop requiring that the token's audience names the job's key
    #[arg(long, conflicts_with = "key_in_audience")]
    no_key_in_audience: bool,
    /// OAuth client ID with which people log in through the device flow
    #[arg(long, value_name = "ID", conflicts_with = "key_in_audience", value_parser = NonEmptyStringValueParser::new())]
    client_id: Option<String>,
    #[command(flatten)]
    client: ClientOptions,
    /// Scope that people request; may be repeated [default: those of profile, email, groups and offline_access that the provider
    /// supports]
    #[arg(long = "scope", value_name = "SCOPE")]
    scopes: Vec<String>,
    /// Trust client certificates of the CAs in this file (PEM), instead of tokens; replaces the earlier file
    #[arg(
        long,
        value_name = "FILE",
        conflicts_with_all = [
            "url", "audience", "keys_url", "keys_file", "discover_keys", "key_in_audience", "no_key_in_audience", "client_id", "scopes"
        ]
    )]
    ca_file: Option<PathBuf>,
    /// Principal to which a token or certificate maps if it matches all of the claims
    #[arg(long, value_name = "NAME", requires = "claims")]
    name: Option<String>,
    /// Claim that a token must contain, or name that a certificate must contain; may be repeated
    #[arg(long = "claim", value_name = "CLAIM=VALUE", requires = "name", value_parser = parse_claim)]
    claims: Vec<ClaimPattern>,
}

#[derive(Debug, thiserror::Error)]
#[error("expected CLAIM=VALUE, such as repository=team/app")]
struct ClaimError;

fn parse_claim(text: &str) -> Result<ClaimPattern, ClaimError> {
    let (name, value) = text.split_once('=').ok_or(ClaimError)?;
    Ok(ClaimPattern { name: name.to_owned(), value: value.to_owned() })
}

pub(super) async fn run(session: &Session, command: &Command) -> Result<Exit, CliError> {
    let access = match command {
        Command::List => session.client.list_access().await?,
        Command::Add(args) => change_issuer(&session.client, &args.change()?).await?,
        Command::Enable { issuer } => enable_issuer(&session.client, issuer).await?,
        Command::Remove { issuer, name } => {
            remove_issuer_rules(&session.client, issuer, name.as_deref()).await?
        }
    };
    if matches!(command, Command::Add(args) if args.client.public_client_secret.is_some()) {
        session.output.warn(CLIENT_SECRET_WARNING);
    }
    session.output.warn_all(warnings::of_issuers(&access));
    session.output.result("issuers", &IssuersReport::of(&access), table)
}

impl AddArgs {
    fn change(&self) -> Result<IssuerChange, CliError> {
        let Self { issuer, url, audience, client_id, name, claims, .. } = self.clone();
        let keys = match (&self.keys_file, self.keys_url.as_deref()) {
            (Some(path), _) => Some(KeySource::Stored(read_text(path)?.to_string())),
            (None, Some("")) => Some(KeySource::Discovery),
            (None, Some(url)) => Some(KeySource::Url(url.to_owned())),
            (None, None) => self.discover_keys.then_some(KeySource::Discovery),
        };
        Ok(IssuerChange {
            issuer,
            url,
            audience,
            keys,
            key_in_audience: (self.key_in_audience || self.no_key_in_audience)
                .then_some(self.key_in_audience),
            client_id,
            client_secret: self.client.client_secret()?,
            allows_choice: self.client.allows_choice(),
            scopes: (!self.scopes.is_empty()).then(|| self.scopes.join(" ")),
            certificates: self.ca_file.as_deref().map(read_ca_certificates).transpose()?,
            rule: name.map(|principal| LoginRule { principal, claims }),
        })
    }
}

fn table(document: &IssuersReport) -> String {
    if document.issuers.is_empty() && document.disabled.is_empty() {
        return "no identity provider: `quorate access issuer add --help` shows how jobs log in\n".to_owned();
    }
    let mut issuers = Table::new(["ISSUER", "URL", "AUDIENCE", "FOR"]);
    let mut rules = Table::new(["ISSUER", "LETS IN", "IF"]);
    for issuer in document.issuers.iter().chain(&document.disabled) {
        let audience = format!("{}{}", issuer.audience, if issuer.key_in_audience { "#KEY" } else { "" });
        match (issuer.certificates.is_empty(), &issuer.client_id) {
            (false, _) => issuers.row([
                &issuer.name,
                "-",
                "-",
                &format!("certificates of {}", issuer.certificates.join("; ")),
            ]),
            (true, Some(id)) => {
                let secret = if issuer.has_client_secret { " and a public secret" } else { "" };
                issuers.row([
                    &issuer.name,
                    &issuer.url,
                    &audience,
                    &format!("people, with client ID {id}{secret}"),
                ])
            }
            (true, None) => issuers.row([&issuer.name, &issuer.url, &audience, "jobs"]),
        }
        for rule in &issuer.rules {
            rules.row([&issuer.name, &rule.principal, &rule.claims.join(", ")]);
        }
    }
    let disabled = document.disabled.iter().fold(String::new(), |notes, IssuerReport { name, .. }| {
        format!("{notes}\n{name} has been disabled since the restore: review its rules, then run `quorate access issuer enable {name}`\n")
    });
    text::lines(&format!("{issuers}\n{rules}{disabled}"))
}

#[derive(Debug, Clone, clap::Args)]
struct ClientOptions {
    /// File containing the client secret, for a provider that requires one on devices, such as Google. Anyone who can reach the
    /// cluster can read it without logging in, so never give a confidential secret
    #[arg(long, value_name = "FILE", conflicts_with = "ca_file")]
    public_client_secret: Option<PathBuf>,
    /// Stop using the client secret; it stays readable in the cluster's history
    #[arg(long, conflicts_with_all = ["public_client_secret", "ca_file"])]
    no_client_secret: bool,
    /// Let a person in several groups choose one with --as [default for a new provider]
    #[arg(long, conflicts_with = "ca_file")]
    allow_choice: bool,
    /// Make a person always act as the first of their principals that may write
    #[arg(long, conflicts_with_all = ["allow_choice", "ca_file"])]
    no_allow_choice: bool,
}

impl ClientOptions {
    fn client_secret(&self) -> Result<Option<String>, CliError> {
        let Some(path) = &self.public_client_secret else {
            return Ok(self.no_client_secret.then(String::new));
        };
        parse_client_secret(&read_text(path)?).map(Some).map_err(|problem| {
            let next =
                "give a file with only the secret; in Google's JSON file, that is the value of client_secret";
            CliError::usage(format!("{}: {problem}", path.display()), next)
        })
    }

    fn allows_choice(&self) -> Option<bool> {
        (self.allow_choice || self.no_allow_choice).then_some(self.allow_choice)
    }
}

#[cfg(test)]
mod tests {
    use quorate_client::{Access, Issuer};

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
            r#""rules": [{"principal": "ci:app","claims": ["sub=a=b"]}],"client_id": null,"scopes": [],"certificates": [],"#,
            r#""has_client_secret": false,"allows_choice": false}],"#,
            r#""disabled": []}"#
        );
        let document = IssuersReport::of(&Access { issuers: vec![issuer], ..Access::default() });
        assert_eq!(compact("issuers", &document), expected);
    }
}
