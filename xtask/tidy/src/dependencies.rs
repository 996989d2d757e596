//! The dependency rules of ARCHITECTURE.md, checked on the transitive dependencies that cargo resolves.

use std::collections::BTreeSet;

use crate::workspace::{PACKAGES, assert_none, cargo};

/// Limits the transitive dependencies of a group of crates. A folder stands for all crates in or below it.
struct Rule {
    crates: &'static [&'static str],
    except: &'static [&'static str],
    /// The only workspace crates that the group may depend on, besides its own members and `harness/core`.
    may_use: &'static [&'static [&'static str]],
    /// Third-party packages that the group must not depend on.
    forbidden: &'static [&'static [&'static str]],
}

const APIS: &[&str] = &["checkers/api", "harness/deploy/api", "targets/api", "workloads/api"];
const SCHEDULING: &[&str] = &["harness/executors/lifecycle", "nemesis/fault", "nemesis/scheduler"];

const SYSTEM: &[&str] = &["axum", "hyper", "nix", "procfs-core", "rustix", "tokio"];
const TERMINAL: &[&str] = &["clap", "crossterm", "indicatif"];
const MODEL_CHECKER: &[&str] = &["stateright"];
const NOT_PURE: &[&[&str]] = &[SYSTEM, TERMINAL, MODEL_CHECKER];

const RULES: &[Rule] = &[
    Rule { crates: APIS, except: &[], may_use: &[], forbidden: NOT_PURE },
    Rule { crates: SCHEDULING, except: &[], may_use: &[APIS], forbidden: NOT_PURE },
    Rule { crates: &["harness/input/formats"], except: &[], may_use: &[], forbidden: NOT_PURE },
    Rule { crates: &["targets"], except: &["targets/bundled", "targets/external"], may_use: &[], forbidden: NOT_PURE },
    Rule { crates: &["checkers"], except: &[], may_use: &[&["harness/input/formats"]], forbidden: NOT_PURE },
    Rule { crates: &["workloads"], except: &[], may_use: &[&["checkers"]], forbidden: NOT_PURE },
    Rule { crates: &["harness/executors/machine-sim"], except: &[], may_use: &[APIS, SCHEDULING], forbidden: NOT_PURE },
    Rule {
        crates: &["harness/engine/hunt", "harness/input/scenario"],
        except: &[],
        may_use: &[APIS, SCHEDULING, &["harness/executors/machine-sim", "harness/input/secrets", "harness/input/yaml"]],
        forbidden: NOT_PURE,
    },
    Rule { crates: &["harness/executors/model-check"], except: &[], may_use: &[APIS], forbidden: &[SYSTEM, TERMINAL] },
    Rule {
        crates: &["harness/executors/real-run", "harness/executors/node-runtime"],
        except: &[],
        may_use: &[APIS, SCHEDULING],
        forbidden: &[TERMINAL, MODEL_CHECKER],
    },
    Rule {
        crates: &[
            "harness/deploy",
            "harness/executors/program-sim",
            "nemesis/clock",
            "nemesis/disk",
            "nemesis/linux",
            "nemesis/network",
        ],
        except: &[],
        may_use: &[&["harness/input/secrets", "harness/input/yaml"]],
        forbidden: &[TERMINAL, MODEL_CHECKER],
    },
    Rule {
        crates: &["harness/reports/report"],
        except: &[],
        may_use: &[&["checkers/api", "harness/input/formats"]],
        forbidden: &[TERMINAL, MODEL_CHECKER],
    },
];

/// The names of `packages` and of all that a build of them links.
fn closure<'a>(packages: impl IntoIterator<Item = &'a str>, flags: &[&'a str]) -> BTreeSet<String> {
    let mut args = [&["tree", "--edges=normal", "--prefix=none"], flags].concat();
    args.extend(packages.into_iter().flat_map(|name| ["--package", name]));
    cargo(&args).lines().filter_map(|line| line.split_whitespace().next().map(String::from)).collect()
}

fn violations(rule: &Rule) -> Vec<String> {
    let (group, others): (Vec<_>, Vec<_>) =
        PACKAGES.iter().partition(|package| package.is_in(rule.crates) && !package.is_in(rule.except));
    assert!(!group.is_empty(), "there is no crate in {:?}", rule.crates);
    let used = closure(group.iter().map(|package| &*package.name), &[]);
    let allowed = [&rule.may_use.concat()[..], &["harness/core"]].concat();
    let ours = others.iter().filter(|package| !package.is_in(&allowed)).map(|package| &*package.name);
    let violations = ours.chain(rule.forbidden.concat()).filter(|name| used.contains(*name));
    violations.map(|name| format!("{:?} must not depend on {name}; see `cargo tree -i {name}`", rule.crates)).collect()
}

#[test]
fn layers_keep_to_their_dependencies() {
    assert_none(RULES.iter().flat_map(violations));
}

#[test]
fn finds_an_indirect_dependency() {
    let rule = Rule { crates: &["harness/cli"], except: &[], may_use: &[&[""]], forbidden: &[MODEL_CHECKER] };
    assert_eq!(violations(&rule).len(), 1);
}

#[test]
fn the_library_without_features_is_portable() {
    let used = closure(["duress"], &["--no-default-features"]);
    assert!(used.contains("duress-machine-sim") && used.contains("duress-linearizability"), "{used:?}");
    assert_none(NOT_PURE.concat().into_iter().filter(|name| used.contains(*name)).map(String::from));
}
