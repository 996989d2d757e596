//! The suite file: a list of scenarios with their expected results.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use duress_core::migration;
use duress_deploy_api::Backend;
use duress_engine::fingerprint::Inputs;
use duress_engine::project::{self, Project};
use duress_engine::replay::ReproHeader;
use duress_engine::{Engine, Failure, SIM, assemble, files, program, scenario};
use duress_report::text::{shell_path, shell_word};
use duress_scenario::{KnownFinding, Options, Scenario};
use serde::Deserialize;
use serde_yaml::Value;

/// Maximum number of entries in a suite.
pub const MAX_ENTRIES: usize = 10_000;

/// A parsed suite.
#[derive(Debug)]
pub struct Suite {
    /// The suite's name, by default that of its file.
    pub name: String,
    /// The number of retries after an infrastructure failure.
    pub(crate) retries: u32,
    pub(crate) entries: Vec<Entry>,
}

impl Suite {
    /// The names of the entries, in order.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.entries.iter().map(|entry| entry.name.as_str())
    }

    /// Whether any entry runs real processes or simulated programs. Fails if an entry cannot run.
    pub fn starts_processes(&self, engine: &Engine) -> Result<bool, Failure> {
        let starts = |any: bool, entry: &Entry| Ok(any | entry.backend(engine, &entry.resolve(engine)?)?.is_some());
        self.entries.iter().try_fold(false, starts)
    }

    /// The inputs of all entries. Fails if an entry cannot run.
    pub fn inputs(&self, engine: &Engine) -> Result<Inputs, Failure> {
        let digest = |entry: &Entry| Ok(entry.name.clone() + &entry.inputs(&entry.resolve(engine)?).digest());
        let entries: String = self.entries.iter().map(digest).collect::<Result<_, Failure>>()?;
        Ok(Inputs::new("suite")?.with_hash("the hash of the entries and their programs", &entries))
    }
}

/// A scenario with its expected result.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    /// The entry's name, unique within the suite.
    pub(crate) name: String,
    pub(crate) scenario: PathBuf,
    pub(crate) expect: Expect,
    /// The backend or simulator, such as `local` or `sim`. `None` selects the default.
    pub(crate) backend: Option<String>,
    /// The duration of a hunt. `None` means a single run.
    pub(crate) hunt: Option<String>,
    pub(crate) seed: Option<u64>,
    /// The duration of the workload.
    pub(crate) time: Option<String>,
    pub(crate) set: Vec<String>,
    /// The known findings of the suite and of the entry, which add to the scenario's.
    pub(crate) known_findings: Vec<KnownFinding>,
}

impl Entry {
    /// The inputs of the entry with its resolved scenario, apart from Duress itself.
    fn inputs(&self, scenario: &Scenario) -> Inputs {
        // The scenario has the effects of `seed`, `time`, `set` and `known_findings`.
        let Entry { name: _, scenario: file, expect, backend, hunt, seed: _, time: _, set: _, known_findings: _ } =
            self;
        let options = format!("{:?}", (expect, backend, hunt, scenario.seed));
        Inputs::default().with("the entry", options).with_programs(scenario, Some(file))
    }

    /// A hash of everything that the entry's result depends on. `None` if that cannot be determined.
    pub(crate) fn fingerprint(&self, scenario: &Scenario) -> Option<String> {
        let is_expired = matches!(&self.expect, Expect::Known { until, .. } if today() > *until);
        let inputs = self.inputs(scenario).with("Duress", Inputs::new("suite").ok()?.digest());
        inputs.is_complete().then(|| inputs.with("expired", is_expired).digest())
    }

