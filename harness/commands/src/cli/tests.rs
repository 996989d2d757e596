//! Conventions that hold across all commands.

use super::*;

/// Every visible command and nested command, with the top-level command first.
fn visible_commands() -> Vec<clap::Command> {
    fn collect(command: &clap::Command, all: &mut Vec<clap::Command>) {
        all.push(command.clone());
        let visible = command.get_subcommands().filter(|one| !one.is_hide_set() && one.get_name() != "help");
        visible.for_each(|one| collect(one, all));
    }
    let mut top = command().name("duress").bin_name("duress");
    let mut all = Vec::new();
    top.build();
    collect(&top, &mut all);
    all
}

#[test]
fn help_lists_every_command_once_with_its_description() {
    let mut top = command();
    let help = top.render_help().to_string();
    let rows = help.lines().take_while(|line| *line != "Options:").filter_map(|line| line.strip_prefix("  "));
    let mut listed: Vec<_> = rows.map(|row| row.trim_end().split_once("  ").expect(row).0).collect();
    assert_eq!(listed[..3], ["run", "init", "doctor"]);
    let mut all: Vec<_> = top.get_subcommands().filter(|one| !one.is_hide_set()).map(|one| one.get_name()).collect();
    listed.sort_unstable();
    all.sort_unstable();
    assert_eq!(listed, all);
}

#[test]
fn short_help_fits_a_screen_and_names_every_option() {
    let mut commands = visible_commands().into_iter();
    let top = brief::of_program(commands.next().unwrap()).render_help().to_string();
    assert!(top.lines().count() <= 24 && top.contains("hunt suite"), "{top}");
    for command in commands {
        let help = brief::of_subcommand(command.clone()).render_help().to_string();
        assert!(help.lines().count() <= 32, "{help}");
        let own = command.get_arguments().filter(|argument| !argument.is_hide_set() && !argument.is_global_set());
        for option in own.filter_map(clap::Arg::get_long) {
            assert!(help.contains(&format!("--{option}")), "--{option}: {help}");
        }
    }
}

#[test]
fn help_fits_80_columns() {
    let mut problems = Vec::new();
    for mut command in visible_commands() {
        // clap would wrap a long example, which then cannot be copied.
        let examples = command.get_after_help().map(ToString::to_string).unwrap_or_default();
        let help = command.render_long_help().to_string();
        for line in help.lines().chain(examples.lines().filter(|line| line.starts_with(' '))) {
            if line.chars().count() > 80 {
                problems.push(format!("{}: {line}", command.get_name()));
            }
        }
    }
    assert!(problems.is_empty(), "{problems:#?}");
}

#[test]
fn a_standard_flag_has_the_same_kind_of_value_in_every_command() {
    // `maelstrom test` has Maelstrom's flags.
    for command in visible_commands().iter().filter(|command| command.get_name() != "test") {
        for argument in command.get_arguments().filter(|argument| !argument.is_hide_set()) {
            let expected = match (argument.get_short(), argument.get_long()) {
                (Some('o'), _) | (_, Some("output")) => "FILE",
                (_, Some("format")) => "FORMAT",
                (_, Some("duration" | "time-limit")) => "DURATION",
                (_, Some("runs" | "jobs")) => "N",
                (_, Some("runs-dir")) => "DIR",
                _ => continue,
            };
            assert_eq!(argument.get_value_names().unwrap(), [expected], "{} {argument}", command.get_name());
        }
    }
}

#[test]
fn verbose_is_global_but_not_taken_from_a_users_command() {
    for (line, verbose) in [
        ("duress -v run", true),
        ("duress kv get x --verbose", true),
        ("duress doctor --client ./client -v", false),
        ("duress exec n1 -- grep -v x", false),
    ] {
        assert_eq!(Cli::try_parse_from(line.split(' ')).unwrap().verbose, verbose, "{line}");
    }
}
