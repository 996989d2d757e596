//! A history whose only read is indeterminate proves nothing.

use duress_catalog::models;
use duress_checker_api::{Class, Run, Settings, Verdict};
use duress_formats::{Options, read};

#[test]
fn an_indeterminate_read_alone_is_unknown() {
    for model in models::all().iter().filter(|model| model.name().ends_with("register")) {
        let op = if model.name() == "multi-register" { ":txn, :value [[:r 1 nil]]" } else { ":read, :value nil" };
        let text = ["invoke", "info"].map(|kind| format!("{{:process 0, :type :{kind}, :f {op}}}\n")).concat();
        let history = read(text.as_bytes(), &Options::default()).expect("a well-formed history");
        let report = model.check(&Run::imported(&history), &Settings { certify: true, ..Settings::default() });
        assert_eq!((report.verdict, report.class), (Verdict::Unknown, Some(Class::Inconclusive)), "{report:?}");
    }
}