    /// The backend that runs the entry's processes. `None` for state machines in the simulator.
    pub(crate) fn backend(
        &self,
        engine: &Engine,
        scenario: &Scenario,
    ) -> Result<Option<&'static dyn Backend>, Failure> {
        let has_machines = engine.target_of(scenario)?.machines().is_some();
        let default = if has_machines && self.hunt.is_some() { SIM } else { engine.default_backend() };
        match self.backend.as_deref().unwrap_or(default) {
            SIM if has_machines => Ok(None),
            name => engine.backend(name).map(Some).ok_or_else(|| {
                let names: Vec<&str> = engine.backends().iter().map(|backend| backend.name()).chain([SIM]).collect();
                Failure::Usage(format!("{}: unknown backend {name}; expected one of {}", self.name, names.join(", ")))
            }),
        }
    }

    /// The command that repeats a run of the entry.
    pub(crate) fn run_command(&self, scenario: &Scenario) -> String {
        let seed = scenario.seed.map(|seed| seed.to_string());
        let options = [("--duration", self.time.as_ref()), ("--backend", self.backend.as_ref())].into_iter();
        let options = options.chain(self.set.iter().map(|one| ("--set", Some(one)))).chain([("--seed", seed.as_ref())]);
        let options: String =
            options.filter_map(|(flag, value)| Some(format!(" {flag} {}", shell_word(value?)))).collect();
        format!("{} run {}{}", program::name(), shell_path(&self.scenario), scenario.mask().command(&options))
    }

    /// The places from which the entry looks for the checkout of a repro. The checkout that holds the file comes first.
    fn checkout_starts(&self) -> Vec<PathBuf> {
        project::default_starts(&self.scenario).into_iter().rev().collect()
    }

    /// The checkout whose files the entry runs.
    pub(crate) fn project(&self) -> Option<Project> {
        let recorded = Project::recorded_for(&self.scenario);
        recorded.and_then(|recorded| recorded.find(&self.checkout_starts())).or_else(|| Project::of(&self.scenario))
    }

    /// Reads the entry's file. A repro gets the programs and the target of its checkout.
    fn read_scenario(&self, engine: &Engine, options: &Options) -> Result<Scenario, Failure> {
        let file = &self.scenario;
        let starts = self.checkout_starts();
        let Some(header) = ReproHeader::read(file)? else {
            return scenario::resolve_from(engine, file, options, &starts);
        };
        let text = String::from_utf8_lossy(&files::read(file)?).into_owned();
        if let Some(recorded) = header.project.clone() {
            recorded.require_own_programs(&text, &starts)?;
        }
        let origin = header.reproduction.and_then(|reproduction| reproduction.target);
        let (Some(origin), Some(checkout)) = (origin, self.project()) else {
            return scenario::resolve_from(engine, file, options, &starts);
        };
        let recorded = scenario::resolve_from(engine, file, &Options::default(), &starts)?;
        origin.apply(engine, &recorded, &checkout, options)
    }

    /// The entry's scenario with its overrides. Fails if the entry cannot run or expects an impossible result, so that
    /// a suite reports that before it starts.
    pub(crate) fn resolve(&self, engine: &Engine) -> Result<Scenario, Failure> {
        let invalid = |message: String| Failure::Usage(format!("{}: {message}", self.name));
        let seed = self.seed.map(|seed| seed.to_string());
        let options = Options { duration: self.time.clone(), seed, set: self.set.clone(), ..Options::default() };
        let mut scenario = self.read_scenario(engine, &options).map_err(|e| invalid(e.to_string()))?;
        match self.expect {
            Expect::Valid => scenario.limits.known_findings.extend(self.known_findings.iter().cloned()),
            // The entry must see the violation that it expects.
            Expect::Invalid(_) | Expect::Known { .. } => scenario.limits.known_findings.clear(),
        }
        self.backend(engine, &scenario)?;
        if let Some(limit) = &self.hunt {
            scenario::duration("hunt:", limit).map_err(|e| invalid(e.to_string()))?;
        }
        let Expect::Invalid(Some(checker)) = &self.expect else { return Ok(scenario) };
        let checkers = assemble::checkers(engine, &scenario, None);
        let checkers: Vec<&str> = checkers.iter().map(|checker| checker.name()).chain(EXTRA_PROPERTIES).collect();
        match checkers.contains(&&**checker) {
            true => Ok(scenario),
            false => Err(invalid(format!(
                "the scenario has no checker named {checker}; its checkers: {}",
                checkers.join(", ")
            ))),
        }
    }
}

/// Properties that can be violated in addition to those of the scenario's checkers.
const EXTRA_PROPERTIES: [&str; 7] =
    ["log-patterns", "antithesis", "final-checks", "unavailable", "convergence", "panic", "limit"];

