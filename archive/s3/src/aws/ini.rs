//! The syntax of `~/.aws/config` and `~/.aws/credentials`.

use std::collections::BTreeMap;

/// A setting that is indented below `s3 =` has a name such as `s3.endpoint_url`.
pub(super) type Section = BTreeMap<String, String>;

/// Returns each section with its heading, or the number of a malformed line. The line itself may hold a secret.
pub(super) fn parse(text: &str) -> Result<Vec<(&str, Section)>, usize> {
    let mut sections: Vec<(&str, Section)> = Vec::new();
    // The name and indentation of the last setting that is not nested.
    let mut outer: Option<(String, usize)> = None;
    for (number, whole) in (1_usize..).zip(text.trim_start_matches('\u{feff}').lines()) {
        let (line, indentation) = (whole.trim(), whole.len() - whole.trim_start().len());
        if line.is_empty() || line.starts_with(['#', ';']) {
            continue;
        }
        let parent = outer.as_ref().filter(|(_, depth)| indentation > *depth).map(|(name, _)| name.clone());
        if parent.is_none()
            && let Some(rest) = line.strip_prefix('[')
        {
            sections.push((rest.split_once(']').ok_or(number)?.0, Section::new()));
            outer = None;
            continue;
        }
        let (_, section) = sections.last_mut().ok_or(number)?;
        if let Some(value) =
            parent.as_ref().and_then(|name| section.get_mut(name)).filter(|it| !it.is_empty())
        {
            value.extend(["\n", line]);
            continue;
        }
        let (name, value) = line.split_once(['=', ':']).ok_or(number)?;
        let mut name = name.trim_end().to_ascii_lowercase();
        match parent {
            Some(parent) => name = format!("{parent}.{name}"),
            None => outer = Some((name.clone(), indentation)),
        }
        section.insert(name, value.trim_start().to_owned());
    }
    Ok(sections)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_are_nested_or_continued_by_their_indentation() {
        let text = "; note\r\n[a] # note\r\n  Key = x=#y\r\n  s3 =\r\n    url = http://h\r\n  long: one\r\n    two\r\n[b]\r\n";
        let section = [("key", "x=#y"), ("s3", ""), ("s3.url", "http://h"), ("long", "one\ntwo")];
        let section = section.map(|(name, value)| (name.to_owned(), value.to_owned()));
        assert_eq!(parse(text), Ok(vec![("a", section.into()), ("b", Section::new())]));
        for (text, line) in [("key = x", 1), ("[a]\n\nsecret", 3), ("[a", 1)] {
            assert_eq!(parse(text), Err(line));
        }
    }
}
