//! Operations that a scenario declares, with their weights and values.
//!
//! The `generator` option is declared here, but the engine runs that program, because workloads do no I/O.

mod values;

use std::time::Duration;

use duress_checker_api::Checker;
use duress_core::history::{Completion, Function, Op, Value};
use duress_core::plugin::{
    KeySpace, Opt, OptionError, Opts, TargetFacts, USER_NAME, Value as Setting, intern, is_user_name,
};
use duress_core::seed::Seed;
use duress_workload_api::{FinalOp, Generator, Next, PROBE_KEY_PREFIX, Slot, Workload, WorkloadSize};
use smol_str::{SmolStr, format_smolstr};

use self::values::ValueTemplate;
use crate::keyed::pick_weighted;
use crate::register::is_prefix;

/// The workload's name.
pub const NAME: &str = "custom";
/// The option that holds the command of a generator program.
pub const GENERATOR: &str = "generator";

const EFFECT: &str = "effect";
const EFFECTS: &[(&str, &str)] = &[("read", "only observes the state"), ("update", "changes the state if it succeeds")];

static OPERATION: &[Opt] = &[
    Opt::integer("weight", 0..=1_000, 1, "Relative frequency of the operation in the main phase."),
    Opt::phrase("value", "The argument, as JSON or text. May contain `{unique}`, `{slot}` and `{random:MIN..MAX}`."),
    Opt::words("values", "Several arguments in the syntax of `value`, of which one is chosen at random."),
    Opt::flag("final", false, "Whether the operation also runs in the final phase, for every key on every node."),
    Opt::choice(EFFECT, EFFECTS, "Whether the operation changes the target's state.").unset(),
];

static OPTIONS: &[Opt] = &[
    Opt::concurrency(),
    Opt::rate(),
    Opt::ops(),
    Opt::groups("operations", OPERATION, "The operations, by name."),
    Opt::integer("keys", 1..=10_000, 1, "Number of keys to choose from; operations have no key if empty.").unset(),
    Opt::text("prefix", "1 to 16 letters, digits, `-` and `_`", is_prefix, "k", "Prefix of key names.")
        .reserving(&[PROBE_KEY_PREFIX]),
    Opt::words(GENERATOR, "A program that chooses the operations, with its arguments."),
    Opt::folder("here", "The working directory of the generator program."),
];

/// The workload.
pub struct CustomWorkload;

impl duress_core::plugin::Workload for CustomWorkload {
    fn name(&self) -> &'static str {
        NAME
    }

    fn about(&self) -> &'static str {
        "your own operations, chosen by weight or by a program; needs a checker"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn check(&self, options: &Opts, _target: &str, _facts: &TargetFacts) -> Result<(), OptionError> {
        let operations = options.groups("operations");
        if operations.iter().all(|(_, operation)| operation.integer("weight") == 0) {
            let message = "the custom workload needs `operations`, at least one with a weight above 0";
            return Err(OptionError::new(&["operations"], message)
                .suggest("for example operations: {bump: {weight: 3, value: 1}, peek: {final: true}}"));
        }
        let has_program = *options.get(GENERATOR) != Setting::Nothing;
        if has_program && options.words(GENERATOR).is_empty() {
            return Err(OptionError::new(&[GENERATOR], "the generator's command is empty"));
        }
        match options.maybe_integer("keys") {
            Some(_) if has_program => {
                return Err(
                    OptionError::new(&["keys"], "the generator program chooses the keys").suggest("remove `keys`")
                );
            }
            None if options.text("prefix") != "k" => {
                return Err(OptionError::new(&["prefix"], "`prefix` needs `keys`"));
            }
            _ => {}
        }
        for (name, operation) in operations {
            let invalid = |message: String| OptionError::at(format!("operations.{name}"), message);
            if !is_user_name(name) {
                return Err(invalid(format!("the name of an operation must be {USER_NAME}")));
            }
            let effect = [(EFFECT, operation.get(EFFECT).clone())];
            if has_program && *operation != Opts::with(OPERATION, &effect) {
                let problem = invalid(format!("the generator program chooses when and how `{name}` is invoked"));
                return Err(problem.suggest(format!("declare only the name, as in `{name}: {{}}`")));
            }
            if operation.maybe_text("value").is_some() && !operation.words("values").is_empty() {
                return Err(invalid(format!("`{name}` has both `value` and `values`")));
            }
            let placeholders = "the placeholders are {unique}, {slot} and {random:MIN..MAX}";
            templates(operation).map_err(|reason| invalid(reason).suggest(placeholders))?;
        }
        Ok(())
    }

    fn functions(&self, options: &Opts) -> Vec<&'static str> {
        options.groups("operations").iter().map(|(name, _)| intern(Function::named(name).name())).collect()
    }

    fn key_space(&self, options: &Opts) -> KeySpace {
        match options.maybe_integer("keys") {
            Some(_) => KeySpace::Numbered(options.text("prefix").clone()),
            None if options.words(GENERATOR).is_empty() => KeySpace::Unkeyed,
            None => KeySpace::Any,
        }
    }
}

