//! A connected client, set up from flags, variables and the context. It keeps a login alive while a command runs, and explains
//! failures that a certificate, an expired login or this machine's clock has caused.

use std::sync::Arc;
use std::time::Duration;

use quorate_admin::backup::Archives;
use quorate_archive_s3::Location;
use quorate_base::time::{clock, rfc3339_secs};
use quorate_client::{
    ApiKey, Changes, Client, ClientBuilder, ConnectionFault, Error, Ledger, LogIndex, ReadOptions, TrustStore,
};
use quorate_context::identity::identify;
use quorate_context::login::{Expired, LoginError, Renewal};
use quorate_context::{CallOptions, Context};
use quorate_core::name::LedgerName;
use quorate_core::position::Micros;
use quorate_notary::Notary;
use quorate_trail::Trail;

use crate::args::{ArchiveArgs, Global};
use crate::error::CliError;
use crate::output::notary::Reporter;
use crate::output::{Output, time};
use crate::{evidence, offline, process, verbose};

/// How often an idle command lets its client check for membership changes. The client itself asks at most once a minute.
const MEMBERSHIP_INTERVAL: Duration = Duration::from_secs(15);
/// One status an hour.
const MEMBERSHIP_CHECKS_PER_STATUS: usize = 240;

/// What a command that talks to the cluster works with.
pub(crate) struct Session {
    pub(crate) client: Client,
    pub(crate) trust: Arc<dyn TrustStore>,
    /// The selected ledger. Its reads refuse the name of a rotated trail, unless `--single-ledger` is given.
    pub(crate) ledger: Ledger,
    pub(crate) ledger_name: String,
    /// Whether a flag, a variable or the context names that ledger. If not, it is `default`.
    pub(crate) is_ledger_chosen: bool,
    pub(crate) output: Output,
    /// Whether proofs are checked.
    pub(crate) verify: bool,
    single_ledger: bool,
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
    run(global, key, None, command)
}

/// Runs a command that reads a dropped ledger from its archive.
pub(crate) fn reading<T, F>(global: &Global, archives: &ArchiveArgs, command: F) -> Result<T, CliError>
where
    F: AsyncFnOnce(&Session) -> Result<T, CliError>,
{
    run(global, None, Some((archives.read()?, archives.offline())), command)
}

/// Runs a command that reads dropped ledgers from these archives.
pub(crate) fn with_archives<T, F>(global: &Global, archives: Archives, command: F) -> Result<T, CliError>
where
    F: AsyncFnOnce(&Session) -> Result<T, CliError>,
{
    run(global, None, Some((archives, None)), command)
}

/// The archives of a session, and the location of the one that it reads without a cluster.
type ArchiveAccess<'a> = (Archives, Option<&'a Location>);

fn run<T, F>(
    global: &Global,
    key: Option<ApiKey>,
    archives: Option<ArchiveAccess<'_>>,
    command: F,
) -> Result<T, CliError>
where
    F: AsyncFnOnce(&Session) -> Result<T, CliError>,
{
    let has_own_key = key.is_some();
    let mut changes = Changes::default();
    let ended = process::block_on(async {
        let session = Session::open_as(global, key, archives).await?;
        let ended = match command(&session).await {
            Err(error) => Err(explain_clock(&session.client, error).await),
            done => done,
        };
        changes = session.client.changes();
        // Closing would wait for the lock of the trust store a second time.
        if ended.as_ref().is_err_and(|error| error.reason() == "trust_store") {
            return ended;
        }
        let closed = session.close().await;
        ended.and_then(|result| closed.map(|()| result))
    });
    let ended = ended.map_err(|error| explain(global, evidence::keep_from(global, error)).after(&changes));
    if has_own_key { ended } else { ended.map_err(|error| explain_expiry(global, error)) }
}

/// Names the certificate that may have been refused, and the context that it came from.
fn explain(global: &Global, error: CliError) -> CliError {
    let Some(fault) = connection_fault(&error) else { return error };
    let Ok((settings, context)) = global.settings_and_context() else { return error };
    let Some(cause) = refused_certificate(fault, &settings) else { return error };
    let of_context = context.filter(|_| global.cacert.is_none() || global.cert.is_none());
    let of_context = of_context.map_or_else(String::new, |name| format!(" (context {name} is in use)"));
    let advice = format!(
        "if the endpoints belong to another cluster, give its --policy and --cacert too, and its --cert and --cert-key for \
         operator commands{of_context}"
    );
    let next = error.exit().1.map_or_else(|| advice.clone(), |next| format!("{next}; {advice}"));
    let message = format!("{}; {cause}", error.full_message());
    CliError::Explained { error: Box::new(error), message, next: Some(next) }
}

