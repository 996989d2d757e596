//! Old names mean the same as the current ones in files and overrides, and are never written.

use duress_core::plugin::{Group, Opt, OptionError, Opts, PluginCatalog, Target, TargetFacts, docs};
use duress_scenario::{Error, Override, Scenario};

struct Server;

const SIDECARS: Opt = Opt::groups("sidecars", &[Opt::words("command", "")], "");
static OPTIONS: &[Opt] = &[
    SIDECARS,
    Opt::groups("groups", &[SIDECARS], ""),
    Opt::list("setup", &[Opt::flag("every_start", false, "")], ""),
    Opt::phrase("guarantees", ""),
    Opt::pairs("environment", ""),
    Opt::integer("limit", 1..=9, 3, "").optional(),
    // This plugin has options of its own with two of the old names.
    Opt::millis("patience", 1..=9_000, 1, ""),
    Opt::millis("timeout", 1..=9_000, 1, ""),
    Opt::integer("repeats", 1..=9, 1, ""),
];

impl Target for Server {
    fn name(&self) -> &'static str {
        "server"
    }

    fn about(&self) -> &'static str {
        ""
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn facts(&self, options: &Opts) -> Result<TargetFacts, OptionError> {
        if let Some((name, _)) = options.groups("sidecars").iter().find(|(_, one)| one.words("command").is_empty()) {
            return Err(OptionError::at(format!("sidecars.{name}"), "the command is empty"));
        }
        let extra = options.groups("groups").iter().map(|(name, _)| Group {
            name: name.clone(),
            prefix: name.clone(),
            ..Group::servers(1)
        });
        let groups = std::iter::once(Group::servers(3)).chain(extra).collect();
        Ok(TargetFacts { groups, open: true, leads: true, ..TargetFacts::default() })
    }
}

/// Parses a scenario, adding a target if the text has none.
fn parse(text: &str, set: &[&str]) -> Result<Scenario, Error> {
    let plugins =
        PluginCatalog { targets: &[&Server], workloads: duress_standard_workloads::definitions(), checkers: &[] };
    let set: Vec<_> = set.iter().map(|set| Override::set(set).unwrap()).collect();
    let target = if text.starts_with("target:") { "" } else { "\ntarget: server" };
    Scenario::parse(&format!("{text}{target}"), "x.yaml", &set, &plugins)
}

/// The standard and the released key, a scenario with `ENTRY` in its place, the path to it, and two values.
const KEYS: &[(&str, &str, &str, &str, [&str; 2])] = &[
    ("duration", "time", "ENTRY", "", ["5s", "7s"]),
    ("duration", "lasts", "faults: [{at: 1s, kill: one, ENTRY}]", "faults.0.", ["1s", "2s"]),
    ("duration", "lasts", "faults: [{at: 1s, sequence: [{kill: one, ENTRY}]}]", "faults.0.sequence.0.", ["1s", "2s"]),
    ("kill", "crash", "faults: [{at: 1s, lasts: 1s, ENTRY}]", "faults.0.", ["one", "all"]),
    ("kill", "crash", "faults: {ENTRY}", "faults.", ["[one]", "[all]"]),
    ("kill", "crash", "faults: {kinds: {ENTRY}}", "faults.kinds.", ["1", "2"]),
    ("hosts", "who", "faults: {ENTRY}", "faults.", ["[one]", "[all]"]),
    ("hosts", "who", "faults: [{at: 1s, lasts: 1s, crash: {ENTRY}}]", "faults.0.kill.", ["n1", "n2"]),
    ("guarantees", "promises", "target: {kind: server, ENTRY}", "target.", ["a", "b"]),
    ("sidecars", "beside", "target: {groups: {g: {ENTRY}}}", "target.groups.g.", ["{a: {}}", "{b: {}}"]),
    ("every_start", "again", "target: {setup: [{ENTRY}]}", "target.setup.0.", ["false", "true"]),
    ("max_amount", "most", "workload: {kind: bank, ENTRY}", "workload.", ["2", "3"]),
];

