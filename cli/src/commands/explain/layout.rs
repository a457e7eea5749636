//! Lays out an explanation for a terminal of 100 columns.
//!
//! All text passes through [`Page`], which escapes it. Wrapped lines are indented, so text from the ledger cannot imitate a label
//! or a command.

use std::cmp::Reverse;

use quorate_gate::Refusal;
use quorate_gate::explanation::{
    Advisory, Authorship, Explained, Explanation, StoredDocument, Withdrawal, subject,
};

use crate::output::{notary, text};

const WIDTH: usize = 100;
const LABEL_WIDTH: usize = 13;
/// An artifact that is built every night has many records and SBOMs, of which the newest matter.
const SHOWN_NEWEST: usize = 5;
/// Of each other kind of entry, the page shows this many. The JSON output has all of them.
const SHOWN: usize = 10;
/// A longer text is cut off. The JSON output has all of it.
const MAX_TEXT: usize = 1_000;

#[derive(Default)]
struct Page(String);

pub(super) fn text(document: &Explanation) -> String {
    let pages: Vec<_> = document.artifacts.iter().map(|it| Page::of(document, it).0).collect();
    pages.join(&format!("\n{}\n\n", "-".repeat(WIDTH)))
}

impl Page {
    fn of(document: &Explanation, explanation: &Explained) -> Self {
        let mut page = Self::default();
        let decision = match (explanation.allowed, explanation.refusals.is_empty()) {
            (false, _) => "REFUSED by",
            (true, false) => "allowed only because of the report mode of",
            (true, true) => "allowed by",
        };
        let policy = document.gate.as_deref().unwrap_or("the default gate policy");
        page.field("artifact", &explanation.name);
        page.field("decision", &format!("{decision} {policy}, in the ledger {}", document.ledger));
        page.field("status", explanation.status);
        page.list("identities", explanation.identities.iter().cloned());
        let approvals = &explanation.approvals;
        page.list("notarized", approvals.iter().take(SHOWN_NEWEST).map(describe));
        if approvals.len() > SHOWN_NEWEST {
            page.field("", &format!("and {}", text::count(approvals.len() - SHOWN_NEWEST, "earlier time")));
        }
        // The documents are oldest first, with the nested ones at the end. Those that cannot be read come before the others.
        let mut documents: Vec<_> = explanation.documents.iter().enumerate().collect();
        documents.sort_by_key(|(position, it)| {
            (it.document.problem.is_none(), !it.path.is_empty(), Reverse(*position))
        });
        let hidden = documents.split_off(SHOWN.min(documents.len()));
        documents.sort_by_key(|(position, _)| *position);
        documents.into_iter().for_each(|(_, stored)| page.document(stored));
        page.more(hidden.len(), "more document");
        let withdrawals = explanation.withdrawals.iter().filter(|it| it.advisory.is_none());
        page.first(withdrawals, "more withdrawn component", Self::withdrawal);
        page.first(explanation.advisories.iter(), "more advisory finding", Self::advisory);
        page.first(explanation.refusals.iter(), "more refusal", Self::refusal);
        page.remedies(explanation.remedies());
        page
    }

    /// Shows the first entries, and counts the others.
    fn first<T>(&mut self, mut entries: impl Iterator<Item = T>, noun: &str, show: impl Fn(&mut Self, T)) {
        entries.by_ref().take(SHOWN).for_each(|entry| show(self, entry));
        self.more(entries.count(), noun);
    }

    fn more(&mut self, count: usize, noun: &str) {
        if count > 0 {
            self.0.push('\n');
            self.field("", &format!("and {}; `-o json` lists them all", text::count(count, noun)));
        }
    }

    fn listed_in(&mut self, sboms: &[String]) {
        let (earlier, newest) = sboms.split_at(sboms.len().saturating_sub(SHOWN_NEWEST));
        let more =
            (!earlier.is_empty()).then(|| format!("and {}", text::count(earlier.len(), "earlier SBOM")));
        self.list("  listed in", newest.iter().map(|sbom| format!("SBOM {sbom}")).chain(more));
    }

    fn document(&mut self, StoredDocument { document, path, stored, .. }: &StoredDocument) {
        self.0.push('\n');
        match (&document.sha256, &document.predicate_type) {
            (Some(sha256), None) => self.field("SBOM", &format!("{sha256} ({})", document.origin)),
            (Some(sha256), Some(_)) => self.field("attestation", sha256),
            (None, _) => self.field("erased value", &document.key),
        }
        self.list("  of", (!path.is_empty()).then(|| format!("the component {}", path.join(" > "))));
        self.list("  stored", stored.iter().map(describe));
        self.field("  contents", &document.contents());
    }

    fn withdrawal(&mut self, withdrawal: &Withdrawal) {
        self.0.push('\n');
        self.field(withdrawal.status, &subject(withdrawal.component.as_ref()));
        self.listed_in(&withdrawal.listed_in);
        self.list("  as", withdrawal.withdrawn_as.clone());
        if !withdrawal.is_stated {
            self.field("  cause", &withdrawal.description);
        }
        self.list("  recorded", withdrawal.recorded.iter().map(describe));
        match &withdrawal.reason {
            Some(reason) => self.field("  reason", &format!("\"{reason}\"")),
            None if withdrawal.is_stated => self.field("  reason", "none was given"),
            None => {}
        }
    }

