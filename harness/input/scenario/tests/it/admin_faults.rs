//! Administrative faults, ports and log triggers: syntax, round trips and errors.

use std::collections::BTreeSet;
use std::time::Duration;

use duress_core::plugin::{
    Administration, DeclaredAction, Group, Opt, OptionError, Opts, PluginCatalog, Target, TargetFacts, Tolerance,
};
use duress_core::seed::Seed;
use duress_scenario::Scenario;

/// Four nodes, of which n4 is absent.
struct Managed;

impl Target for Managed {
    fn name(&self) -> &'static str {
        "managed"
    }

    fn about(&self) -> &'static str {
        "…"
    }

    fn options(&self) -> &'static [Opt] {
        &[]
    }

    fn facts(&self, _: &Opts) -> Result<TargetFacts, OptionError> {
        Ok(TargetFacts { groups: vec![Group::servers(4)], open: true, leads: true, ..TargetFacts::default() })
    }

    fn administration(&self, _: &Opts) -> Administration {
        let action = |name: &str, needs_duration| DeclaredAction { name: name.into(), needs_duration };
        let actions = vec![action("compact", false), action("failpoint", true)];
        Administration {
            actions,
            variants: vec!["v2".into()],
            membership: true,
            absent: vec!["n4".into()],
            commands: true,
            ..Administration::default()
        }
    }
}

/// A target that tolerates the fault in its option.
struct Tolerant;

impl Target for Tolerant {
    fn name(&self) -> &'static str {
        "tolerant"
    }

    fn about(&self) -> &'static str {
        "…"
    }

    fn options(&self) -> &'static [Opt] {
        const { &[Opt::choice("of", &[("pause", ""), ("nap", ""), ("partition", ""), ("replace-node", "")], "")] }
    }

    fn facts(&self, options: &Opts) -> Result<TargetFacts, OptionError> {
        Managed.facts(options)
    }

    fn tolerance(&self, options: &Opts) -> Option<Tolerance> {
        Some(Tolerance::new([(options.choice("of"), Duration::from_secs(1))], Duration::from_secs(1)))
    }
}

#[test]
fn a_tolerated_fault_that_no_run_would_inject_is_refused() {
    assert_eq!(parse("tolerant", "none").unwrap().target.tolerated_faults().len(), 1);
    for (kind, reason) in
        [("nap", "is not a kind"), ("partition", "is a fault of the network"), ("replace-node", "cannot be")]
    {
        let error = parse(&format!("{{kind: tolerant, of: {kind}}}"), "none").unwrap_err();
        assert!(
            error.starts_with("x.yaml:1") && error.contains(&format!("tolerates `{kind}`, which {reason}")),
            "{error}"
        );
    }
}

fn parse(target: &str, faults: &str) -> Result<Scenario, String> {
    parse_text(&format!("target: {target}\nfaults:\n {faults}"))
}

fn parse_text(text: &str) -> Result<Scenario, String> {
    let mut targets = duress_kv::target::TARGETS.to_vec();
    targets.push(&Managed);
    targets.push(&Tolerant);
    let plugins = PluginCatalog {
        targets: &targets,
        workloads: duress_standard_workloads::definitions(),
        checkers: duress_catalog::definitions(),
    };
    Scenario::parse(text, "x.yaml", &[], &plugins).map_err(|error| error.to_string())
}

