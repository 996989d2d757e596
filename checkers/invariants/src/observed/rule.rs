//! The option `target.invariants`, and its rules.

use std::cmp::Ordering;

use duress_core::plugin::{Opt, OptionError, Opts, Value};
use smol_str::SmolStr;

use super::number::{Notation, Number};
use super::record::Record;

/// The name of the value that holds a node's term.
pub const TERM: &str = "term";

const RULE: &[Opt] = &[
    Opt::phrase("never_decreases", "A value that never decreases on a node."),
    Opt::choice(
        "per",
        &[("node", "also across restarts (the default)"), ("incarnation", "between restarts")],
        "The scope of `never_decreases`.",
    )
    .unset(),
    Opt::words("by", "Values that divide `never_decreases` into separate sequences, such as a peer."),
    Opt::phrase("agree", "A value that is equal in all records with the same `at`."),
    Opt::words("at", "The values that identify the subject of `agree`, such as a log index."),
    Opt::words("one_node_per", "Values of which at most one node reports each combination."),
    Opt::phrase("holds", "A comparison of two values or numbers, as in `next > match`."),
    Opt::pairs("where", "Restricts the rule to the records with these values, ignoring case."),
    Opt::choice(
        "covers",
        &[
            ("all", "every node, also after its last restart (the default, except for `one_node_per`)"),
            ("reporting", "the nodes that report the values, such as leaders"),
        ],
        "The nodes from which the rule needs records.",
    )
    .unset(),
    Opt::choice(
        "numbers",
        &[
            ("dotted", "integers, compared part by part, so that 3.9 < 3.10"),
            ("hex", "the same in hexadecimal, without `0x`"),
            ("decimal", "fractions, so that 3.10 < 3.9"),
        ],
        "How `never_decreases` and `holds` read numbers in text. By default, `dotted` and `decimal` must agree.",
    )
    .unset(),
];

/// The declaration of `target.invariants`.
pub const INVARIANTS: Opt =
    Opt::groups("invariants", RULE, "Rules for the values that `observe` and `role` collect, by name.");

/// The rules, each with its further options besides `where` and `covers`.
const KINDS: [(&str, &[&str]); 4] = [
    ("never_decreases", &["per", "by", "numbers"]),
    ("agree", &["at"]),
    ("one_node_per", &[]),
    ("holds", &["numbers"]),
];

/// Each operator with the orderings that satisfy it. Longer ones come first.
const OPERATORS: [(&str, &[Ordering]); 6] = [
    ("<=", &[Ordering::Less, Ordering::Equal]),
    (">=", &[Ordering::Greater, Ordering::Equal]),
    ("==", &[Ordering::Equal]),
    ("!=", &[Ordering::Less, Ordering::Greater]),
    ("<", &[Ordering::Less]),
    (">", &[Ordering::Greater]),
];

/// One entry of `target.invariants`.
#[derive(Clone, Debug)]
pub struct Rule {
    /// The entry's path, relative to `target`.
    path: String,
    pub(super) condition: Condition,
    /// The entries of `where`.
    pub(super) filter: Vec<(SmolStr, SmolStr)>,
    pub(super) notation: Option<Notation>,
    pub(super) covers: Covers,
}

/// The nodes from which a rule needs records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Covers {
    All,
    Reporting,
}

#[derive(Clone, Debug)]
pub(super) enum Condition {
    NeverDecreases(Monotonic),
    Agree { value: SmolStr, at: Vec<SmolStr> },
    OneNodePer(Vec<SmolStr>),
    Holds(Comparison),
}

#[derive(Clone, Debug)]
pub(super) struct Monotonic {
    pub(super) value: SmolStr,
    pub(super) by: Vec<SmolStr>,
    /// Whether the rule also applies across restarts.
    pub(super) per_node: bool,
    /// Whether the rule follows from `target.role`, so that it must suit every protocol with terms.
    pub(super) is_implied: bool,
}

#[derive(Clone, Debug)]
pub(super) struct Comparison {
    pub(super) operands: [Operand; 2],
    pub(super) operator: &'static str,
    pub(super) accepted: &'static [Ordering],
}

#[derive(Clone, Debug)]
pub(super) struct Operand {
    pub(super) text: SmolStr,
    /// Whether `text` names a value. Otherwise it is a number.
    pub(super) is_name: bool,
}

