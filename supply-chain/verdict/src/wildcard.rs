//! The patterns of policies and signer rules.

/// Whether a pattern matches the whole text. In the pattern, `*` matches any text and no other character is special.
pub fn matches_wildcard(pattern: &str, text: &str) -> bool {
    let mut escaped = pattern.split('*').map(glob::Pattern::escape).collect::<Vec<_>>().join("*");
    while escaped.contains("**") {
        escaped = escaped.replace("**", "*");
    }
    glob::Pattern::new(&escaped).is_ok_and(|pattern| pattern.matches(text))
}
