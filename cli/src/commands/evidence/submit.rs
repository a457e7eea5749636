//! `quorate evidence submit`: sends evidence to every node.

use std::fmt::Display;
use std::path::Path;

use quorate_client::files::read_receipt;
use quorate_client::{Error, Evidence};
use serde::Serialize;

use crate::args::Global;
use crate::error::{CliError, Exit};
use crate::output::{Table, text};
use crate::session::online;

/// The JSON output `submission`.
#[derive(Debug, Serialize)]
struct Document {
    file: String,
    replicas: Vec<Response>,
}

#[derive(Debug, Serialize)]
struct Response {
    endpoint: String,
    /// The nodes that the evidence convicts, according to this replica.
    convicted: Vec<String>,
    error: Option<String>,
}

pub(super) fn run(global: &Global, file: &Path) -> Result<Exit, CliError> {
    let invalid = |error: &dyn Display| {
        let next =
            "it proves nothing against a node of this cluster; check it with `quorate evidence verify`";
        CliError::unverified(format!("evidence {}: {error}", file.display()), next)
    };
    let evidence = Evidence::parse(&read_receipt(file)?).map_err(|error| invalid(&error))?;
    let results = online(global, async |session| Ok(session.client.submit_evidence(&evidence).await))?;
    let errors: Vec<&Error> = results.iter().filter_map(|(_, result)| result.as_ref().err()).collect();
    if let Some(first) = errors.first().filter(|_| errors.len() == results.len()) {
        let rejection = errors.iter().find(|error| matches!(error, Error::InvalidArgument { .. }));
        return Err(rejection.map_or_else(|| Error::clone(first).into(), |error| invalid(error)));
    }
    let responses = results.into_iter().map(|(endpoint, result)| Response {
        endpoint,
        convicted: result.iter().flatten().map(ToString::to_string).collect(),
        error: result.err().map(|error| error.to_string()),
    });
    let document = Document { file: file.display().to_string(), replicas: responses.collect() };
    global.output().result("submission", &document, table)
}

fn table(document: &Document) -> String {
    let mut table = Table::new(["ENDPOINT", "RESULT"]);
    for response in &document.replicas {
        let result = match &response.error {
            Some(error) => error.clone(),
            None if response.convicted.is_empty() => "no node is convicted".to_owned(),
            None => format!("convicted node {}", response.convicted.join(" and node ")),
        };
        table.row([&text::line(&response.endpoint), &text::line(&result)]);
    }
    table.to_string()
}
