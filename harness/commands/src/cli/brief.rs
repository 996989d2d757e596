//! `-h`: the help of a command on one screen. `--help` has the rest.

use std::ffi::OsString;

use clap::{Arg, Command};

use super::groups;

/// The number of options that get a description.
const MAX_DESCRIBED: usize = 7;

/// The command that `args` name, with its help shortened. `None` if they do not ask for `-h`.
pub(super) fn requested(mut top: Command, args: impl Iterator<Item = OsString>) -> Option<Command> {
    top.build();
    let mut subcommand: Option<&Command> = None;
    for arg in args {
        if arg == "--help" {
            break;
        }
        if arg == "-h" {
            return Some(subcommand.cloned().map_or_else(|| of_program(top.clone()), of_subcommand));
        }
        subcommand = subcommand.unwrap_or(&top).find_subcommand(&arg).or(subcommand);
    }
    None
}

pub(super) fn of_program(top: Command) -> Command {
    let template = groups::brief_template(&top);
    let name = top.get_name();
    let pointer = format!("`{name} --help` describes each command, and `{name} COMMAND -h` its options.");
    top.help_template(template).after_help(pointer)
}

/// Describes the options that the command's examples use most, and only names the others.
pub(super) fn of_subcommand(command: Command) -> Command {
    let examples = command.get_after_help().map(ToString::to_string).unwrap_or_default();
    let uses = |option: &String| examples.split([' ', '=', '\n']).filter(|word| word == option).count();
    let mut options: Vec<String> = command.get_arguments().filter_map(own_option).collect();
    options.sort_by_key(|option| std::cmp::Reverse(uses(option)));
    let mut others = options.split_off(options.len().min(MAX_DESCRIBED));
    others.sort();

    let name = command.get_bin_name().unwrap_or(command.get_name());
    let mut footer = if others.is_empty() { String::new() } else { format!("Other options: {}\n\n", others.join(" ")) };
    footer += &format!("`{name} --help` has the full help.");
    let shortened = command.mut_args(|arg| {
        let is_described = arg.is_positional() || own_option(&arg).is_some_and(|option| options.contains(&option));
        if is_described { summarized(arg) } else { arg.hide(true) }
    });
    shortened.after_help(footer)
}

/// The spelling of an option, unless it is hidden or every command has it.
fn own_option(arg: &Arg) -> Option<String> {
    let long = arg.get_long().filter(|long| *long != "help" && !arg.is_hide_set() && !arg.is_global_set())?;
    Some(format!("--{long}"))
}

/// Keeps the first clause of an argument's description.
fn summarized(arg: Arg) -> Arg {
    let help = arg.get_help().map(ToString::to_string).unwrap_or_default();
    let end = ["; ", ": ", " [", " (", ", "].iter().filter_map(|mark| help.find(mark)).min().unwrap_or(help.len());
    arg.help(help[..end].to_owned()).help_heading(None).hide_default_value(true).hide_possible_values(true)
}
