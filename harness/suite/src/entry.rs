//! Runs one suite entry in a child process and evaluates its output.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Instant;

use duress_artifacts::ci::{from_here, line_of};
use duress_checker_api::{Class, Results, Verdict};
use duress_engine::{exit, program};
use duress_report::ci::{Promise, Told, word};
use duress_report::text::shell_word;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::children::{Running, output};
use crate::file::{Entry, Expect};

/// The result of a suite entry. It is journaled, so that the suite can resume.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct Done {
    /// The entry's name.
    pub name: String,
    /// The outcome of the run itself: `ok`, `bug`, `unavailable`, `inconclusive` or `infrastructure`.
    pub outcome: String,
    /// Whether the outcome met the expectation; `unknown` if that cannot be determined.
    pub verdict: Verdict,
    /// The failure class, if the expectation was not met.
    pub class: Option<Class>,
    /// A one-sentence summary.
    pub words: String,
    /// The number of attempts. Only infrastructure failures are retried.
    pub tries: u32,
    /// The wall time of all attempts.
    pub seconds: f64,
    /// The seed of the run or hunt.
    pub seed: Option<u64>,
    /// The checkers that found a violation.
    pub broken: Vec<String>,
    /// The counterexample, one step per line.
    pub story: Vec<String>,
    /// The command that repeats the run.
    pub again: String,
    /// The path of the run's HTML report.
    pub report: Option<PathBuf>,
}

/// The output of an entry's child process.
struct Said {
    results: Value,
    error: String,
    failed: bool,
    /// Whether the child was interrupted before it had a verdict.
    interrupted: bool,
}

/// Runs an entry, retrying up to `retries` times after infrastructure failures.
pub(crate) fn carry_out(entry: &Entry, out: &Path, retries: u32, running: &Running, stop: &dyn Fn() -> bool) -> Done {
    let began = Instant::now();
    let mut tries = 0;
    loop {
        tries += 1;
        let said = run(entry, out, running);
        let mut done = judge(entry, &said);
        done.tries = tries;
        done.seconds = began.elapsed().as_secs_f64();
        if done.class != Some(Class::Infrastructure) || tries > retries || stop() {
            return done;
        }
    }
}

fn run(entry: &Entry, out: &Path, running: &Running) -> Said {
    let broken = |error: String| Said { results: Value::Null, error, failed: true, interrupted: false };
    let mut command = match std::env::current_exe() {
        Ok(program) => Command::new(program),
        Err(error) => return broken(format!("this program is gone: {error}")),
    };
    command
        .arg(if entry.hunt.is_some() { "hunt" } else { "run" })
        .arg(&entry.scenario)
        .arg("--json")
        .arg("--out")
        .arg(out);
    let time = if entry.hunt.is_some() { &entry.hunt } else { &entry.time };
    let seed = entry.seed.map(|seed| seed.to_string());
    let world = entry.world.as_ref().filter(|_| entry.hunt.is_none());
    for (flag, value) in [("--time", time.as_ref()), ("--world", world), ("--seed", seed.as_ref())] {
        command.args(value.into_iter().flat_map(|value| [flag, value]));
    }
    command.args(entry.set.iter().flat_map(|one| ["--set", one]));
    // A hunt's `--time` is the length of the whole hunt; the entry's `time` is that of each run.
    if let (Some(_), Some(time)) = (&entry.hunt, &entry.time) {
        command.args(["--set", &format!("time={time}")]);
    }
    // Only the suite emits GitHub annotations, not its individual runs.
    command.env_remove("GITHUB_ACTIONS").stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    match output(&mut command, running) {
        Err(error) => broken(format!("can't have a process: {error}")),
        Ok(output) => {
            let error = String::from_utf8_lossy(&output.stderr).trim().to_owned();
            let told = serde_json::from_str::<Value>(error.lines().last().unwrap_or_default());
            let told = told.ok().and_then(|told| Some(told["error"]["message"].as_str()?.to_owned()));
            let results = serde_json::from_slice(&output.stdout).unwrap_or_default();
            let failed = !matches!(output.status.code(), Some(0..=2));
            let interrupted = output.status.code() == Some(exit::UNKNOWN.into()) && results == Value::Null;
            Said { results, error: told.unwrap_or(error), failed, interrupted }
        }
    }
}

/// Compares a child's output with the entry's expectation.
fn judge(entry: &Entry, said: &Said) -> Done {
    let text = |value: &Value| value.as_str().map(str::to_owned);
    let list = |value: &Value| value.as_array().into_iter().flatten().filter_map(text).collect::<Vec<String>>();
    let whole = &said.results;
    let mut done = Done {
        name: entry.name.clone(),
        outcome: text(&whole["outcome"]).unwrap_or_else(|| word(Some(Class::Infrastructure))),
        verdict: Verdict::Unknown,
        class: Some(Class::Infrastructure),
        words: said.error.clone(),
        tries: 1,
        seconds: 0.0,
        seed: whole["seed"].as_u64(),
        broken: Vec::new(),
        story: list(&whole["story"]),
        again: text(&whole["again"]).unwrap_or_default(),
        report: text(&whole["report"]).map(PathBuf::from),
    };
    if said.interrupted {
        done.class = Some(Class::Inconclusive);
        done.outcome = word(done.class);
        return done;
    }
    let (verdict, class, first) = match (said.failed, &whole["findings"]) {
        (true, _) => return done,
        (_, Value::Array(findings)) => {
            done.broken = findings.iter().filter_map(|found| text(&found["property"])).collect();
            let first =
                findings.first().map(|found| (text(&found["summary"]).unwrap_or_default(), list(&found["story"])));
            let (words, story) = first.unwrap_or_else(|| (text(&whole["statistics"]).unwrap_or_default(), Vec::new()));
            done.story = story;
            if let Some(file) = findings.first().and_then(|found| text(&found["repro"])) {
                done.again = format!("{} replay {}", program::name(), shell_word(&file));
            }
            let class = serde_json::from_value(whole["class"].clone()).ok();
            (serde_json::from_value(whole["verdict"].clone()).ok(), class, words)
        }
        _ => match serde_json::from_value::<Results>(whole["results"].clone()) {
            Ok(results) => {
                let of = |verdict| results.reports.iter().filter(move |report| report.verdict == verdict);
                done.broken = of(Verdict::Invalid).map(|report| report.checker.to_string()).collect();
                let first = of(results.verdict).next().map_or_else(String::new, |report| report.summary.clone());
                (Some(results.verdict), results.class, first)
            }
            Err(_) => (None, None, "its results can't be read".into()),
        },
    };
    let Some(verdict) = verdict else { return done };
    (done.verdict, done.class, done.words) = expected(&entry.expect, verdict, class, &done.broken, first);
    // The hunt's own warning went to its standard error, which the suite does not show.
    if let Some(seed) = whole["nondeterminism"]["seed"].as_u64() {
        done.words += &format!(" (warning: the target is not deterministic; two runs of seed {seed} differed)");
    }
    done
}

