//! Logs a person in through the cluster's identity provider.

use std::path::Path;

use quorate_client::ApiKey;
use quorate_context::login::{Confirmation, TokenLogin, providers};
use quorate_core::system::login::Provider;

use crate::args::Global;
use crate::error::CliError;
use crate::output::Output;
use crate::process::block_on;
use crate::session::trusting_builder;

/// Gets a token through the device flow. Returns `None` if the cluster has no provider for people, and none was named.
pub(super) fn log_in(
    global: &Global,
    name: Option<&str>,
    contexts: &Path,
) -> Result<Option<TokenLogin>, CliError> {
    block_on(async {
        let (builder, _) = trusting_builder(global, &global.settings()?)?;
        let client = builder.api_key(ApiKey::generate()?).build()?;
        let Some(provider) = select(providers(&client).await?, name)? else { return Ok(None) };
        // The login cannot go on without it, so --quiet does not hide it.
        let show = |Confirmation { url, code }: &Confirmation| {
            Output::new(global.output.documents(), false)
                .hint(&format!("To log in, open {url} and confirm the code {code}"));
        };
        Ok(Some(TokenLogin::from_provider(&provider, contexts, show).await?))
    })
}

fn select(mut providers: Vec<Provider>, name: Option<&str>) -> Result<Option<Provider>, CliError> {
    let names = providers.iter().map(|provider| provider.name.as_str()).collect::<Vec<_>>().join(", ");
    let next = match providers.is_empty() {
        true => "an administrator adds one with `quorate access issuer add --client-id`".to_owned(),
        false => format!("give --issuer with one of these names: {names}"),
    };
    match name {
        Some(name) => match providers.into_iter().find(|provider| provider.name == name) {
            None => Err(CliError::usage(
                format!("this cluster has no identity provider for people named {name}"),
                next,
            )),
            found => Ok(found),
        },
        None if providers.len() > 1 => {
            Err(CliError::usage("this cluster has several identity providers", next))
        }
        None => Ok(providers.pop()),
    }
}
