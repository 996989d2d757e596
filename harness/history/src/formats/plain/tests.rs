//! Whatever is plain is read as it is otherwise; and what nothing is to be said of is plain.

use std::fmt::Write;

use proptest::prelude::*;

use super::super::{Account, Imported, Known, Options, Value, read, read_again};
use super::{Function, Numbers, Plain, read_by};
use crate::registers::{Action, Operation, PENDING};

/// So small that short histories have many blocks.
const SIZE: usize = 2 << 10;

/// What a process does next: who, what, on which key, with which values, and how it ends.
type Step = (usize, u8, u8, u8, u8, u8);

fn steps() -> impl Strategy<Value = Vec<Step>> {
    prop::collection::vec((0..5usize, 0..3u8, 0..3u8, 0..4u8, 0..4u8, 0..12u8), 80..200)
}

/// How a history is written.
#[derive(Clone, Copy, Debug)]
struct Style {
    json: bool,
    keyed: bool,
    timed: bool,
}

fn style() -> impl Strategy<Value = Style> {
    any::<(bool, bool, bool)>().prop_map(|(json, keyed, timed)| Style { json, keyed, timed })
}

fn text(steps: &[Step], style: Style) -> String {
    let Style { json, keyed, timed } = style;
    let mut open: [Option<Step>; 5] = [None; 5];
    let mut text = String::new();
    let nil = if json { "null" } else { "nil" };
    for (index, step) in steps.iter().enumerate() {
        let who = step.0;
        let (kind, asked) = match open[who].take() {
            None => ("invoke", *step),
            Some(asked) => (
                if step.5 < 9 {
                    "ok"
                } else if step.5 < 11 {
                    "info"
                } else {
                    "fail"
                },
                asked,
            ),
        };
        let (_, what, key, a, b, _) = asked;
        open[who] = (kind == "invoke").then_some(asked);
        let comma = if json { "," } else { " " };
        let (f, value) = match what {
            0 if kind == "ok" && step.3 > 0 => ("read", step.3.to_string()),
            0 => ("read", nil.to_string()),
            1 => ("write", a.to_string()),
            _ => ("cas", format!("[{a}{comma}{b}]")),
        };
        let value = if keyed { format!("[{key}{comma}{value}]") } else { value };
        let done = match json {
            true => write!(
                text,
                "{{\"index\":{index},\"type\":\"{kind}\",\"process\":{who},\"f\":\"{f}\",\"value\":{value}"
            ),
            false => write!(text, "{{:index {index}, :type :{kind}, :process {who}, :f :{f}, :value {value}"),
        };
        done.unwrap();
        if timed {
            // Clocks are read a moment before or after; over the whole that is nothing.
            let time = index * 1000 + usize::from(step.4) * 300;
            write!(text, "{}{time}", if json { ",\"time\":" } else { ", :time " }).unwrap();
        }
        text.push_str("}\n");
    }
    text
}

/// What is plain in a history that was read otherwise.
fn numbers<'h>(history: &'h Imported) -> Vec<Operation> {
    let value = |value: &Value| match value {
        Value::Nil => 0,
        Value::Int(number) => u32::try_from(*number).unwrap() + 1,
        other => panic!("{other} is not plain"),
    };
    let mut keys: Vec<Option<&Value>> = Vec::new();
    let operation = |operation: &'h super::Operation| {
        let key = operation.op.key.as_ref();
        let number = keys.iter().position(|known| *known == key).unwrap_or(keys.len());
        keys.extend((number == keys.len()).then_some(key));
        let known = operation.known(history.conventions);
        let action = match (&operation.op.f, known) {
            (_, Known::Nothing | Known::NotHeld(_)) => return None,
            (Function::Read, Known::Happened(read)) => Action::Read(value(read)),
            (Function::Write, _) => Action::Write(value(&operation.op.value)),
            (Function::Cas, _) => match operation.op.value.as_sequence() {
                Some([from, to]) => Action::Cas { from: value(from), to: value(to) },
                _ => panic!("{} is no cas", operation.op),
            },
            _ => panic!("{} is not plain", operation.op),
        };
        let returned = match (known, operation.completed) {
            (Known::Happened(_), Some(end)) => end.index as u32,
            _ => PENDING,
        };
        Some(Operation { key: number as u32, action, invoked: operation.invoked.index as u32, returned })
    };
    history.operations.iter().filter_map(operation).collect()
}

