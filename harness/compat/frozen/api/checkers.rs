//! The public API of `duress_checkers` at release bdcf270, generated from rustdoc JSON. Never edit this file.

macro_rules! paths { ($($root:ident)::+) => { const _: () = {
{ use $($root)::+::{Bar, Budget, Class, DeadEnd, Drawing, FaultSpan, Initial, Judge, Part, Report, Results, Run,
    Settings, Span, Table, Verdict, all, check_all, chosen, engine, faults, generate, judge, linearizable, log_patterns,
    models, mutex, named, node_ends, of_a_run, plugs, register, service_level, set, split_brain, stats, transactions,
    unfinished, wgl}; }
{ use $($root)::+::engine::{Action, History, KeyAnswer, KeySearch, Method, Operation, PENDING, check, online, search,
    verify}; }
{ use $($root)::+::engine::online::{Online, State, Violation}; }
{ use $($root)::+::engine::verify::{Flaw, verify}; }
{ use $($root)::+::faults::{FaultsProven}; }
{ use $($root)::+::generate::{Anomaly, Generated, Label, Labelled, Named, Options, Request, Unfit, anomalies, imported,
    models, registers}; }
{ use $($root)::+::linearizable::{Linearizable}; }
{ use $($root)::+::log_patterns::{FAILURES, OUT_OF_MEMORY, check, without}; }
{ use $($root)::+::models::{all, containers, counter, forward, kv, locks, log, multi_register, named, registers, set,
    transactions, versioned}; }
{ use $($root)::+::models::containers::{Container, ContainerOp, ContainerRet, Discipline}; }
{ use $($root)::+::models::counter::{Counter, CounterOp, CounterRet}; }
{ use $($root)::+::models::forward::{search}; }
{ use $($root)::+::models::kv::{KvOp, KvRet, Text}; }
{ use $($root)::+::models::locks::{Discipline, Lock, LockOp, LockRet, acquires, token}; }
{ use $($root)::+::models::log::{Log, LogOp, LogRet}; }
{ use $($root)::+::models::multi_register::{MultiRegister, Seen, Step}; }
{ use $($root)::+::models::registers::{Long, plain, told}; }
{ use $($root)::+::models::set::{Set, SetOp, SetRet}; }
{ use $($root)::+::models::transactions::{ISOLATION, Sets, Transactions, plain}; }
{ use $($root)::+::models::versioned::{Versioned, VersionedOp, VersionedRet}; }
{ use $($root)::+::mutex::{LockOp, MutualExclusion}; }
{ use $($root)::+::node_ends::{NodeEnds}; }
{ use $($root)::+::register::{Register, RegisterOp, RegisterRet}; }
{ use $($root)::+::service_level::{ServiceLevel}; }
{ use $($root)::+::set::{Set}; }
{ use $($root)::+::split_brain::{SplitBrain}; }
{ use $($root)::+::stats::{Stats, outage}; }
{ use $($root)::+::transactions::{Anomaly, Arrow, Because, Builder, Doubt, End, Evidence, History, Kind, Level, Levels,
    Limits, Link, NONE, Order, PLANTED, Phenomenon, Planted, Read, Refuted, Report, Reused, Step, Story, Told,
    Transaction, Unfit, What, Why, check, check_levels, generate, in_time, notation, operations, read, read_numbers,
    replay, sets, verify}; }
{ use $($root)::+::transactions::generate::{Generated, LEVELS, Options, anomalies, generate}; }
{ use $($root)::+::transactions::notation::{Names, Note, Noted, history, parse}; }
{ use $($root)::+::wgl::{Entry, Limit, Outcome, search}; }
}; } }
paths!(duress_checkers);
paths!(duress::checkers);

