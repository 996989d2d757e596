//! Compares the fast path with the general reader on random texts, with and without unusual lines.

use std::fmt::Write;
use std::io::Read;

use duress_core::history::packed::{CompactHistory, NumericOperations, OperationOutline};
use duress_core::history::registers::{Action, Operation, PENDING};
use duress_core::history::{FailureSemantics, Format, Function, Imported, KnownEffect, NilRead, Value};
use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::test_runner::RngSeed;

use crate::compact::read_in_blocks;
use crate::{Options, read};

/// So small that short histories have many blocks.
const SIZE: usize = 1 << 10;

/// A process, a function, a key, two values, and a number that selects the outcome.
type Step = (usize, u8, u8, u8, u8, u8);

fn steps() -> impl Strategy<Value = Vec<Step>> {
    prop::collection::vec((0..5usize, 0..3u8, 0..3u8, 0..4u8, 0..4u8, 0..13u8), 80..120)
}

/// The output style of a generated history.
#[derive(Clone, Copy, Debug)]
struct Style {
    format: Format,
    queue: bool,
    keyed: bool,
    timed: bool,
}

fn style() -> impl Strategy<Value = Style> {
    let format = select(&[Format::Edn, Format::Json, Format::JepsenLog, Format::HistoryText][..]);
    (format, any::<[bool; 3]>()).prop_map(|(format, [queue, keyed, timed])| Style { format, queue, keyed, timed })
}

fn text(steps: &[Step], Style { format, queue, keyed, timed }: Style) -> String {
    let mut open: [Option<Step>; 5] = [None; 5];
    let mut text = String::new();
    let (nil, comma) = if format == Format::Json { ("null", ",") } else { ("nil", " ") };
    for (index, step) in steps.iter().enumerate() {
        let process = step.0;
        let (kind, invoked) = match (open[process].take(), step.5) {
            (None, _) => ("invoke", *step),
            (Some(invoked), 0..8) => ("ok", invoked),
            (Some(invoked), 8..10) => ("info", invoked),
            (Some(invoked), _) => ("fail", invoked),
        };
        let (_, function, key, a, b, _) = invoked;
        open[process] = (kind == "invoke").then_some(invoked);
        let result = if kind == "ok" && step.3 > 0 { step.3.to_string() } else { nil.to_string() };
        let (f, value) = match (queue, function) {
            (true, 0) => ("dequeue", result),
            (true, _) => ("enqueue", a.to_string()),
            (false, 0) => ("read", result),
            (false, 1) => ("write", a.to_string()),
            (false, _) => ("cas", format!("[{a}{comma}{b}]")),
        };
        let value = if keyed && !queue { format!("[{key}{comma}{value}]") } else { value };
        // Times run back a little, as they do when clients read the clock themselves.
        let time = timed.then_some(index * 1000 + usize::from(step.4) * 200);
        let error = (kind != "invoke" && matches!(step.5, 9 | 12)).then_some("refused");
        let field =
            |before: &str, value: Option<String>| value.map_or(String::new(), |value| before.to_string() + &value);
        let time = time.map(|time| time.to_string());
        let name = error.map(String::from);
        let columns = format!("{process}\t:{kind}\t:{f}\t{value}{}", field("\t:", name.clone()));
        match format {
            Format::Json => writeln!(
                text,
                "{{\"index\":{index},\"type\":\"{kind}\",\"process\":{process},\"f\":\"{f}\",\"value\":{value}{}{}}}",
                field(",\"time\":", time),
                field(",\"error\":", name.map(|name| format!("\"{name}\""))),
            ),
            Format::Edn => writeln!(
                text,
                "{{:index {index}, :type :{kind}, :process {process}, :f :{f}, :value {value}{}{}}}",
                field(", :time ", time),
                field(", :error :", name),
            ),
            Format::JepsenLog if timed => {
                writeln!(
                    text,
                    "2024-03-01 12:00:00,{index:03}{{GMT}}\tINFO\t[jepsen worker {process}] jepsen.print: {columns}"
                )
            }
            Format::JepsenLog => writeln!(text, "INFO  jepsen.util - {columns}"),
            _ => writeln!(text, "{columns}"),
        }
        .unwrap();
    }
    text
}

/// A process, whether each step writes and its key, and a number that selects the outcome.
type TransactionSpec = (usize, Vec<(bool, u8)>, u8);

