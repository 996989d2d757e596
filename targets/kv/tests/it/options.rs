//! The options and facts of the three targets.

use duress_core::plugin::{OptionKind, Opts, Target, Value};
use duress_core::seed::Seed;
use duress_kv::target::{ALL, Paxos, PrimaryBackup, by_name};

/// An option value that leaves the configuration unchanged would have no effect.
#[test]
fn every_option_changes_the_configuration() {
    for target in ALL {
        let defaults = Opts::defaults(target.options());
        let config = target.config(&defaults, Seed(1));
        assert_eq!(config.mode(), target.name());
        assert_eq!(by_name(target.name()).map(|found| found.name()), Some(target.name()));
        for (option, value) in defaults.iter() {
            let others: Vec<Value> = match option.kind {
                OptionKind::Integer { least: min, most: max } => {
                    vec![Value::Integer(if *value == max.into() { min } else { max })]
                }
                OptionKind::Duration { least: min, .. } => vec![Value::Duration(min)],
                OptionKind::Flag => vec![Value::Flag(*value != Value::Flag(true))],
                OptionKind::Choice(choices) => {
                    choices.iter().map(|(name, _)| Value::Name(name)).filter(|v| v != value).collect()
                }
                OptionKind::Bug => target.bugs().iter().map(|bug| Value::Name(bug.name)).collect(),
                OptionKind::Words => vec![Value::Words(["n1".into()].into())],
                other => panic!("{}: {other:?}", option.name),
            };
            assert!(!others.is_empty(), "{}", option.name);
            let mut seen = vec![config.clone()];
            for other in others {
                let mut changed = defaults.clone();
                changed.set(option.name, other).unwrap();
                let config = target.config(&changed, Seed(1));
                let is_for_harness = matches!(
                    (target.name(), option.name),
                    (_, "attempt_timeout" | "value_padding") | ("quorum", "max_clock_offset")
                );
                assert!(is_for_harness || !seen.contains(&config), "{}", option.name);
                seen.push(config);
            }
        }
    }
}

#[test]
fn facts_follow_from_options() {
    for target in ALL {
        let facts = target.facts(&Opts::defaults(target.options())).unwrap();
        assert_eq!(facts.nodes(), target.config(&Opts::defaults(target.options()), Seed(1)).nodes());
        assert_eq!(facts.leads, facts.serves("cas"), "{}", target.name());
        assert!(!facts.promises.is_empty() && !facts.roles.is_empty());
    }
    let lease = Opts::with(Paxos.options(), &[("reads", "lease".into())]);
    assert_eq!(Paxos.facts(&lease).unwrap().clock_drift_ppm, Some(10_000));
    let two = Opts::with(PrimaryBackup.options(), &[("nodes", 2.into())]);
    assert_eq!((two.choice("failover"), PrimaryBackup.facts(&two).unwrap().quorum), ("fenced", None));
    let vote = Opts::with(PrimaryBackup.options(), &[("nodes", 2.into()), ("failover", "vote".into())]);
    assert_eq!(PrimaryBackup.facts(&vote).unwrap_err().options, ["failover"]);
}