/// Each operation's function, and whether the scenario declares it to be an update.
pub fn declared_updates(options: &Opts) -> impl Iterator<Item = (&'static str, Option<bool>)> {
    options.groups("operations").iter().map(|(name, operation)| {
        let is_declared = *operation.get(EFFECT) != Setting::Nothing;
        (intern(Function::named(name).name()), is_declared.then(|| operation.choice(EFFECT) == "update"))
    })
}

fn templates(operation: &Opts) -> Result<Vec<ValueTemplate>, String> {
    let texts = operation.maybe_text("value").into_iter().chain(operation.words("values"));
    texts.map(|text| ValueTemplate::parse(text)).collect()
}

impl Workload for CustomWorkload {
    fn generator(&self, options: &Opts, size: &WorkloadSize, seed: Seed) -> Box<dyn Generator> {
        let operations = options.groups("operations");
        let declared = |(name, operation): &(SmolStr, Opts)| Declared {
            function: Function::named(name),
            // `check` has validated the templates.
            values: templates(operation).unwrap_or_default(),
            is_final: operation.flag("final"),
        };
        let key = |number| Some(format_smolstr!("{}{number}", options.text("prefix")).into());
        Box::new(Weighted {
            operations: operations.iter().map(declared).collect(),
            weights: operations.iter().map(|(_, operation)| operation.integer("weight")).collect(),
            keys: options.maybe_integer("keys").map_or(vec![None], |count| (0..count).map(key).collect()),
            invoked: vec![0; size.concurrency],
            nodes: size.nodes,
            seed,
        })
    }

    /// An operation without a declared effect may be an update, unless it is named like a read or runs at the end.
    fn updates(&self, options: &Opts) -> Vec<&'static str> {
        let operations = declared_updates(options).zip(options.groups("operations"));
        let updates = operations.filter(|((function, declared), (_, operation))| {
            let may_update = || !Function::named(function).is_read() && !operation.flag("final");
            operation.integer("weight") > 0 && declared.unwrap_or_else(may_update)
        });
        updates.map(|((function, _), _)| function).collect()
    }

    fn checkers(&self, _options: &Opts) -> Vec<Box<dyn Checker>> {
        Vec::new()
    }
}

struct Declared {
    function: Function,
    values: Vec<ValueTemplate>,
    is_final: bool,
}

/// Chooses operations by weight, and keys and values uniformly.
struct Weighted {
    operations: Vec<Declared>,
    weights: Vec<u64>,
    /// Never empty.
    keys: Vec<Option<Value>>,
    /// The number of operations that each slot has invoked.
    invoked: Vec<u64>,
    nodes: usize,
    seed: Seed,
}

/// The keys of an operation's random decisions.
const FUNCTION: u64 = 0;
const KEY: u64 = 1;
const TEMPLATE: u64 = 2;
const FIRST_PLACEHOLDER: u64 = 3;

impl Weighted {
    /// The operation number `count` of a slot.
    fn op(&self, declared: &Declared, key: Option<Value>, slot: usize, count: u64) -> Op {
        let decide = |topic| self.seed.decide(&[slot as u64, count, topic]);
        let unique = count * self.invoked.len() as u64 + slot as u64 + 1;
        let template = declared.values.get(decide(TEMPLATE).below(declared.values.len().max(1) as u64) as usize);
        let value = template.map(|template| template.render(unique, slot, |at| decide(FIRST_PLACEHOLDER + at)));
        Op { f: declared.function.clone(), key, value: value.unwrap_or_default() }
    }
}

impl Generator for Weighted {
    fn next(&mut self, slot: Slot, _now: Duration) -> Next {
        let Some(count) = self.invoked.get(slot.index).copied() else { return Next::Done };
        self.invoked[slot.index] += 1;
        let decide = |topic| self.seed.decide(&[slot.index as u64, count, topic]);
        let key = self.keys[decide(KEY).below(self.keys.len() as u64) as usize].clone();
        let declared = self.operations.get(pick_weighted(&self.weights, decide(FUNCTION)));
        declared.map_or(Next::Done, |declared| Next::Op(self.op(declared, key, slot.index, count)))
    }

    /// Skips the numbers that the final operations have used.
    fn next_for_self_test(&mut self, slot: Slot, now: Duration) -> Next {
        let used = (self.nodes * self.operations.len() * self.keys.len()) as u64;
        if let Some(count) = self.invoked.get_mut(slot.index) {
            *count += used;
        }
        self.next(slot, now)
    }

    fn completed(&mut self, _slot: Slot, _completion: &Completion, _now: Duration) {}

    /// Final operations continue the numbering of slot 0, so that `{unique}` stays unique.
    fn finale(&self) -> Vec<FinalOp> {
        let first = self.invoked.first().copied().unwrap_or_default();
        let mut all = Vec::new();
        for node in 0..self.nodes {
            for declared in self.operations.iter().filter(|declared| declared.is_final) {
                for key in &self.keys {
                    all.push(FinalOp { node, op: self.op(declared, key.clone(), 0, first + all.len() as u64) });
                }
            }
        }
        all
    }
}
