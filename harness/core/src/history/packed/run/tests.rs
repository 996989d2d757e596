//! Compares the packed reader with the general one, on generated and damaged histories.

use std::io::BufReader;

use super::*;
use crate::history::{jsonl, operations};
use crate::seed::Seed;

const VALUES: &str = r##"1|12|-3|null|1.5|"a"|"\"}\\"|"é,"|[1,2]|[["w",1,2]]|[["r",1,null]]|{"a":[{}]}|{"#edn":":b"}|99999999999999999999"##;

fn generate(seed: u64) -> Vec<u8> {
    let mut draws = 0;
    let mut below = |bound: usize| {
        draws += 1;
        Seed(seed).decide(&[draws]).below(bound as u64) as usize
    };
    let mut pick = |texts: &'static str| texts.split('|').nth(below(texts.split('|').count())).unwrap();
    let (mut text, mut open) = (String::new(), std::collections::BTreeMap::new());
    for time in 5..25 {
        let process = pick("0|1|257|18446744073709551615");
        let mut field = |name| pick("|,N:V|,N:V").replace('N', &format!("{name:?}")).replace('V', pick(VALUES));
        let [key, value, result] = ["key", "value", "result"].map(&mut field);
        let fields = match open.remove(process) {
            Some(op) => {
                let (outcome, reply) =
                    (pick("ok|ok|fail|info"), pick(r#"|,"by":"n1","term":5|,"error":"a\n"|,"term":0"#));
                format!(r#""complete","process":{process},"outcome":"{outcome}"{op}{result}{reply}"#)
            }
            None if pick("|a|b").is_empty() => r#""phase","phase":"main""#.into(),
            None => {
                let op = format!(r#","f":"{}"{key}{value}"#, pick("read|write|txn|Put|elements|other"));
                open.insert(process, op.clone());
                format!(r#""invoke","process":{process}{}{op}"#, pick(r#"|,"host":"c1","node":"n2""#))
            }
        };
        text += &format!("{{\"time\":{time},\"type\":{fields}}}\n");
    }
    let (at, mut bytes) = (below(text.len()), text.into_bytes());
    let byte = b"0019 \n\",}]\\a\xff"[below(13)];
    match below(5) {
        0 => bytes[at] = byte,
        1 => bytes.insert(at, byte),
        2 => drop(bytes.remove(at)),
        3 => bytes.truncate(at),
        _ => {}
    }
    bytes
}

#[test]
fn both_readers_give_the_same_events_operations_and_errors() {
    let (mut paired, mut malformed, mut refused) = (0, 0, 0);
    for seed in 0..20_000 {
        let text = generate(seed);
        let packed = PackedRun::read(&mut BufReader::with_capacity(1 + seed as usize % 300, &text[..]), usize::MAX);
        match (packed, jsonl::read(&text[..])) {
            (Ok(Some(packed)), Ok(stored)) => {
                assert_eq!(Vec::from_iter(packed.events().map(Cow::into_owned)), stored.events, "seed {seed}");
                assert_eq!(packed.is_truncated(), stored.truncated);
                let all = (0..packed.operation_count()).map(|at| packed.operation(at).cloned()).collect();
                assert_eq!(packed.malformed().cloned().map_or(Ok(all), Err), operations(&stored.events), "seed {seed}");
                *if packed.malformed().is_some() { &mut malformed } else { &mut paired } += 1;
            }
            (packed, stored) => {
                assert_eq!(packed.unwrap_err().to_string(), stored.unwrap_err().to_string(), "seed {seed}");
                refused += 1;
            }
        }
    }
    assert!(paired.min(malformed).min(refused) > 500, "{paired} {malformed} {refused}");
}

#[test]
fn the_lines_that_we_write_share_their_parts() {
    let lines = r#"{"type":"invoke","time":1,"process":1,"f":"cas","key":"a","value":[1,2],"node":"n1","host":"c1"}
        {"type":"complete","time":1,"process":1,"f":"cas","key":"a","value":[1,2],"outcome":"ok","term":1,"by":"n1","error":"a","result":3}"#;
    let mut text = Vec::new();
    lines
        .lines()
        .cycle()
        .take(200)
        .for_each(|line| jsonl::write(&jsonl::event(line.as_bytes()).unwrap(), &mut text).unwrap());
    let run = PackedRun::read(&mut &text[..], usize::MAX).unwrap().unwrap();
    assert_eq!([run.rows.len(), run.values.len(), run.requests.len(), run.replies.len()], [100, 4, 1, 2]);
    assert!(PackedRun::read(&mut &text[..], run.bytes() - 1).unwrap().is_none());
}
