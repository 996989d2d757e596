//! What other programs are told of runs: those that show test results, code findings and job summaries.
//!
//! All say the same of a run, in one [taxonomy](word): a broken promise is a failure; that nothing can be told is
//! an error, and never a failure of the target.

mod annotations;
mod junit;
mod markdown;
mod sarif;

pub use annotations::annotations;
pub use junit::junit;
pub use markdown::markdown;
pub use sarif::sarif;

use duress_checker_api::{Class, Results, Verdict};

/// What a machine is told of a run, a hunt, or an entry of a suite.
#[derive(Clone, Debug, Default)]
pub struct Told {
    /// The scenario's name; unique among those that are told together.
    pub name: String,
    /// Its file as it was named, or where it is kept.
    pub file: String,
    /// The line of that file that says what is under test, from one.
    pub line: usize,
    /// Which number fixed every choice.
    pub seed: Option<u64>,
    /// What came of it, in a sentence.
    pub words: String,
    /// What was judged.
    pub promises: Vec<Promise>,
    /// What happened, point by point, if something went wrong.
    pub story: Vec<String>,
    /// The command that repeats it.
    pub replay: String,
    /// Files that show more.
    pub attachments: Vec<String>,
    /// How long it took.
    pub seconds: f64,
}

/// One promise, and whether it was kept.
#[derive(Clone, Debug)]
pub struct Promise {
    /// The judge's name, or that of what was violated.
    pub name: String,
    /// Whether it was kept.
    pub verdict: Verdict,
    /// Which kind of not valid.
    pub class: Option<Class>,
    /// That in a sentence.
    pub summary: String,
    /// The story behind it.
    pub explanation: Vec<String>,
}

impl Promise {
    /// Those of judged results.
    pub fn of(results: &Results) -> Vec<Promise> {
        let promise = |report: &duress_checker_api::Report| Promise {
            name: report.checker.to_string(),
            verdict: report.verdict,
            class: report.class,
            summary: report.summary.clone(),
            explanation: report.explanation.clone(),
        };
        results.reports.iter().map(promise).collect()
    }
}

impl Told {
    /// The verdict on all promises together.
    pub fn verdict(&self) -> Verdict {
        self.promises.iter().map(|promise| promise.verdict).max().unwrap_or(Verdict::Unknown)
    }

    /// Which kind of not valid it is; `None` if it is valid.
    pub fn class(&self) -> Option<Class> {
        let verdict = self.verdict();
        let worst = self.promises.iter().filter(|promise| promise.verdict == verdict).filter_map(|one| one.class).max();
        if verdict == Verdict::Valid { None } else { worst.or(Some(Class::Inconclusive)) }
    }
}

/// What every machine output calls a result: `ok`, `bug`, `unavailable`, `inconclusive`, `infrastructure`.
pub fn word(class: Option<Class>) -> String {
    class.map_or_else(|| "ok".to_string(), |class| class.to_string())
}

/// Text as it stands in the path or the query of an address (RFC 3986, section 2.1).
pub fn encoded(text: &str) -> String {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~/".contains(&byte);
    text.bytes().map(|byte| if plain(byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") }).collect()
}

#[cfg(test)]
fn examples() -> Vec<Told> {
    let promise = |name: &str, verdict, class, summary: &str| Promise {
        name: name.into(),
        verdict,
        class,
        summary: summary.into(),
        explanation: vec!["  why | <so> & \u{1b}[31mred".into()],
    };
    let bad = Told {
        name: "atc".into(),
        file: "examples/atc.yaml".into(),
        line: 3,
        seed: Some(7),
        words: "A read of \"x\" was stale, 100 % sure.".into(),
        promises: vec![
            promise("linearizable", Verdict::Invalid, Some(Class::Bug), "A read of \"x\" was stale, 100 % sure."),
            promise("stats", Verdict::Valid, None, "12 succeeded."),
        ],
        story: vec!["1. At 1s: <n1> is cut off.".into(), "2. At 2s: p1 reads x.".into()],
        replay: "duress run examples/atc.yaml --seed 7".into(),
        attachments: vec!["/runs/report.html".into()],
        seconds: 1.25,
    };
    let unsure = Told {
        name: "ring".into(),
        file: "ring.yaml".into(),
        line: 1,
        promises: vec![promise("faults-proven", Verdict::Unknown, Some(Class::Infrastructure), "Not proven.")],
        ..Told::default()
    };
    vec![bad, unsure]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_it_is_called_is_the_same_everywhere() {
        let [bad, unsure] = &examples()[..] else { panic!("two examples") };
        assert_eq!([word(bad.class()), word(unsure.class()), word(None)], ["bug", "infrastructure", "ok"]);
        assert_eq!(word(Told::default().class()), "inconclusive", "nothing judged is not ok");
    }
}
