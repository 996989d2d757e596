//! Checks of packed histories against checks of their operations, and the time budget of reading.

use std::os::fd::AsRawFd;

use clap::Parser;
use duress_checkers::generate::{self, Request};
use duress_checkers::models;
use duress_checkers::transactions::{Level, Levels};
use duress_core::seed::Seed;
use duress_formats::{Options, compact};

use super::*;

/// A generated history in a text that is long enough to be packed.
fn packed(model: &str, request: &Request, format: Format) -> Compact {
    let mut text = Vec::new();
    formats::write(&generate::imported(model, Seed(1), request).unwrap().history, format, &mut text).unwrap();
    text.resize(text.len() + (512 << 10), b'\n');
    compact::read(&text[..], None, &Options::default()).unwrap()
}

#[test]
fn packed_histories_get_the_reports_of_their_operations() {
    let request = |keys, anomaly: Option<&str>| Request {
        operations: 200,
        keys,
        indeterminate: 0.03,
        anomaly: anomaly.map(String::from),
        ..Request::default()
    };
    let transactions = |level| Request { level: Some(level), clients: 8, ..request(3, None) };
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
        let isolation = request.level.map_or(Levels::default(), |_| Levels::of(Level::Causal));
        let (settings, timer) = (Settings { isolation, ..Settings::default() }, Timer::start(Duration::from_secs(60)));
        let report = check_packed(model, &history, &settings, timer).unwrap_or_else(|| panic!("{model} in {format:?}"));
        assert_eq!(report, check_expanded(models::named(model).unwrap(), &history, &settings, timer), "{format:?}");
        assert_eq!(report.verdict, verdict, "{model} in {format:?}");
        let guess = |history| Guess::of(history).unwrap().models.iter().map(|model| model.name()).collect::<Vec<_>>();
        assert_eq!(guess(history.sample()), guess(history.expanded()), "{model} in {format:?}");
    }
}

#[test]
fn an_input_that_never_ends_is_unknown_at_the_end_of_the_budget() {
    #[derive(Parser)]
    struct Arguments {
        #[command(flatten)]
        reading: Reading,
    }
    let (reader, _writer) = std::io::pipe().unwrap();
    let input = Input::File(format!("/dev/fd/{}", reader.as_raw_fd()).into());
    let settings = with_time(&Settings::default(), Duration::ZERO);
    let checked = check(&[input], &Arguments::parse_from(["check"]).reading, &[], &settings).unwrap();
    let [report] = &checked.results.reports[..] else { panic!("{:?}", checked.results) };
    assert!(report.verdict == Verdict::Unknown && report.is_out_of_time(), "{report:?}");
    assert!(report.summary.contains("while reading the history"), "{report:?}");
    assert_eq!(checked.view().json()["history"]["format"], "unknown");
}
