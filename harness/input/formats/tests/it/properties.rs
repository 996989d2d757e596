//! Property tests: round trips, and robustness against arbitrary and damaged input.

use super::*;

/// Operations of any kind, by processes that each do one thing at a time.
fn histories() -> impl Strategy<Value = (String, bool)> {
    let functions = prop::sample::select(vec![":read", ":write", ":cas", ":txn", ":enqueue", "\"odd name\"", ":get"]);
    let kinds = prop::sample::select(vec!["ok", "fail", "info", "open"]);
    let entry = (0u64..4, functions, edn(), edn(), kinds, any::<bool>(), prop::option::of(edn()));
    (prop::collection::vec(entry, 1..12), any::<bool>()).prop_map(|(entries, keyed)| {
        let mut text = String::new();
        let mut fresh = 10;
        for (process, function, argument, result, kind, timed, error) in entries {
            let time = if timed { ", :time 5" } else { "" };
            // A process is never reused after an indeterminate operation.
            let process = if matches!(kind, "info" | "open") {
                fresh += 1;
                fresh
            } else {
                process
            };
            let tuple = |value: &Value| if keyed { format!("[7 {value}]") } else { value.to_string() };
            let argument = if function == ":read" { Value::Nil } else { argument };
            writeln!(text, "{{:process {process} :type :invoke :f {function} :value {}{time}}}", tuple(&argument))
                .unwrap();
            if kind != "open" {
                // Mutations echo their argument.
                let repeats = [":write", ":cas", ":enqueue"].contains(&function);
                let value = if kind == "ok" && !repeats { tuple(&result) } else { tuple(&argument) };
                let error = error
                    .filter(|e| kind != "ok" && *e != Value::Nil)
                    .map_or(String::new(), |e| format!(" :error {e}"));
                writeln!(text, "{{:process {process} :type :{kind} :f {function} :value {value}{error}}}").unwrap();
            }
        }
        (text, keyed)
    })
}

fn edn() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Nil),
        any::<bool>().prop_map(Value::Bool),
        any::<i64>().prop_map(Value::Int),
        any::<f64>().prop_filter("finite", |f| f.is_finite()).prop_map(|f| Value::Number(format!("{f:?}").into())),
        any::<char>().prop_filter("no space", |c| !c.is_whitespace() || *c == '\n').prop_map(Value::Char),
        any::<String>().prop_map(|s| Value::Text(s.into())),
        "[a-z][a-z0-9/*+!?.-]{0,30}".prop_map(|s| Value::Keyword(s.into())),
        "x[a-z0-9/*+!?.-]{0,30}".prop_map(|s| Value::Symbol(s.into())),
    ];
    leaf.prop_recursive(4, 24, 4, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..4).prop_map(Value::Vector),
            prop::collection::btree_set(inner.clone(), 0..4).prop_map(|s| Value::Set(s.into_iter().collect())),
            prop::collection::btree_map(inner.clone(), inner.clone(), 0..4)
                .prop_map(|m| Value::Map(m.into_iter().collect())),
            ("[a-z]{1,8}", inner).prop_map(|(tag, value)| Value::Tagged(tag.into(), Box::new(value))),
        ]
    })
}

/// Reads the bytes in every format and checks that error positions are within the input.
fn assert_no_panic(bytes: &[u8]) {
    for format in std::iter::once(None).chain(Format::ALL.map(Some)) {
        for keys in [Keys::Auto, Keys::Independent] {
            match read(bytes, &Options { format, keys, ..Options::default() }) {
                Ok(imported) => {
                    let converted = imported.events();
                    operations(&converted.events).expect("converted events are well-formed");
                    for format in Format::ALL {
                        let mut text = Vec::new();
                        write(&imported, format, &mut text).expect("writing to memory cannot fail");
                    }
                }
                Err(error) => {
                    // Positions refer to decompressed text. Skippable zstd frames have their own magic bytes.
                    let skipped = bytes.get(1..4) == Some(&[0x2a, 0x4d, 0x18]);
                    let compressed =
                        skipped || [[0x1f, 0x8b], [0x28, 0xb5], [0xfd, b'7']].iter().any(|m| bytes.starts_with(m));
                    if compressed || error.line == 0 {
                        continue;
                    }
                    let lines = bytes.iter().filter(|b| **b == b'\n').count() + 1;
                    assert!((1..=lines).contains(&error.line), "{error}");
                    assert!((1..=bytes.len() + 1).contains(&error.column), "{error}");
                }
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 512, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn values_read_back_as_they_were_printed(edn in edn()) {
        prop_assert_eq!(value(&edn.to_string()), Ok(edn));
    }

    #[test]
    fn histories_read_back_as_they_were_written((text, keyed) in histories()) {
        let keys = if keyed { Keys::Independent } else { Keys::Single };
        let options = Options { keys, ..Options::default() };
        let history = read(text.as_bytes(), &options).unwrap();
        for format in [Format::Edn, Format::Json, Format::HistoryText] {
            let mut written = Vec::new();
            let lost = write(&history, format, &mut written).unwrap();
            let options = Options { format: Some(format), ..options.clone() };
            let again = read(&written, &options);
            if lost.iter().any(|loss| loss.grave) {
                continue;
            }
            let again = again.unwrap_or_else(|e| panic!("{e}: {}", String::from_utf8_lossy(&written)));
            prop_assert_eq!(normalize(&again), normalize(&history), "{:?}", format);
        }
    }

    #[test]
    fn arbitrary_bytes_never_panic(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        assert_no_panic(&bytes);
    }

    #[test]
    fn arbitrary_tokens_never_panic(tokens in prop::collection::vec(prop::sample::select(vec![
        "{", "}", "[", "]", "(", ")", "#{", "#_", "#", "##NaN", "#tag", "\"", "\\", "\\u00", ";", "\n", "\t", " ", ":",
        "{\"process\":0,\"type\":\"invoke\",\"f\":\"w\",\"value\":", "{\"#edn\":\"", "null", "\\u00e9",
        ":process", ":type", ":invoke", ":ok", ":info", ":f", ":cas", ":read", ":value", ":key", ":index", ":time",
        "0", "1", "-1", "1N", "1.5M", "1/2", "nil", "INFO  jepsen.util - ", "é", "[1 [2 3]]", "[1 nil]",
        "{:process 0 :type :invoke :f :read :value ", "{:process 0 :type :ok :f :read :value ",
    ]), 0..60)) {
        assert_no_panic(tokens.concat().as_bytes());
    }

    #[test]
    fn damaged_histories_never_panic(
        file in prop::sample::select(vec![
            "wrapped.edn", "independent.edn", "etcd.log", "porcupine.txt", "own.jsonl", "plain.edn.gz", "plain.edn.zst",
            "elle-bank.json", "elle-set-full.json", "elle-append.json", "elle-long-fork.edn", "elle-comments.edn",
            "maelstrom-history.txt", "maelstrom.log", "plain.edn.xz", "dbcop.json", "porcupine.json",
        ]),
        changes in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>(), 0..3u8), 1..4),
    ) {
        let mut bytes = corpus(&format!("valid/{file}"));
        for (at, byte, change) in changes {
            let at = at.index(bytes.len().max(1));
            match change {
                0 if at < bytes.len() => bytes[at] = byte,
                1 if at < bytes.len() => { bytes.remove(at); }
                _ => bytes.truncate(at),
            }
        }
        assert_no_panic(&bytes);
    }
}
