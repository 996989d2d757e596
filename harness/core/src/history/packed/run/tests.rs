//! Compares the packed reader with the general one, on generated and damaged histories.

use std::io::{self, Read};

use super::read::read_in_blocks;
use super::*;
use crate::history::{jsonl, operations};
use crate::seed::Seed;

const VALUES: &str = r##"1|12|1025|-3|123456789012|9223372036854775808|null|1.5|"a"|[1,2,3]|[1,-2]|[[],["r",1,[2,3]]]|"\"}\\"|"é,"|[1,2]|[["w",1,2]]|[["r",1,null]]|{"a":[{}]}|{"#edn":":b"}|99999999999999999999"##;

fn generate(seed: u64) -> Vec<u8> {
    let mut draws = 0;
    let mut below = |bound: usize| {
        draws += 1;
        Seed(seed).decide(&[draws]).below(bound as u64) as usize
    };
    let mut pick = |texts: &'static str| texts.split('|').nth(below(texts.split('|').count())).unwrap();
    let mut text = String::new();
    let mut open = std::collections::BTreeMap::new();
    for time in 99_999_990..100_000_010 {
        let process = pick("0|1|1025|18446744073709551615");
        let mut field = |name| pick("|,N:V|,N:V").replace('N', &format!("{name:?}")).replace('V', pick(VALUES));
        let [key, value, result] = ["key", "value", "result"].map(&mut field);
        let fields = match open.remove(process) {
            Some(op) => {
                let outcome = pick("ok|ok|fail|info");
                let reply = pick(r#"|,"by":"n1","term":5|,"error":"a\n"|,"term":0"#);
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
    let at = below(text.len());
    let mut bytes = text.into_bytes();
    let byte = b"0019 \n\",}]\\a\xff:\t"[below(15)];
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
    let mut paired = 0;
    let mut malformed = 0;
    let mut refused = 0;
    for seed in 0..20_000 {
        let text = generate(seed);
        let packed =
            read_in_blocks(&mut &text[..], usize::MAX, if seed % 4 == 0 { 1 + seed as usize % 900 } else { 1 << 12 });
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
}

#[test]
fn a_history_beyond_the_limit_keeps_only_its_other_events() {
    let mut dropped = 0;
    for seed in 0..500 {
        let text = generate(seed);
        let read = |max_bytes| read_in_blocks(&mut &text[..], max_bytes, 300);
        let Some(whole) = read(usize::MAX).ok().flatten().filter(|run| run.malformed().is_none()) else { continue };
        assert!(!read(whole.bytes()).unwrap().unwrap().lacks_operations());
        let others: PackedRun = whole.others.iter().cloned().collect();
        assert!(read(others.bytes() - 1).unwrap().is_none());
        for max_bytes in [others.bytes(), whole.bytes() - 1].into_iter().filter(|_| !whole.rows.is_empty()) {
            let rest = read(max_bytes).unwrap().unwrap();
            assert!(rest.lacks_operations() && rest.rows.is_empty(), "seed {seed}");
            assert!(rest.events().eq(others.events()), "seed {seed}");
            assert_eq!((rest.end(), rest.is_truncated(), rest.malformed()), (whole.end(), whole.is_truncated(), None));
            dropped += 1;
        }
    }
    assert!(dropped > 100, "{dropped}");
}

struct Broken;

impl Read for Broken {
    fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
        Err(io::Error::other("broken"))
    }
}

#[test]
fn long_lines_and_failed_reads_give_the_errors_of_the_general_reader() {
    let line = |length: usize, end: &str| " ".repeat(length) + end;
    let longest = jsonl::MAX_LINE;
    for last in [line(longest - 1, "\n"), line(longest, "\n"), line(longest, ""), line(2 * longest, ""), line(1, "x\n")]
    {
        let text = line(1 << 20, "\n") + &last;
        let packed = PackedRun::read(&mut text.as_bytes().chain(Broken), usize::MAX).unwrap_err();
        let general = jsonl::read(io::BufReader::new(text.as_bytes().chain(Broken))).unwrap_err();
        assert_eq!(packed.to_string(), general.to_string());
    }
}
