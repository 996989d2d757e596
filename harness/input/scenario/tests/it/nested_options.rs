//! Nested options (lists, maps and groups): error locations, overrides and round trips.

use std::path::Path;

use duress_core::plugin::{Group, Opt, OptionError, Opts, PluginCatalog, Target, TargetFacts};
use duress_scenario::{Override, Scenario};

struct Program;

const STEP: &[Opt] = &[Opt::words("run", "…"), Opt::flag("every_start", false, "…")];
const READY: &[Opt] = &[Opt::integer("port", 1..=9, 1, "…").unset(), Opt::millis("within", 1..=9_000, 1_000, "…")];

static OPTIONS: &[Opt] = &[
    Opt::words("command", "…"),
    Opt::pairs("environment", "…"),
    Opt::folder("here", "…"),
    Opt::group("ready", READY, "…"),
    Opt::groups("requests", STEP, "…"),
    Opt::list("setup", STEP, "…"),
    Opt::phrase("promises", "…"),
];

impl Target for Program {
    fn name(&self) -> &'static str {
        "program"
    }

    fn about(&self) -> &'static str {
        "…"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn facts(&self, options: &Opts) -> Result<TargetFacts, OptionError> {
        if let Some(at) = options.list("setup").iter().position(|step| step.words("run").is_empty()) {
            return Err(OptionError::at(format!("setup.{at}"), "the command is empty"));
        }
        Ok(TargetFacts { groups: vec![Group::servers(1)], open: true, ..TargetFacts::default() })
    }
}

fn parse(text: &str, set: &[&str]) -> Result<Scenario, String> {
    let targets: &[&'static dyn Target] = &[&Program];
    let plugins = PluginCatalog {
        targets,
        workloads: duress_standard_workloads::definitions(),
        checkers: duress_catalog::definitions(),
    };
    let set: Vec<_> = set.iter().map(|set| Override::set(set).unwrap()).collect();
    Scenario::parse(text, "/some/where/x.yaml", &set, &plugins).map_err(|error| error.to_string())
}

const TEXT: &str = "\
target:
  kind: program
  command: [a, \"b c\", '3']
  environment: {X: 1, Y.z: \"\"}
  ready: {port: 7}
  requests:
    read: {run: [r]}
  setup:
    - {run: [one], every_start: true}
    - {run: [two]}
faults: none
";

#[test]
fn nested_options_are_read_overridden_and_written() {
    let scenario =
        parse(TEXT, &["target.command.2=4", "target.ready.within=2s", "target.setup.1.every_start=true"]).unwrap();
    let options = scenario.target.options();
    assert_eq!(options.words("command"), ["a", "b c", "4"]);
    assert_eq!(options.pairs("environment"), [("X".into(), "1".into()), ("Y.z".into(), "".into())]);
    assert_eq!(options.text("here"), "/some/where");
    let ready = options.group("ready").unwrap();
    assert_eq!((ready.integer("port"), ready.duration("within").as_secs()), (7, 2));
    assert_eq!(options.groups("requests")[0].1.words("run"), ["r"]);
    assert!(options.list("setup").iter().all(|step| step.flag("every_start")));
    assert_eq!(options.maybe_text("promises"), None);
    assert_eq!(parse(&scenario.to_yaml(), &[]).as_ref(), Ok(&scenario));
    assert!(Path::new(options.text("here").as_str()).is_absolute());
}

#[test]
fn nested_option_errors_have_locations() {
    for (from, to, location, message) in [
        ("port: 7", "port: 70", ":5:", "target.ready.port must be an integer from 1 to 9"),
        ("port: 7", "prot: 7", ":5:", "unknown key `prot` in target.ready"),
        ("{run: [r]}", "{rnu: [r]}", ":7:", "unknown key `rnu` in target.requests.read"),
        ("{run: [two]}", "{every_start: true}", ":10:", "the command is empty"),
        ("[a, \"b c\", '3']", "a b", ":3:", "target.command must be a list of strings"),
        ("[a, \"b c\", '3']", "[a, [b]]", ":3:", "target.command.1 must be a string"),
        ("'3']", "{address}]", ":3:", "quote placeholders, as in \"{address}\""),
        ("every_start: true}", "every_start: 1}", ":9:", "target.setup.0.every_start must be true or false"),
    ] {
        let error = parse(&TEXT.replacen(from, to, 1), &[]).unwrap_err();
        assert!(error.contains(location) && error.contains(message), "{to}:\n{error}");
    }
}