/// The expected result of an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Expect {
    /// No violation.
    Valid,
    /// A violation found by the named checker, or by any checker if `None`.
    Invalid(Option<String>),
    /// A known issue: violations are tolerated until the given date.
    Known { issue: String, until: String },
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RawSuite {
    name: Option<String>,
    retries: Option<u32>,
    #[serde(default)]
    known_findings: Vec<RawKnownFinding>,
    runs: Vec<RawEntry>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RawKnownFinding {
    property: String,
    signature: Option<String>,
    reason: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RawEntry {
    scenario: PathBuf,
    name: Option<String>,
    #[serde(default)]
    expect: Value,
    backend: Option<String>,
    hunt: Option<String>,
    seed: Option<u64>,
    duration: Option<String>,
    #[serde(default)]
    set: BTreeMap<String, Value>,
    #[serde(default)]
    known_findings: Vec<RawKnownFinding>,
}

/// Parses a suite. One with old keys is rewritten first, so its errors may name other lines.
fn parse(bytes: &[u8]) -> serde_yaml::Result<RawSuite> {
    let mut document: Value = duress_yaml::from_slice(bytes)?;
    let mut has_old_keys = false;
    let entries = document.get_mut("runs").and_then(Value::as_sequence_mut).into_iter().flatten();
    for entry in entries.filter_map(Value::as_mapping_mut) {
        for (current, old) in migration::scenario::SUITE_ENTRY {
            if !entry.contains_key(current)
                && let Some(value) = entry.remove(old)
            {
                entry.insert((*current).into(), value);
                has_old_keys = true;
            }
        }
    }
    if has_old_keys {
        duress_yaml::from_str(&serde_yaml::to_string(&document)?)
    } else {
        duress_yaml::from_slice(bytes)
    }
}

/// Reads a suite. Scenario paths are relative to the suite's folder.
pub fn read(file: &Path) -> Result<Suite, Failure> {
    let bytes = files::read(file)?;
    let invalid = |message: String| Failure::Usage(format!("{}: {message}", file.display()));
    let raw = parse(&bytes).map_err(|e| invalid(e.to_string()))?;
    if raw.runs.is_empty() || raw.runs.len() > MAX_ENTRIES {
        return Err(invalid(format!("`runs` must have from 1 to {MAX_ENTRIES} entries")));
    }
    let folder = file.parent().unwrap_or(Path::new(""));
    let stem = |path: &Path| path.file_stem().map_or_else(String::new, |stem| stem.to_string_lossy().into_owned());
    let shared = known_findings(&raw.known_findings).map_err(invalid)?;
    let mut names = BTreeSet::new();
    let mut entries = Vec::new();
    for (at, raw) in raw.runs.into_iter().enumerate() {
        let name = raw.name.unwrap_or_else(|| stem(&raw.scenario));
        let invalid = |message: String| invalid(format!("runs[{at}] ({name}): {message}"));
        if !names.insert(name.clone()) {
            return Err(invalid("duplicate entry name; set a unique `name`".into()));
        }
        let scenario = folder.join(&raw.scenario);
        if !scenario.is_file() {
            return Err(invalid(format!("scenario file not found: {}", scenario.display())));
        }
        let set = raw.set.iter().map(|(key, value)| Ok(format!("{key}={}", scalar_text(value)?)));
        let expect = expect(&raw.expect).map_err(invalid)?;
        if expect != Expect::Valid && !raw.known_findings.is_empty() {
            return Err(invalid("an entry that expects a violation cannot have `known_findings`".into()));
        }
        entries.push(Entry {
            expect,
            known_findings: [shared.clone(), known_findings(&raw.known_findings).map_err(invalid)?].concat(),
            set: set.collect::<Result<_, String>>().map_err(invalid)?,
            scenario,
            name,
            backend: raw.backend,
            hunt: raw.hunt,
            seed: raw.seed,
            time: raw.duration,
        });
    }
    Ok(Suite { name: raw.name.unwrap_or_else(|| stem(file)), retries: raw.retries.unwrap_or(2), entries })
}

fn known_findings(list: &[RawKnownFinding]) -> Result<Vec<KnownFinding>, String> {
    let read = |(at, raw): (usize, &RawKnownFinding)| {
        KnownFinding::new(&raw.property, raw.signature.as_deref(), &raw.reason)
            .map_err(|key| format!("known_findings[{at}].{key} is empty"))
    };
    list.iter().enumerate().map(read).collect()
}

fn scalar_text(value: &Value) -> Result<String, String> {
    match value {
        Value::String(text) => Ok(text.clone()),
        Value::Bool(flag) => Ok(flag.to_string()),
        Value::Number(number) => Ok(number.to_string()),
        _ => Err("values in `set` must be strings, numbers or booleans".into()),
    }
}

/// Parses `valid`, `invalid`, `invalid: CHECKER`, or `known: ISSUE until YYYY-MM-DD`.
fn expect(value: &Value) -> Result<Expect, String> {
    const FORMS: &str = "`expect` must be valid, invalid, {invalid: CHECKER} or {known: ISSUE until YYYY-MM-DD}";
    let (word, argument) = match value {
        Value::Null => return Ok(Expect::Valid),
        Value::String(text) => match text.split_once(':') {
            Some((word, argument)) => (word.trim(), Some(argument.trim())),
            None => (text.trim(), None),
        },
        Value::Mapping(map) if map.len() == 1 => {
            let (word, argument) = map.iter().next().ok_or(FORMS)?;
            (word.as_str().ok_or(FORMS)?, Some(argument.as_str().ok_or(FORMS)?))
        }
        _ => return Err(FORMS.into()),
    };
    match (word, argument) {
        ("valid", None) => Ok(Expect::Valid),
        ("invalid", checker) => Ok(Expect::Invalid(checker.map(str::to_owned))),
        ("known", Some(argument)) => {
            let (issue, until) = argument.rsplit_once(" until ").ok_or(FORMS)?;
            let day = humantime::parse_rfc3339_weak(&format!("{} 00:00:00", until.trim()));
            day.map_err(|_| format!("invalid date {until}; expected YYYY-MM-DD"))?;
            Ok(Expect::Known { issue: issue.trim().into(), until: until.trim().into() })
        }
        _ => Err(FORMS.into()),
    }
}

/// A shard of a suite, selected by a hash of the entry names: `2/5` is the second of five.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Partition {
    part: u64,
    total: u64,
}

impl Partition {
    /// The shard `index` of `count`. Invariant: 1 <= index <= count.
    pub fn new(index: u32, count: u32) -> Partition {
        Partition { part: index.into(), total: count.into() }
    }

    /// Whether an entry is in this shard. Every entry is in exactly one.
    pub(crate) fn contains(self, name: &str) -> bool {
        duress_core::seed::Seed(0).derive(name).0 % self.total == self.part - 1
    }
}

/// The current UTC date, such as `2027-01-31`.
pub(crate) fn today() -> String {
    humantime::format_rfc3339_seconds(std::time::SystemTime::now()).to_string().chars().take(10).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_expectation(yaml: &str) -> Result<Expect, String> {
        expect(&serde_yaml::from_str(yaml).unwrap())
    }

    #[test]
    fn expectations_have_four_forms() {
        assert_eq!(parse_expectation("valid"), Ok(Expect::Valid));
        assert_eq!(parse_expectation("invalid"), Ok(Expect::Invalid(None)));
        assert_eq!(parse_expectation("{invalid: linearizable}"), Ok(Expect::Invalid(Some("linearizable".into()))));
        let known = Expect::Known { issue: "https://x.example/7".into(), until: "2027-01-31".into() };
        assert_eq!(parse_expectation("{known: https://x.example/7 until 2027-01-31}"), Ok(known));
        for invalid in ["maybe", "[1]", "{known: x}", "{known: x until tomorrow}", "{valid: x}"] {
            assert!(parse_expectation(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn every_entry_is_in_one_part() {
        let parts: Vec<Partition> = (1..=3).map(|part| Partition::new(part, 3)).collect();
        for name in ["atc", "ring", "bank", "x1", "x2", "x3"] {
            assert_eq!(parts.iter().filter(|part| part.contains(name)).count(), 1, "{name}");
        }
    }
}
