//! Running judges so that a fault of theirs is never taken for a fault of the target.

use std::panic::{AssertUnwindSafe, catch_unwind};

use duress_core::history::{Outcome, Phase, Value};
use duress_core::plugin::{Opt, Opts};
use duress_isolation::Levels;

use crate::budget::Deadline;
use crate::{Budget, Class, Report, Results, Run, read_back, words};

/// How things are when a history begins.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Initial {
    /// As each judge says: registers hold nothing, sets are empty, locks are free.
    #[default]
    Usual,
    /// Nobody knows: whatever explains the history is allowed.
    Any,
    /// So. In a history with keys a map says it key by key; keys that are not in it begin as usual.
    Given(Value),
}

impl Initial {
    /// What is given of a key, or of all where there are none.
    pub fn of(&self, key: Option<&Value>) -> Option<&Value> {
        match (self, key) {
            (Initial::Given(Value::Map(by_key)), Some(key)) => {
                by_key.iter().find(|(known, _)| is_same(known, key)).map(|(_, value)| value)
            }
            (Initial::Given(value), _) => Some(value),
            _ => None,
        }
    }
}

impl std::str::FromStr for Initial {
    type Err = String;

    /// `any`; a value as histories have it, in EDN or JSON, in which a bare word is a text; or `x=0,y=0` for a map.
    fn from_str(text: &str) -> Result<Initial, String> {
        // As EDN, {"x":0} is a map from "x" to :0.
        if let Some(json) = Value::from_json(text).filter(|_| text.starts_with('{')) {
            return Ok(Initial::Given(json));
        }
        let value = |text: &str| match text.trim().parse::<Value>()? {
            Value::Symbol(word) => Ok::<_, String>(Value::Text(word)),
            other => Ok(other),
        };
        if text == "any" {
            return Ok(Initial::Any);
        }
        if !text.contains('=') || text.starts_with(['"', '{', '[', '(', '#']) {
            return value(text).map(Initial::Given);
        }
        let pair = |pair: &str| match pair.split_once('=') {
            Some((key, held)) => Ok((value(key)?, value(held)?)),
            None => Err(format!("{pair} is no key=value")),
        };
        let pairs = text.split(',').map(pair).collect::<Result<_, String>>()?;
        Value::map(pairs).map(Initial::Given).map_err(|twice| format!("{twice} is there twice"))
    }
}

/// What a scenario says of how things begin.
pub(crate) const INITIAL: Opt = Opt::text(
    "initial",
    "a value, a map such as x=0,y=0, or any",
    |text| text.parse::<Initial>().is_ok(),
    "nil",
    "What there is at first; any if nobody knows.",
)
.unset();

/// A judge of things that don't begin as usual.
struct Begun {
    judge: &'static dyn Judge,
    initial: Initial,
}

/// The judge of a name, for things that begin as its options say.
pub(crate) fn begun(name: &str, options: &Opts) -> Option<Box<dyn Judge>> {
    let initial = options.maybe_text(INITIAL.name).map(|text| text.parse().unwrap_or_default());
    Some(Box::new(Begun { judge: crate::named(name)?, initial: initial.unwrap_or_default() }))
}

impl Judge for Begun {
    fn name(&self) -> &'static str {
        self.judge.name()
    }

    fn about(&self) -> &'static str {
        self.judge.about()
    }

    fn heeds(&self, _: &Initial) -> bool {
        true
    }

    fn judge(&self, run: &Run<'_>, settings: &Settings) -> Report {
        // An initial state in the settings comes from the command line and overrides the scenario's.
        let initial = if settings.initial == Initial::Usual { &self.initial } else { &settings.initial };
        self.judge.judge(run, &Settings { initial: initial.clone(), ..settings.clone() })
    }
}

/// Whether two values name the same thing: `x`, `"x"` and `:x` do, and `1` and `"1"`.
pub(crate) fn is_same(a: &Value, b: &Value) -> bool {
    let name = |value: &Value| match value {
        Value::Text(name) | Value::Keyword(name) | Value::Symbol(name) => Some(name.to_string()),
        Value::Int(number) => Some(number.to_string()),
        _ => None,
    };
    a == b || name(a).is_some_and(|a| name(b) == Some(a))
}

/// All values that [name the same thing](is_same), the value itself among them.
pub(crate) fn spellings(value: &Value) -> Vec<Value> {
    let name = match value {
        Value::Text(name) | Value::Keyword(name) | Value::Symbol(name) => name.clone(),
        Value::Int(number) => number.to_string().into(),
        other => return vec![other.clone()],
    };
    let number = name.parse::<i64>().ok().filter(|number| number.to_string() == name).map(Value::Int);
    let mut all = vec![Value::Text(name.clone()), Value::Keyword(name.clone()), Value::Symbol(name)];
    all.extend(number);
    all
}

/// How to judge.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// How much it may cost.
    pub budget: Budget,
    /// Whether every answer of a search must be confirmed by an independent verifier.
    pub certify: bool,
    /// How many permits a semaphore has, where that is known.
    pub permits: Option<u64>,
    /// How things are when the history begins.
    pub initial: Initial,
    /// Which isolation levels transactions must keep; none: the strongest there is.
    pub isolation: Levels,
}

impl From<Budget> for Settings {
    fn from(budget: Budget) -> Settings {
        Settings { budget, ..Settings::default() }
    }
}

/// From a history to a verdict, whether the history is live, stored or somebody else's.
pub trait Judge: Send + Sync {
    /// A short stable name, by which it is chosen.
    fn name(&self) -> &'static str;

