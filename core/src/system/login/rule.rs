//! Rules that map the claims of a token, or the names in a certificate, to a principal.

use prost::Message;

use super::token::Token;

/// The names in a certificate that a rule can match: three kinds of subject alternative name, then the subject's common name,
/// organisation and organisational unit.
pub const CERTIFICATE_NAMES: [&str; 6] = ["uri", "dns", "email", "cn", "o", "ou"];

/// Maps a token or certificate that matches all of the patterns to a principal.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct LoginRule {
    /// The name of the principal.
    #[prost(string, tag = "1")]
    pub principal: String,
    /// At least one.
    #[prost(message, repeated, tag = "2")]
    pub claims: Vec<ClaimPattern>,
}

/// A claim that a token must contain, or a name that a certificate must contain.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ClaimPattern {
    /// The claim, such as `repository` or `realm_access.roles`, or one of [`CERTIFICATE_NAMES`].
    #[prost(string, tag = "1")]
    pub name: String,
    /// The exact value, or a prefix followed by `*`. A DNS name takes a wildcard as its first label instead.
    #[prost(string, tag = "2")]
    pub value: String,
}

impl LoginRule {
    pub(super) fn matches_token(&self, token: &Token<'_>) -> bool {
        self.matches(|pattern| token.values(&pattern.name).iter().any(|value| pattern.matches(value)))
    }

    pub(super) fn matches_certificate(&self, names: &[(&str, String)]) -> bool {
        self.matches(|pattern| {
            let mut values = names.iter().filter(|(kind, _)| *kind == pattern.name).map(|(_, value)| value);
            values.any(
                |value| if pattern.is_dns() { pattern.matches_dns(value) } else { pattern.matches(value) },
            )
        })
    }

    fn matches(&self, is_met: impl Fn(&ClaimPattern) -> bool) -> bool {
        !self.claims.is_empty() && self.claims.iter().all(is_met)
    }
}

impl ClaimPattern {
    pub(super) fn is_valid_for_tokens(&self) -> bool {
        !self.name.is_empty() && is_literal(self.value.strip_suffix('*').unwrap_or(&self.value))
    }

    pub(super) fn is_valid_for_certificates(&self) -> bool {
        // A prefix would be unsafe for DNS names: anyone can own `app.example.attacker.example`.
        if self.is_dns() {
            return is_literal(self.value.strip_prefix("*.").unwrap_or(&self.value));
        }
        CERTIFICATE_NAMES.contains(&self.name.as_str()) && self.is_valid_for_tokens()
    }

    fn is_dns(&self) -> bool {
        self.name == "dns"
    }

    fn matches(&self, value: &str) -> bool {
        match self.value.strip_suffix('*') {
            Some(prefix) => value.starts_with(prefix),
            None => value == self.value,
        }
    }

    fn matches_dns(&self, name: &str) -> bool {
        match self.value.strip_prefix("*.") {
            Some(domain) => {
                name.split_once('.').is_some_and(|(_, parent)| parent.eq_ignore_ascii_case(domain))
            }
            None => name.eq_ignore_ascii_case(&self.value),
        }
    }
}

fn is_literal(text: &str) -> bool {
    !text.is_empty() && !text.contains('*')
}
