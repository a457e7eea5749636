//! Setting up a client, once in each process, and closing it.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use quorate_base::time::clock;
use quorate_client::quorate_core::text::restore;
use quorate_client::{ApiKey, Client, ClientBuilder, Error, Ledger, Policy};
use quorate_context::login::Renewal;
use quorate_context::{CallOptions, Context, ContextError, Trust, endpoint_list, variables};
use quorate_trail::Route;
use tokio::sync::watch;

use crate::calls::runtime;
use crate::errors::{closed, config_error, seconds, to_python};
use crate::fork::PerProcess;
use crate::warnings;

/// The settings. Certificates, keys and policies are the contents of files.
#[derive(FromPyObject)]
#[pyo3(from_item_all)]
pub(crate) struct Settings {
    endpoints: Vec<String>,
    policies: Vec<Vec<u8>>,
    cacert: Option<Vec<u8>>,
    identity: Option<(Vec<u8>, Vec<u8>)>,
    api_key: Option<Vec<u8>>,
    files: Files,
    /// `None` if there is no home directory.
    trust_dir: Option<PathBuf>,
    /// Whether `trust_dir` is the default one, which need not be writable.
    trust_dir_is_default: bool,
    evidence_dir: Option<PathBuf>,
    /// `None` leaves it to the variable.
    timeout: Option<f64>,
    /// `None` leaves it to the variable.
    max_age: Option<f64>,
    plaintext: bool,
    /// `false` leaves it to the variable.
    known_only: bool,
    /// `None` leaves it to the variable.
    act_as: Option<String>,
}

/// The absolute paths from which those contents were read.
#[derive(Clone, FromPyObject)]
#[pyo3(from_item_all)]
struct Files {
    policies: Vec<PathBuf>,
    cacert: Option<PathBuf>,
    identity: Option<(PathBuf, PathBuf)>,
    api_key: Option<PathBuf>,
}

impl Files {
    /// Each process reloads on its own, because a fork could copy a lock that another thread holds.
    fn reload(&self, builder: ClientBuilder) -> ClientBuilder {
        let mut builder = builder.reload_policies_from(&self.policies);
        if let Some(path) = &self.cacert {
            builder = builder.reload_ca_from(path);
        }
        if let Some((chain, key)) = &self.identity {
            builder = builder.reload_identity_from(chain, key);
        }
        if let Some(path) = &self.api_key {
            builder = builder.reload_api_key_from(path);
        }
        builder
    }

    /// Renews the login if the key is that of `quorate login`. Each process does so on its own, under a lock that they share.
    fn renew(&self, builder: ClientBuilder) -> Result<ClientBuilder, Error> {
        let settings = Context { api_key_file: self.api_key.clone(), ..Context::default() };
        match Renewal::of(&settings, clock::now) {
            Some(renewal) => renewal.maintain(builder, warnings::collector()),
            None => Ok(builder),
        }
    }
}

/// The key of a client.
struct Identity {
    certificate: Option<(Vec<u8>, Vec<u8>)>,
    api_key: Option<ApiKey>,
}

impl Identity {
    fn of(settings: &Settings) -> PyResult<Self> {
        let parse = |key: &[u8]| String::from_utf8_lossy(&restore(key)).parse::<ApiKey>();
        let api_key = settings.api_key.as_deref().map(parse).transpose();
        let api_key = api_key.map_err(|error| PyValueError::new_err(error.to_string()))?;
        Ok(Self { certificate: settings.identity.clone(), api_key })
    }

    /// Each process loads the key on its own, because a fork could copy the lock of a thread that is signing a write.
    fn load(&self, builder: ClientBuilder) -> ClientBuilder {
        match (self.api_key.clone(), self.certificate.clone()) {
            (Some(key), _) => builder.api_key(key),
            (None, Some((chain, key))) => builder.identity_pem(chain, key),
            (None, None) => builder,
        }
    }
}

/// A client, which each process makes for itself.
pub(crate) struct Connection {
    builder: ClientBuilder,
    identity: Identity,
    files: Files,
    /// What to tell the user if the trust store is read-only.
    pub(crate) warning: Option<String>,
    made: PerProcess<Arc<Made>>,
    is_closed: AtomicBool,
    /// Ends the background tasks of iterators.
    closing: PerProcess<watch::Sender<bool>>,
}

/// Everything that keeps network connections open.
struct Made {
    client: Client,
    ledgers: Mutex<BTreeMap<String, Ledger>>,
    routes: Mutex<BTreeMap<String, Route>>,
}