/// Reads a text both ways, and says whether it was plain.
fn both(text: &str) -> bool {
    let options = Options::default();
    let (plain, kept) = read_by(SIZE, text.as_bytes(), &options, true).unwrap();
    let otherwise = read(text.as_bytes(), &options);
    assert_eq!(read_again(kept, &options), otherwise, "nothing of the text is lost");
    let Some(Plain { history, examples, operations: [all, ok, failed], processes, keys, silent, .. }) = plain else {
        return false;
    };
    let Numbers::Registers(history) = history else { panic!("there are no transactions") };
    let other = otherwise.unwrap_or_else(|error| panic!("{error}, which went unnoticed in\n{text}"));
    assert_eq!(other.account, Account::default(), "there is something to be said of\n{text}");
    assert_eq!(history.operations, numbers(&other), "{text}");
    assert_eq!((examples.format, examples.conventions), (other.format, other.conventions));
    assert_eq!((examples.independent, examples.entries), (other.independent, other.entries));
    let ended = |outcome| other.operations.iter().filter(|operation| operation.outcome == outcome).count();
    assert_eq!([all, ok, failed], [other.operations.len(), ended(crate::Outcome::Ok), ended(crate::Outcome::Fail)]);
    assert_eq!(silent, other.operations.len() - history.operations.len());
    let distinct = |mut all: Vec<String>| {
        all.sort_unstable();
        all.dedup();
        all.len()
    };
    assert_eq!(processes, distinct(other.operations.iter().map(|o| o.process.0.to_string()).collect()));
    assert_eq!(keys, distinct(other.operations.iter().filter_map(|o| Some(o.op.key.as_ref()?.to_string())).collect()));
    true
}

/// What may be wrong with a line, or odd: a part of it, and what stands there instead.
const ODD: [(&str, &str); 40] = [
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
];

proptest! {
    #[test]
    fn histories_of_registers_are_plain(steps in steps(), style in style()) {
        prop_assert!(both(&text(&steps, style)), "{}", text(&steps, style));
    }

    #[test]
    fn whatever_is_odd_is_read_as_ever(
        steps in steps(),
        style in style(),
        odd in prop::collection::vec((any::<prop::sample::Index>(), 0..ODD.len() + 3), 1..4),
    ) {
        let text = text(&steps, style);
        let mut lines: Vec<String> = text.lines().map(String::from).collect();
        for (at, what) in odd {
            let at = at.index(lines.len());
            match ODD.get(what) {
                Some((part, instead)) => lines[at] = lines[at].replacen(part, instead, 1),
                None if what == ODD.len() => drop(lines.remove(at)),
                None if what == ODD.len() + 1 => lines.insert(at, lines[at].clone()),
                None => lines.swap(at, 0),
            }
        }
        both(&(lines.join("\n") + "\n"));
    }
}

#[test]
fn what_is_short_or_cut_off_is_read_otherwise() {
    assert!(!both("{:process 0, :type :invoke, :f :read, :value nil}\n"));
    let steps: Vec<Step> = (0..200).map(|at| (at % 5, (at % 3) as u8, 0, 1, 2, 0)).collect();
    let text = text(&steps, Style { json: false, keyed: false, timed: true });
    assert!(both(&text) && both(text.trim_end()) && both(&text.replace('\n', "\r\n")));
    assert!(!both(&text[..text.len() - 10]));
}

/// What a transaction does: who asks, and of each step whether it writes, on which key.
type Asked = (usize, Vec<(bool, u8)>, u8);

