//! Chooses the source of credentials. The first source that is configured is the only one used, even if it then fails.
//!
//! Credentials that a program prints or a container's agent serves are fetched again before they expire.
//!
//! Contract: no error quotes the document that holds them.

use std::{collections::BTreeMap, path::PathBuf, process::Stdio, sync::Arc, time::Duration};

use async_trait::async_trait;
use chrono::DateTime;
use object_store::{
    CredentialProvider, RetryConfig, StaticCredentialProvider,
    aws::{AmazonS3Builder, AmazonS3ConfigKey, AwsCredential, AwsCredentialProvider},
};
use quorate_base::time::clock;
use reqwest::{Client, ClientBuilder, Url, header::AUTHORIZATION};
use serde::Deserialize;
use tokio::{process::Command, sync::Mutex};

use super::{
    endpoint::token_service,
    environment::Environment,
    http::{self, Connector, failure},
};
use crate::settings::is_true;

/// The agents of ECS and EKS, which have no TLS.
const AGENTS: [&str; 3] = ["169.254.170.2", "169.254.170.23", "[fd00:ec2::23]"];
/// Outside EC2 nothing answers, and the user is waiting for the error.
const METADATA_TIMEOUT: Duration = Duration::from_secs(1);
const METADATA_RETRIES: usize = 2;

const NOT_FOUND: &str = "neither AWS_ACCESS_KEY_ID nor a profile (AWS_PROFILE) gives credentials";

/// `None` if the source is not configured.
type Found = Result<Option<AwsCredentialProvider>, String>;

/// Nothing is sent or run until a request is signed.
pub(super) fn find(environment: &Environment) -> Result<AwsCredentialProvider, String> {
    if environment.variable("AWS_SKIP_SIGNATURE").is_some_and(is_true) {
        return Ok(fixed("", "", None));
    }
    let has = |name| environment.setting(name).is_some();
    let in_file = |section| keys(section, str::to_owned, &format!(" in the profile {}", environment.profile));
    let by_cli = |applies: bool| Ok(applies.then(|| from_cli(environment)));
    let sources: [&dyn Fn() -> Found; 9] = [
        &|| keys(&environment.variables, str::to_ascii_uppercase, ""),
        &|| by_cli(has("role_arn") && !has("web_identity_token_file")),
        &|| web_identity(environment),
        &|| by_cli(has("sso_account_id") || has("sso_role_name")),
        &|| in_file(&environment.credentials),
        &|| by_cli(has("login_session")),
        &|| process(environment),
        &|| in_file(&environment.config),
        &|| container(environment),
    ];
    sources.iter().find_map(|source| source().transpose()).unwrap_or_else(|| instance(environment))
}

/// `spell` turns the name of a setting into its name in `values`.
fn keys(values: &BTreeMap<String, String>, spell: fn(&str) -> String, place: &str) -> Found {
    let [id, secret] = ["aws_access_key_id", "aws_secret_access_key"].map(spell);
    let token = ["aws_security_token", "aws_session_token"].iter().find_map(|name| values.get(&spell(name)));
    match (values.get(&id), values.get(&secret)) {
        (Some(id), Some(secret)) => Ok(Some(fixed(id, secret, token.cloned()))),
        (None, None) => Ok(None),
        _ => Err(format!("only one of {id} and {secret} is set{place}")),
    }
}

fn fixed(id: &str, secret: &str, token: Option<String>) -> AwsCredentialProvider {
    let credential = AwsCredential { key_id: id.to_owned(), secret_key: secret.to_owned(), token };
    Arc::new(StaticCredentialProvider::new(credential))
}

/// Roles, single sign-on and console logins need prompts and caches, which the AWS CLI already has.
fn from_cli(environment: &Environment) -> AwsCredentialProvider {
    let profile = &environment.profile;
    let name = format!("the profile {profile} needs `aws configure export-credentials` of the AWS CLI 2");
    let arguments = ["configure", "export-credentials", "--format=process", &format!("--profile={profile}")];
    program(environment, name, "aws", &arguments.map(str::to_owned))
}

fn process(environment: &Environment) -> Found {
    let Some(line) = environment.setting("credential_process") else { return Ok(None) };
    let name = format!("the credential_process of the profile {}", environment.profile);
    match shlex::split(line).as_deref() {
        Some([first, arguments @ ..]) => Ok(Some(program(environment, name, first, arguments))),
        _ => Err(format!("{name} is not a command")),
    }
}