    fn advisory(&mut self, advisory: &Advisory) {
        self.0.push('\n');
        let label = if advisory.exception.is_some() { "exempt" } else { advisory.status };
        self.field(label, &subject(advisory.component.as_ref()));
        self.listed_in(&advisory.listed_in);
        self.list(
            "  as",
            Some(advisory.package.clone()).filter(|it| Some(it) != advisory.component.as_ref()),
        );
        self.field("  advisory", &advisory.id);
        let doubt = advisory
            .doubt
            .as_ref()
            .map(|doubt| format!(", which covers it because {doubt}"))
            .unwrap_or_default();
        self.field("  range", &format!("{}{doubt}", advisory.range));
        self.list("  recorded", advisory.recorded.iter().map(describe));
        self.list("  reason", advisory.reason.iter().map(|reason| format!("\"{reason}\"")));
        if let Some(exception) = &advisory.exception {
            self.field(
                "  exception",
                &format!("until {}: \"{}\"", seconds(&exception.expires), exception.reason),
            );
            self.list("  product", exception.product.clone());
            self.list("  justified", exception.justification.map(|it| it.word().to_owned()));
            self.list("  granted", exception.recorded.iter().map(describe));
        }
    }

    fn refusal(&mut self, Refusal { rule, reason, next, is_next_explained, .. }: &Refusal) {
        self.0.push('\n');
        self.field("failed rule", &format!("{}: {reason}", rule.word()));
        // This page replaces such advice.
        if !is_next_explained {
            self.field("  next", next);
        }
    }

    fn remedies(&mut self, remedies: Vec<(String, &String)>) {
        if !remedies.is_empty() {
            self.0.push_str("\nOnly a notary or an administrator can lift a refusal.\n");
        }
        self.first(remedies.into_iter(), "more command", |page, (condition, command)| {
            page.0.push('\n');
            page.wrap(String::new(), &condition);
            page.command(command);
        });
    }

    fn list(&mut self, label: &str, values: impl IntoIterator<Item = String>) {
        for (position, value) in values.into_iter().enumerate() {
            self.field(if position == 0 { label } else { "" }, &value);
        }
    }

    fn field(&mut self, label: &str, value: &str) {
        self.wrap(format!("{label:LABEL_WIDTH$}"), value);
    }

    /// Appends text to the start of a line. Only a word that is longer than a line is broken.
    fn wrap(&mut self, mut line: String, value: &str) {
        let indent = LABEL_WIDTH + 2;
        let escaped = text::line(&text::shorten(value, MAX_TEXT));
        let words: Vec<Vec<char>> = escaped.split_whitespace().map(|word| word.chars().collect()).collect();
        for (position, word) in words.iter().flat_map(|word| word.chunks(WIDTH - indent)).enumerate() {
            if position > 0 && line.chars().count() + 1 + word.len() > WIDTH {
                self.push(&line);
                line = " ".repeat(indent);
            } else if position > 0 {
                line.push(' ');
            }
            line.extend(word);
        }
        self.push(&line);
    }

    /// Continues a long command before an option, so that it can still be pasted into a shell.
    fn command(&mut self, command: &str) {
        let command = text::line(command);
        let line = format!("  {command}");
        match command.split_once(" --") {
            Some((start, options)) if line.len() > WIDTH && !command.contains('\'') => {
                self.push(&format!("  {start} \\\n    --{options}"));
            }
            _ => self.push(&line),
        }
    }

    fn push(&mut self, line: &str) {
        self.0.push_str(line);
        self.0.push('\n');
    }
}

fn describe(Authorship { index, time, author, signed_by }: &Authorship) -> String {
    format!(
        "{}, index {index}, by {}",
        seconds(time),
        notary::author(author.as_deref(), signed_by.as_deref())
    )
}

/// A time in RFC 3339 without its fraction of a second.
fn seconds(time: &str) -> String {
    time.split_once('.').map_or_else(|| time.to_owned(), |(seconds, _)| format!("{seconds}Z"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advice_that_leads_to_this_page_is_left_out() {
        let mut refusal = Refusal::new(quorate_gate::Rule::Untrusted, "a", "why", "what");
        for is_next_explained in [false, true] {
            refusal.is_next_explained = is_next_explained;
            let mut page = Page::default();
            page.refusal(&refusal);
            assert_eq!(page.0.contains("what"), !is_next_explained);
        }
    }

    #[test]
    fn text_from_the_ledger_stays_in_its_column() {
        let mut page = Page::default();
        page.field("reason", &format!("a\n\x1b[2J {} decision allowed", "x".repeat(170)));
        let lines: Vec<_> = page.0.lines().collect();
        assert_eq!(lines[0], r"reason       a\n\u{1b}[2J");
        assert_eq!(lines.len(), 4);
        assert!(
            lines[1..].iter().all(|line| line.len() <= WIDTH && line.starts_with(&" ".repeat(LABEL_WIDTH)))
        );
    }
}
