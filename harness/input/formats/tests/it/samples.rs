//! Reading, detecting and converting sample histories of each format.

use super::*;

#[test]
fn operation_maps_of_any_shape_are_read() {
    let history = import("valid/wrapped.edn");
    assert_eq!(history.format, Format::Edn);
    assert_eq!(history.entries, 8);
    assert!(!history.independent);
    assert_eq!(history.nemesis.len(), 1);
    assert_eq!(history.nemesis[0].process, Value::keyword("nemesis"));
    let [write, read, cas, open] = &history.operations[..] else { panic!("{:?}", history.operations) };
    assert_eq!((&write.op.value, write.outcome), (&Value::Int(1), Outcome::Ok));
    assert_eq!((&read.op.f, read.result.as_ref()), (&Function::Read, Some(&Value::Int(1))));
    assert_eq!(read.invoked.line, 4);
    assert_eq!(read.completed.map(|m| (m.index, m.time_ns)), Some((4, Some(12))));
    assert_eq!(cas.op.value.as_sequence().map(<[_]>::len), Some(2));
    assert_eq!(cas.error.as_ref().map(ToString::to_string).as_deref(), Some("[:timed-out \"late\"]"));
    assert_eq!((open.completed, open.outcome), (None, Outcome::Info));
    assert_eq!(open.op.value, Value::Char('\n'));
}

#[test]
fn independent_tuples_give_keys() {
    let history = import("valid/independent.edn");
    assert!(history.independent);
    let keys: Vec<String> = history.operations.iter().map(|o| o.op.key.as_ref().unwrap().to_string()).collect();
    assert_eq!(keys, [":x", ":x", ":y"]);
    let [read, cas, write] = &history.operations[..] else { panic!() };
    assert_eq!((&read.op.value, read.result.as_ref()), (&Value::Nil, Some(&Value::Nil)));
    assert_eq!(cas.op.value.to_string(), "[1 2]");
    assert_eq!(cas.error, Some(Value::Keyword("timed-out".into())));
    assert_eq!(write.op.value.to_string(), "[1 2]");
    let single = Options { keys: Keys::Single, ..Options::default() };
    let unsplit = formats_read("valid/independent.edn", &single);
    assert!(unsplit.operations.iter().all(|o| o.op.key.is_none()));
}

#[test]
fn a_cas_is_no_independent_tuple() {
    let transaction = "{:process 0 :type :invoke :f :txn :value [[:r 1 nil] [:w 2 3]]}";
    assert!(!read(transaction.as_bytes(), &Options::default()).unwrap().independent);
    let keyed = "{:process 0 :type :invoke :f :txn :value [7 [[:r 1 nil] [:w 2 3]]]}";
    assert!(read(keyed.as_bytes(), &Options::default()).unwrap().independent);
    let text = "{:process 0 :type :invoke :f :cas :value [1 2]}";
    assert!(!read(text.as_bytes(), &Options::default()).unwrap().independent);
    let keyed = Options { keys: Keys::Independent, ..Options::default() };
    let text = "{:process 0 :type :invoke :f :read :value nil}";
    let error = read(text.as_bytes(), &keyed).unwrap_err();
    assert_eq!((error.line, error.column), (1, 1));
    let other = "{:process 0 :type :invoke :f :read :value [1 nil]}\n{:process 0 :type :ok :f :read :value [2 7]}";
    let error = read(other.as_bytes(), &Options::default()).unwrap_err();
    assert_eq!((error.line, error.column), (2, 1));
}

#[test]
fn failed_cas_in_text_log_is_an_assertion() {
    let history = import("valid/etcd.log");
    assert_eq!(history.format, Format::JepsenLog);
    assert_eq!(history.conventions, Conventions { nil_read: NilRead::Unset, failed: FailureSemantics::Assert });
    assert_eq!(history.nemesis.len(), 1);
    let known: Vec<KnownEffect<'_>> = history.operations.iter().map(|o| o.effect(history.conventions)).collect();
    assert_eq!(
        known,
        [
            KnownEffect::Happened(&Value::Nil),
            KnownEffect::NotHeld(&Value::Int(2)),
            KnownEffect::Nothing,
            KnownEffect::Maybe,
            KnownEffect::Maybe
        ]
    );
    let converted = history.events();
    assert_eq!((converted.weakened, converted.unconstrained), (1, 0));
}

