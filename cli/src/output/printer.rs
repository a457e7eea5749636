//! Results to stdout, everything else to stderr.

use std::io::{self, IsTerminal as _, Write as _};
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};
use quorate_client::CertifiedCheckpoint;
use serde::Serialize;

use super::{json, text};
use crate::error::{CliError, Exit};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Format {
    /// For people.
    #[default]
    Table,
    /// For programs: one document, its fields stable under their `schema`.
    Json,
    /// The same document.
    Yaml,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Output {
    format: Format,
    quiet: bool,
    verbose: bool,
}

impl Output {
    /// In this format; `quiet` keeps hints and summaries off stderr, never warnings or errors.
    pub(crate) const fn new(format: Format, quiet: bool) -> Self {
        Self { format, quiet, verbose: false }
    }

    /// With `verbose`, results name the checkpoint that proves them.
    pub(crate) const fn verbose(self, verbose: bool) -> Self {
        Self { verbose, ..self }
    }

    /// What proves a result, or that nothing does. The size and the cosigners are shown only with `--verbose`.
    pub(crate) fn proof(&self, certified: Option<&CertifiedCheckpoint>) -> String {
        match certified {
            None => "unverified: reported by one node".to_owned(),
            Some(certified) if self.verbose => text::certified_by(certified),
            Some(_) => "certified".to_owned(),
        }
    }

    /// The same as a line of its own, which is omitted if it says nothing unusual.
    pub(crate) fn hint_proof(&self, certified: Option<&CertifiedCheckpoint>) {
        if self.verbose || certified.is_none() {
            self.hint(&self.proof(certified));
        }
    }

    pub(super) const fn format(&self) -> Format {
        self.format
    }

    pub(crate) const fn is_document(&self) -> bool {
        !matches!(self.format, Format::Table)
    }

    /// Whether anybody would see a progress bar.
    pub(crate) fn shows_progress(&self) -> bool {
        !self.quiet && io::stderr().is_terminal()
    }

    /// A progress bar on stderr; hidden if nobody would see it.
    pub(crate) fn progress_bar(&self, what: &'static str, total: impl TryInto<u64>) -> ProgressBar {
        if !self.shows_progress() {
            return ProgressBar::hidden();
        }
        let bar = ProgressBar::new(total.try_into().unwrap_or(u64::MAX)).with_message(what);
        let style = ProgressStyle::with_template("{msg:11} {wide_bar} {human_pos} of {human_len}  {elapsed}");
        if let Ok(style) = style {
            bar.set_style(style);
        }
        bar
    }

    /// Shows on stderr what is waited for; hidden if nobody would see it.
    pub(crate) fn spinner(&self) -> ProgressBar {
        if !self.shows_progress() {
            return ProgressBar::hidden();
        }
        let spinner = ProgressBar::new_spinner();
        if let Ok(style) = ProgressStyle::with_template("{spinner} {wide_msg} {elapsed}") {
            spinner.set_style(style);
        }
        spinner.enable_steady_tick(Duration::from_millis(200));
        spinner
    }

    /// The result, as the document of this kind.
    pub(crate) fn document<T: Serialize>(&self, kind: &'static str, body: &T) -> Result<(), CliError> {
        let text = match self.format {
            Format::Yaml => json::yaml_document(kind, body)?,
            Format::Json | Format::Table => json::document(kind, body)?,
        };
        self.bytes(text.as_bytes())
    }

    /// One of a stream of results: a document on a line of its own (in YAML after `---`), or the text that `table` makes.
    pub(crate) fn event<T: Serialize>(
        &self,
        kind: &'static str,
        body: &T,
        table: impl FnOnce(&T) -> String,
    ) -> Result<(), CliError> {
        let text = match self.format {
            Format::Json => json::line(kind, body)?,
            Format::Yaml => format!("---\n{}", json::yaml_document(kind, body)?),
            Format::Table => table(body),
        };
        self.bytes(text.as_bytes())
    }

    /// The result as a document, or as the text that `table` makes. Usually the last thing that a command does.
    pub(crate) fn result<T: Serialize>(
        &self,
        kind: &'static str,
        body: &T,
        table: impl FnOnce(&T) -> String,
    ) -> Result<Exit, CliError> {
        match self.format {
            Format::Json | Format::Yaml => self.document(kind, body)?,
            Format::Table => self.text(&table(body))?,
        }
        Ok(Exit::Done)
    }

    /// A result for people. What comes from elsewhere in it is escaped already.
    pub(crate) fn text(&self, text: &str) -> Result<(), CliError> {
        self.bytes(text.as_bytes())
    }

    /// A result, byte for byte.
    pub(crate) fn bytes(&self, bytes: &[u8]) -> Result<(), CliError> {
        let mut stdout = io::stdout().lock();
        let written = stdout.write_all(bytes).and_then(|()| stdout.flush());
        written.map_err(|error| match error.kind() {
            io::ErrorKind::BrokenPipe => CliError::ReaderGone,
            _ => CliError::Io { action: "write to", path: "stdout".into(), source: error },
        })
    }

    /// Additional information; silent with `--quiet`.
    pub(crate) fn hint(&self, message: &str) {
        if !self.quiet {
            self.remark(false, message);
        }
    }

    pub(crate) fn warn(&self, message: &str) {
        self.remark(true, message);
    }

    pub(crate) fn warn_all(&self, warnings: impl IntoIterator<Item = impl AsRef<str>>) {
        warnings.into_iter().for_each(|warning| self.warn(warning.as_ref()));
    }

    /// With documents, whoever reads stderr as such still can: JSON gets a line of its own, YAML a comment.
    fn remark(&self, warning: bool, message: &str) {
        if self.format == Format::Json {
            return write_stderr(&json::remark_line(warning, message));
        }
        let message = text::lines(message);
        let text = if warning { format!("{} {message}", paint("warning:", YELLOW)) } else { message };
        match self.format {
            Format::Yaml => write_stderr(&format!("# {}", text.replace('\n', "\n# "))),
            Format::Table | Format::Json => write_stderr(&text),
        }
    }

    /// Why the call failed, and the next thing to try.
    pub(crate) fn error(&self, exit: Exit, message: &str, next: Option<&str>) {
        self.failure(&json::Failure {
            exit: exit.code(),
            error: message,
            next,
            reason: exit.reason(),
            changed: false,
        });
    }

    /// The same, with a reason that says more than the exit code.
    pub(crate) fn failure(&self, failure: &json::Failure<'_>) {
        match self.format {
            Format::Json => return write_stderr(&failure.line()),
            Format::Yaml => return write_stderr(&failure.yaml()),
            Format::Table => {}
        }
        write_stderr(&format!("{} {}", paint("error:", RED), text::lines(failure.error)));
        if let Some(next) = failure.next {
            write_stderr(&format!("{}  {}", paint("next:", CYAN), text::lines(next)));
        }
    }
}

const RED: u8 = 31;
const YELLOW: u8 = 33;
const CYAN: u8 = 36;

/// A bold coloured word where stderr is a terminal that wants colours (<https://no-color.org>).
fn paint(word: &str, colour: u8) -> String {
    let unwanted = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
    if unwanted || !io::stderr().is_terminal() {
        return word.to_owned();
    }
    format!("\x1b[1;{colour}m{word}\x1b[0m")
}

/// If stderr cannot be written to, there is nobody to tell.
fn write_stderr(line: &str) {
    let mut stderr = io::stderr().lock();
    writeln!(stderr, "{line}").ok();
}
