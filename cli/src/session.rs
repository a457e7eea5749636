//! A connected client, set up from flags, variables and the context.

use std::fs;
use std::sync::Arc;
use std::time::Duration;

use quorate_client::{
    ApiKey, Client, ClientBuilder, Error, FileTrust, Ledger, LedgerInfo, LogIndex, ReadOptions,
};
use quorate_core::key::{LogKey, VerifierKey};
use quorate_core::name::LedgerName;
use quorate_core::text::restore;
use quorate_node::config::cluster::Cluster;
use quorate_node::config::{NodeConfig, Tls};
use quorate_node::doctor;
use quorate_node::tls::files;
use zeroize::Zeroizing;

use crate::args::Global;
use crate::context::{Context, default_trust_dir};
use crate::error::CliError;
use crate::identity::identify;
use crate::output::Output;
use crate::{evidence, policy_files, process};

/// What a command that talks to the cluster works with.
pub(crate) struct Session {
    pub(crate) client: Client,
    /// The ledger that `--ledger` names.
    pub(crate) ledger: Ledger,
    pub(crate) ledger_name: String,
    pub(crate) output: Output,
    /// Whether proofs are checked.
    pub(crate) verify: bool,
}

/// Runs a command that talks to the cluster.
pub(crate) fn online<T, F>(global: &Global, command: F) -> Result<T, CliError>
where
    F: AsyncFnOnce(&Session) -> Result<T, CliError>,
{
    online_as(global, None, command)
}

/// The same for somebody who has this API key, whatever the settings say.
pub(crate) fn online_as<T, F>(global: &Global, key: Option<ApiKey>, command: F) -> Result<T, CliError>
where
    F: AsyncFnOnce(&Session) -> Result<T, CliError>,
{
    let ended = process::block_on(async {
        let session = Session::open_as(global, key)?;
        let ended = command(&session).await;
        let closed = session.close().await;
        ended.and_then(|result| closed.map(|()| result))
    });
    ended.map_err(|error| explain(global, evidence::keep_from(global, error)))
}

/// Names the certificate that may have been refused, and the context that it came from.
fn explain(global: &Global, error: CliError) -> CliError {
    let Some(last) = last_failure(&error) else { return error };
    let Ok((settings, context)) = global.settings_and_context() else { return error };
    let Some(cause) = refused_certificate(last, &settings) else { return error };
    let of_context = context.filter(|_| global.cacert.is_none() || global.cert.is_none());
    let of_context = of_context.map_or_else(String::new, |name| format!(" (context {name} is in use)"));
    let advice = format!(
        "if the endpoints belong to another cluster, give its --policy and --cacert too, and its --cert and --cert-key for what \
         only operators may do{of_context}"
    );
    let next = error.exit().1.map_or_else(|| advice.clone(), |next| format!("{next}; {advice}"));
    CliError::Explained { source: Box::new(error), cause, next }
}

/// How the last attempt failed, if no node answered.
fn last_failure(error: &CliError) -> Option<&str> {
    match error {
        CliError::Client(client) => match client.as_ref() {
            Error::Unavailable { last, .. } => Some(last),
            _ => None,
        },
        CliError::Partly { source, .. } => last_failure(source),
        _ => None,
    }
}

/// What a failed connection has to do with certificates. A node that refuses one just ends the connection.
fn refused_certificate(last: &str, settings: &Context) -> Option<String> {
    if ["UnknownIssuer", "BadSignature"].iter().any(|reason| last.contains(reason)) {
        let file = settings.cacert.as_ref()?.display();
        return Some(format!("the node's certificate was not issued by the authority in {file}"));
    }
    // Which of these it is depends on how far the request had come.
    let ends =
        ["transport error", "fatal alert", "operation was canceled", "connection reset", "broken pipe"];
    let ended = ends.iter().any(|words| last.contains(words));
    let file = settings.cert.as_ref().filter(|_| ended)?.display();
    Some(format!("nodes that refuse the client certificate {file} end the connection like this"))
}

impl Session {
    /// Sets up a client. It connects with its first call.
    pub(crate) fn open(global: &Global) -> Result<Self, CliError> {
        Self::open_as(global, None)
    }

