//! Reports for CI systems: test results, code annotations and job summaries.
//!
//! All formats share one [taxonomy](outcome_name): a violation is a failure, and an unknown verdict is an error, never a
//! failure of the target.

mod annotations;
mod junit;
mod markdown;
mod sarif;

pub use annotations::annotations;
pub use junit::junit;
pub use markdown::markdown;
pub use sarif::sarif;

use duress_checker_api::{Class, Results, Verdict};

/// The result of a run, hunt or suite entry, as reported to CI.
#[derive(Clone, Debug, Default)]
pub struct CiRun {
    /// The scenario's name, unique within a report.
    pub name: String,
    /// The scenario's path, as given or as stored.
    pub file: String,
    /// The line of the scenario that declares the target, starting at 1.
    pub line: usize,
    pub seed: Option<u64>,
    /// A one-sentence summary.
    pub summary: String,
    /// The result of each check.
    pub checks: Vec<CiCheck>,
    /// The steps of the counterexample, if any.
    pub counterexample: Vec<String>,
    /// The command that reproduces the run.
    pub replay: String,
    /// Paths of files with more detail.
    pub attachments: Vec<String>,
    /// The duration in seconds.
    pub seconds: f64,
}

/// The result of one check.
#[derive(Clone, Debug)]
pub struct CiCheck {
    /// The name of the checker or of the violated property.
    pub name: String,
    pub verdict: Verdict,
    /// The class of a verdict other than valid.
    pub class: Option<Class>,
    /// A one-sentence summary.
    pub summary: String,
    /// The detailed explanation.
    pub explanation: Vec<String>,
    /// The opening lines of a violation in processes: the promise, and the events that explain it.
    pub opening: Vec<String>,
    /// The place in the program at which the thread crashed, hung or was struck: a file of the checkout, and a line.
    pub source: Option<(String, usize)>,
}

impl CiCheck {
    /// A check without an explanation.
    pub fn new(name: &str, verdict: Verdict, class: Option<Class>, summary: &str) -> CiCheck {
        let name = name.into();
        let summary = summary.into();
        CiCheck { name, verdict, class, summary, explanation: Vec::new(), opening: Vec::new(), source: None }
    }

    /// Whether code hosts show the check as an error rather than a warning.
    fn is_error(&self) -> bool {
        self.verdict == Verdict::Invalid || self.class == Some(Class::Bug)
    }

    /// The file and the line that code hosts annotate.
    fn location<'a>(&'a self, run: &'a CiRun) -> (&'a str, usize) {
        match &self.source {
            Some((file, line)) => (file, *line),
            None => (&run.file, run.line.max(1)),
        }
    }

    /// The summary, followed by the opening lines.
    fn message(&self) -> String {
        [std::slice::from_ref(&self.summary), &self.opening].concat().join("\n")
    }

    /// One entry for each checker report.
    pub fn from_results(results: &Results) -> Vec<CiCheck> {
        let check = |report: &duress_checker_api::Report| CiCheck {
            explanation: report.explanation.clone(),
            ..CiCheck::new(&report.checker, report.verdict, report.class, &report.summary)
        };
        results.reports.iter().map(check).collect()
    }
}

impl CiRun {
    /// The combined verdict of all checks.
    pub fn verdict(&self) -> Verdict {
        self.checks.iter().map(|check| check.verdict).max().unwrap_or(Verdict::Unknown)
    }

    /// The class of the combined verdict. `None` if it is valid.
    pub fn class(&self) -> Option<Class> {
        let verdict = self.verdict();
        let worst = self.checks.iter().filter(|check| check.verdict == verdict).filter_map(|one| one.class).max();
        if verdict == Verdict::Valid { None } else { worst.or(Some(Class::Inconclusive)) }
    }
}

/// The outcome name in machine-readable output: `ok`, `bug`, `unavailable`, `inconclusive` or `infrastructure`.
pub fn outcome_name(class: Option<Class>) -> String {
    class.map_or_else(|| "ok".to_string(), |class| class.to_string())
}

/// Percent-encodes text for a URL path or query (RFC 3986, section 2.1).
pub fn percent_encode(text: &str) -> String {
    let is_unreserved = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~/".contains(&byte);
    text.bytes()
        .map(|byte| if is_unreserved(byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") })
        .collect()
}

#[cfg(test)]
fn examples() -> Vec<CiRun> {
    let check = |name: &str, verdict, class, summary: &str| CiCheck {
        explanation: vec!["  why | <so> & \u{1b}[31mred".into()],
        ..CiCheck::new(name, verdict, class, summary)
    };
    let bad = CiRun {
        name: "atc".into(),
        file: "examples/atc.yaml".into(),
        line: 3,
        seed: Some(7),
        summary: "A read of \"x\" was stale, 100 % sure.".into(),
        checks: vec![
            check("linearizable", Verdict::Invalid, Some(Class::Bug), "A read of \"x\" was stale, 100 % sure."),
            check("stats", Verdict::Valid, None, "12 succeeded."),
        ],
        counterexample: vec!["1. At 1s: <n1> is cut off.".into(), "2. At 2s: p1 reads x.".into()],
        replay: "duress run examples/atc.yaml --seed 7".into(),
        attachments: vec!["/runs/report.html".into()],
        seconds: 1.25,
    };
    let unsure = CiRun {
        name: "ring".into(),
        file: "ring.yaml".into(),
        line: 1,
        checks: vec![check("faults-proven", Verdict::Unknown, Some(Class::Infrastructure), "Not verified.")],
        ..CiRun::default()
    };
    vec![bad, unsure]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outcome_names_follow_class() {
        let [bad, unsure] = &examples()[..] else { panic!("two examples") };
        assert_eq!(
            [outcome_name(bad.class()), outcome_name(unsure.class()), outcome_name(None)],
            ["bug", "infrastructure", "ok"]
        );
        assert_eq!(outcome_name(CiRun::default().class()), "inconclusive", "a run without checks is not ok");
    }
}