#[test]
fn conventions_can_be_chosen() {
    let options =
        Options { nil_read: Some(NilRead::Unknown), failed: Some(FailureSemantics::Drop), ..Options::default() };
    let history = formats_read("valid/etcd.log", &options);
    let known: Vec<KnownEffect<'_>> = history.operations.iter().map(|o| o.effect(history.conventions)).collect();
    assert_eq!(known[..2], [KnownEffect::Nothing, KnownEffect::Nothing]);
    assert_eq!(history.events().unconstrained, 1);
}

#[test]
fn porcupine_text_keeps_appends() {
    let history = import("valid/porcupine.txt");
    assert_eq!(history.format, Format::Porcupine);
    let functions: Vec<&str> = history.operations.iter().map(|o| o.op.f.name()).collect();
    assert_eq!(functions, ["append", "get", "put"]);
    assert_eq!(history.operations[1].result, Some(Value::Text("".into())));
    assert_eq!(history.operations[0].op.key, Some(Value::Text("0".into())));
    let converted = history.events();
    let found = operations(&converted.events).unwrap();
    let functions: Vec<&str> = found.iter().map(|o| o.op.name()).collect();
    assert_eq!(functions, ["append", "get", "put"]);
}

#[test]
fn porcupine_without_appends_is_registers() {
    let text = r#"{:process 0, :type :invoke, :f :get, :key "0", :value nil}
{:process 0, :type :ok, :f :get, :key "0", :value ""}
{:process 0, :type :invoke, :f :put, :key "0", :value "7"}"#;
    let converted = read(text.as_bytes(), &Options::default()).unwrap().events();
    let found = operations(&converted.events).unwrap();
    assert_eq!(found[0].result, Some(Value::Nil));
    assert_eq!(found[0].op, Op::on(Function::Get, "0", Value::Nil));
    assert_eq!(found[1].op, Op::on(Function::Put, "0", "7"));
}

#[test]
fn converted_events_are_a_history() {
    let converted = import("valid/wrapped.edn").events();
    let found = operations(&converted.events).unwrap();
    assert_eq!(found.len(), 4);
    assert_eq!(found[1].result, Some(Value::Int(1)));
    assert_eq!(found[2].error_name(), Some("timed-out"));
    // Entry 4 is stamped before entry 3; order is the text's.
    let times: Vec<u64> = converted.events.iter().map(|e| e.time.0).collect();
    assert!(times.is_sorted(), "{times:?}");
    assert!(matches!(converted.events.last().unwrap().kind, EventKind::Phase { .. }));
}

#[test]
fn operations_of_any_model_are_events() {
    let set = "{:process 0 :type :invoke :f :add :value 3}{:process 0 :type :ok :f :add :value 3}
        {:process 1 :type :invoke :f :read}{:process 1 :type :ok :f :read :value #{3 1}}";
    let found = operations(&read(set.as_bytes(), &Options::default()).unwrap().events().events).unwrap();
    assert_eq!(found[0].op, Op::new(Function::Add, 3));
    assert_eq!(found[1].result, Some(Value::Set(vec![Value::Int(1), Value::Int(3)])));
    let others = "({:process 0 :type :invoke :f :enqueue :value 3} {:process 1 :type :invoke :f :transfer
        :value {:from 1 :to 2 :amount 5}} {:process 2 :type :invoke :f :txn :value [[:r 1 nil] [:append 2 3]]})";
    let history = read(others.as_bytes(), &Options::default()).unwrap();
    assert!(!history.independent);
    assert_eq!(history.operations[1].op.value.get("amount").and_then(Value::as_int), Some(5));
    let found = operations(&history.events().events).unwrap();
    let requests = |operations: &[Operation]| operations.iter().map(|o| o.op.clone()).collect::<Vec<_>>();
    assert_eq!(requests(&found), requests(&history.operations));
}