    fn open_as(global: &Global, key: Option<ApiKey>) -> Result<Self, CliError> {
        let settings = global.settings()?;
        let output = global.output();
        let builder = client_builder(global, &settings)?;
        let builder = key.into_iter().fold(builder, ClientBuilder::api_key);
        let builder = if global.known_only { builder.known_only() } else { builder };
        let trust_dir = settings.trust_dir.map_or_else(default_trust_dir, Ok)?;
        let trust = FileTrust::open(trust_dir).map_err(Error::from)?;
        let client = builder.trust(Arc::new(trust)).build()?;
        if global.no_verify {
            output
                .warn("--no-verify: answers are shown as one node gives them, without checking their proofs");
        }
        if settings.plaintext {
            output.hint("connections are not encrypted: others on the network can read them");
        }
        let ledger_name = global.ledger_name()?.to_string();
        let ledger = client.ledger(&ledger_name);
        Ok(Self { client, ledger, ledger_name, output, verify: !global.no_verify })
    }

    /// How this session reads: now, or as of a log index.
    pub(crate) fn read_options(&self, at: Option<u64>) -> ReadOptions {
        let options = if self.verify { ReadOptions::new() } else { ReadOptions::new().unverified() };
        match at {
            Some(index) => options.at(LogIndex::new(index)),
            None => options,
        }
    }

    pub(crate) async fn ledger_info(&self, name: &str) -> Result<LedgerInfo, CliError> {
        let found = self.client.list_ledgers().await?.into_iter().find(|ledger| ledger.name == name);
        Ok(found.ok_or_else(|| Error::NotFound {
            reason: "unknown_ledger".to_owned(),
            message: format!("the cluster has no ledger {name}"),
        })?)
    }

    /// Waits until every answer is proven consistent with what was trusted before.
    async fn close(&self) -> Result<(), CliError> {
        self.client.flush().await?;
        for checkpoint in self.client.first_contacts() {
            self.output.hint(&format!(
                "first contact with {}: trusted at size {} because the policy's keys signed it; later answers must be \
                 consistent with it",
                checkpoint.origin, checkpoint.size
            ));
        }
        Ok(())
    }
}

/// A client with everything but its trust store.
pub(crate) fn client_builder(global: &Global, settings: &Context) -> Result<ClientBuilder, CliError> {
    if settings.endpoints.is_empty() && !global.endpoints.is_empty() {
        return Err(CliError::usage(
            "--endpoints (or QUORATE_ENDPOINTS) is empty",
            "name the nodes as https://HOST:PORT, or leave it out to use the context's",
        ));
    }
    check_endpoints(settings)?;
    let policy = policy_files::load(&settings.policy)?;
    let encrypted = |endpoint: &String| endpoint.starts_with("https://") || !settings.plaintext;
    if settings.cacert.is_none() && settings.endpoints.iter().any(encrypted) {
        return Err(CliError::usage(
            "no CA certificate is set, so the nodes' certificates cannot be checked",
            "give --cacert FILE (or QUORATE_CACERT): `quorate init` and `quorate dev` write it to client/authority.crt",
        ));
    }
    let mut builder = Client::builder()
        .endpoints(settings.endpoints.iter().cloned())
        .policy(policy)
        .evidence_dir(evidence::directory(global, settings)?.path())
        .timeout(global.timeout);
    if let Some(path) = &settings.cacert {
        let read = fs::read(path).map_err(CliError::io("read certificate", path))?;
        builder = builder.ca_pem(restore(&read));
    }
    if settings.plaintext {
        builder = builder.plaintext();
    }
    identify(builder, global, settings)
}

/// A client of a node's own cluster, set up from the files of the node instead of settings.
pub(crate) fn client_of_node(
    config: &NodeConfig,
    cluster: &Cluster,
    ledger: &LedgerName,
    log_key: &VerifierKey,
    timeout: Duration,
) -> Result<Client, CliError> {
    Ok(builder_of_node(config, cluster, ledger, log_key)?.timeout(timeout).build()?)
}

/// The public key of a ledger's log, from the secret that every node has.
pub(crate) fn log_key_of_node(
    config: &NodeConfig,
    cluster: &Cluster,
    ledger: &LedgerName,
) -> Result<VerifierKey, CliError> {
    let text = files::read_secret(&config.keys.log_secret).map_err(CliError::other)?;
    let mut secret = Zeroizing::new([0; 32]);
    hex::decode_to_slice(text.trim_ascii(), secret.as_mut()).map_err(CliError::other)?;
    Ok(LogKey::derive(&secret, &cluster.origin.ledger(ledger)).verifier().clone())
}

