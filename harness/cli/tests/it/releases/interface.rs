//! No released flag, scenario key, JSON field or metric disappears.

use duress_scenario::Scenario;
use serde_json::Value;

use super::{RELEASES, Sample};
use crate::support::{report, with_plugins};

/// The lines of a list, each as its subject and its names.
fn entries<'a>(list: &'a str, separator: &'a str) -> impl Iterator<Item = (&'a str, Vec<&'a str>)> {
    let lines = list.lines().filter(|line| !line.starts_with('#'));
    lines
        .map(move |line| line.split_once(separator).unwrap())
        .map(|(subject, names)| (subject, names.split_whitespace().collect()))
}

#[test]
fn commands_accept_their_released_flags() {
    let sample = Sample::of(RELEASES[0]);
    for (command, flags) in entries(include_str!("../../releases/interface/flags.txt"), ":") {
        let help = sample.expect(0, &format!("{command} --help")).stdout;
        // An option's line starts with its flags, at an indentation of two or six spaces.
        let options = help.lines().filter(|line| line.starts_with("  -") || line.starts_with("      --"));
        let listed: Vec<&str> = options
            .flat_map(|line| line.trim_start().split(", ").take_while(|part| part.starts_with('-')))
            .filter_map(|part| part.split([' ', '[']).next())
            .collect();
        // Parsing ends at `--help`, so nothing runs. A known flag leads to the help, or to an error about its value.
        let accepts = |flag: &str| {
            let ran = sample.run(&format!("{command} {flag} --help --help"));
            match ran.code {
                Some(0) => ran.stdout.contains("Usage:"),
                _ => ["a value is required for '-", "invalid value '--help' for '-"]
                    .iter()
                    .any(|text| ran.stderr.contains(text)),
            }
        };
        assert!(!accepts("--no-such-flag"), "`{command}` accepts unknown flags");
        // `--client` consumes the rest of the line, so it is probed without a value.
        let lacks_value = |flag: &str| sample.run(&format!("{command} {flag}")).stderr.contains("a value is required");
        let is_known = |flag: &str| if flag == "--client" { lacks_value(flag) } else { accepts(flag) };
        let missing: Vec<_> = flags.iter().filter(|flag| !listed.contains(flag) && !is_known(flag)).collect();
        assert!(missing.is_empty(), "`{command}` no longer accepts {missing:?}");
    }
}

/// A probe need not be a complete scenario. The parser knows a name if it treats it differently from a made-up one.
#[test]
fn scenarios_keep_their_keys_and_names() {
    const UNKNOWN: &str = "zzz";
    let mut failures = Vec::new();
    with_plugins(|plugins| {
        for (template, names) in entries(include_str!("../../releases/interface/scenario.txt"), " | ") {
            let error = |name| {
                Scenario::parse(&template.replace('?', name), "probe", &[], plugins).err().map(|error| error.message)
            };
            let Some(refusal) = error(UNKNOWN).filter(|message| message.contains(UNKNOWN)) else {
                failures.push(format!("{template} does not refuse an unknown name: {:?}", error(UNKNOWN)));
                continue;
            };
            let lost = names.into_iter().filter(|name| error(name) == Some(refusal.replace(UNKNOWN, name)));
            failures.extend(lost.map(|name| format!("{template} has lost `{name}`")));
        }
    });
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// `json.rs` holds the output of every command to the schema, so a field that the schema requires is printed.
#[test]
fn the_output_schema_keeps_its_fields() {
    let schema: Value = serde_json::from_str(include_str!("../../../../../docs/schema/output.json")).unwrap();
    for (location, fields) in entries(include_str!("../../releases/interface/json.txt"), ": ") {
        let object = lookup(&schema, location).unwrap_or_else(|| panic!("the schema has lost {location}"));
        for field in fields {
            let name = field.trim_end_matches('?');
            assert!(object["properties"].get(name).is_some(), "{location} has lost `{name}`");
            let required = object["required"].as_array().is_some_and(|all| all.contains(&name.into()));
            assert!(required || field.ends_with('?'), "`{name}` of {location} has become optional");
        }
    }
}

/// Follows a JSON pointer below `$defs`, through references and nullable types.
fn lookup<'a>(schema: &'a Value, pointer: &str) -> Option<&'a Value> {
    pointer.replace("/anyOf/1", "").split('/').skip(1).try_fold(&schema["$defs"], |parent, key| {
        let child = parent.get(key)?;
        let child = child["anyOf"].get(0).unwrap_or(child);
        child["$ref"].as_str().map_or(Some(child), |reference| schema.pointer(&reference[1..]))
    })
}

#[test]
fn workloads_keep_their_metrics() {
    let sample = Sample::of(RELEASES[0]);
    for (subject, names) in entries(include_str!("../../releases/interface/metrics.txt"), ":") {
        let (workload, checker) = subject.split_once(' ').unwrap();
        let line = format!(
            "run --backend sim --workload {workload} --nodes 3 --duration 6s --faults none --seed 1 --no-report --json"
        );
        let output = sample.run(&line).json();
        let metrics = &report(&output["results"], checker)["metrics"];
        let missing: Vec<_> = names.iter().filter(|name| !metrics[name].is_number()).collect();
        assert!(missing.is_empty(), "{subject} has lost {missing:?}");
    }
}