    /// What it says in one line: the operations that it knows, and what must be true of them.
    fn about(&self) -> &'static str;

    /// Whether it can judge what begins so. If it can't, what it finds may be due to that.
    fn heeds(&self, initial: &Initial) -> bool {
        *initial == Initial::Usual
    }

    /// What a scenario can choose about it.
    fn options(&self) -> &'static [Opt] {
        &[]
    }

    /// The same judge with these of its options; `None` if it has none.
    fn with(&self, _options: &Opts) -> Option<Box<dyn Judge>> {
        None
    }

    /// Judges one history. Always answers, and within the budget: what can't be told within it is
    /// [`Verdict::Unknown`](crate::Verdict::Unknown). An operation that has no meaning for the judge
    /// is told, never passed over.
    fn judge(&self, run: &Run<'_>, settings: &Settings) -> Report;
}

/// A judge that is shown only the operations of some names, where others were asked for as well.
pub struct Part {
    /// The judge.
    pub judge: Box<dyn Judge>,
    /// The names of the operations that are its business.
    pub functions: Vec<&'static str>,
}

impl Judge for Part {
    fn name(&self) -> &'static str {
        self.judge.name()
    }

    fn about(&self) -> &'static str {
        self.judge.about()
    }

    fn heeds(&self, initial: &Initial) -> bool {
        self.judge.heeds(initial)
    }

    fn judge(&self, run: &Run<'_>, settings: &Settings) -> Report {
        let (part, numbers) = run.only(|operation| self.functions.contains(&operation.op.f.name()));
        let mut report = self.judge.judge(&part, settings);
        report.renumber(&numbers);
        report
    }
}

impl<J: Judge + ?Sized> Judge for &J {
    fn name(&self) -> &'static str {
        (**self).name()
    }

    fn about(&self) -> &'static str {
        (**self).about()
    }

    fn heeds(&self, initial: &Initial) -> bool {
        (**self).heeds(initial)
    }

    fn options(&self) -> &'static [Opt] {
        (**self).options()
    }

    fn with(&self, options: &Opts) -> Option<Box<dyn Judge>> {
        (**self).with(options)
    }

    fn judge(&self, run: &Run<'_>, settings: &Settings) -> Report {
        (**self).judge(run, settings)
    }
}

/// Lets one judge judge. One that panics yields an unknown verdict of class
/// [`Class::Infrastructure`].
pub fn judge(judge: &dyn Judge, run: &Run<'_>, settings: &Settings) -> Report {
    // The judge is not used again, so nothing it left half done can be seen.
    catch_unwind(AssertUnwindSafe(|| judge.judge(run, settings)))
        .unwrap_or_else(|panic| crashed(judge.name(), panic.as_ref()))
}

/// Runs every judge and puts the reports together. The budget's time is shared: a judge gets what
/// the ones before it have left. A run with final reads also gets a `read-back` report. A run that is [unfinished] is never valid.
pub fn check_all(run: &Run<'_>, judges: &[Box<dyn Judge>], settings: &Settings) -> Results {
    let deadline = Deadline::after(settings.budget.time);
    let check = |one: &dyn Judge| {
        let budget = Budget { time: deadline.remaining(), ..settings.budget };
        judge(one, run, &Settings { budget, ..settings.clone() })
    };
    let reports = judges.iter().map(|judge| check(judge.as_ref()));
    Results::of(reports.chain(read_back::check(run)).chain(unfinished(run)).collect())
}

/// What is said of a run of ours that did not come to its end, or whose target did not come back when
/// everything was healed: that what it would still have shown is not known. `None` if all is well, or if
/// the history was made elsewhere, where nobody notes such things.
pub fn unfinished(run: &Run<'_>) -> Option<Report> {
    if run.foreign {
        return None;
    }
    if !run.complete {
        let said = format!("The run was cut short after {}: what it would still have shown is not known.", run.end);
        return Some(Report::unknown("complete", Class::Inconclusive, said));
    }
    // Of histories without phases nobody can tell.
    run.phases.iter().find(|(phase, ..)| matches!(phase, Phase::Main | Phase::Recovery))?;
    let last = run.phases.iter().find(|(phase, ..)| *phase == Phase::Final).map(|(_, _, at)| *at);
    let said = match last {
        None => "not every node answered again".to_string(),
        Some(last) => {
            let asked = run.operations.iter().zip(&run.spans).rev().take_while(|(_, span)| span.invoked > last);
            let outcomes: Vec<Outcome> = asked.map(|(operation, _)| operation.outcome).collect();
            if outcomes.is_empty() || outcomes.contains(&Outcome::Ok) {
                return None;
            }
            format!("none of {} succeeded", words::count(outcomes.len(), "last question"))
        }
    };
    let said = format!("Everything was healed, and {said}: what the target still holds is not known.");
    Some(Report::unknown("complete", Class::Unavailable, said))
}

fn crashed(checker: &str, panic: &(dyn std::any::Any + Send)) -> Report {
    let said = panic
        .downcast_ref::<String>()
        .map(String::as_str)
        .or_else(|| panic.downcast_ref::<&'static str>().copied())
        .unwrap_or("no message");
    let mut report = Report::unknown(checker, Class::Infrastructure, format!("The {checker} checker itself failed."));
    report.explanation.push(format!("It panicked: {said}"));
    report.explanation.push("This is a fault of the harness; it says nothing about the target.".into());
    report
}
