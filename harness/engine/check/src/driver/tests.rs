//! Checks of packed histories against checks of their operations, and the time budget of reading.

use duress_catalog::models;
use duress_checker_api::isolation::{Level, Levels};
use duress_core::seed::Seed;
use duress_formats::compact;
use duress_synth::HistoryRequest;

use super::*;
use crate::ReadOptions;

/// A generated history in a text that is long enough to be packed.
fn packed(model: &str, request: &HistoryRequest, format: Format) -> CompactHistory {
    let mut text = Vec::new();
    duress_formats::write(&duress_synth::imported(model, Seed(1), request).unwrap().history, format, &mut text)
        .unwrap();
    text.resize(text.len() + (512 << 10), b'\n');
    compact::read(&text[..], None, &ReadOptions::default()).unwrap()
}

#[test]
fn packed_histories_get_the_reports_of_their_operations() {
    let request = |keys, anomaly: Option<&str>| HistoryRequest {
        operations: 200,
        keys,
        indeterminate: 0.03,
        anomaly: anomaly.map(String::from),
        ..HistoryRequest::default()
    };
    let transactions = |level| HistoryRequest { level: Some(level), clients: 8, ..request(3, None) };
    for (model, request, format, verdict) in [
        ("cas-register", request(3, None), Format::JepsenLog, Verdict::Valid),
        ("cas-register", request(3, Some("stale-read")), Format::Edn, Verdict::Invalid),
        ("cas-register", request(1, Some("stale-read")), Format::HistoryText, Verdict::Invalid),
        ("queue", request(1, None), Format::Json, Verdict::Valid),
        ("rw-register", transactions(Level::StrictSerializable), Format::Plume, Verdict::Valid),
        ("rw-register", transactions(Level::ReadCommitted), Format::Plume, Verdict::Invalid),
        ("list-append", transactions(Level::ReadCommitted), Format::Edn, Verdict::Invalid),
    ] {
        let history = packed(model, &request, format);
        let isolation = request.level.map_or(Levels::default(), |_| Levels::single(Level::Causal));
        let settings = Settings { isolation, ..Settings::default() };
        let timer = Timer::start(Duration::from_secs(60));
        let report = check_packed(model, &history, &settings, timer).unwrap_or_else(|| panic!("{model} in {format:?}"));
        let expanded = check_expanded(models::named(model).unwrap(), &history, &settings, timer);
        // Only the full path adds evidence, which matters to the verdict on a run and is not stored.
        assert_eq!(serde_json::json!(report), serde_json::json!(expanded), "{format:?}");
        assert_eq!(report.verdict, verdict, "{model} in {format:?}");
        let guess = |history| {
            ModelInference::infer(history).unwrap().models.iter().map(|model| model.name()).collect::<Vec<_>>()
        };
        assert_eq!(guess(history.sample()), guess(history.expanded()), "{model} in {format:?}");
    }
}

#[test]
fn a_native_file_gets_the_same_results_packed_and_expanded() {
    for (model, anomaly) in
        [("cas-register", None), ("cas-register", Some("stale-read")), ("register", None), ("set", None)]
    {
        let request = HistoryRequest {
            operations: 200,
            indeterminate: 0.03,
            anomaly: anomaly.map(String::from),
            ..HistoryRequest::default()
        };
        let mut text = Vec::new();
        let generated = duress_synth::imported(model, Seed(1), &request).unwrap().history;
        duress_formats::write(&generated, Format::JsonLines, &mut text).unwrap();
        // Only long texts are packed.
        let last = text.len() - 1;
        text.splice(last..last, std::iter::repeat_n(b' ', 256 << 10));
        let first = text.iter().position(|byte| *byte == b'\n').unwrap();
        text.splice(first..first, std::iter::repeat_n(b' ', 256 << 10));
        let packed = Arc::new(compact::read(&text[..], None, &ReadOptions::default()).unwrap());
        assert_eq!(packed.sample().operations.len() < 100, model != "set", "{model}");
        let expanded = duress_formats::read(&text, &ReadOptions::default()).unwrap();
        for models in [vec![], vec!["session", "stats"]] {
            let models = models.into_iter().map(|name| Model::named(name).unwrap()).collect();
            let options = Options { models, ..Options::default() };
            let results = check(Input::History(packed.clone()), &options).unwrap();
            assert_eq!(results, check(expanded.clone(), &options).unwrap(), "{model}");
            assert!(!options.models.is_empty() || anomaly.is_some() == (results.verdict == Verdict::Invalid));
        }
    }
}