fn program(
    environment: &Environment,
    name: String,
    program: &str,
    arguments: &[String],
) -> AwsCredentialProvider {
    let (program, arguments, variables) =
        (program.to_owned(), arguments.to_vec(), environment.variables.clone());
    Arc::new(Temporary::new(name, Source::Program { program, arguments, variables }))
}

fn web_identity(environment: &Environment) -> Found {
    let Some(file) = environment.get("web_identity_token_file") else { return Ok(None) };
    let role = environment.get("role_arn").ok_or("a web identity needs AWS_ROLE_ARN or role_arn")?;
    let builder = AmazonS3Builder::new()
        .with_config(AmazonS3ConfigKey::WebIdentityTokenFile, file)
        .with_config(AmazonS3ConfigKey::RoleArn, role)
        .with_config(
            AmazonS3ConfigKey::RoleSessionName,
            environment.get("role_session_name").unwrap_or("quorate"),
        )
        .with_config(AmazonS3ConfigKey::StsEndpoint, token_service(environment)?);
    of_library(builder, http::builder(environment, true)?).map(Some)
}

fn container(environment: &Environment) -> Found {
    let variable = |name: &str| environment.variable(&format!("AWS_CONTAINER_{name}")).map(str::to_owned);
    let relative = variable("CREDENTIALS_RELATIVE_URI").map(|path| format!("http://{}{path}", AGENTS[0]));
    let Some(url) = relative.or_else(|| variable("CREDENTIALS_FULL_URI")) else { return Ok(None) };
    let is_agent = |url: &Url| url.host_str().is_some_and(|host| AGENTS.contains(&host));
    let url = Url::parse(&url)
        .ok()
        .filter(|url| url.scheme() == "https" || quorate_base::http::is_loopback(url) || is_agent(url))
        .ok_or("AWS_CONTAINER_CREDENTIALS_FULL_URI must use TLS, or name this machine or the agent of ECS or EKS")?;
    let source = Source::Agent {
        client: http::build(http::builder(environment, url.scheme() == "https")?.no_proxy())?,
        url,
        token_file: variable("AUTHORIZATION_TOKEN_FILE").map(Into::into),
        token: variable("AUTHORIZATION_TOKEN"),
    };
    Ok(Some(Arc::new(Temporary::new("the container's credentials".to_owned(), source))))
}

fn instance(environment: &Environment) -> Result<AwsCredentialProvider, String> {
    if environment.variable("AWS_EC2_METADATA_DISABLED").is_some_and(is_true) {
        return Err(format!("{NOT_FOUND}, and AWS_EC2_METADATA_DISABLED is set"));
    }
    let mode = environment.get("ec2_metadata_service_endpoint_mode");
    let endpoint = environment
        .get("ec2_metadata_service_endpoint")
        .or(environment.variable("AWS_METADATA_ENDPOINT"))
        .or(mode.is_some_and(|mode| mode.eq_ignore_ascii_case("ipv6")).then_some("http://[fd00:ec2::254]"));
    let mut builder = AmazonS3Builder::new()
        .with_retry(RetryConfig { max_retries: METADATA_RETRIES, ..RetryConfig::default() });
    if let Some(endpoint) = endpoint {
        builder = builder.with_metadata_endpoint(endpoint.trim_end_matches('/'));
    }
    if !environment.is_on("ec2_metadata_v1_disabled") {
        builder = builder.with_imdsv1_fallback();
    }
    let uses_tls = endpoint.is_some_and(|endpoint| endpoint.starts_with("https:"));
    // A proxy would return the credentials of its own instance.
    let client = http::builder(environment, uses_tls)?.no_proxy().timeout(METADATA_TIMEOUT);
    Ok(Arc::new(Instance(of_library(builder, client)?)))
}

/// The library offers its sources only as a part of a store.
fn of_library(builder: AmazonS3Builder, client: ClientBuilder) -> Result<AwsCredentialProvider, String> {
    let store =
        builder.with_bucket_name("unused").with_http_connector(Connector(http::build(client)?)).build();
    Ok(Arc::clone(store.map_err(|error| error.to_string())?.credentials()))
}

/// The last source. Its failure usually means that the user has configured none.
#[derive(Debug)]
struct Instance(AwsCredentialProvider);

#[async_trait]
impl CredentialProvider for Instance {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        self.0.get_credential().await.map_err(|error| {
            failure(format!(
                "{NOT_FOUND}, and the instance has no role: {}",
                quorate_base::http::root_cause(&error)
            ))
        })
    }
}

