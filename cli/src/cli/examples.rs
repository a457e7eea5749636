//! The examples in the help texts.
//!
//! An example is an indented line of `after_help` that runs `quorate`, with its continuation lines. A subcommand that has no
//! example of its own shows those of its parent that run it, so that none has to be written twice.

use clap::Command;

pub(super) const HEADING: &str = "Examples:";

/// The text that follows the options in the help of a command.
pub(super) fn details(command: &Command) -> String {
    command.get_after_help().map(ToString::to_string).unwrap_or_default()
}

pub(super) fn find(text: &str) -> Vec<String> {
    let mut commands = Vec::<String>::new();
    for line in text.lines() {
        match commands.last_mut().filter(|command| command.ends_with('\\')) {
            Some(command) => *command = format!("{command}\n{line}"),
            None => commands.push(line.to_owned()),
        }
    }
    commands.retain(|command| is_example(command));
    commands
}

fn is_example(line: &str) -> bool {
    line.starts_with("  ") && line.contains(" quorate ")
}

/// Completes the examples of all subcommands, and gives them a heading. `path` is how `parent` is run.
pub(super) fn complete(parent: Command, path: &str) -> Command {
    let examples = find(&details(&parent));
    let names: Vec<String> = parent.get_subcommands().map(|it| it.get_name().to_owned()).collect();
    parent.mut_subcommands(|command| {
        let name = command.get_name().to_owned();
        let own_path = format!("{path} {name}");
        let runs_it = |example: &&String| {
            let arguments = example.split_once(&format!("{path} ")).map_or("", |(_, rest)| rest);
            arguments.split_whitespace().find(|word| names.iter().any(|it| it == word)) == Some(&name)
        };
        let mut text = details(&command);
        if !find(&text).iter().any(|example| runs_it(&example)) {
            let inherited: Vec<_> = examples.iter().filter(runs_it).map(String::as_str).collect();
            text = format!("{text}\n\n{}", inherited.join("\n"));
        }
        complete(command.after_help(with_heading(&text)), &own_path)
    })
}

/// Puts a heading above the first paragraph of examples, unless a sentence introduces them.
fn with_heading(text: &str) -> String {
    let mut paragraphs: Vec<String> = text.trim_matches('\n').split("\n\n").map(str::to_owned).collect();
    if let Some(first) = paragraphs.iter().position(|paragraph| paragraph.lines().any(is_example)) {
        let is_introduced = paragraphs[..first].last().is_some_and(|before| before.ends_with(':'));
        if !is_introduced && paragraphs[first].starts_with(' ') {
            paragraphs[first].insert_str(0, &format!("{HEADING}\n"));
        }
    }
    paragraphs.join("\n\n")
}
