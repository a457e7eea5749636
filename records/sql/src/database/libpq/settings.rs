//! Gathers the connection parameters in libpq's order of precedence: the URL, its service, and the environment.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::url;
use crate::error::Error;

/// What is done with a parameter.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Use {
    /// The driver interprets it.
    Driver,
    /// This module interprets it.
    Own,
    /// It protects nothing, or concerns a kind of login that fails anyway.
    Ignored,
    /// It is an error, unless it has one of these values, which demand nothing.
    Only(&'static [&'static str]),
}

/// The name of each parameter, its variable if it has one, and its use.
const PARAMETERS: [(&str, &str, Use); 44] = [
    ("service", "PGSERVICE", Use::Own),
    ("host", "PGHOST", Use::Own),
    ("hostaddr", "PGHOSTADDR", Use::Own),
    ("port", "PGPORT", Use::Own),
    ("dbname", "PGDATABASE", Use::Own),
    ("user", "PGUSER", Use::Own),
    ("password", "PGPASSWORD", Use::Own),
    ("passfile", "PGPASSFILE", Use::Own),
    ("sslmode", "PGSSLMODE", Use::Own),
    ("requiressl", "PGREQUIRESSL", Use::Own),
    ("sslrootcert", "PGSSLROOTCERT", Use::Own),
    ("sslcrl", "PGSSLCRL", Use::Own),
    ("sslcert", "PGSSLCERT", Use::Own),
    ("sslkey", "PGSSLKEY", Use::Own),
    ("sslsni", "PGSSLSNI", Use::Own),
    ("ssl_min_protocol_version", "PGSSLMINPROTOCOLVERSION", Use::Own),
    ("ssl_max_protocol_version", "PGSSLMAXPROTOCOLVERSION", Use::Own),
    ("sslnegotiation", "PGSSLNEGOTIATION", Use::Driver),
    ("channel_binding", "PGCHANNELBINDING", Use::Driver),
    ("options", "PGOPTIONS", Use::Driver),
    ("application_name", "PGAPPNAME", Use::Driver),
    ("connect_timeout", "PGCONNECT_TIMEOUT", Use::Driver),
    ("target_session_attrs", "PGTARGETSESSIONATTRS", Use::Driver),
    ("load_balance_hosts", "PGLOADBALANCEHOSTS", Use::Driver),
    ("tcp_user_timeout", "", Use::Driver),
    ("keepalives", "", Use::Driver),
    ("keepalives_idle", "", Use::Driver),
    ("keepalives_interval", "", Use::Driver),
    ("keepalives_count", "", Use::Driver),
    ("keepalives_retries", "", Use::Driver),
    ("sslcertmode", "PGSSLCERTMODE", Use::Only(&["disable", "allow"])),
    ("gssencmode", "PGGSSENCMODE", Use::Only(&["disable", "prefer"])),
    ("require_auth", "PGREQUIREAUTH", Use::Only(&[])),
    ("requirepeer", "PGREQUIREPEER", Use::Only(&[])),
    ("sslcrldir", "PGSSLCRLDIR", Use::Only(&[])),
    ("sslpassword", "", Use::Only(&[])),
    ("min_protocol_version", "PGMINPROTOCOLVERSION", Use::Only(&["3.0"])),
    ("max_protocol_version", "", Use::Ignored),
    ("fallback_application_name", "", Use::Ignored),
    ("gsslib", "", Use::Ignored),
    ("client_encoding", "", Use::Ignored),
    ("sslcompression", "", Use::Ignored),
    ("krbsrvname", "", Use::Ignored),
    ("gssdelegation", "", Use::Ignored),
];

/// An empty value of these is probably a shell variable that was not set, and would turn a check off.
const NEVER_EMPTY: [&str; 5] = ["service", "sslmode", "sslrootcert", "sslcrl", "channel_binding"];

/// Where Debian and Red Hat keep the system's service file.
const SYSTEM_DIRECTORIES: [&str; 2] = ["/etc/postgresql-common", "/etc"];

pub(super) type Environment<'a> = &'a dyn Fn(&str) -> Option<OsString>;

#[derive(Clone)]
pub(super) struct Settings {
    values: BTreeMap<String, String>,
    pub(super) is_mode_in_url: bool,
    pub(super) home: Option<PathBuf>,
}

