//! The layout of the help: commands in groups, and the connection options in one place.
//!
//! Contract: this changes only what is shown. A command shows no global option that it would refuse ([`scope`]). Arguments are
//! parsed, and completions and man pages are generated, with every option visible on every command.

use clap::builder::PossibleValuesParser;
use clap::{Arg, Command, Subcommand};

use super::examples::{self, HEADING, details};
use super::scope;
use crate::args::OutputFormat;

/// No line of the help is longer, whether or not it goes to a terminal.
pub(super) const WIDTH: usize = 100;

/// The command whose help lists all global options.
pub(super) const OPTIONS: &str = "options";

/// The global options that the help of a command lists only if its text mentions them.
pub(super) const SHOWN_ONCE: [&str; 14] = [
    "context",
    "endpoints",
    "policy",
    "cacert",
    "api-key-file",
    "cert",
    "cert-key",
    "trust-dir",
    "evidence-dir",
    "timeout",
    "quiet",
    "verbose",
    "known-only",
    "plaintext",
];

const POINTER: &str = "`quorate options` lists the connection options and the other global options.";

const SHORT_END: &str =
    "`quorate --help` describes every command, and `quorate options` the connection options.";

/// The commands for one task.
pub(super) struct Group {
    /// Its subcommands are those of the group, and its description is the heading.
    commands: Command,
    /// How many commands, from the first, have a summary in `-h`. The others share a line.
    common: usize,
}

impl Group {
    pub(super) fn of<T: Subcommand>(common: usize) -> Self {
        Self { commands: T::augment_subcommands(Command::new("group")), common }
    }

    fn list(&self, summaries: usize, name_width: usize) -> String {
        let styles = self.commands.get_styles();
        let header = styles.get_header();
        let literal = styles.get_literal();
        let about = |command: &Command| command.get_about().map(ToString::to_string).unwrap_or_default();
        let mut commands = self.commands.get_subcommands().filter(|command| !command.is_hide_set());
        let mut lines = vec![format!("{header}{}:{header:#}", about(&self.commands))];
        for command in commands.by_ref().take(summaries) {
            lines.push(format!(
                "  {literal}{:name_width$}{literal:#}  {}",
                command.get_name(),
                about(command)
            ));
        }
        let others: Vec<_> = commands.map(Command::get_name).collect();
        if !others.is_empty() {
            lines.push(format!("  {literal}{}{literal:#}", others.join(", ")));
        }
        lines.join("\n")
    }
}

/// Returns the command line as the help shows it.
pub(super) fn layout(root: Command, groups: &[Group]) -> Command {
    let root = root.mut_args(variable_on_own_line);
    let globals: Vec<Arg> = root.get_arguments().filter(|it| it.is_global_set()).cloned().collect();
    let name_width = root.get_subcommands().map(|it| it.get_name().len()).max().unwrap_or_default();
    let list = |summaries: fn(&Group) -> usize| {
        groups.iter().map(|group| group.list(summaries(group), name_width)).collect::<Vec<_>>().join("\n\n")
    };
    let text = details(&root);
    let examples = examples::find(&text).join("\n");
    let short = format!("{}\n\n{HEADING}\n{examples}\n\n{SHORT_END}", list(|group| group.common));
    let long = format!("{}\n\n{text}\n\n{POINTER}", list(|_| usize::MAX));
    let notice = root.get_before_help().map(|notice| format!("{notice}\n")).unwrap_or_default();
    root.term_width(WIDTH)
        .help_template(format!("{notice}{{about}}\n\n{{usage-heading}} {{usage}}{{after-help}}"))
        .after_help(short)
        .after_long_help(long)
        .mut_subcommands(|command| match command.get_name() {
            OPTIONS => command,
            name => {
                let path = name.to_owned();
                subcommand(command, &globals, &path)
            }
        })
}

/// Gives a command its own copy of each global option, because clap would otherwise hide an option on all commands or on none.
fn subcommand(command: Command, globals: &[Arg], path: &str) -> Command {
    let text = reflow(&details(&command));
    let descriptions = command.get_arguments().filter_map(Arg::get_help).chain(command.get_about());
    let all_text = descriptions.fold(text.clone(), |all, description| format!("{all} {description}"));
    let words = all_text.split(|it: char| !it.is_ascii_alphanumeric() && it != '-');
    let mentioned: Vec<&str> = words.filter_map(|word| word.strip_prefix("--")).collect();
    let formats = OutputFormat::supported_by(path);
    let copies = globals.iter().map(|option| match option.get_long().unwrap_or_default() {
        "output" => option.clone().value_parser(PossibleValuesParser::new(&formats)),
        name if !scope::is_used_below(path, name) => option.clone().hide(true),
        name if SHOWN_ONCE.contains(&name) => option.clone().hide(!mentioned.contains(&name)),
        _ => option.clone(),
    });
    command
        .mut_args(variable_on_own_line)
        .args(copies)
        .after_help(format!("{text}\n\n{POINTER}"))
        .mut_subcommands(|command| {
            let path = format!("{path} {}", command.get_name());
            subcommand(command, globals, &path)
        })
}

/// clap could break a line inside `[env: NAME]`, where readers and scripts would no longer find it.
fn variable_on_own_line(option: Arg) -> Arg {
    let Some((help, variable)) = option.get_help().zip(option.get_env()) else { return option };
    let help = format!("{help}\n[env: {}]", variable.to_string_lossy());
    option.help(help).hide_env(true)
}

/// Joins the lines of each paragraph of prose, so that clap wraps it evenly.
fn reflow(text: &str) -> String {
    let paragraph = |it: &str| if it.contains("  ") { it.to_owned() } else { it.replace('\n', " ") };
    text.split("\n\n").map(paragraph).collect::<Vec<_>>().join("\n\n")
}
