//! Finds a password in a file of `host:port:database:user:password` lines, such as `~/.pgpass`.

use std::fs::File;
use std::io::{self, Read as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

/// Returns the password of the first line that matches the host, port, database and user. As in libpq, a file that others can access
/// is not used.
pub(super) fn find(path: &Path, wanted: [&str; 4]) -> io::Result<Option<String>> {
    let mut file = File::open(path)?;
    let metadata = file.metadata()?;
    if !metadata.is_file() || metadata.mode() & 0o077 != 0 {
        return Err(io::Error::other("it must be a regular file with mode 0600"));
    }
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    let text = String::from_utf8_lossy(&bytes);
    Ok(text.lines().filter(|line| !line.starts_with('#')).find_map(|line| password_in(line, wanted)))
}

fn password_in(mut line: &str, wanted: [&str; 4]) -> Option<String> {
    for wanted in wanted {
        let (text, rest) = field(line);
        if text != wanted && !line.starts_with("*:") {
            return None;
        }
        line = rest?;
    }
    Some(field(line).0)
}

/// The text up to the first colon that is not escaped, and what follows that colon.
fn field(line: &str) -> (String, Option<&str>) {
    let (mut text, mut characters) = (String::new(), line.chars());
    while let Some(character) = characters.next() {
        match character {
            ':' => return (text, Some(characters.as_str())),
            '\\' => text.push(characters.next().unwrap_or('\\')),
            _ => text.push(character),
        }
    }
    (text, None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_matches_by_all_four_fields() {
        for (line, password) in [
            (r"\:\:1:5432:audit:ada:a\:b\\c:comment", Some(r"a:b\c")),
            ("*:*:*:*:any", Some("any")),
            (r"\*:*:*:*:literal", None),
            ("*:5433:*:*:port", None),
            ("*:*:other:*:database", None),
            ("*:*:*:adam:user", None),
            ("*:*:*:ada", None),
        ] {
            assert_eq!(password_in(line, ["::1", "5432", "audit", "ada"]).as_deref(), password, "{line}");
        }
    }
}