impl Settings {
    pub(super) fn gather(url: &str, environment: Environment<'_>) -> Result<Self, Error> {
        let variable = |name: &str| {
            let value = environment(name).map(OsString::into_string).transpose();
            value.map_err(|_| invalid(format!("{name} is not UTF-8")))
        };
        let home = environment("HOME").filter(|home| !home.is_empty()).map(PathBuf::from);
        let in_url = url::parse(url)?;
        if !in_url.keys().all(|name| is_known(name)) {
            return Err(invalid("the URL has a parameter that is misspelt or not supported"));
        }
        let mut values = BTreeMap::new();
        for (name, variable_name, _) in PARAMETERS.iter().filter(|(_, variable, _)| !variable.is_empty()) {
            values.extend(variable(variable_name)?.map(|value| ((*name).to_owned(), value)));
        }
        if let Some(name) = in_url.get("service").or(values.get("service")).filter(|name| !name.is_empty()) {
            let service = read_service(name, home.as_deref(), environment)?;
            values.extend(service);
        }
        let is_mode_in_url = in_url.contains_key("sslmode");
        values.extend(in_url);
        for (name, variable, usage) in PARAMETERS {
            let shown = if variable.is_empty() { name.to_owned() } else { format!("{name} ({variable})") };
            match (values.get(name).map(String::as_str), usage) {
                (Some(""), _) if NEVER_EMPTY.contains(&name) => {
                    return Err(invalid(format!("{shown} is empty; give it a value, or unset it")));
                }
                (Some(""), _) => drop(values.remove(name)),
                (Some(value), Use::Only(harmless)) if !harmless.contains(&value) => {
                    return Err(invalid(format!("what {shown} demands is not supported; unset it")));
                }
                _ => {}
            }
        }
        Ok(Self { values, is_mode_in_url, home })
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str)
    }

    /// The parameters that the driver interprets, in its `name='value'` syntax.
    pub(super) fn for_driver(&self) -> String {
        let quoted = |name: &str| {
            let (name, value) = match (name, self.get(name)?) {
                ("keepalives_count", value) => ("keepalives_retries", value),
                ("target_session_attrs", "primary") => (name, "read-write"),
                ("target_session_attrs", "standby") => (name, "read-only"),
                (_, value) => (name, value),
            };
            Some(format!("{name}='{}' ", value.replace('\\', "\\\\").replace('\'', "\\'")))
        };
        PARAMETERS
            .iter()
            .filter(|(.., usage)| *usage == Use::Driver)
            .filter_map(|(name, ..)| quoted(name))
            .collect()
    }

    /// The file that a parameter names, or else the one in `~/.postgresql` if it exists.
    pub(super) fn file(&self, name: &str, default: &str) -> Result<Option<PathBuf>, Error> {
        if let Some(named) = self.get(name) {
            return Ok(Some(named.into()));
        }
        let Some(path) = self.home.as_ref().map(|home| home.join(".postgresql").join(default)) else {
            return Ok(None);
        };
        Ok(exists(&path)?.then_some(path))
    }
}

fn is_known(name: &str) -> bool {
    PARAMETERS.iter().any(|(known, ..)| *known == name)
}

/// A file that cannot be examined does not count as absent, because it may demand a check.
fn exists(path: &Path) -> Result<bool, Error> {
    match path.try_exists() {
        Err(error) if error.kind() == io::ErrorKind::NotADirectory => Ok(false),
        result => result.map_err(unusable(path)),
    }
}

fn read_service(
    name: &str,
    home: Option<&Path>,
    environment: Environment<'_>,
) -> Result<BTreeMap<String, String>, Error> {
    let named = environment("PGSERVICEFILE").map(PathBuf::from);
    let own = named.clone().or_else(|| Some(home?.join(".pg_service.conf")));
    let directories = environment("PGSYSCONFDIR")
        .map_or_else(|| SYSTEM_DIRECTORIES.map(PathBuf::from).to_vec(), |directory| vec![directory.into()]);
    for path in own.into_iter().chain(directories.iter().map(|directory| directory.join("pg_service.conf"))) {
        if named.as_ref() != Some(&path) && !exists(&path)? {
            continue;
        }
        let text = fs::read_to_string(&path).map_err(unusable(&path))?;
        let lines = (1_usize..).zip(text.lines().map(str::trim));
        let mut lines = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#'));
        if !lines.any(|(_, line)| line.starts_with(&format!("[{name}]"))) {
            continue;
        }
        let mut values = BTreeMap::new();
        for (number, line) in lines.take_while(|(_, line)| !line.starts_with('[')) {
            let pair = line.split_once('=').filter(|(name, _)| is_known(name) && *name != "service");
            let (name, value) =
                pair.ok_or_else(|| unusable(&path)(format!("line {number} is not a supported NAME=VALUE")))?;
            values.entry(name.to_owned()).or_insert_with(|| value.to_owned());
        }
        return Ok(values);
    }
    Err(invalid(format!("no service file defines the service {name}")))
}

pub(super) fn invalid(problem: impl Display) -> Error {
    Error::Settings(format!("the settings for PostgreSQL cannot be used: {problem}"))
}

pub(super) fn unusable<P: Display>(path: &Path) -> impl Fn(P) -> Error {
    move |problem| invalid(format!("{}: {problem}", path.display()))
}