#[test]
fn numbers_are_canonical() {
    for (text, expected) in [
        ("12N", "12"),
        ("+5", "5"),
        ("-9223372036854775808", "-9223372036854775808"),
        ("9223372036854775808", "9223372036854775808"),
        ("1e5", "100000.0"),
        ("100000.0", "100000.0"),
        ("1.50M", "1.50M"),
        ("-2/3", "-2/3"),
        ("0x1F", "31"),
        ("##Inf", "##Inf"),
        ("\\u0041", "\\A"),
        ("\"\\u00e9\\ud83d\\ude00\\101\"", "\"é😀A\""),
        ("#{3 1 3}", "#{1 3}"),
        ("{:b 1, :a [x/y true]}", "{:a [x/y true], :b 1}"),
        ("#inst \"2020\"", "#inst \"2020\""),
        ("#:ns{:a 1}", "#:ns {:a 1}"),
        ("(1 #_ 2 #_#_ 3 4 5) ; six", "[1 5]"),
    ] {
        assert_eq!(value(text).map(|v| v.to_string()), Ok(expected.to_string()), "{text}");
    }
    for text in ["007", "1.", "2r101", "0x", "0x-1", "1/0", "1e", "1.5N", "1_000", "--1"] {
        // `1.` is what Clojure takes for 1.0, and `--1` is a symbol.
        match text {
            "1." => assert_eq!(value(text).map(|v| v.to_string()), Ok("1.0".into())),
            "--1" => assert_eq!(value(text), Ok(Value::Symbol("--1".into()))),
            _ => assert_eq!(value(text).map_err(|e| (e.0, e.1)), Err((2, 1)), "{text}"),
        }
    }
}

#[test]
fn distinct_values_stay_distinct_as_text() {
    // A keyword, a text that looks like it, a symbol and a text, a number and its text.
    let values = [":a", "\":a\"", "b", "\"b\"", "1.0", "\"1.0\"", "true", "\"true\"", "\\c", "\"c\"", "[1]", "\"[1]\""];
    let mut text = String::new();
    for (process, value) in values.iter().enumerate() {
        writeln!(text, "{{:process {process} :type :invoke :f :write :value {value}}}").unwrap();
    }
    let converted = read(text.as_bytes(), &Options::default()).unwrap().events();
    let mut written: Vec<Value> = operations(&converted.events).unwrap().into_iter().map(|o| o.op.value).collect();
    written.sort();
    written.dedup();
    assert_eq!(written.len(), values.len(), "{written:?}");
}

#[test]
fn formats_are_detected() {
    for (text, format) in [
        (" ; x\n [{:type :ok}]", Format::Edn),
        ("#jepsen.history.Op{:process 1}", Format::Edn),
        ("{\"time\":0,\"type\":\"header\",", Format::JsonLines),
        ("{\"time\":0,\"type\":\"invoke\",", Format::Json),
        ("[ {\"type\": \"header\"}", Format::Json),
        ("0\t:invoke\t:read\tnil", Format::HistoryText),
        (":nemesis\t:info\t:start\tnil", Format::HistoryText),
        ("2021-02-26 11:42:48,806{GMT}\tINFO\t[jepsen worker 1] jepsen.util: 1\t:invoke\t:txn\t[]", Format::JepsenLog),
        ("{:f :get, :key \"0\"}", Format::Porcupine),
        ("{:f :read, :key 0}\n{:f :get :key 1}", Format::Edn),
        ("2015-01-01 INFO  jepsen.util - 4\t:invoke\t:read\tnil", Format::JepsenLog),
        ("", Format::Edn),
    ] {
        assert_eq!(detect(text.as_bytes()), format, "{text:?}");
    }
}

