//! The public API of `duress` at release bdcf270, generated from rustdoc JSON. Never edit this file.

const _: () = {
{ use duress::{Kits, Plugs, backend, built_from, checkers, history, kit, machine, main, plug, prelude, workloads}; }
{ use duress::prelude::{Answer, Asker, Bug, Disposition, Effect, Effects, Facts, Function, Group, Input, Journal, Kit,
    Kits, Machine, Machines, NodeId, Observation, Op, Opt, Opts, Problem, Protocol, Reading, Reply, RequestId, Role,
    RoleName, Status, Target, Value}; }
};

call!(<'a>(it: &duress::Plugs<'a>) { use duress::Plugs as It; match it { It { targets, workloads, judges, backends } =>
    {} } });
members!(<duress::Plugs<'_>>: main);
