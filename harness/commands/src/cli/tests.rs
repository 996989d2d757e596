//! Conventions that hold across all commands.

use super::*;

/// Every visible command and nested command, with the top-level command first.
fn visible_commands() -> Vec<clap::Command> {
    fn collect(command: &clap::Command, all: &mut Vec<clap::Command>) {
        all.push(command.clone());
        let visible = command.get_subcommands().filter(|one| !one.is_hide_set() && one.get_name() != "help");
        visible.for_each(|one| collect(one, all));
    }
    let (mut top, mut all) = (command().name("duress").bin_name("duress"), Vec::new());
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
fn help_fits_80_columns_and_shows_only_standard_flags() {
    const OLD: &str = "--world --time --budget-time --budget-memory --seeds --times --out --partition --promise \
                       --needs --threads";
    let mut problems = Vec::new();
    for mut command in visible_commands() {
        // clap would wrap a long example, which then cannot be copied.
        let examples = command.get_after_help().map(ToString::to_string).unwrap_or_default();
        let help = command.render_long_help().to_string();
        for line in help.lines().chain(examples.lines().filter(|line| line.starts_with(' '))) {
            let mut words = line.split(|c: char| !c.is_alphanumeric() && c != '-');
            if line.chars().count() > 80 || words.any(|word| OLD.split(' ').any(|old| old == word)) {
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
fn old_flags_mean_the_same_as_their_replacements() {
    let parse = |line: &str| format!("{:?}", Cli::try_parse_from(format!("duress {line}").split(' ')).unwrap());
    for (old, new) in [
        ("run --world sim --time 1s --out d", "run --backend sim --duration 1s --runs-dir d"),
        ("schedule --time 1s", "schedule --duration 1s"),
        ("hunt --seeds 3 --time 1s", "hunt --runs 3 --time-limit 1s"),
        ("replay f --times 3 --world local --out d", "replay f --runs 3 --backend local --runs-dir d"),
        ("validate --time 1s --promise p99<1s --needs 9%", "validate --time-limit 1s --slo p99<1s --dependency 9%"),
        ("model paxos --time 1s --threads 3", "model paxos --time-limit 1s --jobs 3"),
        ("check f --budget-time 1s --budget-memory 1M", "check f --time-limit 1s --memory-limit 1M"),
        ("reduce f --time 1s", "reduce f --time-limit 1s"),
        ("doctor --world local --out d", "doctor --backend local --runs-dir d"),
        ("conform f --world sim --out d", "conform f --backend sim --runs-dir d"),
    ] {
        assert_eq!(parse(old), parse(new));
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