/// What was wrong with the last connection, if no node answered.
fn connection_fault(error: &CliError) -> Option<ConnectionFault> {
    match error {
        CliError::Partly { source, .. } => connection_fault(source),
        error => match error.client()? {
            Error::Unavailable { fault, .. } => *fault,
            _ => None,
        },
    }
}

/// Which of the files in the settings may have caused this fault.
fn refused_certificate(fault: ConnectionFault, settings: &Context) -> Option<String> {
    match fault {
        ConnectionFault::OtherAuthority => {
            let file = settings.cacert.as_ref()?.display();
            Some(format!("the node's certificate was not issued by the authority in {file}"))
        }
        ConnectionFault::Ended => {
            let file = settings.cert.as_ref()?.display();
            Some(format!("nodes that refuse the client certificate {file} end the connection like this"))
        }
        ConnectionFault::CertificateNotValidYet | ConnectionFault::CertificateExpired => None,
    }
}

impl Session {
    /// A notary for the selected ledger that reports to the terminal.
    pub(crate) fn notary(&self) -> Notary {
        Notary::new(self.ledger.clone())
            .with_read_options(self.read_options(None))
            .with_observer(Reporter::new(self.output))
    }

    /// The trail that starts with the selected ledger, or with `--single-ledger` that ledger alone.
    pub(crate) async fn trail(&self) -> Result<Trail, CliError> {
        if self.single_ledger {
            return Ok(Trail::single(&self.ledger));
        }
        Ok(Box::pin(Trail::open(&self.ledger)).await?)
    }

    /// The same client, with another single ledger selected.
    pub(crate) fn for_ledger(&self, name: &str) -> Self {
        let (client, trust) = (self.client.clone(), Arc::clone(&self.trust));
        let (ledger, ledger_name) = (client.ledger(name).single_ledger(), name.to_owned());
        Self {
            client,
            trust,
            ledger,
            ledger_name,
            is_ledger_chosen: true,
            output: self.output,
            verify: self.verify,
            single_ledger: true,
        }
    }

    /// Sets up a client. It connects with its first call.
    pub(crate) async fn open(global: &Global) -> Result<Self, CliError> {
        Self::open_as(global, None, None).await
    }

    async fn open_as(
        global: &Global,
        key: Option<ApiKey>,
        archives: Option<ArchiveAccess<'_>>,
    ) -> Result<Self, CliError> {
        let settings = global.settings()?;
        let output = global.output();
        let (archives, location) = archives.unzip();
        let location = location.flatten();
        let (builder, trust) = match archives.as_ref().zip(location) {
            Some(archive) => with_trust(global, &settings, offline::builder(global, &settings, archive)?)?,
            None => trusting_builder(global, &settings)?,
        };
        if key.is_none() && location.is_none() {
            stay_logged_in(global, &builder).await?;
        }
        let builder = archives.into_iter().fold(builder, ClientBuilder::archives);
        let client = key.into_iter().fold(builder, ClientBuilder::api_key).build()?;
        if !client.is_offline() {
            tokio::spawn(stay_informed(client.clone()));
        }
        if global.no_verify {
            output.warn(
                "--no-verify: responses are shown as one node returns them, without checking their proofs",
            );
        }
        if settings.plaintext && !client.is_offline() {
            output.hint("connections are not encrypted: others on the network can read them");
        }
        let ledger_name = global.ledger_name()?.to_string();
        verbose::log(&format!("ledger: {ledger_name}"));
        let ledger = client.ledger(&ledger_name);
        let ledger = if global.single_ledger { ledger.single_ledger() } else { ledger };
        let is_ledger_chosen = settings.ledger.is_some();
        Ok(Self {
            client,
            trust,
            ledger,
            ledger_name,
            is_ledger_chosen,
            output,
            verify: !global.no_verify,
            single_ledger: global.single_ledger,
        })
    }

    /// How this session reads: now, or as of a log index.
    pub(crate) fn read_options(&self, at: Option<u64>) -> ReadOptions {
        let options = if self.verify { ReadOptions::new() } else { ReadOptions::new().unverified() };
        match at {
            Some(index) => options.at(LogIndex::new(index)),
            None => options,
        }
    }

    /// Waits until every answer is proven consistent with what was trusted before.
    async fn close(&self) -> Result<(), CliError> {
        self.client.finish().await?;
        let contacts = self.client.first_contacts();
        for checkpoint in &contacts {
            verbose::log(&format!(
                "first contact with {}: trusted at size {}",
                checkpoint.origin, checkpoint.size
            ));
        }
        match &contacts[..] {
            [] => {}
            [only] => self.output.hint(&format!("first contact with {}", only.origin)),
            all => self.output.hint(&format!("first contact with {} ledgers", all.len())),
        }
        Ok(())
    }
}

