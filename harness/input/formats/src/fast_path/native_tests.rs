//! Compares both readers of native history files, on generated and damaged texts.

use duress_core::seed::Seed;

use super::tests::compare;
use crate::Options;

/// Requests, each with the results that it may have.
const REGISTERS: [(&str, &[&str]); 4] = [
    (r#""read","key":"a""#, &["", r#","result":1"#, r#","result":"x""#]),
    (r#""write","key":2,"value":1"#, &[""]),
    (r#""write","value":"x""#, &[""]),
    (r#""cas","key":"a","value":[1,null]"#, &[""]),
];
const OTHERS: [(&str, &[&str]); 4] = [
    (r#""add","value":3"#, &["", r#","result":false"#]),
    (r#""read""#, &[r#","result":[1,3]"#]),
    (r#""txn","value":[["w",1,2]]"#, &["", r#","result":[["w",1,2]]"#]),
    (r#""txn","value":[["r",1,null]]"#, &["", r#","result":[["r",1,2]]"#]),
];

/// Edits that make a line unusual or wrong: a part of it, and its replacement.
const ODD: [(&str, &str); 11] = [
    ("\n", "\n\n"),
    ("\n", "\r\n"),
    (",", "\r,"),
    (",", " , "),
    ("1,null", "1"),
    ("1,2]]", "1]]"),
    ("1,2]]", "7,2]]"),
    ("time\":1", "time\":"),
    ("process\":1", "process\":2"),
    ("write", "read"),
    ("}", ""),
];

fn generate(seed: u64) -> String {
    let draw = |what: u64, step: u64, below: usize| Seed(seed).decide(&[what, step]).below(below as u64) as usize;
    let requests = if seed.is_multiple_of(2) { REGISTERS } else { OTHERS };
    let mut text = String::from("{\"time\":0,\"type\":\"phase\",\"phase\":\"main\"}\n");
    let mut open = [None; 3];
    for step in 100..140 {
        let process = draw(0, step, 4);
        let fields = match open.get_mut(process).map(|slot| (slot.take(), slot)) {
            None => {
                let stage = ["start", "end"][draw(1, step, 2)];
                format!(r#""fault","fault":1,"stage":"{stage}","kind":"pause","what":"pause n1","hosts":["n1"]"#)
            }
            Some((None, slot)) => {
                let (request, _) = slot.insert(requests[draw(1, step, requests.len())]);
                format!(r#""invoke","process":{process},"host":"c1","node":"n1","f":{request}"#)
            }
            Some((Some((request, results)), _)) => {
                let outcome = ["ok", "ok", "fail", "info"][draw(1, step, 4)];
                let result = results[draw(2, step, results.len())];
                let reply = ["", r#","by":"n2","term":3"#, r#","error":"timeout""#][draw(3, step, 3)];
                format!(r#""complete","process":{process},"outcome":"{outcome}","f":{request}{result}{reply}"#)
            }
        };
        text += &format!("{{\"time\":{step},\"type\":{fields}}}\n");
    }
    let at = draw(4, 0, text.len());
    let (part, replacement) = ODD[draw(5, 0, ODD.len())];
    match draw(6, 0, 6) {
        0 => text.truncate(at),
        1 => text.truncate(text.len() - 1),
        2 => text.push(' '),
        3 | 4 => text = text[..at].to_owned() + &text[at..].replacen(part, replacement, 1),
        _ => {}
    }
    text
}

#[test]
fn both_readers_agree_on_native_histories() {
    let limited = Options { max_bytes: 3000, ..Options::default() };
    let packed = (0..1000).filter(|seed| compare(&generate(*seed), &Options::default())).count();
    assert!((250..750).contains(&packed), "{packed}");
    (0..50).for_each(|seed| _ = compare(&generate(seed), &limited));
}