/// Parses the invariants among a target's options.
///
/// # Errors
/// If a rule is malformed.
pub fn rules(target: &Opts) -> Result<Vec<Rule>, OptionError> {
    target.groups(INVARIANTS.name).iter().map(|(name, options)| Rule::parse(name, options)).collect()
}

/// Whether the terms of `target.role` must not decrease. An invariant that says so itself replaces that check.
pub fn checks_terms(target: &Opts) -> bool {
    let replaces = |rule: &Rule| match &rule.condition {
        Condition::NeverDecreases(Monotonic { value, .. }) => value == TERM && rule.names() == [TERM],
        _ => false,
    };
    target.group("role").is_some_and(|role| role.flag("monotonic_terms"))
        && !rules(target).is_ok_and(|rules| rules.iter().any(replaces))
}

fn error(path: &str, message: impl std::fmt::Display) -> OptionError {
    OptionError::at(path, format!("target.{path}: {message}"))
}

impl Rule {
    pub(super) fn parse(name: &str, options: &Opts) -> Result<Rule, OptionError> {
        let path = format!("invariants.{name}");
        if name.is_empty() || !name.chars().all(|c| c.is_alphanumeric() || "-_".contains(c)) {
            return Err(error(&path, "an invariant's name may have letters, digits, `-` and `_`"));
        }
        let is_set = |key: &str| *options.get(key) != Value::Nothing;
        let mut kinds = KINDS.iter().filter(|(key, _)| is_set(key));
        let (Some(&(kind, own)), None) = (kinds.next(), kinds.next()) else {
            let problem = error(&path, "an invariant has exactly one rule");
            return Err(problem.suggest("set one of `never_decreases`, `agree`, `one_node_per` and `holds`"));
        };
        if let Some(key) = KINDS.iter().flat_map(|(_, keys)| *keys).find(|key| is_set(key) && !own.contains(key)) {
            return Err(error(&format!("{path}.{key}"), format!("`{kind}` has no `{key}`")));
        }
        let chosen = |key| is_set(key).then(|| options.choice(key));
        let notation = chosen("numbers").map(|name| match name {
            "hex" => Notation::Hex,
            "decimal" => Notation::Decimal,
            _ => Notation::Dotted,
        });
        let at_kind = |message: &str| error(&format!("{path}.{kind}"), message);
        let condition = match kind {
            "never_decreases" => Condition::NeverDecreases(Monotonic {
                value: options.text(kind).clone(),
                by: options.words("by").into(),
                per_node: chosen("per") != Some("incarnation"),
                is_implied: false,
            }),
            "agree" => Condition::Agree { value: options.text(kind).clone(), at: options.words("at").into() },
            "one_node_per" if options.words(kind).is_empty() => return Err(at_kind("name at least one value")),
            "one_node_per" => Condition::OneNodePer(options.words(kind).into()),
            _ => Condition::Holds(Comparison::parse(options.text(kind), notation).ok_or_else(|| {
                at_kind("expected one comparison of a value with a value or a number")
                    .suggest("write it like `next > match`, with one of <, <=, ==, !=, >= and >")
            })?),
        };
        // A node that never claims a value satisfies `one_node_per`.
        let covers = match chosen("covers") {
            Some("reporting") => Covers::Reporting,
            None if kind == "one_node_per" => Covers::Reporting,
            _ => Covers::All,
        };
        let rule = Rule { path, condition, filter: options.pairs("where").into(), notation, covers };
        let uses = rule.uses();
        let subject = uses.first().filter(|_| matches!(kind, "never_decreases" | "agree")).map(|(_, name)| name);
        match uses.iter().skip(1).find(|(_, name)| Some(name) == subject) {
            Some((key, name)) => {
                Err(error(&format!("{}.{key}", rule.path), format!("`{name}` here makes the rule always hold")))
            }
            None => Ok(rule),
        }
    }