/// What [`client_of_node`] is built from. It shows the node's certificate.
pub(crate) fn builder_of_node(
    config: &NodeConfig,
    cluster: &Cluster,
    ledger: &LedgerName,
    log_key: &VerifierKey,
) -> Result<ClientBuilder, CliError> {
    let tls = config.tls.as_ref().filter(|_| !config.listen.insecure_plaintext);
    let scheme = if tls.is_some() { "https" } else { "http" };
    let others = cluster.members.values().filter(|member| member.id.get() != config.node.id);
    let others = others.map(|member| member.client.clone());
    // This node knows the others, who may have taken the founders' places, or moved.
    let own = std::iter::once(doctor::client_address(config));
    let builder = Client::builder()
        .endpoints(own.chain(others).map(|address| format!("{scheme}://{address}")))
        .policy(cluster.policy(ledger, log_key).map_err(CliError::other)?);
    Ok(match tls {
        Some(tls) => {
            let read = fs::read(&tls.authority);
            let builder =
                builder.ca_pem(restore(&read.map_err(CliError::io("read certificate", &tls.authority))?));
            // Without it, a closed cluster says nothing; what is wrong with the files is told by others.
            match own_certificate(tls) {
                Some((certificate, key)) => builder.identity_pem(certificate, key),
                None => builder,
            }
        }
        None => builder.plaintext(),
    })
}

/// The certificate by which other nodes know this one, unless it cannot be read or has expired: nodes end the connection then.
fn own_certificate(tls: &Tls) -> Option<(Vec<u8>, Vec<u8>)> {
    let read = |path| fs::read(path).ok().map(|file| restore(&file));
    let (certificate, key) = (read(&tls.peer_certificate)?, read(&tls.peer_key)?);
    let (_, pem) = x509_parser::pem::parse_x509_pem(&certificate).ok()?;
    let is_valid = pem.parse_x509().ok()?.validity().is_valid();
    is_valid.then_some((certificate, key))
}

/// Refuses to start without endpoints, and to give up encryption without --plaintext.
fn check_endpoints(settings: &Context) -> Result<(), CliError> {
    if settings.endpoints.is_empty() {
        return Err(CliError::usage(
            "no cluster is set: there are no endpoints, and no context that has them",
            "`quorate dev` starts a cluster on this machine; for another one, give --endpoints (QUORATE_ENDPOINTS), \
             --policy and --cacert",
        ));
    }
    let unencrypted = settings.endpoints.iter().find(|endpoint| endpoint.starts_with("http://"));
    match unencrypted.filter(|_| !settings.plaintext) {
        Some(endpoint) => Err(CliError::usage(
            format!("{endpoint} is not encrypted, and --plaintext was not given"),
            "write https://HOST:PORT; or give --plaintext on a network that you trust",
        )),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use quorate_client::Outcome;

    use super::*;

    fn to(endpoint: &str, plaintext: bool) -> Context {
        Context { endpoints: vec![endpoint.to_owned()], plaintext, ..Context::default() }
    }

    #[test]
    fn encryption_is_given_up_by_an_explicit_flag_only() {
        assert!(check_endpoints(&to("https://a:1", false)).is_ok());
        assert!(check_endpoints(&to("http://a:1", true)).is_ok());
        let error = check_endpoints(&to("http://a:1", false)).unwrap_err();
        assert!(error.to_string().contains("--plaintext"), "{error}");
    }

    #[test]
    fn without_endpoints_the_error_says_how_to_get_a_cluster() {
        let (exit, next) = check_endpoints(&Context::default()).unwrap_err().exit();
        assert_eq!(exit.code(), 2);
        assert!(next.unwrap().contains("quorate dev"));
    }

    #[test]
    fn a_write_of_unknown_outcome_has_a_last_failure_too() {
        let last = "https://a:1: transport error".to_owned();
        let client = Error::Unavailable { outcome: Outcome::Unknown, attempts: 1, last: last.clone() };
        let (source, done, next) = (Box::new(client.into()), String::new(), String::new());
        assert_eq!(last_failure(&CliError::Partly { done, source, next }), Some(last.as_str()));
        assert_eq!(last_failure(&CliError::other("else")), None);
    }

    #[test]
    fn a_refused_certificate_is_named() {
        let settings = Context {
            cacert: Some("own/authority.crt".into()),
            cert: Some("own/operator.crt".into()),
            ..Context::default()
        };
        let cause = |last: &str| refused_certificate(last, &settings).unwrap_or_default();
        assert!(cause("https://a:1: invalid peer certificate: UnknownIssuer").contains("own/authority.crt"));
        for ended in ["transport error", "operation was canceled"] {
            assert!(cause(&format!("https://a:1: {ended}")).contains("own/operator.crt"));
        }
        assert_eq!(cause("https://a:1: Connection refused (os error 111)"), "");
        assert_eq!(refused_certificate("https://a:1: transport error", &Context::default()), None);
    }
}