impl Connection {
    /// What is wrong with the settings is said here, and not by the first call.
    pub(crate) fn new(py: Python<'_>, settings: Settings) -> PyResult<Self> {
        let trust = trust(&settings).map_err(|error| config_error(py, error))?;
        let (identity, files) = (Identity::of(&settings)?, settings.files.clone());
        let connection = Self {
            builder: trust.configure(builder(py, settings)?),
            identity,
            files,
            warning: trust.warning,
            made: PerProcess::new(),
            is_closed: AtomicBool::new(false),
            closing: PerProcess::new(),
        };
        connection.client(py)?;
        Ok(connection)
    }

    pub(crate) fn client(&self, py: Python<'_>) -> PyResult<Client> {
        Ok(self.made(py)?.client.clone())
    }

    pub(crate) fn ledger(&self, py: Python<'_>, name: &str) -> PyResult<Ledger> {
        let made = self.made(py)?;
        let mut ledgers = made.ledgers.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(ledger) = ledgers.get(name) {
            return Ok(ledger.clone());
        }
        Ok(ledgers.entry(name.to_owned()).or_insert(made.client.ledger(name)).clone())
    }

    /// The route to the current ledger of the trail with this name.
    pub(crate) fn route(&self, py: Python<'_>, name: &str) -> PyResult<Route> {
        let made = self.made(py)?;
        let mut routes = made.routes.lock().unwrap_or_else(PoisonError::into_inner);
        Ok(routes.entry(name.to_owned()).or_insert_with(|| Route::new(&made.client.ledger(name))).clone())
    }

    fn made(&self, py: Python<'_>) -> PyResult<Arc<Made>> {
        self.check_open(py)?;
        let _entered = runtime()?.enter();
        let make = || {
            let builder = self.identity.load(self.builder.clone().on_warning(warnings::collector()));
            let builder = self.files.reload(builder);
            let client = self.files.renew(builder).and_then(ClientBuilder::build);
            client
                .map(|client| Arc::new(Made { client, ledgers: Mutex::default(), routes: Mutex::default() }))
        };
        self.made.get(make).map_err(|error| to_python(py, &error))
    }

    /// Gives up the client of this process, whose connections end with its last call. The next call makes a new one.
    pub(crate) fn disconnect(&self) -> Option<Client> {
        self.made.take().map(|made| made.client.clone())
    }

    /// Ends the iterators, and refuses all later calls.
    pub(crate) fn close(&self) {
        self.is_closed.store(true, Ordering::Release);
        self.closing().send_replace(true);
    }

    pub(crate) fn check_open(&self, py: Python<'_>) -> PyResult<()> {
        if self.is_closed.load(Ordering::Acquire) {
            return Err(closed(py, "the client is closed: create a new one"));
        }
        Ok(())
    }

    /// Becomes true when the client is closed.
    pub(crate) fn closing(&self) -> watch::Sender<bool> {
        let Ok(closing) = self.closing.get(|| Ok::<_, Infallible>(watch::Sender::new(false)));
        closing
    }
}

fn trust(settings: &Settings) -> Result<Trust, ContextError> {
    let known_only = settings.known_only || variables::known_only()?;
    match &settings.trust_dir {
        Some(directory) if settings.trust_dir_is_default => Trust::by_default(directory, known_only),
        Some(directory) => Trust::named(directory, known_only),
        None => Trust::without_home(None, known_only),
    }
}

fn builder(py: Python<'_>, settings: Settings) -> PyResult<ClientBuilder> {
    let policies = settings.policies.into_iter().map(policy).collect::<PyResult<Vec<_>>>()?;
    let options = CallOptions {
        timeout: settings.timeout.map(seconds).transpose()?,
        max_age: settings.max_age.map(seconds).transpose()?,
        act_as: settings.act_as,
    };
    let options = options.or_variables().map_err(|error| config_error(py, error))?;
    let mut builder =
        options.configure(Client::builder().endpoints(endpoint_list(&settings.endpoints)).policies(policies));
    if let Some(pem) = settings.cacert {
        builder = builder.ca_pem(pem);
    }
    if let Some(directory) = settings.evidence_dir {
        builder = builder.evidence_dir(directory);
    }
    if settings.plaintext {
        builder = builder.plaintext();
    }
    Ok(builder)
}

pub(crate) fn policy(file: Vec<u8>) -> PyResult<Policy> {
    Policy::parse(file)
        .map_err(|error| PyValueError::new_err(format!("the trust policy cannot be used: {error}")))
}