#[test]
fn compressed_histories_are_read() {
    for name in ["valid/plain.edn.gz", "valid/plain.edn.zst", "valid/plain.edn.xz"] {
        let history = import(name);
        // Each file has two concatenated streams.
        assert_eq!(history.operations.len(), 2, "{name}");
        assert_eq!(history.operations[1].invoked.line, 2, "{name}");
    }
}

#[test]
fn histories_of_elle_cli_are_read() {
    let bank = import("valid/elle-bank.json");
    assert_eq!((bank.format, bank.independent, bank.nemesis.len()), (Format::Json, false, 1));
    assert_eq!(bank.operations[0].result.as_ref().map(ToString::to_string).as_deref(), Some("{0 90, 1 10}"));
    assert_eq!(bank.operations[1].op.value.get("amount"), Some(&Value::Int(5)));
    assert_eq!(bank.operations[1].error, Some(Value::Text("too-poor".into())));
    let set = import("valid/elle-set-full.json");
    assert!(set.independent);
    assert_eq!(set.operations[1].result, Some(Value::Vector(vec![Value::Int(7)])));
    let append = import("valid/elle-append.json");
    assert_eq!(append.operations[0].op.f, Function::Txn);
    assert_eq!(
        append.operations[0].result.as_ref().map(ToString::to_string).as_deref(),
        Some("[[:append 253 1] [:r 255 [2 3]]]")
    );
    let fork = import("valid/elle-long-fork.edn");
    let processes: Vec<u64> = fork.operations.iter().map(|o| o.process.0).collect();
    assert_eq!((processes, fork.independent), (vec![1, 2], false));
    // Entries without a process are paired by function.
    let comments = import("valid/elle-comments.edn");
    let [read, write] = &comments.operations[..] else { panic!() };
    assert_eq!((read.completed.map(|m| m.line), write.completed.map(|m| m.line)), (Some(4), Some(3)));
    assert_ne!(read.process, write.process);
}

#[test]
fn histories_of_maelstrom_are_read() {
    let text = import("valid/maelstrom-history.txt");
    assert_eq!((text.format, text.nemesis.len()), (Format::HistoryText, 1));
    assert_eq!(text.operations[1].error, Some(Value::Keyword("net-timeout".into())));
    let log = import("valid/maelstrom.log");
    assert_eq!((log.format, log.independent), (Format::JepsenLog, true));
    assert_eq!(log.operations[0].effect(log.conventions), KnownEffect::Nothing);
}

#[test]
fn own_events_are_read_and_written_back() {
    let own = import("valid/own.jsonl");
    assert_eq!((own.format, own.nemesis.len(), own.operations.len()), (Format::JsonLines, 1, 3));
    let [put, acquire, access] = &own.operations[..] else { panic!() };
    assert_eq!((put.op.key.as_ref(), &put.op.value), (Some(&Value::Text("x".into())), &Value::Text("7".into())));
    assert_eq!((&acquire.op.f, acquire.result.as_ref()), (&Function::Acquire, Some(&Value::Int(3))));
    assert_eq!((access.outcome, access.error.as_ref()), (Outcome::Info, Some(&Value::Keyword("timeout".into()))));
    let mut text = Vec::new();
    let lost = write(&own, Format::JsonLines, &mut text).unwrap();
    assert_eq!(lost, []);
    assert_eq!(normalize(&read(&text, &Options::default()).unwrap()), normalize(&own));
}

