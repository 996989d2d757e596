//! The public API of `duress_plug` at release bdcf270, generated from rustdoc JSON. Never edit this file.

macro_rules! paths { ($($root:ident)::+) => { const _: () = {
{ use $($root)::+::{Bug, CONCURRENCY, Draft, Facts, Group, Judge, Kind, NO_BUG, OPS, Opt, Opts, Plugs, Problem, RATE,
    Rule, Shrink, Target, Usual, Value, Workload, docs, duration}; }
{ use $($root)::+::docs::{all, filled, possible, reference, table, target, typed, usual, workload}; }
{ use $($root)::+::duration::{exact, format, parse, read}; }
}; } }
paths!(duress_plug);
paths!(duress::plug);

shape!(duress_plug::Bug: It { name, about, workload });
members!([<'a>()] <duress_plug::Draft<'a>>: new set get integer duration choice serves isolation finish);
shape!(duress_plug::Facts: It { groups, leads, elects, roles, quorum, sticky, has_log, exactly_once, regrants,
    attempt_timeout, ready, settle, notice, clock_drift_ppm, synchronous, probe, functions, open, isolation, liars,
    promises, assumes, rules });
members!(<duress_plug::Facts>: nodes asked names caveat serves);
shape!(duress_plug::Group: It { name, prefix, count, serves, option });
members!(<duress_plug::Group>: servers names);
shape!(duress_plug::Judge: It { name, options });
shape!(duress_plug::Kind: It::Integer { least, most }, It::Number { least, most }, It::Percent, It::Duration { least,
    most }, It::Flag, It::Choice(_), It::Text { wanted, fits, reserved }, It::Weights { names, most }, It::Bug,
    It::Words, It::Pairs, It::Folder, It::File, It::Group(_), It::Groups(_), It::List(_));
shape!(duress_plug::Opt: It { name, kind, optional, usual, doc, shrink, hunted });
members!(<duress_plug::Opt>: integer number percent millis flag choice text weights bug phrase words pairs folder file
    group groups list nodes attempt_timeout concurrency rate ops or optional unset hunted shrunk reserving takes
    reserved fixed);
members!(<duress_plug::Opts>: with usual iter has get set integer maybe_integer number maybe_number maybe_duration
    duration flag choice text weights maybe_text words pairs group groups list settle);
call!(<'a>(it: &duress_plug::Plugs<'a>) { use duress_plug::Plugs as It; match it { It { targets, workloads, judges } =>
    {} } });
members!(<duress_plug::Plugs<'_>>: target workload);
shape!(duress_plug::Problem: It { options, message, suggestion });
call!((a0: &[&'static str], a1: impl Into<String>) { <duress_plug::Problem>::new(a0, a1); });
call!((a0: impl Into<String>, a1: impl Into<String>) { <duress_plug::Problem>::at(a0, a1); });
call!((a0: duress_plug::Problem, a1: impl Into<String>) { <duress_plug::Problem>::suggest(a0, a1); });
shape!(duress_plug::Rule: It { breaks, what, why });
members!(<duress_plug::Rule>: breaks costs);
shape!(duress_plug::Shrink: It::Never, It::Few, It::Less, It::AtMost(_));
members!([<This: duress_plug::Target>()] <This as duress_plug::Target>: name about family options facts bugs bug);
shape!(duress_plug::Usual: It::Integer(_), It::Number(_), It::Duration(_), It::Flag(_), It::Name(_), It::Weights(_),
    It::Nothing, It::From { words, value });
shape!(duress_plug::Value: It::Integer(_), It::Number(_), It::Duration(_), It::Flag(_), It::Name(_), It::Text(_),
    It::Weights(_), It::Words(_), It::Pairs(_), It::Group(_), It::Groups(_), It::List(_), It::Nothing);
members!([<This: duress_plug::Workload>()] <This as duress_plug::Workload>: name about options check functions lacks
    holds fences);