/// Calls the cluster until the runtime ends. A client learns of new nodes and of expiring credentials only from responses, so a
/// command that waits for input would otherwise get no warning, and know no address once all nodes are replaced.
async fn stay_informed(client: Client) {
    let system = client.ledger(LedgerName::SYSTEM);
    loop {
        for _ in 0..MEMBERSHIP_CHECKS_PER_STATUS {
            tokio::time::sleep(MEMBERSHIP_INTERVAL).await;
            // The command's next call reports any error.
            system.policy().await.ok();
        }
        client.status().await;
    }
}

/// A client with all settings, and its trust store.
pub(crate) fn trusting_builder(
    global: &Global,
    settings: &Context,
) -> Result<(ClientBuilder, Arc<dyn TrustStore>), CliError> {
    global.check_one_identity()?;
    with_trust(global, settings, client_builder(global, settings)?)
}

/// Opens the trust store, and gives it to a client.
fn with_trust(
    global: &Global,
    settings: &Context,
    builder: ClientBuilder,
) -> Result<(ClientBuilder, Arc<dyn TrustStore>), CliError> {
    let trust = settings.trust(global.known_only)?;
    if let Some(warning) = &trust.warning {
        global.output().warn(warning);
    }
    Ok((trust.configure(builder), trust.store))
}

/// A client with everything but its trust store.
pub(crate) fn client_builder(global: &Global, settings: &Context) -> Result<ClientBuilder, CliError> {
    verbose::log_settings(global, settings);
    if settings.endpoints.is_empty() && !global.endpoints.is_empty() {
        return Err(CliError::usage(
            "--endpoints (or QUORATE_ENDPOINTS) is empty",
            "name the nodes as https://HOST:PORT, or leave it out to use the context's",
        ));
    }
    global.check_trust_variables()?;
    let output = global.output();
    let options =
        CallOptions { timeout: Some(global.timeout), max_age: global.max_age, act_as: global.act_as.clone() };
    let mut builder =
        options.configure(settings.anonymous_builder()?).on_warning(move |message| output.warn(message));
    // Without a home there is no default directory, and evidence is printed instead.
    if let Ok(directory) = evidence::directory(global, settings) {
        builder = builder.evidence_dir(directory.path());
    }
    Ok(identify(verbose::observe(builder), settings, |key, error| {
        output.hint(&format!("{} is not used: {error}", key.display()));
    })?)
}

/// Renews the login in use if that is due, and again whenever it is until the runtime ends.
///
/// A failed renewal does not stop the command, because the login may still be valid or the ledger public.
pub(crate) async fn stay_logged_in(global: &Global, builder: &ClientBuilder) -> Result<(), CliError> {
    if let Some(renewal) = Renewal::of(&global.settings()?, clock::now) {
        let client = builder.clone().build()?;
        // Other failures are saved with the login, and reported once it has expired.
        if let Err(error @ LoginError::Foreign(_)) = renewal.renew_if_due(&client).await {
            global.output().warn(&format!("the login will not be renewed: {error}"));
        }
        process::spawn_graceful(|stop| renewal.keep_alive_until(client, stop));
    }
    Ok(())
}

/// Replaces the advice to get an API key if the cause is a login that has expired.
fn explain_expiry(global: &Global, error: CliError) -> CliError {
    if error.reason() != "unauthenticated" {
        return error;
    }
    let Some(renewal) = global.settings().ok().and_then(|settings| Renewal::of(&settings, clock::now)) else {
        return error;
    };
    let next =
        "log in again with `quorate login`; a job whose token has expired needs a new one from its CI system"
            .to_owned();
    let (message, done) = match renewal.expired() {
        Some(Expired { at, problem }) => (
            format!("the login expired at {}", time::rfc3339_secs(at.as_secs())),
            format!(
                "it could not be renewed: {}",
                problem.as_deref().unwrap_or("the renewal had not finished")
            ),
        ),
        None => (
            "the cluster no longer accepts this login".to_owned(),
            "it was revoked, or has just expired".to_owned(),
        ),
    };
    let source = match error {
        _ if error.client_alone().is_some() => Error::denied("unauthenticated", &message).into(),
        // It says how much of the work was done.
        partly => partly,
    };
    CliError::Partly { source: Box::new(source), done, next }
}