/// Maps a run's verdict to the entry's verdict, class and summary, given the expectation.
fn expected(
    expect: &Expect,
    verdict: Verdict,
    class: Option<Class>,
    broken: &[String],
    words: String,
) -> (Verdict, Option<Class>, String) {
    let bug = Some(Class::Bug);
    match (expect, verdict) {
        (_, Verdict::Unknown) => (Verdict::Unknown, class.or(Some(Class::Inconclusive)), words),
        (Expect::Valid, Verdict::Valid) => (Verdict::Valid, None, words),
        (Expect::Valid, Verdict::Invalid) => (Verdict::Invalid, class.or(bug), words),
        (Expect::Invalid(None), Verdict::Invalid) => (Verdict::Valid, None, format!("As expected: {words}")),
        (Expect::Invalid(Some(judge)), Verdict::Invalid) if broken.contains(judge) => {
            (Verdict::Valid, None, format!("As expected: {words}"))
        }
        (Expect::Invalid(Some(judge)), Verdict::Invalid) => {
            (Verdict::Invalid, bug, format!("{} found something, and not {judge}: {words}", broken.join(", ")))
        }
        (Expect::Invalid(_), Verdict::Valid) => {
            (Verdict::Invalid, bug, format!("It should have been found invalid, and was valid: {words}"))
        }
        (Expect::Known { issue, .. }, Verdict::Valid) => {
            (Verdict::Valid, None, format!("Valid, though {issue} is known: is it resolved?"))
        }
        (Expect::Known { issue, until }, Verdict::Invalid) if today() <= *until => {
            (Verdict::Valid, None, format!("Known until {until}, {issue}: {words}"))
        }
        (Expect::Known { issue, until }, Verdict::Invalid) => {
            (Verdict::Invalid, class.or(bug), format!("Known only until {until}, {issue}: {words}"))
        }
    }
}

/// The current UTC date, such as `2027-01-31`.
pub(crate) fn today() -> String {
    humantime::format_rfc3339_seconds(std::time::SystemTime::now()).to_string().chars().take(10).collect()
}

impl Done {
    /// Describes the entry for CI reports.
    pub(crate) fn told(&self, entry: &Entry) -> Told {
        let promise = Promise {
            name: "as expected".into(),
            verdict: self.verdict,
            class: self.class,
            summary: self.words.clone(),
            explanation: self.story.clone(),
        };
        Told {
            name: self.name.clone(),
            file: from_here(&entry.scenario),
            line: line_of(&entry.scenario),
            seed: self.seed,
            words: self.words.clone(),
            promises: vec![promise],
            story: self.story.clone(),
            replay: self.again.clone(),
            attachments: self.report.iter().map(|file| file.display().to_string()).collect(),
            seconds: self.seconds,
        }
    }
}

pub(crate) fn not_done(entry: &Entry, why: &str) -> Done {
    Done {
        name: entry.name.clone(),
        outcome: word(Some(Class::Inconclusive)),
        verdict: Verdict::Unknown,
        class: Some(Class::Inconclusive),
        words: why.into(),
        tries: 0,
        seconds: 0.0,
        seed: entry.seed,
        broken: Vec::new(),
        story: Vec::new(),
        again: String::new(),
        report: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_not_expected_fails_and_what_is_unknown_stays_so() {
        let worth =
            |expect: &Expect, verdict| expected(expect, verdict, None, &["linearizable".into()], String::new()).0;
        let judge = |name: &str| Expect::Invalid(Some(name.into()));
        let known = |until: &str| Expect::Known { issue: "x".into(), until: until.into() };
        use Verdict::{Invalid, Unknown, Valid};
        for (expect, verdict, worth_it) in [
            (Expect::Valid, Valid, Valid),
            (Expect::Valid, Invalid, Invalid),
            (judge("linearizable"), Invalid, Valid),
            (judge("split-brain"), Invalid, Invalid),
            (judge("linearizable"), Valid, Invalid),
            (known("9999-01-01"), Invalid, Valid),
            (known("2020-01-01"), Invalid, Invalid),
            (known("2020-01-01"), Valid, Valid),
            (Expect::Valid, Unknown, Unknown),
            (judge("linearizable"), Unknown, Unknown),
        ] {
            assert_eq!(worth(&expect, verdict), worth_it, "{expect:?} {verdict}");
        }
    }
}