/// Transactions against an in-memory store. Some reads of lists are stale.
fn transactions(requests: &[TransactionSpec], json: bool, lists: bool) -> String {
    let nil = if json { "null" } else { "nil" };
    let comma = if json { "," } else { " " };
    let mut held: Vec<Vec<usize>> = vec![Vec::new(); 4];
    let mut open: [Option<(String, String, u8)>; 5] = Default::default();
    let mut text = String::new();
    for (index, (process, steps, ends)) in requests.iter().enumerate() {
        let verb = |name: &str| if json { format!("\"{name}\"") } else { format!(":{name}") };
        let (kind, value) = match open[*process].take() {
            Some((_, done, 0..7)) => ("ok", done),
            Some((requests, _, 7)) => ("fail", requests),
            Some((_, _, 8)) => ("info", nil.to_string()),
            Some((requests, ..)) => ("info", requests),
            None => {
                let mut requests = Vec::new();
                let mut done = Vec::new();
                for (at, (writes, key)) in steps.iter().enumerate() {
                    let held = &mut held[usize::from(*key)];
                    let value = index * 4 + at;
                    if *writes {
                        held.push(value);
                        let step = verb(if lists { "append" } else { "w" });
                        requests.push(format!("[{step}{comma}{key}{comma}{value}]"));
                        done.push(requests[at].clone());
                        continue;
                    }
                    let seen = match (lists, held.last()) {
                        (_, None) => nil.to_string(),
                        (true, _) => {
                            let all: Vec<String> = held.iter().map(usize::to_string).collect();
                            format!("[{}]", all[..all.len() - usize::from(*ends) % all.len()].join(comma))
                        }
                        (false, Some(last)) => last.to_string(),
                    };
                    requests.push(format!("[{}{comma}{key}{comma}{nil}]", verb("r")));
                    done.push(format!("[{}{comma}{key}{comma}{seen}]", verb("r")));
                }
                let all = |steps: Vec<String>| format!("[{}]", steps.join(comma));
                open[*process] = Some((all(requests), all(done), *ends));
                ("invoke", open[*process].as_ref().unwrap().0.clone())
            }
        };
        match json {
            true => writeln!(text, "{{\"type\":\"{kind}\",\"f\":\"txn\",\"value\":{value},\"process\":{process}}}"),
            false => writeln!(text, "{{:type :{kind}, :f :txn, :value {value}, :process {process}, :time {index}}}"),
        }
        .unwrap();
    }
    text
}

/// Plume text with interleaved transactions, ids in any order, and aborted and indeterminate transactions.
fn plume() -> impl Strategy<Value = String> {
    let id = prop_oneof![8 => (0..12u8).prop_map(|id| id.to_string()), 1 => Just("-1".into()), 1 => Just("?".into())];
    let run = (0..4u8, id, prop::collection::vec((any::<bool>(), 0..9u8, 0..12u8), 1..4));
    prop::collection::vec(run, 100..130).prop_map(|runs| {
        let mut text = String::new();
        for (session, id, steps) in runs {
            for (writes, key, value) in steps {
                writeln!(text, "{}({key},{value},{session},{id})", if writes { 'w' } else { 'r' }).unwrap();
            }
        }
        text
    })
}

fn transaction_text() -> impl Strategy<Value = String> {
    let one = (0..5usize, prop::collection::vec((any::<bool>(), 0..4u8), 1..4), 0..10u8);
    (prop::collection::vec(one, 60..90), any::<[bool; 2]>())
        .prop_map(|(all, [json, lists])| transactions(&all, json, lists))
}

fn any_text() -> impl Strategy<Value = String> {
    prop_oneof![3 => (steps(), style()).prop_map(|(steps, style)| text(&steps, style)), 1 => transaction_text(), 1 => plume()]
}

/// The input of the register engine, derived from the result of the general reader.
fn numbers<'h>(history: &'h Imported) -> Vec<Operation> {
    let value = |value: &Value| match value {
        Value::Nil => 0,
        Value::Int(number) => u32::try_from(*number).unwrap() + 1,
        other => panic!("the fast path does not support {other}"),
    };
    let mut keys: Vec<Option<&Value>> = Vec::new();
    let operation = |operation: &'h duress_core::history::Operation| {
        let key = operation.op.key.as_ref();
        let number = keys.iter().position(|known| *known == key).unwrap_or(keys.len());
        keys.extend((number == keys.len()).then_some(key));
        let known = operation.effect(history.conventions);
        let action = match (&operation.op.f, known) {
            (_, KnownEffect::Nothing) => return None,
            (_, KnownEffect::NotHeld(from)) => Action::Differs(value(from)),
            (Function::Read, KnownEffect::Happened(read)) => Action::Read(value(read)),
            (Function::Write, _) => Action::Write(value(&operation.op.value)),
            (Function::Cas, _) => match operation.op.value.as_sequence() {
                Some([from, to]) => Action::Cas { from: value(from), to: value(to) },
                _ => panic!("{} is not a cas", operation.op),
            },
            _ => panic!("the fast path does not support {}", operation.op),
        };
        let returned = match (known, operation.completed) {
            (KnownEffect::Happened(_) | KnownEffect::NotHeld(_), Some(end)) => end.index as u32,
            _ => PENDING,
        };
        Some(Operation { key: number as u32, action, invoked: operation.invoked.index as u32, returned })
    };
    history.operations.iter().filter_map(operation).collect()
}