#[test]
fn every_form_is_scheduled_and_round_trips() {
    for (faults, expected) in [
        ("[{at: 1s, action: compact}]", "action compact: one"),
        ("[{at: 1s, duration: 1s, action: {name: failpoint, hosts: leader}}]", "action failpoint: leader"),
        ("[{at: 1s, run: {on: n1, command: [ctl, '{address}', 'null', '', backup]}}]", "action `ctl`: n1"),
        ("[{at: 1s, sequence: [{remove-node: n1}, {add-node: n1}]}]", "add-node: n1; remove-node: n1"),
        ("[{at: 1s, replace-node: follower}]", "replace-node: follower"),
        ("[{at: 1s, upgrade: v2}]", "upgrade to v2: all"),
        ("[{when: {logs: 'a+'}, times: 2, duration: 1s, wipe: n1}]", "wipe: n1"),
        ("[{at: 4s, duration: 1s, restore: {hosts: n1, age: 3s}}]", "restore of a copy from 3s earlier: n1"),
        ("[{at: 1s, damage: {hosts: n1, how: delete}}]", "damage to * (delete): n1"),
        ("[{at: 1s, duration: 1s, bit-flip: {hosts: n1, files: a, stays: true}}]", "damage to a (bit-flip): n1"),
        ("[compact]", "action compact: leader; action compact: one"),
        ("[add-node, wipe]", "add-node: one; wipe: leader; wipe: one"),
        ("{kinds: [action], hosts: [n2]}", "action compact: n2; action failpoint: n2"),
        ("{kinds: [upgrade, wipe], hosts: [all], admin_hosts: [n1]}", "upgrade to v2: all; wipe: n1"),
        ("[{at: 1s, duration: 1s, partition: {grudge: halves, port: 80}}]", "partition on port 80: halves"),
        (
            "{kinds: [reset], grudges: [halves], port: 80, reset: {after: 4KB}}",
            "reset after 4096 bytes on port 80: halves",
        ),
    ] {
        let scenario = parse("managed", faults).unwrap_or_else(|error| panic!("{error}"));
        let found: BTreeSet<_> =
            scenario.schedule(Seed(1)).faults().iter().map(|timed| format!("{:#}", timed.fault)).collect();
        assert_eq!(Vec::from_iter(found).join("; "), expected);
        assert!(scenario.can_be_written(), "{}", scenario.to_yaml());
        assert_eq!(parse_text(&scenario.to_editable_yaml()), Ok(scenario));
    }
}

#[test]
fn errors_point_at_their_cause() {
    // `^` marks the expected location.
    for (target, faults, message) in [
        ("managed", "[{at: 1s, action: {name: ^compat}}]", "did you mean `compact`"),
        ("managed", "[^compat]", "did you mean `compact`"),
        ("managed", "{kinds: [upgrade], upgrade: ^v3}", "unknown variant `v3`"),
        ("managed", "[^{at: 1s, action: failpoint}]", "has no `duration`"),
        ("managed", "[{at: 1s, duration: ^1s, upgrade: v2}]", "never undone"),
        ("managed", "[{at: 1s, run: {command: ^[]}}]", "names no program"),
        ("managed", "[{at: 1s, add-node: ^n1}]", "already a member"),
        ("managed", "[{at: 1s, add-node: ^leader}]", "needs an absent node"),
        ("managed", "[{at: 1s, remove-node: ^n4}]", "is never added"),
        ("managed", "[{at: 1s, remove-node: ^all}]", "leave no member"),
        ("managed", "[{at: 1s, action: {name: compact, hosts: ^c1}}]", "only to nodes"),
        ("managed", "[{at: 1s, damage: {hosts: n1, files: ^../x}}]", "relative to the data directory"),
        ("managed", "[{at: 1s, duration: 1s, restore: ^{hosts: n1, age: 3s}}]", "no copy can be 3s old"),
        ("managed", "[{when: {logs: ^a(}, action: compact}]", "not a regular expression"),
        ("managed", "{kinds: [kill], port: ^80}", "has no effect"),
        ("quorum", "[kill, ^replace-node]", "does not support membership changes"),
        ("quorum", "[{at: 1s, run: ^{command: [ls]}}]", "does not support inline commands"),
    ] {
        let error = parse(target, &faults.replace('^', "")).unwrap_err();
        let location = format!("x.yaml:3:{}:", faults.find('^').unwrap() + 2);
        assert!(error.starts_with(&location) && error.contains(message), "{faults}: {error}");
    }
}
