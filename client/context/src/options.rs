//! The settings of a client that belong to one run of a program, and so are not part of a context.

use std::time::Duration;

use quorate_client::ClientBuilder;

use crate::error::ContextError;
use crate::variables;

/// What a flag, an argument or a variable says about a client's calls. `None` leaves the client's default.
#[derive(Debug, Clone, Default)]
pub struct CallOptions {
    /// See [`ClientBuilder::timeout`].
    pub timeout: Option<Duration>,
    /// See [`ClientBuilder::max_age`].
    pub max_age: Option<Duration>,
    /// See [`ClientBuilder::act_as`].
    pub act_as: Option<String>,
}

impl CallOptions {
    /// Takes what is not set from the environment. The variable of an option that is set is not read, so it may be invalid.
    pub fn or_variables(self) -> Result<Self, ContextError> {
        Ok(Self {
            timeout: if self.timeout.is_some() { self.timeout } else { variables::timeout()? },
            max_age: if self.max_age.is_some() { self.max_age } else { variables::max_age()? },
            act_as: if self.act_as.is_some() { self.act_as } else { variables::act_as()? },
        })
    }

    /// Sets these options on a builder.
    pub fn configure(self, mut builder: ClientBuilder) -> ClientBuilder {
        if let Some(timeout) = self.timeout {
            builder = builder.timeout(timeout);
        }
        if let Some(limit) = self.max_age {
            builder = builder.max_age(limit);
        }
        if let Some(principal) = self.act_as {
            builder = builder.act_as(principal);
        }
        builder
    }
}
