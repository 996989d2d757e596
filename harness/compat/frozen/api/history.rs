//! The public API of `duress_history` at release bdcf270, generated from rustdoc JSON. Never edit this file.

macro_rules! paths { ($($root:ident)::+) => { const _: () = {
{ use $($root)::+::{Client, Completion, Conventions, Event, EventKind, Evidence, Fact, Failed, FaultEvent, Function,
    Header, Host, Invocation, Known, Malformed, Moment, NilRead, NodeReport, Op, Operation, Outcome, PROBES, Phase,
    Process, Sample, Stage, Time, Value, formats, jsonl, kills, operations, registers, takes_down, transactions}; }
{ use $($root)::+::formats::{Account, Columns, Conventions, Converted, Failed, Field, Format, Function, Imported, Keys,
    Known, Loss, MAX_DEPTH, MAX_DIGITS, MAX_ENTRY, Moment, Name, NemesisEntry, NilRead, Operation, Options, Order,
    ReadError, Remark, Value, detect, losses, merge, plain, read, read_again, read_from, write}; }
{ use $($root)::+::formats::plain::{Numbers, Part, Plain, Text, on_keys, read}; }
{ use $($root)::+::jsonl::{MAX_LINE, ReadError, Stored, event, read, write}; }
{ use $($root)::+::registers::{Action, History, Operation, PENDING}; }
{ use $($root)::+::transactions::{History, NIL, OPEN, Step, Transaction, What, value}; }
}; } }
paths!(duress_history);
paths!(duress::history);

shape!(duress_history::Client: It { host, node });
shape!(duress_history::Completion: It { process, outcome, op, result, error, node, term });
shape!(duress_history::Conventions: It { nil_read, failed });
members!(<duress_history::Conventions>: of);
members!(<duress_history::Conventions>: OWN);
shape!(duress_history::Event: It { time, kind });
shape!(duress_history::EventKind: It::Header(_), It::Invoke(_), It::Complete(_), It::Fault(_), It::Evidence(_),
    It::Observation(_), It::Fact(_), It::Sample(_), It::Phase { phase });
shape!(duress_history::Evidence: It { fault, stage, proven, what, measured });
shape!(duress_history::Fact: It { node, what, value });
shape!(duress_history::Failed: It::Drop, It::Assert);
shape!(duress_history::FaultEvent: It { fault, stage, kind, what, hosts, links });
shape!(duress_history::Function: It::Read, It::Write, It::Cas, It::Add, It::Get, It::Put, It::Append, It::Enqueue,
    It::Dequeue, It::Drain, It::Acquire, It::Release, It::Txn, It::Transfer, It::Generate, It::Other(_));
members!(<duress_history::Function>: named other name reads);
shape!(duress_history::Header: It { version, scenario, seed, nodes, clients, started_unix_ms });
members!(<duress_history::Header>: VERSION);
shape!(duress_history::Invocation: It { process, client, op });
call!(<'a>(it: &duress_history::Known<'a>) { use duress_history::Known as It; match it { It::Happened(_) => {} It::Maybe
    => {} It::NotHeld(_) => {} It::Nothing => {} } });
shape!(duress_history::Malformed: It::Overlapping { at, earlier, process }, It::NotInvoked { at, process },
    It::Different { at, earlier, process }, It::Backwards { at });
shape!(duress_history::Moment: It { index, time_ns, line });
members!(<duress_history::Moment>: place time);
shape!(duress_history::NilRead: It::Unset, It::Unknown);
shape!(duress_history::NodeReport: It { node, role, leads, term, leader, index, digest });
shape!(duress_history::Op: It { f, key, value });
call!((a0: duress_history::Function, a1: impl Into<duress_history::Value>) { <duress_history::Op>::new(a0, a1); });
call!((a0: duress_history::Function, a1: impl Into<duress_history::Value>, a2: impl Into<duress_history::Value>) {
    <duress_history::Op>::on(a0, a1, a2); });
members!(<duress_history::Op>: is_probe name only_changes unsaid answer key_text);
shape!(duress_history::Operation: It { process, client, op, result, invoked, completed, outcome, error, node, term,
    committed });