    /// The rule as a sentence.
    pub fn statement(&self) -> String {
        let each = |names: &[SmolStr]| {
            if names.is_empty() { String::new() } else { format!(" for each {}", names.join(" and ")) }
        };
        let claim = match &self.condition {
            Condition::NeverDecreases(Monotonic { value, by, per_node, .. }) => {
                let scope = if *per_node { "even across restarts" } else { "until it restarts" };
                format!("A node's {value} never decreases{}, {scope}", each(by))
            }
            Condition::Agree { value, at } => format!("All nodes agree on {value}{}", each(at)),
            Condition::OneNodePer(key) => format!("At most one node reports each {}", key.join(" and ")),
            Condition::Holds(Comparison { operands: [left, right], operator, .. }) => {
                format!("Every node has {} {operator} {}", left.text, right.text)
            }
        };
        let filter: Vec<String> = self.filter.iter().map(|(name, value)| format!("{name} is {value}")).collect();
        if filter.is_empty() { format!("{claim}.") } else { format!("{claim}, where {}.", filter.join(" and ")) }
    }

    /// Each value's name, with the option that mentions it.
    fn uses(&self) -> Vec<(&'static str, &str)> {
        fn list<'a>(key: &'static str, names: &'a [SmolStr]) -> Vec<(&'static str, &'a str)> {
            names.iter().map(|name| (key, name.as_str())).collect()
        }
        let mut uses = match &self.condition {
            Condition::NeverDecreases(Monotonic { value, by, .. }) => {
                [vec![("never_decreases", value.as_str())], list("by", by)].concat()
            }
            Condition::Agree { value, at } => [vec![("agree", value.as_str())], list("at", at)].concat(),
            Condition::OneNodePer(key) => list("one_node_per", key),
            Condition::Holds(Comparison { operands, .. }) => {
                operands.iter().filter(|one| one.is_name).map(|one| ("holds", one.text.as_str())).collect()
            }
        };
        uses.extend(self.filter.iter().map(|(name, _)| ("where", name.as_str())));
        uses
    }

    /// The names of the values that a record must have for the rule to apply.
    pub fn names(&self) -> Vec<&str> {
        self.uses().into_iter().map(|(_, name)| name).collect()
    }

    /// Whether the rule applies to the records of a source that has these values.
    pub fn fits(&self, values: &[SmolStr]) -> bool {
        self.names().iter().all(|name| values.iter().any(|value| value == name))
    }

    /// Checks that the rule applies to at least one source, given the names of each source's values.
    ///
    /// # Errors
    /// If no source has one of the rule's values, or none has all of them.
    pub fn check_names(&self, sources: &[Vec<SmolStr>]) -> Result<(), OptionError> {
        let mut known: Vec<&str> = sources.iter().flatten().map(SmolStr::as_str).collect();
        known.sort_unstable();
        known.dedup();
        if let Some((key, name)) = self.uses().into_iter().find(|(_, name)| !known.contains(name)) {
            let problem = error(&format!("{}.{key}", self.path), format!("no value is named {name:?}"));
            return Err(match known.is_empty() {
                true => problem.suggest("collect it with `target.observe`"),
                false => problem.suggest(format!("`observe` and `role` collect: {}", known.join(", "))),
            });
        }
        if sources.iter().any(|values| self.fits(values)) {
            return Ok(());
        }
        let problem = error(&self.path, format!("no record has all of {}", self.names().join(", ")));
        Err(problem.suggest("collect these values in one entry of `target.observe`"))
    }

    /// Whether a record satisfies `where`.
    pub(super) fn selects(&self, record: &Record<'_>) -> bool {
        let decimal = |text| Number::parse(text, Notation::Decimal);
        self.filter.iter().all(|(name, wanted)| {
            let Some(text) = record.get(name) else { return false };
            text.eq_ignore_ascii_case(wanted) || record.is_number(name) && decimal(text) == decimal(wanted)
        })
    }
}

impl Comparison {
    fn parse(text: &str, notation: Option<Notation>) -> Option<Comparison> {
        let &(operator, accepted) = OPERATORS.iter().find(|(operator, _)| text.contains(operator))?;
        let (left, right) = text.split_once(operator)?;
        let operand = |text: &str| {
            let is_name = text.starts_with(|c: char| c.is_alphabetic() || c == '_');
            let is_valid = match is_name {
                true => text.chars().all(|c| c.is_alphanumeric() || "-_.".contains(c)),
                false => [Notation::Dotted, Notation::Decimal]
                    .into_iter()
                    .any(|default| Number::parse(text, notation.unwrap_or(default)).is_some()),
            };
            is_valid.then(|| Operand { text: text.into(), is_name })
        };
        let operands = [operand(left.trim())?, operand(right.trim())?];
        operands.iter().any(|one| one.is_name).then_some(Comparison { operands, operator, accepted })
    }
}