#[test]
fn either_spelling_overrides_the_other() {
    for (standard, released, text, path, [old, new]) in KEYS {
        let file = |key: &str, value: &str| text.replace("ENTRY", &format!("{key}: {value}"));
        let expected = parse(&file(released, new), &[]).unwrap();
        assert_ne!(parse(&file(released, old), &[]).unwrap(), expected, "{text}");
        assert_eq!(parse(&file(standard, new), &[]).unwrap(), expected, "{text}");
        for (in_file, in_set) in [(standard, released), (released, standard)] {
            assert_eq!(parse(&file(in_file, old), &[&format!("{path}{in_set}={new}")]).unwrap(), expected, "{text}");
        }
    }
}

#[test]
fn both_spellings_in_one_map_are_a_located_error() {
    for (standard, released, text, path, [old, new]) in KEYS {
        let separator = if path.is_empty() { "\n" } else { ",\n    " };
        let text = text.replace("ENTRY", &format!("{standard}: {old}{separator}{released}: {new}"));
        for set in [&[][..], &[format!("{path}{standard}={new}").as_str()]] {
            let error = parse(&text, set).unwrap_err();
            assert_eq!(error.message, format!("duplicate key: `{released}` is an old name of `{standard}`"));
            assert_eq!(error.line, 2, "{error}");
        }
    }
}

#[test]
fn old_values_are_stored_under_their_current_names() {
    for (text, standard, released) in [
        ("faults: X", "kill", "crash"),
        ("faults: [pause, X]", "kill", "crash"),
        ("faults: {grudges: [X]}", "leader-alone", "primary-alone"),
        ("faults: {grudges: [X]}", "leader-minority", "primary-minority"),
        ("faults: {pause: [X]}", "leader-and-follower", "primary-and-backup"),
        ("faults: {pause: [X]}", "follower", "backup"),
        ("faults: [{when: {becomes: X}, duration: 1s, kill: X}]", "leader", "primary"),
        ("faults: [{at: 1s, duration: 1s, partition: {links: [{from: c1, to: X}]}}]", "followers", "backups"),
    ] {
        let stored = |value| parse(&text.replace('X', value), &[]).unwrap().to_yaml();
        assert_eq!(stored(standard), stored(released));
        assert!(!stored(standard).contains(released), "{}", stored(standard));
    }
}

#[test]
fn a_file_to_edit_has_standard_spellings_and_no_defaults() {
    let script = "target: {kind: server, sidecars: {who: [primary]}, setup: [{every_start: true}], repeats: 2}
workload: {kind: bank, max_amount: 3}
duration: 9s
faults:
- {at: 1s, duration: 1s, kill: leader}
- {when: {becomes: follower}, duration: 2s, partition: leader-alone}
- {when: {logs: primary}, after: 1s, duration: 1s, delay: {links: [{from: leader, to: all}], by: 5ms}}
- {at: 2s, duration: 1s, slow: {hosts: followers, share: 10%}}";
    for text in [
        "target: server\nworkload: register",
        "target: server\nworkload: register\nfaults: [kill]",
        "target: server\nworkload: register\nfaults: {duration: 1s, kill: [leader], hosts: [follower]}",
        script,
    ] {
        let written = parse(text, &[]).unwrap().to_editable_yaml();
        let value = |text: &str| serde_yaml::from_str::<serde_yaml::Value>(text).unwrap();
        assert_eq!(value(&written), value(&format!("name: x\n{text}\nformat: 1")), "{written}");
    }
}

#[test]
fn a_stored_selector_is_not_taken_for_a_group_of_its_name() {
    let with = |name: &str| {
        parse(&format!("target: {{kind: server, groups: {{followers: {{}}}}}}\nfaults: {{pause: [{name}]}}"), &[])
            .unwrap()
    };
    assert_ne!(with("followers"), with("backups"));
    for scenario in [with("followers"), with("backups")] {
        assert!(scenario.can_be_written(), "{}", scenario.to_yaml());
    }
}

