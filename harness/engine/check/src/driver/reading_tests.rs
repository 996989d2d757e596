//! Verdicts on histories whose fields, keys or results can be misread.

use duress_core::seed::Seed;
use duress_synth::HistoryRequest;

use super::*;
use crate::{MinimizeOptions, ReadOptions, minimize};

/// The verdict or `refused`, followed by the summary or the error. `flags` holds a model's name and `--map` entries.
fn outcome(text: &str, flags: &str) -> String {
    let (entries, models): (Vec<_>, Vec<_>) = flags.split_whitespace().partition(|flag| flag.contains('='));
    let columns = entries.into_iter().map(|entry| entry.parse().unwrap()).collect();
    let models = models.into_iter().map(|name| Model::named(name).unwrap()).collect();
    let options = Options { models, reading: ReadOptions { columns, ..ReadOptions::default() }, ..Options::default() };
    match check_detailed(text.as_bytes().into(), &options) {
        Ok(CheckedHistory { results, .. }) => format!("{}: {}", results.verdict, results.reports[0].summary),
        Err(error) => format!("refused: {error}"),
    }
}

/// `expected` is a verdict, optionally followed by a colon and a part of the message.
#[track_caller]
fn expect(text: &str, flags: &str, expected: &str) {
    let found = outcome(text, flags);
    let (verdict, part) = expected.split_once(": ").unwrap_or((expected, ""));
    assert!(found.starts_with(verdict) && found.contains(part), "expected {expected}, found {found}\n{text}{flags}");
}

/// Sequential Porcupine records on one key, from `input -> output; …`. `'` stands for `"`.
fn porcupine(operations: &str) -> String {
    let record = |(at, operation): (usize, &str)| {
        let (input, output) = operation.split_once("->").unwrap();
        let call = at * 10;
        format!("{{'Call':{call},'Return':{},'Input':{{'Key':'k',{input}}},'Output':{{{output}}}}}\n", call + 5)
    };
    operations.split(';').enumerate().map(record).collect::<String>().replace('\'', "\"")
}

/// Sequential rows, from `row; …`.
fn csv(heading: &str, rows: &str) -> String {
    let row = |(at, row): (usize, &str)| format!("{},{},{row}\n", at * 10, at * 10 + 5);
    format!("call,return,{heading}\n{}", rows.split("; ").enumerate().map(row).collect::<String>())
}

/// Sequential operation maps, from `f argument result extra…; …`.
fn edn(operations: &str) -> String {
    let pair = |(process, operation): (usize, &str)| {
        let words: Vec<&str> = operation.split_whitespace().collect();
        let f = words[0];
        let extra = words[3..].join(" ");
        let entry = |kind, value: &str| {
            format!("{{:process {process} :type :{kind} :f :{f} :value {} {extra}}}\n", value.replace('_', " "))
        };
        entry("invoke", words[1]) + &entry("ok", words[2])
    };
    operations.split(';').enumerate().map(pair).collect()
}

/// The verdict must survive conversion and minimization.
#[track_caller]
fn expect_everywhere(text: &str, expected: &str) {
    expect(text, "", expected);
    let history = Input::from(text.as_bytes()).read(&ReadOptions::default()).unwrap().history;
    let small = minimize(&history, &MinimizeOptions::default()).unwrap().counterexample.map(|small| small.history);
    assert_eq!(small.is_some(), expected == "invalid", "{text}");
    for history in [history].into_iter().chain(small) {
        for format in [Format::Edn, Format::Json, Format::JsonLines, Format::HistoryText] {
            let mut converted = Vec::new();
            duress_formats::write(&history, format, &mut converted).unwrap();
            expect(&String::from_utf8(converted).unwrap(), "", expected);
        }
    }
}

#[test]
fn the_results_of_appends_are_checked() {
    for (code, [first, second], expected) in [
        ("2", ["''", "''"], "valid"),
        ("2", ["'a'", "'ab'"], "valid"),
        ("2", ["'ab'", "'abc'"], "valid"),
        ("2", ["'b'", "'c'"], "valid"),
        ("2", ["'OK'", "'OK'"], "valid"),
        ("2", ["2", "3"], "valid"),
        ("2", ["7", "9"], "unknown"),
        ("2", ["'a'", "'a'"], "invalid"),
        ("2", ["'ab'", "'ac'"], "invalid"),
        ("2", ["'a'", "'abc'"], "invalid"),
        ("3", ["'a'", "'ab'"], "valid"),
        ("3", ["''", "''"], "invalid"),
        ("3", ["'ab'", "'abc'"], "invalid"),
    ] {
        let appends =
            format!("'Op':{code},'Value':'b' -> 'Value':{first}; 'Op':{code},'Value':'c' -> 'Value':{second}");
        expect_everywhere(&porcupine(&format!("'Op':1,'Value':'a' ->; {appends}; 'Op':0 -> 'Value':'abc'")), expected);
    }
    // Old values that end with the argument, and no get at all.
    expect(&csv("f,value,result", "put,x,; append,x,x; append,x,xx; append,x,xxx"), "", "valid");
    expect(&csv("f,value,result", "append,x,; append,y,x; append,z,"), "", "invalid");
}