#[test]
fn counts_conversion_losses() {
    let bank = import("valid/elle-bank.json");
    let counted = |history: &Imported, format| -> Vec<(String, usize, bool)> {
        losses(history, format).into_iter().map(|l| (l.what, l.count, l.grave)).collect()
    };
    assert_eq!(counted(&bank, Format::Edn), []);
    assert_eq!(counted(&bank, Format::HistoryText), [("times".to_string(), 5, false)]);
    let porcupine = counted(&bank, Format::Porcupine);
    assert!(porcupine.iter().any(|(what, count, grave)| what.contains("get, put and append") && *count == 1 && *grave));
    let log = import("valid/etcd.log");
    let json = counted(&log, Format::Json);
    assert_eq!(json.iter().filter(|(.., grave)| *grave).count(), 1, "{json:?}");
    // EDN says in a comment what its reads of nil and its failures mean.
    let edn = counted(&log, Format::Edn);
    assert!(edn.len() == 2 && edn.iter().all(|(.., grave)| !grave), "{edn:?}");
    let mut text = Vec::new();
    write(&log, Format::Edn, &mut text).unwrap();
    assert_eq!(read(&text, &Options::default()).unwrap().conventions, log.conventions);
}

#[test]
fn final_markers_are_kept_or_reported_lost() {
    let text = "{:process 0 :type :invoke :f :add :value 1}{:process 0 :type :ok :f :add :value 1}
        {:process 0 :type :invoke :f :read :final? true}{:process 0 :type :ok :f :read :value 1 :final? true}";
    let history = read(text.as_bytes(), &Options::default()).unwrap();
    assert_eq!(history.account.final_from, Some(2));
    for format in [Format::Edn, Format::Json] {
        let mut written = Vec::new();
        assert_eq!(write(&history, format, &mut written).unwrap(), []);
        assert_eq!(read(&written, &Options::default()).unwrap().account.final_from, Some(2), "{}", format.name());
    }
    for format in [Format::HistoryText, Format::JepsenLog, Format::JsonLines, Format::Porcupine, Format::Plume] {
        let lost = losses(&history, format);
        assert!(lost.iter().any(|loss| loss.what.contains(":final?") && loss.grave), "{}: {lost:?}", format.name());
    }
}

#[test]
fn json_keys_unify_with_strings() {
    let value = |json: &str, format| {
        let entry = |kind, value| format!("{{\"process\":0,\"type\":\"{kind}\",\"f\":\"txn\",\"value\":{value}}}\n");
        let text = [entry("invoke", json), entry("ok", json)].concat();
        let history = read(text.as_bytes(), &Options { format: Some(format), ..Options::default() }).unwrap();
        history.operations[0].op.value.to_string()
    };
    assert_eq!(value(r#"[{"a":1,"b":2},"c"]"#, Format::Json), r#"[{:a 1, :b 2} "c"]"#);
    assert_eq!(value(r#"[{"a":1,"b":2},"a"]"#, Format::Json), r#"[{"a" 1, :b 2} "a"]"#);
    // EDN distinguishes the two, but JSON cannot.
    let text = "{:process 0 :type :invoke :f :txn :value [{:a 1} \"a\"]}";
    let history = read(text.as_bytes(), &Options::default()).unwrap();
    assert_eq!(history.operations[0].op.value.to_string(), "[{:a 1} \"a\"]");
    assert!(losses(&history, Format::Json).iter().any(|loss| loss.grave));
}

#[test]
fn accepts_time_field_aliases() {
    let time = |field: &str, columns: Vec<(Field, String)>| {
        let text = format!("{{\"process\":0,\"type\":\"invoke\",\"f\":\"read\",{field}}}");
        let columns = columns.into_iter().map(|(field, column)| MapEntry::Field(field, column)).collect();
        let options = Options { columns, ..Options::default() };
        read(text.as_bytes(), &options).unwrap().operations[0].invoked.time_ns
    };
    for field in ["time", "timestamp", "ts", "t", "at", "time_ns", "start_time"] {
        assert_eq!(time(&format!("\"{field}\":7"), Vec::new()), Some(7), "{field}");
    }
    assert_eq!(time("\"at\":5,\"time\":\"7\"", Vec::new()), Some(7));
    assert_eq!(time("\"at\":\"n1\"", Vec::new()), None);
    assert_eq!(time("\"clock\":7,\"time\":5", vec![(Field::Time, "clock".into())]), Some(7));
}
