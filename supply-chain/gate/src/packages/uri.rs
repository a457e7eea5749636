//! Repository URIs in one spelling, so that a URI from `sources.list` equals the one that apt reports for it.
//!
//! apt removes the user, the password, an empty authority, needless brackets and the final slash. It decodes percent signs in
//! `.list` files, but not in `.sources` files. Case and default ports are normalised too, because they select the same server.

use percent_encoding::percent_decode_str;

/// A URI, or a pattern for URIs.
pub(super) struct Uri {
    /// Without credentials. `*` stays as it is, and `%2A` never becomes one.
    pub(super) normalised: String,
    /// The scheme and the authority as they were written, or `None` if the host has a wildcard. It can contain a password.
    pub(super) site: Option<String>,
}

impl Uri {
    /// Returns `None` for other text, such as the ID of a dnf repository, which can contain colons but no slash.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let text = text.replace('"', "");
        let (written_scheme, rest) = text.split_once(':')?;
        let scheme = written_scheme.to_ascii_lowercase();
        let is_scheme = scheme.chars().all(|it| it.is_ascii_alphanumeric() || "+-.*".contains(it));
        if !is_scheme || !(rest.contains('/') || default_port(&scheme).is_some() || scheme == "cdrom") {
            return None;
        }
        let (authority, path) = split_authority(rest.strip_prefix("//").unwrap_or(rest));
        let decoded = decode(authority);
        let host = normalise_host(&scheme, decoded.rsplit('@').next().unwrap_or_default());
        let slashes = if host.is_empty() { "" } else { "//" };
        Some(Self {
            normalised: format!("{scheme}:{slashes}{host}{}", decode(path)),
            site: (!host.contains('*')).then(|| format!("{written_scheme}:{authority}")),
        })
    }
}

/// Removes the user and the password from every URI in a message.
pub(super) fn redact(message: &str) -> String {
    let mut redacted = String::new();
    for word in message.split_inclusive(char::is_whitespace) {
        match word.rsplit_once('@') {
            Some((before, host)) if before.contains(':') => {
                let start = before.find("://").map_or(0, |at| at + "://".len());
                redacted.push_str(&before[..start]);
                redacted.push_str(host);
            }
            _ => redacted.push_str(word),
        }
    }
    redacted
}

/// A slash in brackets belongs to the authority, as in the label of a disc.
fn split_authority(text: &str) -> (&str, &str) {
    let mut is_in_brackets = false;
    for (position, character) in text.char_indices() {
        match character {
            '[' | ']' => is_in_brackets = character == '[',
            '/' if !is_in_brackets => return text.split_at(position),
            _ => {}
        }
    }
    (text, "")
}

fn normalise_host(scheme: &str, host_and_port: &str) -> String {
    let text = host_and_port.to_ascii_lowercase();
    if text.contains('*') {
        return text;
    }
    let (host, port) = match text.rsplit_once(':') {
        Some((host, port)) if port.bytes().all(|it| it.is_ascii_digit()) => {
            (host, port.trim_start_matches('0'))
        }
        _ => (text.as_str(), ""),
    };
    let host = if host.contains([':', '/']) { host } else { host.trim_matches(['[', ']']) };
    if port.is_empty() || Some(port) == default_port(scheme) {
        host.to_owned()
    } else {
        format!("{host}:{port}")
    }
}

/// The last part of a scheme such as `tor+https` or `mirror+http` is the protocol.
fn default_port(scheme: &str) -> Option<&'static str> {
    match scheme.rsplit('+').next()? {
        "http" | "mirror" | "tor" => Some("80"),
        "https" => Some("443"),
        "ftp" => Some("21"),
        "ssh" => Some("22"),
        _ => None,
    }
}

/// Decodes twice, because the URI in a `.list` file is decoded by apt and again by the server.
fn decode(text: &str) -> String {
    let once = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
    let parts: Vec<_> = text.split('*').map(|part| once(&once(part)).replace('*', "%2A")).collect();
    parts.join("*")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equivalent_uris_have_one_spelling() {
        for (written, normalised) in [
            ("HTTPS://u:p%40s*%2F@Deb.Example:443/A%20b", "https://deb.example/A b"),
            ("tor+http://u@h:080/a@b", "tor+http://h/a@b"),
            ("https://[h]:80", "https://h:80"),
            ("http://u:p@[::1]:80/a%2Ab/*", "http://[::1]/a%2Ab/*"),
            ("http://*:80/a", "http://*:80/a"),
            ("http:h", "http://h"),
            ("mirror+file:///etc/a%2520b", "mirror+file:/etc/a b"),
            ("cdrom:[Debian GNU/Linux 12]/", "cdrom://[debian gnu/linux 12]/"),
        ] {
            assert_eq!(Uri::parse(written).unwrap().normalised, normalised);
        }
        assert!(["local", "*", "copr:Host:user"].into_iter().all(|it| Uri::parse(it).is_none()));
    }
}