members!(<duress_history::Operation>: place known began ended key error_name);
shape!(duress_history::Outcome: It::Ok, It::Fail, It::Info);
shape!(duress_history::Phase: It::Main, It::Recovery, It::Final, It::End);
shape!(duress_history::Process: It(_));
shape!(duress_history::Sample: It { host, what, value });
shape!(duress_history::Stage: It::Start, It::End);
shape!(duress_history::Time: It(_));
members!(<duress_history::Time>: duration seconds);
shape!(duress_history::Value: It::Nil, It::Bool(_), It::Int(_), It::Number(_), It::Char(_), It::Text(_), It::Symbol(_),
    It::Keyword(_), It::Vector(_), It::Set(_), It::Map(_), It::Tagged(_, _));
members!(<duress_history::Value>: from_json);
call!(<const N: usize>(a0: [(&'static str, duress_history::Value); N]) { <duress_history::Value>::record::<N>(a0); });
members!(<duress_history::Value>: map keyword is_nil as_text as_u64 as_int as_sequence as_elements get);
shape!(duress_history::formats::Account: It { names, remarks, final_from, excerpt, before, thousandths });
members!(<duress_history::formats::Account>: name);
shape!(duress_history::formats::Columns: It(_));
shape!(duress_history::formats::Converted: It { events, weakened, unconstrained });
shape!(duress_history::formats::Field: It::Process, It::Function, It::Key, It::Value, It::Result, It::Call, It::Return,
    It::Type, It::Error, It::Time);
members!(<duress_history::formats::Field>: named names);
shape!(duress_history::formats::Format: It::JsonLines, It::Json, It::Edn, It::JepsenLog, It::HistoryText, It::Porcupine,
    It::Records, It::Csv, It::Calls, It::Intervals, It::Plume, It::Sessions, It::DbCop);
members!(<duress_history::formats::Format>: ALL can_be_written name named about);
shape!(duress_history::formats::Imported: It { format, conventions, operations, nemesis, entries, independent, events,
    truncated, account });
members!(<duress_history::formats::Imported>: events);
shape!(duress_history::formats::Keys: It::Auto, It::Single, It::Independent);
shape!(duress_history::formats::Loss: It { what, count, line, grave });
shape!(duress_history::formats::Name: It { process, name });
shape!(duress_history::formats::NemesisEntry: It { process, function, value, at });
shape!(duress_history::formats::Options: It { format, nil_read, failed, keys, columns, order, excerpt, max_bytes });
shape!(duress_history::formats::Order: It::Auto, It::Text, It::Time);
shape!(duress_history::formats::ReadError: It { line, column, message });
shape!(duress_history::formats::Remark: It { what, count, line });
shape!(duress_history::formats::plain::Numbers: It::Registers(_), It::Transactions(_));
shape!(duress_history::formats::plain::Part: It { history, numbers });
shape!(duress_history::formats::plain::Plain: It { history, examples, operations, processes, keys, parts, silent,
    others, .. });
shape!(duress_history::jsonl::ReadError: It::Io(_), It::Line { line, column, reason }, It::Version { found });
shape!(duress_history::jsonl::Stored: It { events, truncated });
shape!(duress_history::registers::Action: It::Read(_), It::Write(_), It::Cas { from, to }, It::Differs(_));
call!((a0: duress_history::registers::Action, a1: impl FnMut(u32) -> u32) { <duress_history::registers::Action>::map(a0,
    a1); });
members!(<duress_history::registers::Action>: of needs);
shape!(duress_history::registers::History: It { operations, keys, initial });
shape!(duress_history::registers::Operation: It { key, action, invoked, returned });
shape!(duress_history::transactions::History: It { transactions, steps, elements, keys });
members!(<duress_history::transactions::History>: steps list operation);
shape!(duress_history::transactions::Step: It { key, what });
shape!(duress_history::transactions::Transaction: It { process, first, invoked, completed, outcome });
shape!(duress_history::transactions::What: It::Write(_), It::Append(_), It::Read(_), It::List { from, length },
    It::Unseen);