/// Asserts that both readers agree on a text, and returns whether the fast path took it.
pub(super) fn compare(text: &str, options: &Options) -> bool {
    let general = read(text.as_bytes(), options);
    let reopen = || Ok(Box::new(text.as_bytes()) as Box<dyn Read>);
    let from_file = read_in_blocks(SIZE, reopen().unwrap(), Some(&reopen), options).map(|parsed| parsed.history);
    assert_eq!(from_file.map(CompactHistory::into_expanded), general, "{text}");
    let from_pipe = read_in_blocks(SIZE, Box::new(text.as_bytes()), None, options).map(|parsed| parsed.history);
    let (compact, general) = match (from_pipe, general) {
        (Ok(compact), Ok(general)) => (compact, general),
        (compact, general) => {
            assert_eq!(compact.err(), general.err(), "{text}");
            return false;
        }
    };
    assert_eq!(compact.expanded(), &general, "{text}");
    let outlines = (0..compact.counts().operations).map(|at| compact.outline(at));
    assert!(outlines.eq(general.operations.iter().map(OperationOutline::from)), "{text}");
    if let Some(plain) = compact.registers() {
        let NumericOperations::Registers(history) = plain.history else { panic!("these are registers") };
        assert_eq!(history.operations, numbers(&general), "{text}");
    }
    assert_eq!(compact.counts(), CompactHistory::from(general).counts(), "{text}");
    compact.is_packed()
}

/// Edits that make a line unusual or wrong: a part of it, and its replacement.
const ODD: &[(&str, &str)] = &[
    (":process ", ":process   "),
    (", :process", " ,,,,,,,,,, :process"),
    (":f ", ":fx "),
    (":time", ":index"),
    ("\"value\":", "\"value\": "),
    ("{", "{:node 1 "),
    ("ok", "info"),
    ("ok", "fail"),
    ("ok", "invoke"),
    ("invoke", "ok"),
    ("read", "write"),
    ("write", "append"),
    ("write", "read"),
    ("cas", "write"),
    ("process 1", "process 2"),
    ("process 1", "process :nemesis"),
    ("process 1", "process \"c1\""),
    ("process 1", "process -1"),
    ("process 1", "process 70000"),
    ("process\":1", "process\":\"nemesis\""),
    ("value [0", "value [7"),
    ("value 1", "value 2"),
    ("value 1", "value nil"),
    ("value 1", "value :timeout"),
    ("value 1", "value true"),
    ("value 1", "value [1 2]"),
    ("value nil", "value \"x\""),
    ("value nil", "value -1"),
    ("nil", "[nil nil]"),
    ("null", "1.5"),
    ("index 4", "index 3"),
    ("index 4", "index -1"),
    ("time 4", "time 9"),
    ("time 4", "time -4"),
    ("}", ", :error :timed-out}"),
    ("}", ", :key 3}"),
    ("}", "} ; a remark"),
    ("}", "\n}"),
    ("}", "} {}"),
    ("{", "#jepsen.history.Op{"),
    ("{", "; a comment\n\n {"),
    ("{", "{:type :info, :process :nemesis, :f :kill, :value {:n1 [:n2]}, :time 7}\n{"),
    ("{\"", "{\"node\":\"n1\",\""),
    ("{\"", "{\"type\":\"info\",\"process\":\"nemesis\",\"f\":\"kill\",\"value\":{\"a\":\"a\"}}\n{\""),
    ("}", ", :error [:code 7]}"),
    ("}", ", :error :a/b}"),
    ("}", ", :final? true}"),
    ("}", ", :commit-ts 4}"),
    ("}", ",\"error\":\"\"}"),
    ("}", ",\"error\":\"no leader\"}"),
    ("}", "}\r"),
    (" ", "\r"),
    (" ", "\t"),
    ("1", "01"),
    ("1", "1.5"),
    ("1", "5000000"),
    ("1", "2147483647"),
    ("1", "2147483648"),
    ("enqueue", "dequeue"),
    ("dequeue", "drain"),
    ("read", "Read"),
    ("read", "r"),
    ("nil", "7"),
    ("nil", ":timed-out"),
    ("]]", "] [:r 9 nil]]"),
    (":r ", ":read "),
    (":r ", "\"r\" "),
    ("\t", "   "),
    ("\t", ""),
    ("\t:ok", " :ok"),
    (":refused", "connection refused"),
    (":refused", ":refused :twice"),
    (":refused", ":refused\t1\t:ok\t:read\t1"),
    ("INFO", "INFO  jepsen.core - Worker starting\nINFO"),
    ("INFO", "INFO  jepsen.util - :nemesis\t:info\t:start\t\"Cut off é\"\nINFO"),
    ("INFO", "INFO  other - 1\t:ok\t:read\t1\nINFO"),
    ("INFO", "jepsen.util INFO"),
    ("INFO", "jepsen.print ÍNFO"),
    ("util - ", "util "),
    ("util - ", "util"),
    ("util - ", "utils - "),
    ("util - ", "util -  "),
    ("r(", "# a comment\n\nr("),
    ("r(", "r ("),
    ("w(", "r("),
    (",", ", "),
    (",", ",-"),
    (",", ""),
    (")", ") "),
    (")", ",1)"),
    ("-1)", "-12)"),
];

