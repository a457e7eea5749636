//! Reads the pages of the manual, so that tests can run what they show.

use std::fs;

use crate::house::root;

/// Returns a page, such as `docs/notarizing.md`. With an anchor, as in `docs/notarizing.md#limits`, it returns that section
/// with its subsections.
///
/// # Panics
/// If there is no such page or section.
pub fn read(reference: &str) -> String {
    let (path, anchor) = reference.split_once('#').map_or((reference, None), |(path, to)| (path, Some(to)));
    let page = fs::read_to_string(root().join(path)).unwrap_or_else(|error| panic!("{path}: {error}"));
    let Some(anchor) = anchor else { return page };
    section(&page, anchor).unwrap_or_else(|| panic!("{path} has no section #{anchor}")).to_owned()
}

/// A heading of a page.
#[derive(Debug)]
pub struct Heading {
    /// The number of `#` characters.
    pub level: usize,
    /// The name that links use.
    pub anchor: String,
    offset: usize,
}

/// Returns the headings of a page. Comments in code blocks look the same, and are skipped.
pub fn headings(page: &str) -> Vec<Heading> {
    let (mut found, mut in_block, mut offset) = (Vec::new(), false, 0);
    for line in page.split_inclusive('\n') {
        in_block ^= line.trim_start().starts_with("```");
        let title = line.trim_start_matches('#');
        if !in_block && title.len() < line.len() {
            let mut anchor = title.trim().to_lowercase().replace(' ', "-");
            anchor.retain(|c| c.is_alphanumeric() || "-_".contains(c));
            found.push(Heading { level: line.len() - title.len(), anchor, offset });
        }
        offset += line.len();
    }
    found
}

fn section<'a>(page: &'a str, anchor: &str) -> Option<&'a str> {
    let mut rest = headings(page).into_iter().skip_while(|heading| heading.anchor != anchor);
    let first = rest.next()?;
    let end = rest.find(|next| next.level <= first.level).map_or(page.len(), |next| next.offset);
    Some(&page[first.offset..end])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_section_includes_its_subsections_and_code() {
        let wanted = "## The `x` flag\n```sh\n# a comment\n```\n### Details\n";
        let page = format!("# Title\n{wanted}## Next\n");
        assert_eq!(section(&page, "the-x-flag"), Some(wanted));
        assert_eq!(section(&page, "next"), Some("## Next\n"));
        assert_eq!(section(&page, "a-comment"), None);
    }
}
