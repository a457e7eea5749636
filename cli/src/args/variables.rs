//! Hides empty environment variables from clap, which would take them for empty flags.
//!
//! The variables that must not count as unset are refused where they are used ([`Global`](super::Global)), so that they do
//! not stop commands that have no use for them.

use clap::{Arg, Command};
use quorate_context::variables::Variable;

/// Detaches the variables for which `is_empty` returns true from the arguments of a command and of its subcommands.
pub(crate) fn without_empty_variables(command: Command, is_empty: &impl Fn(Variable) -> bool) -> Command {
    let detach = |argument: Arg| {
        let variable = argument.get_env().and_then(|name| Variable::named(name.to_str()?));
        if variable.is_some_and(is_empty) { argument.env(None) } else { argument }
    };
    command.mut_args(detach).mut_subcommands(|subcommand| without_empty_variables(subcommand, is_empty))
}

#[cfg(test)]
mod tests {
    use quorate_context::variables::{LEDGER, SIGNER};

    use super::*;

    #[test]
    fn only_empty_variables_are_detached_at_any_depth() {
        let inner = Command::new("inner")
            .arg(Arg::new("signer").long("signer").env(SIGNER.name))
            .arg(Arg::new("ledger").long("ledger").env(LEDGER.name));
        let command = Command::new("top").subcommand(Command::new("outer").subcommand(inner));
        let command = without_empty_variables(command, &|variable| variable == SIGNER);
        let inner = command.find_subcommand("outer").unwrap().find_subcommand("inner").unwrap();
        assert_eq!(inner.get_arguments().filter_map(Arg::get_env).collect::<Vec<_>>(), [LEDGER.name]);
    }
}