/// A program may ask the user for a code, or to unlock a keychain.
const PROGRAM_TIMEOUT: Duration = Duration::from_secs(120);
const AGENT_TIMEOUT: Duration = Duration::from_secs(2);
const AGENT_ATTEMPTS: u32 = 3;
const MAX_DOCUMENT: usize = 1 << 20;
/// Credentials are replaced this many seconds before they expire.
const MARGIN: u64 = 300;
/// The seconds between two fetches within the margin, because a source may return the same credentials until they expire.
const PAUSE: u64 = 10;

pub(super) enum Source {
    Program {
        program: String,
        arguments: Vec<String>,
        variables: BTreeMap<String, String>,
    },
    /// The file takes precedence over the token, and is read each time because the kubelet replaces it.
    Agent {
        client: Client,
        url: Url,
        token_file: Option<PathBuf>,
        token: Option<String>,
    },
}

#[derive(derive_more::Debug)]
#[debug("Temporary({name:?})")]
pub(super) struct Temporary {
    /// What messages call the source.
    name: String,
    source: Source,
    held: Mutex<Option<Held>>,
}

/// Times are seconds since the Unix epoch.
struct Held {
    credential: Arc<AwsCredential>,
    expires_at: u64,
    fetch_at: u64,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Document {
    version: Option<u64>,
    access_key_id: String,
    secret_access_key: String,
    #[serde(alias = "Token")]
    session_token: Option<String>,
    expiration: Option<String>,
}

#[async_trait]
impl CredentialProvider for Temporary {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        self.at(clock::now().as_secs()).await.map_err(|problem| failure(format!("{}: {problem}", self.name)))
    }
}

impl Temporary {
    pub(super) fn new(name: String, source: Source) -> Self {
        Self { name, source, held: Mutex::default() }
    }

    async fn at(&self, now: u64) -> Result<Arc<AwsCredential>, String> {
        let mut held = self.held.lock().await;
        if let Some(held) = held.as_ref().filter(|held| now < held.fetch_at) {
            return Ok(Arc::clone(&held.credential));
        }
        let (credential, expires_at) = match (self.fetch(now).await, held.take()) {
            (Err(_), Some(old)) if now < old.expires_at => (old.credential, old.expires_at),
            (fetched, _) => fetched?,
        };
        let fetch_at = expires_at.saturating_sub(MARGIN).max(now + PAUSE).min(expires_at);
        *held = Some(Held { credential: Arc::clone(&credential), expires_at, fetch_at });
        Ok(credential)
    }

    async fn fetch(&self, now: u64) -> Result<(Arc<AwsCredential>, u64), String> {
        let bytes = match &self.source {
            Source::Program { program, arguments, variables } => {
                run(Command::new(program).args(arguments).envs(variables)).await?
            }
            Source::Agent { client, url, token_file, token } => {
                let read = |path: &PathBuf| {
                    std::fs::read_to_string(path).map_err(|error| format!("{}: {error}", path.display()))
                };
                let token = token_file.as_ref().map(read).transpose()?.or_else(|| token.clone());
                ask(client, url, token.as_deref()).await?
            }
        };
        let document = serde_json::from_slice::<Document>(&bytes).ok();
        let document = document
            .filter(|it| it.version.is_none_or(|version| version == 1))
            .ok_or("it did not return credentials in JSON of version 1")?;
        let expiry = document.expiration.map(|text| DateTime::parse_from_rfc3339(&text)).transpose();
        let expiry = expiry.map_err(|_| "its Expiration is not an RFC 3339 time")?;
        let expires_at = expiry.map_or(u64::MAX, |time| u64::try_from(time.timestamp()).unwrap_or(0));
        if expires_at <= now {
            return Err("it returned credentials that have expired".to_owned());
        }
        let token = document.session_token.filter(|token| !token.is_empty());
        let credential =
            AwsCredential { key_id: document.access_key_id, secret_key: document.secret_access_key, token };
        Ok((Arc::new(credential), expires_at))
    }
}

async fn run(command: &mut Command) -> Result<Vec<u8>, String> {
    let output = command.stdin(Stdio::null()).kill_on_drop(true).output();
    let output = tokio::time::timeout(PROGRAM_TIMEOUT, output).await;
    let output = output.map_err(|_| format!("it did not finish within {} s", PROGRAM_TIMEOUT.as_secs()))?;
    let output = output.map_err(|error| format!("it cannot be run: {error}"))?;
    if output.status.success() {
        return Ok(output.stdout);
    }
    let stderr = String::from_utf8_lossy(&output.stderr);
    Err(format!("it failed ({}): {}", output.status, stderr.trim().lines().last().unwrap_or_default()))
}