/// Transactions of a store that does as it is told, all but some of which read what is there.
fn transactions(asked: &[Asked], json: bool, lists: bool) -> String {
    let nil = if json { "null" } else { "nil" };
    let comma = if json { "," } else { " " };
    let mut held: Vec<Vec<usize>> = vec![Vec::new(); 4];
    let mut open: [Option<(String, String, u8)>; 5] = Default::default();
    let mut text = String::new();
    for (index, (who, steps, ends)) in asked.iter().enumerate() {
        let verb = |name: &str| if json { format!("\"{name}\"") } else { format!(":{name}") };
        let (kind, value) = match open[*who].take() {
            Some((_, done, 0..7)) => ("ok", done),
            Some((asked, _, 7)) => ("fail", asked),
            Some((_, _, 8)) => ("info", nil.to_string()),
            Some((asked, ..)) => ("info", asked),
            None => {
                let (mut asked, mut done) = (Vec::new(), Vec::new());
                for (at, (writes, key)) in steps.iter().enumerate() {
                    let (held, value) = (&mut held[usize::from(*key)], index * 4 + at);
                    if *writes {
                        held.push(value);
                        let step = verb(if lists { "append" } else { "w" });
                        asked.push(format!("[{step}{comma}{key}{comma}{value}]"));
                        done.push(asked[at].clone());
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
                    asked.push(format!("[{}{comma}{key}{comma}{nil}]", verb("r")));
                    done.push(format!("[{}{comma}{key}{comma}{seen}]", verb("r")));
                }
                let all = |steps: Vec<String>| format!("[{}]", steps.join(comma));
                open[*who] = Some((all(asked), all(done), *ends));
                ("invoke", open[*who].as_ref().unwrap().0.clone())
            }
        };
        match json {
            true => writeln!(text, "{{\"type\":\"{kind}\",\"f\":\"txn\",\"value\":{value},\"process\":{who}}}"),
            false => writeln!(text, "{{:type :{kind}, :f :txn, :value {value}, :process {who}, :time {index}}}"),
        }
        .unwrap();
    }
    text
}

proptest! {
    #[test]
    fn transactions_are_plain_and_read_as_otherwise(
        asked in prop::collection::vec((0..5usize, prop::collection::vec(any::<(bool, u8)>(), 1..5), 0..10u8), 90..200),
        json: bool,
        lists: bool,
        odd in prop::option::of((any::<prop::sample::Index>(), 0..8usize)),
    ) {
        let asked: Vec<Asked> =
            asked.into_iter().map(|(who, steps, ends)| (who, steps.into_iter().map(|(w, k)| (w, k % 4)).collect(), ends)).collect();
        let mut text = transactions(&asked, json, lists);
        if let Some((at, what)) = &odd {
            let mut lines: Vec<String> = text.lines().map(String::from).collect();
            let at = at.index(lines.len());
            let (part, instead) = [
                ("ok", "info"), ("r", "w"), ("value ", "value ["), ("process 1", "process 2"), ("}", ", :error :x}"),
                ("nil", "7"), ("]]", "] [:r 9 nil]]"), ("{", "\n{"),
            ][*what];
            lines[at] = lines[at].replacen(part, instead, 1);
            text = lines.join("\n") + "\n";
        }
        let options = Options::default();
        let (plain, kept) = read_by(SIZE * 2, text.as_bytes(), &options, true).unwrap();
        let otherwise = read(text.as_bytes(), &options);
        prop_assert_eq!(read_again(kept, &options), otherwise.clone(), "nothing of the text is lost");
        let Some(Plain { history: Numbers::Transactions(history), operations: [all, ok, failed], .. }) = plain else {
            let long = text.lines().any(|line| line.len() > SIZE / 4);
            prop_assert!(odd.is_some() || long || text.len() < SIZE * 2, "{}", text);
            return Ok(());
        };
        let other = otherwise.unwrap_or_else(|error| panic!("{error}, which went unnoticed in\n{text}"));
        prop_assert_eq!(&other.account, &Account::default(), "there is something to be said of\n{}", text);
        prop_assert_eq!(all, other.operations.len());
        let ended = |outcome| other.operations.iter().filter(|operation| operation.outcome == outcome).count();
        prop_assert_eq!([ok, failed], [ended(crate::Outcome::Ok), ended(crate::Outcome::Fail)]);
        for (at, mut operation) in other.operations.into_iter().enumerate() {
            operation.invoked.time_ns = None;
            operation.error = None;
            if let Some(end) = &mut operation.completed {
                end.time_ns = None;
            }
            // Nothing is known of what a failed one read, however it is written down.
            let numbers = history.operation(at);
            let result = if operation.outcome == crate::Outcome::Ok { operation.result.take() } else { None };
            operation.result = None;
            prop_assert_eq!(&numbers.result, &result, "{}", text);
            prop_assert_eq!(super::super::Operation { result: None, ..numbers }, operation, "{}", text);
        }
    }
}

#[test]
fn a_key_is_read_again_as_it_stands_in_the_whole() {
    let steps: Vec<Step> = (0..30_000).map(|at| (at % 5, (at % 3) as u8, (at % 7) as u8, 1, 0, 0)).collect();
    let text = text(&steps, Style { json: false, keyed: true, timed: true });
    assert!(text.len() > 3 * super::BLOCK);
    for text in [text.trim_end(), &text, &text.replace('\n', "\r\n \r\n")] {
        let (bytes, options) = (text.as_bytes(), &Options::default());
        let (plain, whole) = (super::read(bytes, options, false).unwrap().0.unwrap(), read(bytes, options).unwrap());
        let part = super::on_keys(&mut &*bytes, options, &plain, &[2]).unwrap();
        let place = |(number, one): (usize, &super::Operation)| {
            (number, one.op.clone(), one.invoked.line, one.completed.map(|end| end.line))
        };
        let wanted = whole.operations.iter().enumerate().filter(|(_, one)| one.op.key == Some(Value::Int(2)));
        assert!(part.numbers.into_iter().zip(&part.history.operations).map(place).eq(wanted.map(place)));
        assert!(super::on_keys(&mut &bytes[..bytes.len() / 2], options, &plain, &[2]).is_none(), "it is another text");
    }
}
