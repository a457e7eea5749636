//! Splits a connection URL into parameters. Errors never repeat any part of it, because it may contain a password.

use std::collections::BTreeMap;

use percent_encoding::percent_decode_str;

use crate::error::Error;

pub(super) fn parse(url: &str) -> Result<BTreeMap<String, String>, Error> {
    let (_, rest) = url.split_once("://").ok_or_else(|| invalid("it must begin with postgresql://"))?;
    let (credentials, rest) = rest.split_once('@').unwrap_or(("", rest));
    // Otherwise a piece of the password could be taken for a host, and be sent to a name server.
    if credentials.contains(['/', '?']) || rest.contains('@') {
        return Err(invalid(
            "write @ as %40 unless it precedes the host, and / and ? in a password as %2F and %3F",
        ));
    }
    let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
    let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
    let (addresses, database) = rest.split_once('/').unwrap_or((rest, ""));
    let addresses = addresses.split(',').map(host_and_port).collect::<Result<Vec<_>, _>>()?;
    let (hosts, ports): (Vec<_>, Vec<_>) = addresses.into_iter().unzip();
    let (hosts, ports) = (hosts.join(","), ports.join(","));
    let mut parameters = BTreeMap::new();
    for (name, value) in
        [("user", user), ("password", password), ("host", &hosts), ("port", &ports), ("dbname", database)]
    {
        if !value.is_empty() {
            parameters.insert(name.to_owned(), decode(value)?);
        }
    }
    for pair in query.split_terminator('&') {
        let (name, value) = pair.split_once('=').ok_or_else(|| invalid("a parameter has no value"))?;
        parameters.insert(decode(name)?, decode(value)?);
    }
    Ok(parameters)
}

fn host_and_port(address: &str) -> Result<(&str, &str), Error> {
    let Some(bracketed) = address.strip_prefix('[') else {
        return Ok(address.split_once(':').unwrap_or((address, "")));
    };
    let parts = bracketed.split_once("]:").or_else(|| Some((bracketed.strip_suffix(']')?, "")));
    parts.ok_or_else(|| invalid("write an IPv6 address as [ADDRESS] or [ADDRESS]:PORT"))
}

fn decode(text: &str) -> Result<String, Error> {
    Ok(percent_decode_str(text).decode_utf8().map_err(|_| invalid("it is not UTF-8"))?.into_owned())
}

fn invalid(problem: &str) -> Error {
    Error::Settings(format!("the PostgreSQL URL cannot be used: {problem}"))
}