async fn ask(client: &Client, url: &Url, token: Option<&str>) -> Result<Vec<u8>, String> {
    let mut attempt = 1;
    loop {
        let mut request = client.get(url.clone()).timeout(AGENT_TIMEOUT);
        if let Some(token) = token {
            request = request.header(AUTHORIZATION, token.trim());
        }
        let body = async {
            quorate_base::http::read_body(request.send().await?.error_for_status()?, MAX_DOCUMENT).await
        };
        match body.await {
            Ok(body) => return Ok(body.unwrap_or_default()),
            // The path of the URL is what authorises a task.
            Err(error) if attempt == AGENT_ATTEMPTS => {
                return Err(quorate_base::http::causes(&error.without_url()));
            }
            Err(_) => tokio::time::sleep(Duration::from_millis(250) * attempt).await,
        }
        attempt += 1;
    }
}

#[cfg(test)]
mod tests {
    use std::{
        fs,
        io::{BufRead as _, BufReader, Write as _},
        net::TcpListener,
        os::unix::fs::symlink,
    };

    use super::*;

    const CONFIG: &str = "[profile both]\naws_access_key_id = config\naws_secret_access_key = s\n\
        [profile plain]\naws_access_key_id = config\naws_secret_access_key = s\n\
        [profile process]\naws_access_key_id = config\naws_secret_access_key = s\n\
        credential_process = /bin/echo '{\"Version\": 1, \"AccessKeyId\": \"process\", \"SecretAccessKey\": \"s\"}'\n\
        [profile broken]\ncredential_process = /bin/sh -c 'echo locked >&2; exit 3'\n\
        [profile role]\nrole_arn = arn\nsource_profile = plain\n\
        [profile sso]\nsso_account_id = 1\n\
        [profile half]\naws_access_key_id = config\n";
    const CREDENTIALS: &str = "[both]\naws_access_key_id = file\naws_secret_access_key = s\naws_session_token = t\n\
        [role]\naws_access_key_id = file\naws_secret_access_key = s\n";

    /// Stands for a container's agent and for the instance metadata service.
    fn serve() -> String {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        std::thread::spawn(move || {
            for stream in listener.incoming() {
                let (mut stream, mut request) = (BufReader::new(stream.unwrap()), String::new());
                while stream.read_line(&mut request).unwrap() > 2 {}
                let issue = |key: &str| {
                    format!(
                        r#"{{"AccessKeyId":"{key}","SecretAccessKey":"s","Token":"t","Expiration":"2999-01-01T00:00:00Z"}}"#
                    )
                };
                let (status, body) = match request.split(' ').nth(1).unwrap() {
                    "/agent" if request.contains("authorization: right\r\n") => (200, issue("agent")),
                    "/latest/api/token" | "/latest/meta-data/iam/security-credentials/" => (200, "r".into()),
                    "/latest/meta-data/iam/security-credentials/r" => (200, issue("instance")),
                    _ => (401, String::new()),
                };
                write!(stream.get_mut(), "HTTP/1.1 {status} -\r\nconnection: close\r\n\r\n{body}").unwrap();
            }
        });
        url
    }

    /// The key's ID and the session token, or the error. In `variables`, `~` is the home directory and `@` the local server.
    async fn found(variables: &str) -> Result<String, String> {
        let home = tempfile::tempdir().unwrap();
        fs::create_dir(home.path().join(".aws")).unwrap();
        // The program `aws` is a shell, which runs the script `configure` on its `PATH`.
        symlink("/bin/bash", home.path().join("aws")).unwrap();
        let script = r#"echo "{\"AccessKeyId\": \"$*\", \"SecretAccessKey\": \"s\"}""#;
        for (name, text) in [
            (".aws/config", CONFIG),
            (".aws/credentials", CREDENTIALS),
            ("token", "right\n"),
            ("configure", script),
        ] {
            fs::write(home.path().join(name), text).unwrap();
        }
        let variables = format!("HOME=~ PATH=~ AWS_EC2_METADATA_SERVICE_ENDPOINT=@/ {variables}");
        let variables = variables.replace('@', &serve()).replace('~', home.path().to_str().unwrap());
        let pairs = variables.split(' ').filter_map(|pair| pair.split_once('='));
        let environment =
            Environment::read(pairs.map(|(name, value)| (name.into(), value.into())).collect())?;
        let credential = find(&environment)?.get_credential().await.map_err(|error| error.to_string())?;
        Ok(format!("{} {}", credential.key_id, credential.token.as_deref().unwrap_or("-")))
    }