#[test]
fn a_stored_scenario_has_a_format_and_only_the_nulls_that_are_no_default() {
    let written = parse("hosts: {image: a}", &[]).unwrap().to_yaml();
    assert!(written.ends_with("\nformat: 1\n") && !written.contains("null"), "{written}");
    let unlimited = parse("target: {limit: null}", &[]).unwrap();
    assert!(unlimited.to_yaml().contains("limit: null") && unlimited.can_be_written(), "{}", unlimited.to_yaml());

    let error = parse("format: 2\nnew_key: 1", &[]).unwrap_err();
    assert_eq!(error.message, "the scenario has format 2; this version of Duress reads format 1");
}

#[test]
fn a_stored_path_gets_the_current_names_of_options() {
    let path = ["groups", "beside", "beside", "again"].map(String::from);
    assert_eq!(parse("", &[]).unwrap().target.upgrade_path(&path), ["groups", "beside", "sidecars", "again"]);
}

#[test]
fn booleans_and_null_have_all_their_yaml_spellings() {
    let flag = |word| parse(&format!("target: {{setup: [{{every_start: {word}}}]}}"), &[]).unwrap();
    for (word, others) in [("true", ["True", "TRUE", "yes", "On"]), ("false", ["False", "FALSE", "No", "off"])] {
        others.into_iter().for_each(|other| assert_eq!(flag(other), flag(word)));
    }
    for null in ["~", "null", "Null", "NULL"] {
        assert_eq!(parse(&format!("seed: {null}\nsteps: {null}"), &[]), parse("", &[]));
    }
    let words = |word| parse(&format!("target: {{sidecars: {{a: [{word}]}}}}"), &[]).unwrap();
    assert_eq!(words("NULL"), words("'NULL'"));
    let image = |word| parse(&format!("hosts: {{image: {word}}}"), &[]).unwrap();
    assert_eq!(image("NULL"), image("'NULL'"));
}

#[test]
fn single_faults_display_with_the_current_names() {
    let scenario = parse("", &[]).unwrap();
    for (text, shown) in [
        ("crash: primary", "kill: leader"),
        ("reset: {grudge: primary-alone, one_way: true}", "reset: leader-alone, one way"),
        ("reset: {links: [{from: primary, to: n1}]}", "reset: leader <-> n1"),
    ] {
        assert_eq!(scenario.stored_fault(text, "").unwrap().to_string(), shown);
    }
}

#[test]
fn user_defined_names_are_not_aliases() {
    let text = "target: {environment: {time: a, beside: b}, patience: 2s, groups: {followers: {}}}";
    let set = ["target.environment.duration=c", "target.environment.sidecars=d", "target.timeout=3s"];
    let scenario = parse(text, &set).unwrap();
    let options = scenario.target.options();
    assert_eq!(options.pairs("environment").len(), 4);
    assert_eq!(["patience", "timeout"].map(|name| options.duration(name).as_secs()), [2, 3]);
    assert_eq!(scenario.fault("kill: followers", "").unwrap(), scenario.fault("kill: followers1", "").unwrap());
    assert!(parse("target: {retry: 2}", &[]).is_err());
}

#[test]
fn suggestions_and_documentation_use_the_standard_spelling() {
    for (text, standard, released) in [
        ("duratoin: 5s", "duration", "time"),
        ("faults: [kil]", "kill", "crash,"),
        ("faults: {grudges: [leader-alon]}", "leader-alone", "primary"),
        ("target: {sidecar: {}}", "sidecars", "beside"),
    ] {
        let suggestion = parse(text, &[]).unwrap_err().suggestion.unwrap();
        assert!(suggestion.contains(&format!("`{standard}`?")) && !suggestion.contains(released), "{suggestion}");
    }
    assert!(docs::table(OPTIONS).contains("`groups.NAME.sidecars.NAME.command`"));
}

#[test]
fn plugin_errors_are_located_under_the_standard_spelling() {
    let error = parse("target:\n  sidecars:\n    good: {command: [a]}\n    bad: {}", &[]).unwrap_err();
    assert_eq!((error.message.as_str(), error.line), ("the command is empty", 4));
}

#[test]
fn a_duration_means_the_same_in_quotation_marks() {
    assert_eq!(parse("duration: \"2s\"", &[]).unwrap(), parse("duration: 2s", &[]).unwrap());
}