/// Clocks that differ by less are no reason for a failure.
const SUSPICIOUS_S: u64 = 10;

/// Says how far this machine's clock is off, if a write was refused because the time that it carries does not fit the cluster's.
async fn explain_clock(client: &Client, error: CliError) -> CliError {
    if !error.client_alone().is_some_and(Error::is_about_clock) {
        return error;
    }
    // The leader's clock dates the blocks.
    let mut statuses = client.status().await.into_iter().filter_map(|(_, status)| status.ok());
    match statuses.find(|status| status.node_id == status.leader) {
        Some(leader) => with_difference(error, Micros::new(leader.time)),
        None => error,
    }
}

/// Replaces the node's message, which has only times that the user never gave.
fn with_difference(error: CliError, theirs: Micros) -> CliError {
    let Some(difference) = compare(clock::now().as_secs(), theirs.as_secs()) else { return error };
    let message = format!("nothing was written: {difference}");
    CliError::Explained { next: error.exit().1, error: Box::new(error), message }
}

fn compare(ours: u64, theirs: u64) -> Option<String> {
    let off = Some(ours.abs_diff(theirs)).filter(|off| *off >= SUSPICIOUS_S)?;
    let off = match off {
        0..120 => format!("{off} s"),
        120..7_200 => format!("{} min", off / 60),
        7_200..172_800 => format!("{} h", off / 3_600),
        _ => format!("{} days", off / 86_400),
    };
    let side = if ours < theirs { "behind" } else { "ahead of" };
    let [ours, theirs] = [ours, theirs].map(rfc3339_secs);
    Some(format!(
        "the clock of this machine is {off} {side} that of the cluster: it shows {ours}, the cluster's {theirs}"
    ))
}

#[cfg(test)]
mod tests {
    use quorate_client::{Outcome, Rejection};

    use super::*;

    #[test]
    fn a_write_of_unknown_outcome_has_a_connection_fault_too() {
        let fault = Some(ConnectionFault::Ended);
        let client =
            Error::Unavailable { outcome: Outcome::Unknown, attempts: 1, last: String::new(), fault };
        let (source, done, next) = (Box::new(client.into()), String::new(), String::new());
        assert_eq!(connection_fault(&CliError::Partly { done, source, next }), fault);
        assert_eq!(connection_fault(&CliError::other("else")), None);
    }

    #[test]
    fn a_refused_certificate_is_named() {
        let settings = Context {
            cacert: Some("own/authority.crt".into()),
            cert: Some("own/operator.crt".into()),
            ..Context::default()
        };
        let cause = |fault| refused_certificate(fault, &settings).unwrap_or_default();
        assert!(cause(ConnectionFault::OtherAuthority).contains("own/authority.crt"));
        assert!(cause(ConnectionFault::Ended).contains("own/operator.crt"));
        assert_eq!(cause(ConnectionFault::CertificateExpired), "");
        assert_eq!(refused_certificate(ConnectionFault::Ended, &Context::default()), None);
    }

    #[test]
    fn a_wrong_clock_is_named_instead_of_times_that_nobody_gave() {
        let field = || "not_after".to_owned();
        let rejection = Rejection {
            reason: "too_late".into(),
            message: String::new(),
            field: field(),
            precondition: None,
        };
        let early = Error::InvalidArgument { field: field(), message: "too far ahead".into() };
        for (error, code) in [(Error::Rejected(Box::new(rejection)), 1), (early.clone(), 2)] {
            assert!(error.is_about_clock());
            let error = with_difference(error.into(), Micros::new(1_700_000_000_000_000));
            let (exit, next) = error.exit();
            assert!(error.full_message().contains("clock of this machine"), "{}", error.full_message());
            assert!(error.full_message().contains("the cluster's 2023-11-14T22:13:20Z"));
            assert_eq!(exit.code(), code);
            assert!(next.unwrap().contains("quorate doctor"));
        }
        assert_eq!(with_difference(early.into(), clock::now()).full_message(), "not_after: too far ahead");
    }

    #[test]
    fn clocks_that_differ_are_told_apart() {
        let now = 1_700_000_000;
        assert_eq!(compare(now, now + 9), None);
        assert_eq!(
            compare(now, now + 3_600).unwrap(),
            "the clock of this machine is 60 min behind that of the cluster: it shows 2023-11-14T22:13:20Z, the \
             cluster's 2023-11-14T23:13:20Z"
        );
        for (ahead, text) in [(10, "10 s ahead"), (86_400, "24 h ahead"), (800_000, "9 days ahead")] {
            assert!(compare(now + ahead, now).unwrap().contains(text), "{ahead}");
        }
    }
}