shape!(duress_checkers::Bar: It { who, what, from, to });
shape!(duress_checkers::Budget: It { time, memory_bytes });
shape!(duress_checkers::Class: It::Inconclusive, It::Unavailable, It::Infrastructure, It::Bug);
shape!(duress_checkers::DeadEnd: It { order, impossible, instead });
shape!(duress_checkers::Drawing: It { nodes, edges });
shape!(duress_checkers::FaultSpan: It { fault, kind, what, hosts, links, start, end, evidence });
members!(<duress_checkers::FaultSpan>: overlaps);
shape!(duress_checkers::Initial: It::Usual, It::Any, It::Given(_));
members!(<duress_checkers::Initial>: of);
members!([<This: duress_checkers::Judge>()] <This as duress_checkers::Judge>: name about heeds options with judge);
shape!(duress_checkers::Part: It { judge, functions });
shape!(duress_checkers::Report: It { checker, verdict, summary, explanation, figures, tables, core, orders, drawing,
    bars, class });
call!((a0: &str, a1: impl Into<String>) { <duress_checkers::Report>::valid(a0, a1); });
call!((a0: &str, a1: duress_checkers::Class, a2: impl Into<String>) { <duress_checkers::Report>::unknown(a0, a1, a2);
    });
call!((a0: &str, a1: impl Into<String>) { <duress_checkers::Report>::invalid(a0, a1); });
call!((a0: &mut duress_checkers::Report, a1: impl Into<smol_str::SmolStr>, a2: f64) {
    <duress_checkers::Report>::figure(a0, a1, a2); });
members!(<duress_checkers::Report>: UNFIT is_unfit GIVEN_UP OUT_OF_TIME give_up is_out_of_time gave_up);
shape!(duress_checkers::Results: It { verdict, class, reports });
members!(<duress_checkers::Results>: of);
call!(<'a>(it: &duress_checkers::Run<'a>) { use duress_checkers::Run as It; match it { It { events, operations,
    conventions, foreign, spans, header, faults, phases, complete, end, besides, excerpt, before } => {} } });