#[test]
fn puts_take_effect_only_at_their_version() {
    let put = |value, version, error| format!("'Op':1,'Value':'{value}','Version':{version} -> 'Err':'{error}'");
    let get = |value, version, error| format!("'Op':0 -> 'Value':'{value}','Version':{version},'Err':'{error}'");
    let first = put("a", 0, "OK");
    for (operations, expected) in [
        (vec![get("", 0, "ErrNoKey"), put("b", 1, "ErrNoKey"), first.clone(), get("a", 1, "OK")], "valid"),
        (vec![first.clone(), put("b", 0, "ErrVersion"), get("a", 1, "OK")], "valid"),
        (vec![first.clone(), put("b", 1, "ErrMaybe"), get("a", 1, "OK")], "valid"),
        (vec![first.clone(), put("b", 1, "ErrWrongLeader"), get("b", 2, "OK")], "valid"),
        (vec!["'Op':1,'Value':'a' ->".into(), put("b", 1, ""), get("b", 0, "")], "valid"),
        (vec![first.clone(), first.clone(), "'Op':2,'Value':'b' ->".into(), get("ab", 0, "OK")], "valid"),
        (vec![first.clone(), put("b", 0, "OK")], "invalid"),
        (vec![first.clone(), put("b", 1, "ErrVersion")], "invalid"),
        (vec![first.clone(), put("b", 2, "ErrNoKey")], "invalid"),
        (vec![first.clone(), put("b", 0, "ErrMaybe"), get("b", 2, "OK")], "invalid"),
        (vec![first.clone(), get("a", 2, "OK")], "invalid"),
        (vec![first.clone(), get("", 0, "ErrNoKey")], "invalid"),
    ] {
        expect_everywhere(&porcupine(&operations.join(";")), expected);
    }
    let table = csv("f,value,version", "put,a,0; put,b,0; get,b,2");
    expect(&table, "", "unknown: --map version=version");
    expect(&table, "version=version", "invalid");
    expect(&table, "ignore=version", "valid");
}

#[test]
fn a_field_that_belongs_to_the_operations_leaves_the_verdict_unknown() {
    let nested = |input, output| porcupine(&format!("'Op':1,'Value':'a'{input} -> {output}; 'Op':0 -> 'Value':'a'"));
    for (text, column) in [
        (nested(",'Lease':7", ""), "Input.Lease"),
        (nested(",'Expected':'z'", ""), "Input.Expected"),
        (nested("", "'Value':'z'"), "Output.Value"),
        (nested("", "'Applied':true"), "Output.Applied"),
        (csv("f,value,guard", "write,1,5; read,1,"), "guard"),
        (csv("f,value,done", "write,1,false; read,1,true"), "done"),
        (edn("write 1 1; write 2 2 :before 1; read nil 2"), "before"),
    ] {
        expect(&text, "", &format!("unknown: --map ignore={column}"));
        expect(&text, &format!("ignore={column}"), "valid");
    }
    expect(&nested("", "'Version':9"), "", "refused: --map ignore=Output.Version");
    expect(&nested("", "'Version':9"), "ignore=Output.Version", "valid");
    let stale = csv("f,value,note", "write,1,fine; write,2,fine; read,1,timed out");
    expect(&stale, "", "unknown: --map error=note");
    expect(&stale, "ignore=note", "invalid");
    let statuses = csv("f,value,result", "write,1,ok; read,1,ok");
    expect(&statuses, "", "refused: --map result=");
    expect(&statuses, "result=", "valid");
    expect(&nested(",'SeqNum':7,'Ttl':0", "'ServedBy':'n1'"), "", "valid");
    expect(&csv("f,value,rack,weight,bytes", "write,1,r1,1,8; read,1,r2,2,"), "", "valid");
}

#[test]
fn a_column_that_cannot_change_the_verdict_is_skipped() {
    for (column, cells) in [
        ("retried", ["false", "true", "false", "false"]),
        ("fast_path", ["false", "true", "true", "false"]),
        ("batched", ["true", "false", "true", "true"]),
        ("error_count", ["0", "0", "0", "0"]),
        ("cluster_status", ["green", "green", "green", "green"]),
        ("routing_key", ["a", "a", "a", "a"]),
        ("note", ["", "one timeout on the way", "", ""]),
    ] {
        let [a, b, c, d] = cells;
        for (last, expected) in [(2, "valid"), (1, "invalid")] {
            let rows = format!("write,1,{a}; read,1,{b}; write,2,{c}; read,{last},{d}");
            expect(&csv(&format!("f,value,{column}"), &rows), "register", expected);
        }
    }
}