/// Replaces a part of a line, or removes, repeats or moves a line.
fn edit(text: &str, edits: &[(Index, Index)]) -> String {
    let mut lines: Vec<String> = text.lines().map(String::from).collect();
    for (line, edit) in edits {
        let at = line.index(lines.len());
        let fitting: Vec<_> = ODD.iter().filter(|(part, _)| lines[at].contains(part)).collect();
        match edit.index(fitting.len() + 3).checked_sub(3) {
            Some(which) => lines[at] = lines[at].replacen(fitting[which].0, fitting[which].1, 1),
            None if at % 3 == 0 => drop(lines.remove(at)),
            None if at % 3 == 1 => lines.insert(at, lines[at].clone()),
            None => lines.swap(at, 0),
        }
    }
    lines.join("\n") + "\n"
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(37), ..ProptestConfig::default() })]

    #[test]
    fn ordinary_histories_take_the_fast_path(text in any_text(), other_conventions: bool) {
        let mut options = Options::default();
        if other_conventions {
            (options.nil_read, options.failed) = (Some(NilRead::Unknown), Some(FailureSemantics::Assert));
        }
        prop_assert!(compare(&text, &options), "{}", text);
    }

    #[test]
    fn unusual_lines_mean_the_same(text in any_text(), edits in prop::collection::vec(any::<(Index, Index)>(), 1..3)) {
        compare(&edit(&text, &edits), &Options::default());
    }
}

fn sample(format: Format, length: usize) -> String {
    let steps: Vec<Step> = (0..length).map(|at| (at % 5, (at % 3) as u8, (at % 7) as u8, 1, 2, 0)).collect();
    text(&steps, Style { format, queue: false, keyed: true, timed: true })
}

#[test]
fn common_irregularities_stay_on_the_fast_path() {
    let edn = sample(Format::Edn, 100);
    let log = sample(Format::JepsenLog, 100);
    for text in [
        edn.trim_end().to_string(),
        edn.replace('\n', "\r\n \r\n"),
        format!("; duress: nil-read unset, failed assert\n; duress: cut short\n{edn}"),
        edn.replace(":value [3 ", ":value [2000000000 "),
        sample(Format::Json, 100).replace("{\"index\":1", "{\"node\":\"n1\",\"index\":1"),
        log.replace(
            '\n',
            "\nINFO  jepsen.util - :nemesis\t:info\t:start\tnil\n\tat clojure.lang.AFn.run(AFn.java:22)\n",
        ),
        log.replace('\t', "  "),
    ] {
        assert!(compare(&text, &Options::default()), "{text}");
    }
}

#[test]
fn short_cut_and_oversized_texts_go_to_the_general_reader() {
    let text = sample(Format::Edn, 100);
    assert!(!compare(&sample(Format::Edn, 4), &Options::default()));
    assert!(!compare(&text[..text.len() - 10], &Options::default()));
    assert!(!compare(&text, &Options { max_bytes: 3000, ..Options::default() }));
}

#[test]
fn the_operations_on_a_key_are_those_of_the_whole_history() {
    let text = sample(Format::Edn, 8000);
    let options = Options::default();
    let packed = crate::compact::read(text.as_bytes(), None, &options).unwrap();
    let part = packed.select(packed.table().unwrap().on_keys(&[2]));
    let whole = read(text.as_bytes(), &options).unwrap().operations.into_iter().enumerate();
    let wanted = whole.filter(|(_, operation)| operation.op.key == Some(Value::Int(2)));
    assert!(!part.numbers.is_empty() && part.numbers.into_iter().zip(part.history.operations).eq(wanted));
}