members!([<'a>()] <duress_checkers::Run<'a>>: new imported faults_in_force faults_during precedes phase_at phase_start
    confirmed);
shape!(duress_checkers::Settings: It { budget, certify, permits, initial, isolation });
shape!(duress_checkers::Span: It { invoked, completed });
shape!(duress_checkers::Table: It { title, columns, rows });
shape!(duress_checkers::Verdict: It::Valid, It::Unknown, It::Invalid);
members!(<duress_checkers::Verdict>: merge);
shape!(duress_checkers::engine::KeyAnswer: It { outcome, method, completed });
members!(<duress_checkers::engine::KeySearch>: new resume);
shape!(duress_checkers::engine::Method: It::Refutation, It::Zones, It::Dive, It::Window, It::Configurations,
    It::WingGongLowe);
members!(<duress_checkers::engine::online::Online>: new invoke ok fail info state undecided unjudged retire bytes);
shape!(duress_checkers::engine::online::State: It::Valid, It::Invalid(_), It::Undecided);
shape!(duress_checkers::engine::online::Violation: It { key, operation });
shape!(duress_checkers::engine::verify::Flaw: It::Stray(_), It::Late(_), It::Result(_), It::Missing(_));
shape!(duress_checkers::faults::FaultsProven: It);
shape!(duress_checkers::generate::Anomaly: It::StaleRead, It::LostWrite, It::Phantom);
shape!(duress_checkers::generate::Generated: It { history, label, planted });
shape!(duress_checkers::generate::Label: It::Valid, It::Invalid, It::Perhaps);
shape!(duress_checkers::generate::Labelled: It { history, label, planted });
shape!(duress_checkers::generate::Options: It { operations, clients, keys, values, cas, indeterminate, failed, anomaly
    });
shape!(duress_checkers::generate::Request: It { operations, clients, keys, values, indeterminate, failed, anomaly,
    level, steps, skew });
shape!(duress_checkers::generate::Unfit: It::Model(_), It::Anomaly(_), It::Other(_));
shape!(duress_checkers::linearizable::Linearizable: It { model });
members!(<duress_checkers::models::containers::Container>: new items take);
shape!(duress_checkers::models::containers::ContainerOp: It::Insert(_), It::InsertFront(_), It::Remove, It::RemoveBack,
    It::Peek, It::PeekBack);
shape!(duress_checkers::models::containers::ContainerRet: It::Done, It::Taken(_));
shape!(duress_checkers::models::containers::Discipline: It::Queue, It::Stack, It::Priority, It::Greatest, It::Deque,
    It::Bag);
shape!(duress_checkers::models::counter::CounterOp: It::Add(_), It::Read, It::Forget);
shape!(duress_checkers::models::counter::CounterRet: It::Done, It::Count(_));
shape!(duress_checkers::models::kv::KvOp: It::Get, It::Put(_), It::Append(_));
shape!(duress_checkers::models::kv::KvRet: It::Done, It::Text(_));
shape!(duress_checkers::models::kv::Text: It(_));
shape!(duress_checkers::models::locks::Discipline: It::Anyone, It::Holder, It::Reentrant, It::Fenced);
members!(<duress_checkers::models::locks::Lock>: new after holder last_token);
shape!(duress_checkers::models::locks::LockOp: It::Acquire(_), It::Release(_));
shape!(duress_checkers::models::locks::LockRet: It::Done, It::Token(_), It::Blocked);
shape!(duress_checkers::models::log::Log: It(_));
shape!(duress_checkers::models::log::LogOp: It::Append(_), It::Read, It::Get(_));
shape!(duress_checkers::models::log::LogRet: It::Done, It::Offset(_), It::Elements(_), It::Element(_));
shape!(duress_checkers::models::multi_register::Step: It::Read(_), It::Write(_, _), It::Forget);
shape!(duress_checkers::models::registers::Long: It::Told(_), It::Invalid(_));
shape!(duress_checkers::models::set::SetOp: It::Add(_), It::Remove(_), It::Contains(_), It::Read, It::Forget);
shape!(duress_checkers::models::set::SetRet: It::Done, It::Changed(_), It::Holds(_), It::Elements(_));
shape!(duress_checkers::models::transactions::Sets: It);
shape!(duress_checkers::models::transactions::Transactions: It { kind, level });
members!(<duress_checkers::models::transactions::Transactions>: chosen);
shape!(duress_checkers::models::versioned::VersionedOp: It::Read, It::Write(_), It::Cas(_, _), It::Begin(_, _));
shape!(duress_checkers::mutex::LockOp: It::Acquire { lease_ms }, It::Renew { token, lease_ms }, It::Release { token },
    It::Access { token, work_ms });
call!((a0: duress_checkers::mutex::LockOp, a1: impl Into<duress_history::Value>) {
    <duress_checkers::mutex::LockOp>::on(a0, a1); });
members!(<duress_checkers::mutex::LockOp>: of);
shape!(duress_checkers::mutex::MutualExclusion: It { fencing, regrants });
shape!(duress_checkers::node_ends::NodeEnds: It);
call!(<V>(it: &duress_checkers::register::Register<V>) { use duress_checkers::register::Register as It; match it { It(_)
    => {} } });
call!(<V>(it: &duress_checkers::register::RegisterOp<V>) { use duress_checkers::register::RegisterOp as It; match it {
    It::Read => {} It::Write(_) => {} It::Cas { from, to } => {} } });
call!((a0: duress_checkers::register::RegisterOp<duress_history::Value>, a1: impl Into<duress_history::Value>) {
    <duress_checkers::register::RegisterOp<duress_history::Value>>::on(a0, a1); });
members!([<'a>()] <duress_checkers::register::RegisterOp<&'a duress_history::Value>>: of sets);
call!(<V>(it: &duress_checkers::register::RegisterRet<V>) { use duress_checkers::register::RegisterRet as It; match it {
    It::Done => {} It::Value(_) => {} It::Mismatch => {} } });
shape!(duress_checkers::service_level::ServiceLevel: It { min_available, max_latency, max_messages });
shape!(duress_checkers::set::Set: It { require_convergence, witnesses });
shape!(duress_checkers::split_brain::SplitBrain: It);
shape!(duress_checkers::stats::Stats: It { min_ok });
call!(<O, R>(it: &duress_checkers::wgl::Entry<O, R>) { use duress_checkers::wgl::Entry as It; match it { It { op,
    invoked, returned, passive } => {} } });
shape!(duress_checkers::wgl::Limit: It::Time, It::Memory);
shape!(duress_checkers::wgl::Outcome: It::Linearizable { order }, It::NotLinearizable { stuck }, It::Unknown {
    valid_up_to, limit });
