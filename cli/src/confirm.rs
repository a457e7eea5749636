//! Confirmation of what cannot be undone: its subject is given again, as an option or on the terminal.

use std::fs::File;
use std::io::{self, BufRead, BufReader, IsTerminal as _, Write as _};

use crate::error::CliError;
use crate::output::{Output, text};

/// Refuses to go on unless `name` is given as confirmation.
///
/// `given` is the value of `--i-understand`. Without it the user is asked on a terminal, with `warning`. `consequence` is what
/// the refusal says.
pub(crate) fn confirm(
    given: Option<&str>,
    name: &str,
    warning: &str,
    consequence: &str,
) -> Result<(), CliError> {
    let typed = match given {
        Some(given) => given.to_owned(),
        None if io::stdin().is_terminal() => ask(warning, io::stdin().lock())?,
        None => String::new(),
    };
    if typed == name {
        return Ok(());
    }
    Err(CliError::usage(consequence, format!("to confirm: --i-understand {}", text::shell_word(name))))
}

/// Asks a yes-or-no question. The answer is no without a terminal, and with JSON or YAML output.
pub(crate) fn ask_yes(output: Output, question: &str) -> Result<bool, CliError> {
    if !io::stdin().is_terminal() || output.is_document() {
        return Ok(false);
    }
    let mut line = String::new();
    let asked = write!(io::stderr(), "{question} [y/N] ");
    asked.and_then(|()| io::stdin().read_line(&mut line)).map_err(CliError::io("read from", "stdin"))?;
    Ok(["y", "yes"].contains(&line.trim().to_ascii_lowercase().as_str()))
}

/// Asks on the controlling terminal, which works even if stdin is a pipe. The answer is empty if there is none.
pub(crate) fn ask_terminal(warning: &str) -> Result<String, CliError> {
    File::open("/dev/tty")
        .map_or_else(|_| Ok(String::new()), |terminal| ask(warning, BufReader::new(terminal)))
}

fn ask(warning: &str, mut terminal: impl BufRead) -> Result<String, CliError> {
    let failed = CliError::io("read from", "the terminal");
    let mut line = String::new();
    let asked = write!(io::stderr(), "{warning} to continue: ");
    asked.and_then(|()| terminal.read_line(&mut line)).map_err(failed)?;
    Ok(line.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Exit;

    #[test]
    fn nothing_happens_unless_the_name_is_given() {
        let confirm = |given| confirm(Some(given), "ledger.example/prod", "", "it is gone after that");
        assert!(confirm("ledger.example/prod").is_ok());
        for given in ["", "yes", "ledger.example/prod/", "ledger.example/test"] {
            let error = confirm(given).unwrap_err();
            assert_eq!(error.exit().0, Exit::Usage, "{given}");
            assert!(error.exit().1.is_some_and(|next| next.contains("--i-understand ledger.example/prod")));
        }
    }
}