#[cfg(unix)]
#[test]
fn an_input_that_never_ends_is_unknown_at_the_end_of_the_budget() {
    use std::os::fd::AsRawFd;

    let (reader, _writer) = std::io::pipe().unwrap();
    let input = Input::Path(format!("/dev/fd/{}", reader.as_raw_fd()).into());
    let checked = check_detailed(input, &Options { budget_time: Some(Duration::ZERO), ..Options::default() }).unwrap();
    let [report] = &checked.results.reports[..] else { panic!("{:?}", checked.results) };
    assert!(report.verdict == Verdict::Unknown && report.is_out_of_time(), "{report:?}");
    assert!(report.summary.contains("while reading the history"), "{report:?}");
    assert!(checked.read.history.is_none());
}

const STALE_READ: &[u8] = b"0 :invoke :write 1\n0 :ok :write 1\n0 :invoke :write 2\n0 :ok :write 2\n\
                            1 :invoke :read nil\n1 :ok :read 1\n";

fn stale_read() -> Imported {
    Input::from(STALE_READ).read(&ReadOptions::default()).unwrap().history
}

#[test]
fn bytes_and_operations_get_the_same_verdict() {
    let options = Options { models: vec![Model::named("register").unwrap()], ..Options::default() };
    for input in [Input::from(STALE_READ), stale_read().into(), stale_read().operations.into()] {
        assert_eq!(check(input.clone(), &options).unwrap().verdict, Verdict::Invalid);
        assert_eq!(check(input, &Options::default()).unwrap().verdict, Verdict::Invalid);
    }
}

#[test]
fn malformed_operations_and_ineffective_options_are_refused() {
    let mut unsorted = stale_read();
    let mut backwards = stale_read();
    unsorted.operations.swap(0, 1);
    backwards.operations[1].completed = backwards.operations[0].completed;
    let reading = ReadOptions { excerpt: true, ..ReadOptions::default() };
    for (history, options, message) in [
        (unsorted, Options::default(), "operation 1 must be invoked after operation 0"),
        (backwards, Options::default(), "operation 1 must complete after its invocation"),
        (stale_read(), Options { reading, ..Options::default() }, "`excerpt`"),
        (stale_read(), Options { isolation: Levels::named("none").unwrap(), ..Options::default() }, "checks nothing"),
    ] {
        let error = check(history, &options).unwrap_err().to_string();
        assert!(error.contains(message), "{error}");
    }
    assert!(check(Input::Merged(Vec::new()), &Options::default()).is_err());
}

#[test]
fn a_custom_checker_runs_even_if_it_has_a_built_in_name() {
    struct RejectAll;

    impl Checker for RejectAll {
        fn name(&self) -> &'static str {
            "cas-register"
        }

        fn about(&self) -> &'static str {
            "rejects every history"
        }

        fn check(&self, _: &Run<'_>, _: &Settings) -> duress_checker_api::Report {
            duress_checker_api::Report::invalid(self.name(), "Rejected.")
        }
    }

    let history = packed("cas-register", &HistoryRequest { operations: 200, ..HistoryRequest::default() }, Format::Edn);
    assert!(history.is_packed());
    let options = Options { models: vec![Model::new(RejectAll)], ..Options::default() };
    assert_eq!(check(Input::History(history.into()), &options).unwrap().verdict, Verdict::Invalid);
}

#[test]
fn a_nil_read_in_a_packed_history_is_checked_with_both_meanings() {
    let write = "{:type :invoke, :process 0, :f :write, :value 1}\n{:type :ok, :process 0, :f :write, :value 1}\n";
    let read = |value: &str| {
        format!(
            "{{:type :invoke, :process 0, :f :read, :value nil}}\n{{:type :ok, :process 0, :f :read, :value {value}}}\n"
        )
    };
    let verdict = |operations: &[&str]| {
        let text = operations.concat() + &"\n".repeat(512 << 10);
        assert!(compact::read(text.as_bytes(), None, &ReadOptions::default()).unwrap().is_packed());
        check(Input::Bytes(text.into_bytes().into()), &Options::default()).unwrap().verdict
    };
    assert_eq!(verdict(&[&read("nil"), write, &read("1")]), Verdict::Valid);
    assert_eq!(verdict(&[write, &read("1"), &read("nil")]), Verdict::Unknown);
}