    #[tokio::test]
    async fn the_sources_have_the_order_of_the_aws_cli() {
        let agent = "AWS_CONTAINER_CREDENTIALS_FULL_URI=@/agent AWS_CONTAINER_AUTHORIZATION_TOKEN";
        for (variables, expected) in [
            ("AWS_PROFILE=role AWS_ACCESS_KEY_ID=variable AWS_SECRET_ACCESS_KEY=s", "variable -"),
            ("AWS_PROFILE=role", "export-credentials --format=process --profile=role -"),
            ("AWS_PROFILE=sso", "export-credentials --format=process --profile=sso -"),
            ("AWS_PROFILE=both AWS_ACCESS_KEY_ID= AWS_SECRET_ACCESS_KEY=", "file t"),
            ("AWS_PROFILE=both AWS_SHARED_CREDENTIALS_FILE=/dev/null", "config -"),
            ("AWS_PROFILE=process", "process -"),
            (&format!("AWS_DEFAULT_PROFILE=plain {agent}=right"), "config -"),
            (&format!("{agent}=right"), "agent t"),
            (&format!("{agent}=wrong AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=~/token"), "agent t"),
            ("", "instance t"),
        ] {
            assert_eq!(found(variables).await.as_deref(), Ok(expected), "{variables}");
        }
    }

    #[tokio::test]
    async fn a_source_that_fails_is_not_passed_over_for_the_role_of_the_instance() {
        for (variables, expected) in [
            ("AWS_SECRET_ACCESS_KEY=s", "only one of AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"),
            ("AWS_PROFILE=half", "is set in the profile half"),
            ("AWS_PROFILE=broken", "of the profile broken: it failed (exit status: 3): locked"),
            ("AWS_PROFILE=role PATH=~/none", "of the AWS CLI 2: it cannot be run"),
            ("AWS_WEB_IDENTITY_TOKEN_FILE=~/token", "needs AWS_ROLE_ARN"),
            ("AWS_CONTAINER_CREDENTIALS_FULL_URI=@/agent", "401"),
            ("AWS_EC2_METADATA_DISABLED=true", "AWS_EC2_METADATA_DISABLED is set"),
            ("AWS_EC2_METADATA_SERVICE_ENDPOINT=@/none", "neither AWS_ACCESS_KEY_ID nor a profile"),
        ] {
            let found = found(variables).await;
            assert!(found.as_ref().is_err_and(|it| it.contains(expected)), "{variables}: {found:?}");
        }
    }

    /// Only chooses the source. No request is sent.
    #[test]
    fn an_agent_on_another_machine_needs_tls() {
        let variables =
            [("AWS_CONTAINER_CREDENTIALS_FULL_URI".to_owned(), "http://agent.example".to_owned())];
        assert!(
            container(&Environment::read(variables.into()).unwrap()).unwrap_err().contains("must use TLS")
        );
    }

    #[tokio::test]
    async fn credentials_are_replaced_before_they_expire_and_outlast_a_failing_source() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let arguments = vec![file.path().display().to_string()];
        let source = Source::Program { program: "cat".to_owned(), arguments, variables: BTreeMap::new() };
        let temporary = Temporary::new(String::new(), source);
        let issue = |key: &str, hour: u32| {
            format!(
                r#"{{"Version":1,"AccessKeyId":"{key}","SecretAccessKey":"s","Expiration":"1970-01-01T0{hour}:00:00Z"}}"#
            )
        };
        for (now, printed, expected) in [
            (0, issue("first", 1), Ok("first")),
            (3_299, issue("second", 2), Ok("first")),
            (3_300, issue("second", 2), Ok("second")),
            (7_000, "secret".to_owned(), Ok("second")),
            (7_009, issue("third", 3), Ok("second")),
            (7_200, "secret".to_owned(), Err("it did not return credentials in JSON of version 1")),
            (7_201, issue("second", 2), Err("it returned credentials that have expired")),
            (7_202, issue("third", 3), Ok("third")),
        ] {
            std::fs::write(&file, printed).unwrap();
            let found = temporary.at(now).await;
            assert_eq!(found.as_ref().map(|it| &*it.key_id).map_err(String::as_str), expected, "{now}");
        }
    }
}
