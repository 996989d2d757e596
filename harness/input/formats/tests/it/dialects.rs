//! Inputs as other tools, spreadsheets and crashed writers leave them.

use duress_formats::{is_history_directory, open_directory};

use super::*;

fn parse(text: impl AsRef<[u8]>) -> Imported {
    read(text.as_ref(), &Options::default()).unwrap_or_else(|error| panic!("{error}"))
}

fn refusal(text: &str) -> String {
    read(text.as_bytes(), &Options::default()).expect_err(text).message
}

fn remarks(history: &Imported) -> String {
    history.account.remarks.iter().map(|remark| format!("{} {}\n", remark.count, remark.what)).collect()
}

/// Each operation as `f value -> result`, or with its outcome if it has no result.
fn summary(history: &Imported) -> Vec<String> {
    let end = |o: &Operation| o.result.as_ref().map_or(format!("{:?}", o.outcome), Value::to_string);
    history.operations.iter().map(|o| format!("{} {} -> {}", o.op.f, o.op.value, end(o))).collect()
}

fn edn_pair(f: &str, value: &str, result: &str) -> String {
    format!("{{:process 0 :type :invoke :f :{f} :value {value}}}\n{{:process 0 :type :ok :f :{f} :value {result}}}\n")
}

#[test]
fn unused_columns_are_named_or_refused() {
    let history = parse("process,f,value,call,return,host\n0,write,1,1,2,n1\n1,read,1,3,4,n2\n");
    assert_eq!(remarks(&history), "2 values of the unused column \"host\", skipped\n");
    let history = parse(r#"{"process":0,"type":"invoke","f":"write","value":1,"node":"n1"}"#);
    assert_eq!(remarks(&history), "1 values of the unused column \"node\", skipped\n");
    assert!(refusal("process,f,blob,call,return\n0,write,1,1,2\n1,read,2,3,4\n").contains("(unused: blob)"));
    let failing = "process,f,value,call,return,rpc_error\n0,write,1,1,2,timeout\n";
    assert!(refusal(failing).contains("--map error=rpc_error"));
    for (column, outcome) in [("rpc_error", Outcome::Info), ("", Outcome::Ok)] {
        let options = Options {
            columns: [MapEntry::Field(Field::Error, column.into())].into_iter().collect(),
            ..Options::default()
        };
        assert_eq!(read(failing.as_bytes(), &options).unwrap().operations[0].outcome, outcome);
    }
}

#[test]
fn other_languages_spellings_of_nil_are_nil() {
    for nil in ["<nil>", "(nil)", r"\N", "NA", "NaN", "undefined"] {
        let history = parse(format!("f,value,result,error,call,return\nread,,{nil},<nil>,1,2\nwrite,5,,,3,4\n"));
        assert_eq!(summary(&history)[0], "read nil -> nil", "{nil}");
    }
    let written = parse("f,value,call,return\nwrite,NA,1,2\nread,NA,3,4\n");
    assert_eq!(summary(&written)[1], r#"read nil -> "NA""#);
}

#[test]
fn values_in_an_unused_column_are_not_taken_for_nil() {
    let records = "f,value,seen,call,return\nwrite,7,ok,1,2\nread,,7,3,4\n";
    assert!(refusal(records).contains("--map result=seen"));
    let unset = Options { nil_read: Some(NilRead::Unset), ..Options::default() };
    assert_eq!(summary(&read(records.as_bytes(), &unset).unwrap())[1], "read nil -> nil");
    // A column that holds no written value does not hide a total loss.
    assert_eq!(summary(&parse(records.replace(",7,3", ",n1,3")))[1], "read nil -> nil");
    assert!(refusal("f,blob,result,call,return\nwrite,7,,1,2\nread,,7,3,4\n").contains("no write has a value"));
    let maps = r#"{"process":0,"type":"invoke","f":"read"} {"process":0,"type":"ok","f":"read","seen":7}"#;
    assert!(refusal(maps).contains("seen may hold the results"));
}

#[test]
fn nil_is_unconstrained_only_in_knossos_register_histories() {
    let nil_read = |text: &str| parse(text).conventions.nil_read;
    let empty_read = edn_pair("read", "nil", "nil");
    let register = edn_pair("write", "1", "1") + &empty_read;
    assert_eq!(nil_read(&register), NilRead::Unknown);
    assert_eq!(nil_read(&(edn_pair("add", "1", "1") + &empty_read)), NilRead::Unset);
    assert_eq!(nil_read(r#"{"process":0,"type":"invoke","f":"read"}"#), NilRead::Unset);
    // Without any value, nothing is known.
    assert_eq!(nil_read(&(edn_pair("put", "nil", "nil") + &empty_read)), NilRead::Unknown);
    let mut json = Vec::new();
    assert!(write(&parse(&register), Format::Json, &mut json).unwrap().iter().all(|loss| !loss.grave));
    assert_eq!(parse(json).conventions.nil_read, NilRead::Unknown);
}

#[test]
fn an_empty_container_returns_nil() {
    let history = parse("# @object atomic-stack\n[1] call pop\n[1] return empty\n[2] call push(7)\n[2] return\n");
    assert_eq!(summary(&history)[0], "pop nil -> nil");
}

#[test]
fn a_heading_names_the_model() {
    for (text, model) in [("# @object atomic-stack\n[1] call add(1)\n", "stack"), ("# queue\nenq 1 2 3\n", "queue")] {
        let entry = &parse(text).nemesis[0];
        assert_eq!((entry.function.as_str(), &entry.value), ("duress-model", &Value::keyword(model)));
    }
}

#[test]
fn times_keep_every_digit() {
    for (time, nanos) in [
        ("1700000000.000000001", 1_700_000_000_000_000_001),
        ("1.7000000000000000030e9", 1_700_000_000_000_000_003),
        ("-0.5", -500_000_000),
        ("\"2024-05-01T10:00:00.001Z\"", 1_714_557_600_001_000_000),
        ("\"2024-05-01 12:00:00.000000007 +0200 CEST\"", 1_714_557_600_000_000_007),
        ("\"2024-02-29T00:00:00-05:30\"", 1_709_184_600_000_000_000),
    ] {
        for text in [
            format!("f,value,call,return\nwrite,1,{time},{time}\n"),
            format!(r#"{{"f":"write","value":1,"call":{time},"return":{time}}}"#),
            format!(r#"{{"process":0,"type":"invoke","f":"read","time":{time}}}"#),
            format!("{{:process 0 :type :invoke :f :read :time {time}}}"),
        ] {
            assert_eq!(parse(&text).operations[0].invoked.time_ns, Some(nanos), "{text}");
        }
    }
    assert!(refusal("f,value,call,return\nwrite,1,2023-02-29T00:00:00Z,\n").contains("is not a timestamp"));
    assert!(remarks(&parse("f,value,call,return\nwrite,1,0.30000000000000004,1\n")).contains("rounded"));
}

#[test]
fn transactions_need_no_invocations() {
    let completion = "{:process 0 :type :ok :value [[:r :a] [:r :b [1]] [:append :b 2]]}\n";
    let history = parse(completion);
    let expected = "txn [[:r :a nil] [:r :b nil] [:append :b 2]] -> [[:r :a nil] [:r :b [1]] [:append :b 2]]";
    assert_eq!((summary(&history), history.operations[0].completed), (vec![expected.to_string()], None));
    assert!(refusal(&format!("{completion}{}", edn_pair("txn", "[]", "[]"))).contains("did not invoke"));
}

#[test]
fn a_cut_last_line_is_left_out() {
    for (whole, last) in [
        ("{:process 0 :type :invoke :f :read}\n", "{:process 1, :type :invoke, :f :write, :value [\"a\" 1]}"),
        (
            "[{\"process\":0,\"type\":\"invoke\",\"f\":\"read\"},\n",
            "{\"process\":1,\"type\":\"invoke\",\"value\":null}",
        ),
        ("0\t:invoke\t:read\tnil\n", "1\t:invoke\t:cas\t[1 2]"),
        ("f,value,call,return\nwrite,1,1,2\n", "write,2,3,"),
    ] {
        for length in 1..last.len() {
            let text = format!("{whole}{}", &last[..length]);
            let history = parse(&text);
            assert_eq!(history.operations.len(), 1, "{text}");
            assert_eq!(remarks(&history), "1 incomplete last line, skipped\n", "{text}");
            assert!(read(format!("{text}\n").as_bytes(), &Options::default()).is_err(), "{text}");
        }
    }
}

#[test]
fn a_cut_time_or_call_is_left_out() {
    for text in [
        "f,value,call,return\nwrite,1,100,200\nwrite,2,300,40",
        "f,value,call,return\nwrite,1,2024-05-01T10:00:00Z,\nwrite,2,2024-05-01T10:00:01Z,2024-05",
        "[1] call push(1)\n[2",
        "[1] call push(1)\n[1] ret",
        "[1] call push(1)\n[2] call push(2",
    ] {
        assert_eq!(remarks(&parse(text)), "1 incomplete last line, skipped\n", "{text}");
        refusal(&format!("{text}\n"));
    }
    assert!(refusal("f,value,call,return\nwrite,1,1,2\nwrite,2,4,3").contains("before it was called"));
}

#[test]
fn xz_is_verified_and_its_dictionary_is_bounded() {
    let xz = corpus("valid/plain.edn.xz");
    let error = |bytes: &[u8]| read(bytes, &Options::default()).unwrap_err().message;
    assert!(error(&xz[..xz.len() - 5]).contains("truncated"));
    let mut flipped = xz.clone();
    flipped[xz.windows(7).position(|bytes| bytes == b"process").unwrap()] = b'q';
    assert!(error(&flipped).contains("wrong checksum"));
    // The header of a block with a dictionary of 1 GiB, and its CRC32.
    let greedy = [&xz[..12], &[2, 0, 0x21, 1, 36, 0, 0, 0], &[94, 31, 199, 249]].concat();
    assert!(error(&greedy).contains("dictionary of 1024 MiB"));
}

#[test]
fn spreadsheet_exports_are_read() {
    let plain = "process,f,value,call,return\n0,write,1.5,1.25,2\n1,read,1.5,3,4\n";
    let utf16 = |bytes: fn(u16) -> [u8; 2], mark: &str| -> Vec<u8> {
        format!("{mark}{plain}").encode_utf16().flat_map(bytes).collect()
    };
    for text in [
        b"sep=;\r\nprocess;f;value;call;return\r\n0;write;1,5;1,25;2\r\n;;;;\r\n1;read;1,5;3;4\r\n".to_vec(),
        format!("Results of run 7,,,,\n,,,,\n{plain}").into_bytes(),
        plain.replace("call,return", "Start Time (ms),completed_at").into_bytes(),
        utf16(u16::to_le_bytes, "\u{feff}"),
        utf16(u16::to_be_bytes, "\u{feff}"),
        format!("\u{feff}{plain}").into_bytes(),
    ] {
        let history = parse(&text);
        assert_eq!(normalize(&history), normalize(&parse(plain)), "{}", String::from_utf8_lossy(&text));
        assert_eq!(history.operations[0].invoked.time_ns, Some(1_250_000_000));
    }
}

#[test]
fn keys_and_values_may_have_64_bits() {
    let history = parse("w(18446744073709551615,9223372036854775808,0,1)\n");
    assert_eq!(transactions(&history), ["0 Ok [[:w 18446744073709551615 9223372036854775808]]"]);
}

#[test]
fn dbcop_histories_are_read() {
    let mut binary = Vec::new();
    write(&parse("w(1,5,0,0)\n"), Format::DbCop, &mut binary).unwrap();
    binary[0] = b'S';
    assert_eq!(transactions(&parse(binary)), ["0 Ok [[:w 1 5]]"]);
    assert_eq!(
        transactions(&import("valid/dbcop.json")),
        ["0 Ok [[:w 0 1]]", "1 Ok [[:r 0 nil]]", "1 Fail [[:w 0 2]]"]
    );
    let old = r#"[[{"events":[{"write":true,"variable":3,"value":4,"success":true}],"success":true}]]"#;
    assert_eq!(transactions(&parse(old)), ["0 Ok [[:w 3 4]]"]);
    assert_eq!(transactions(&parse(old.replacen('[', "\u{feff}[[], ", 1))), ["1 Ok [[:w 3 4]]"]);
}

#[test]
fn porcupine_operations_are_read() {
    let history = import("valid/porcupine.json");
    assert_eq!(summary(&history), [r#"put "a" -> "a""#, r#"get nil -> "a""#, r#"append "b" -> Info"#]);
    assert_eq!(history.operations[1].op.key, Some("x".into()));
    assert!(refusal(r#"{"Input":{"Op":1,"Value":1},"Call":1,"Output":0,"Return":2}"#).contains("use a name"));
    let record =
        |input: &str, output: &str| format!(r#"{{"Input":{{{input}}},"Call":1,"Output":{output},"Return":2}}"#);
    let found = r#"{"Ok":false,"Exists":true,"Value":3,"Unknown":false}"#;
    for (input, output, expected) in [
        (r#""Op":false,"Value":100"#, "0", "write 100 -> 100"),
        (r#""Op":true,"Value":0"#, "100", "read nil -> 100"),
        (r#""Op":0,"Arg1":0,"Arg2":0"#, found, "read nil -> 3"),
        (r#""Op":1,"Arg1":4,"Arg2":0"#, r#"{"Ok":false,"Unknown":true}"#, "write 4 -> Info"),
        (r#""Op":2,"Arg1":4,"Arg2":5"#, r#"{"Ok":true,"Unknown":false}"#, "cas [4 5] -> [4 5]"),
        (r#""Op":2,"Arg1":4,"Arg2":5"#, r#"{"Ok":false,"Unknown":false}"#, "cas [4 5] -> Fail"),
    ] {
        assert_eq!(summary(&parse(record(input, output))), [expected]);
    }
    assert!(refusal(&record(r#""Op":0,"Key":"x","Value":"a""#, "null")).contains("use a name"));
}

#[test]
fn a_directory_of_cobra_logs_has_a_session_for_each() {
    let directory = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("cobra-logs");
    std::fs::create_dir_all(&directory).unwrap();
    for number in [10_i64, 2] {
        let n = number.to_be_bytes();
        let log = [b"S", &n[..], b"W", &n, &n, &n, b"C", &n].concat();
        std::fs::write(directory.join(format!("T{number}.log")), log).unwrap();
    }
    assert!(is_history_directory(&directory));
    let history = read_from(open_directory(&directory, 1 << 20).unwrap(), &Options::default()).unwrap();
    assert_eq!(transactions(&history), ["0 Ok [[:w 2 2]]", "1 Ok [[:w 10 10]]"]);
}

#[test]
fn a_converted_run_remembers_that_it_was_cut_short() {
    let own = String::from_utf8(corpus("valid/own.jsonl")).unwrap();
    let killed = parse(own.lines().filter(|line| !line.contains("\"phase\"")).collect::<Vec<_>>().join("\n"));
    for format in [Format::Edn, Format::Json] {
        let mut text = Vec::new();
        write(&killed, format, &mut text).unwrap();
        let again = parse(text);
        assert!(again.truncated, "{format:?}");
        assert!(!matches!(again.events().events.last().unwrap().kind, EventKind::Phase { .. }));
    }
    assert!(
        losses(&killed, Format::HistoryText).iter().any(|loss| loss.grave && loss.what.contains("interrupted run"))
    );
}

#[test]
fn sessions_convert_to_well_formed_events() {
    let history = parse("w(1,5,0,0)\nw(1,6,0,?)\nr(1,5,0,1)\n");
    let outcomes: Vec<Outcome> = operations(&history.events().events).unwrap().iter().map(|o| o.outcome).collect();
    assert_eq!(outcomes, [Outcome::Ok, Outcome::Info, Outcome::Ok]);
}

#[test]
fn an_aborted_kafka_transaction_keeps_its_offsets() {
    let text = edn_pair("txn", "[[:send 1 7]]", "[[:send 1 [0 7]]]").replace(":ok", ":info");
    let mut again = Vec::new();
    write(&parse(text), Format::Edn, &mut again).unwrap();
    assert_eq!(summary(&parse(again)), ["txn [[:send 1 7]] -> [[:send 1 [0 7]]]"]);
}