#[test]
fn a_violation_that_depends_on_the_reading_is_unknown() {
    for (text, flag) in [
        (csv("f,value,path", "write,7,/x; write,8,/y; read,7,/x"), "key=path"),
        (csv("f,value,slot", "write,7,1; read,,2; read,7,1"), "key=slot"),
        (csv("f,value,topic", "add,1,a; take,,b; take,1,a"), "key=topic"),
        (csv("f,key,value,table", "put,k,a,t; put,k,b,u; get,k,a,t"), "key+=table"),
        (edn("acquire nil nil :door 1; acquire nil nil :door 2; foo nil nil :door 1"), "key=door"),
        (edn("write 7 7 :path :x; write 8 8 :path :y; read nil 7 :path :x"), "key=path"),
        (csv("f,value", "read,NotFound; write,1; read,1"), "nil=NotFound"),
        (csv("f,value", "dequeue,-1; enqueue,1; dequeue,1"), "nil=-1"),
        (porcupine("'Op':0 -> 'Value':'NA'; 'Op':1,'Value':'a' ->"), "nil=NA"),
        (edn("txn [[:r_1_nil]] [[:r_1_:none]]; txn [[:w_1_2]] [[:w_1_2]]"), "nil=none"),
    ] {
        let (name, column) = flag.split_once('=').unwrap();
        expect(&text, "", &format!("unknown: --map {flag}"));
        expect(&text, flag, if text.contains(":foo") { "unknown" } else { "valid" });
        let rejection = if name == "nil" { "nil=".into() } else { format!("ignore={column}") };
        assert!(outcome(&text, &rejection).contains("invalid"), "{text}");
    }
    for text in [
        csv("f,value,server", "write,7,a; write,8,b; read,7,a"),
        csv("f,value,path", "write,7,/x; write,8,/y; read,7,/y"),
        csv("f,value,id", "write,7,1; read,,2"),
        csv("f,value", "write,1; read,NotFound"),
    ] {
        expect(&text, "", "invalid");
    }
}

#[test]
fn an_unclear_operation_hides_no_earlier_violation() {
    for (operations, model, expected) in [
        ("acquire nil nil; acquire nil nil; release nil :link-down", "mutex", "invalid"),
        ("acquire nil nil; acquire nil nil; release nil :link-down", "mutex-fair", "invalid"),
        ("acquire nil nil; release nil :link-down; acquire nil nil", "mutex", "unknown"),
        ("write 1 1; write 2 2; read nil 1; compact nil nil", "", "invalid"),
        ("write 1 1; swap 2 2; read nil 2", "register", "unknown"),
        ("put \"a\" \"a\"; append \"b\" \"b\"; get nil \"a\"; get nil 5", "", "invalid"),
        ("add 1 1; read nil []; compact nil nil", "set-final", "invalid"),
        ("add 1 1; read nil [2]; compact nil nil; read nil [1]", "set-final", "invalid"),
        ("add 1 1; read nil []; compact nil nil; read nil [1]", "set-final", "unknown"),
        ("add 1 1; read nil 0; compact nil nil; read nil 1", "pn-counter", "unknown"),
    ] {
        expect(&edn(operations), model, expected);
    }
}

#[test]
fn an_unclear_operation_never_makes_a_valid_history_invalid() {
    let others = [
        ("queue", "total-queue"),
        ("counter", "counter-bounds"),
        ("counter", "pn-counter"),
        ("register", "sequential"),
        ("register", "causal"),
        ("register", "session"),
        ("mutex", "semaphore"),
    ];
    for (model, name) in duress_synth::models().into_iter().map(|model| (model, model)).chain(others) {
        let checker = Model::named(name).unwrap();
        let settings = Settings { permits: Some(1), ..Settings::default() };
        let verdict = |history: &Imported| {
            duress_checker_api::run_checker(checker.checker(), &Run::imported(history), &settings).verdict
        };
        for seed in 0..3 {
            let request = HistoryRequest { operations: 24, failed: 0.05, ..HistoryRequest::default() };
            let history = duress_synth::imported(model, Seed(seed), &request).unwrap().history;
            for at in (0..history.operations.len()).filter(|_| verdict(&history) == Verdict::Valid).step_by(3) {
                let mut unclear = history.clone();
                let operation = &mut unclear.operations[at];
                if operation.outcome == duress_core::history::Outcome::Ok {
                    (operation.op.f, operation.op.value) = (duress_core::history::Function::other("odd"), 1_i64.into());
                    operation.result = Some(2_i64.into());
                    assert_ne!(verdict(&unclear), Verdict::Invalid, "{name}, seed {seed}, operation {at}");
                }
            }
        }
    }
}
