//! Reads, writes and compare-and-sets of many registers.

use duress_checker_api::{Checker, RegisterOp};
use duress_core::history::{Completion, Op, Outcome, Value};
use duress_core::plugin::{KeySpace, Opt, OptionError, Opts, Shrink, TargetFacts, Value as Setting};
use duress_core::seed::{Decision, Seed};
use duress_linearizability::models::register;
use duress_linearizability::registers::Linearizable;
use duress_workload_api::{Generator, ModelWorkload, PROBE_KEY_PREFIX, Workload, WorkloadSize};
use smol_str::{SmolStr, format_smolstr};

use crate::keyed::{FIRST_KEY, Keyed, ObjectKind, check_mix, pick_weighted};
use crate::model_check;

/// How often each kind of operation is chosen, relative to the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Mix {
    /// Weight of reads.
    pub read: u32,
    /// Weight of writes.
    pub write: u32,
    /// Weight of compare-and-sets.
    pub cas: u32,
}

/// The options of the register workload.
#[derive(Clone, Debug, PartialEq)]
pub struct RegisterWorkloadOptions {
    /// The number of active keys, at least one.
    pub keys: usize,
    /// Operations on a key before it is retired.
    pub ops_per_key: u32,
    /// The prefix of key names, which a number follows.
    pub prefix: SmolStr,
    /// How often each kind of operation is chosen. If all weights are zero: reads only.
    pub mix: Mix,
}

static OPTIONS: &[Opt] = &[
    Opt::concurrency(),
    Opt::rate(),
    Opt::ops(),
    Opt::integer("keys", 1..=10_000, 5, "Number of keys in use at a time.").shrunk(Shrink::Few),
    Opt::integer("ops_per_key", 1..=1_000, 150, "Operations on a key before it is replaced by a fresh one."),
    Opt::text(
        "prefix",
        "1 to 16 letters, digits, `-` and `_`",
        is_prefix,
        "r",
        "Prefix of key names, which end in a number.",
    )
    .reserving(&[PROBE_KEY_PREFIX]),
    Opt::weights(
        "mix",
        &["read", "write", "cas"],
        1_000,
        &[50, 30, 20],
        "Relative weight of each operation; omitted operations get 0.",
    )
    .or("read 50, write 30, cas 20 if supported", |draft| {
        Setting::Weights(vec![50, 30, if draft.serves("cas") { 20 } else { 0 }])
    })
    .hunted(15, 100),
    Opt::integer(
        "readers",
        0..=99,
        0,
        "Percentage of the clients that only read. They keep reading from a node whose writes are blocked.",
    )
    .hunted(30, 70),
    Opt::value_size(),
    Opt::integer(
        "deletes",
        1..=99,
        1,
        "Percentage of the writes that delete their key. Histories show a write of nil.",
    )
    .unset(),
];

/// Whether the text is a valid key prefix.
pub(crate) fn is_prefix(text: &str) -> bool {
    let fits = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
    !text.is_empty() && text.len() <= 16 && text.chars().all(fits)
}

/// The percentage of the writes that are deletions.
fn deletes(options: &Opts) -> u64 {
    options.maybe_integer("deletes").unwrap_or_default()
}

impl RegisterWorkloadOptions {
    fn from_opts(options: &Opts) -> RegisterWorkloadOptions {
        let weight = |at: usize| options.weights("mix").get(at).map_or(0, |weight| *weight as u32);
        RegisterWorkloadOptions {
            keys: options.integer("keys") as usize,
            ops_per_key: options.integer("ops_per_key") as u32,
            prefix: options.text("prefix").clone(),
            mix: Mix { read: weight(0), write: weight(1), cas: weight(2) },
        }
    }
}

impl Default for RegisterWorkloadOptions {
    fn default() -> RegisterWorkloadOptions {
        RegisterWorkloadOptions::from_opts(&Opts::defaults(OPTIONS))
    }
}

/// The workload.
pub struct RegisterWorkload;

impl duress_core::plugin::Workload for RegisterWorkload {
    fn name(&self) -> &'static str {
        "register"
    }

    fn about(&self) -> &'static str {
        "reads, writes and compare-and-sets of many keys; must be linearizable"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn check(&self, options: &Opts, target: &str, facts: &TargetFacts) -> Result<(), OptionError> {
        let cas = RegisterWorkloadOptions::from_opts(options).mix.cas;
        if cas > 0 && !facts.serves("cas") {
            let message = format!("workload.mix.cas is {cas}, but a {target} target has no compare-and-set");
            return Err(OptionError::new(&["mix.cas"], message).suggest("set it to 0 or remove it"));
        }
        if deletes(options) > 0 && RegisterWorkloadOptions::from_opts(options).mix.write == 0 {
            return Err(OptionError::new(
                &["deletes"],
                "workload.deletes is a share of the writes, but `mix` has none",
            ));
        }
        check_mix(options)
    }

    fn key_space(&self, options: &Opts) -> KeySpace {
        KeySpace::Numbered(options.text("prefix").clone())
    }

    fn functions(&self, options: &Opts) -> Vec<&'static str> {
        let Mix { write, cas, .. } = RegisterWorkloadOptions::from_opts(options).mix;
        // The final phase always reads.
        let deletes = write * deletes(options) as u32;
        [("read", 1), ("write", write), ("cas", cas), ("delete", deletes)]
            .iter()
            .filter(|(_, w)| *w > 0)
            .map(|(name, _)| *name)
            .collect()
    }
}

impl Workload for RegisterWorkload {
    fn generator(&self, options: &Opts, size: &WorkloadSize, seed: Seed) -> Box<dyn Generator> {
        let readers = options.integer("readers") as usize;
        let deletes = deletes(options);
        let options = RegisterWorkloadOptions::from_opts(options);
        let keys = options.keys;
        let ops_per_key = options.ops_per_key;
        Box::new(Keyed::new(Registers { options, readers, deletes }, keys, ops_per_key, size, seed))
    }

    fn checkers(&self, _options: &Opts) -> Vec<Box<dyn Checker>> {
        vec![Box::new(Linearizable::default())]
    }

    fn small(&self) -> Option<ModelWorkload> {
        Some(ModelWorkload {
            names: &["read", "write", "cas"],
            usual: ["write", "read"],
            op: |name, number, _| {
                let value = Value::Text(model_check::letter(number));
                let op = match name {
                    "write" => RegisterOp::Write(value),
                    // Only the first one succeeds.
                    "cas" => RegisterOp::Cas { from: Value::Nil, to: value },
                    _ => RegisterOp::Read,
                };
                op.on(model_check::KEY)
            },
            promise: "the history is linearizable",
            broken: "The history is not linearizable",
            checker: &Linearizable { model: register::Register(Value::Nil) },
        })
    }
}

/// Generates operations on registers.
struct Registers {
    options: RegisterWorkloadOptions,
    /// The percentage of the slots that only read.
    readers: usize,
    /// The percentage of the writes that are deletions.
    deletes: u64,
}

/// A register in use.
struct Register {
    name: SmolStr,
    /// The last value generated. Each write or cas of a key has a new one.
    values: i64,
    /// The last known value, which compare-and-sets expect.
    last: Value,
}

impl ObjectKind for Registers {
    type Object = Register;

    fn fresh(&self, number: u64) -> Register {
        Register { name: format_smolstr!("{}{number}", self.options.prefix), values: 0, last: Value::Nil }
    }

    fn next(&self, register: &mut Register, decide: impl Fn(u64) -> Decision) -> Op {
        let Mix { read, write, cas } = self.options.mix;
        let name = register.name.clone();
        let kind = pick_weighted(&[read, write, cas].map(u64::from), decide(FIRST_KEY));
        if kind == 0 {
            return RegisterOp::Read.on(name);
        }
        if kind == 1 && self.deletes > 0 && decide(FIRST_KEY + 1).below(100) < self.deletes {
            return RegisterOp::Write(Value::Nil).on(name);
        }
        register.values += 1;
        let value = Value::Int(register.values);
        match kind {
            1 => RegisterOp::Write(value).on(name),
            _ => RegisterOp::Cas { from: register.last.clone(), to: value }.on(name),
        }
    }

    fn next_in_slot(&self, slot: usize, register: &mut Register, decide: impl Fn(u64) -> Decision) -> Op {
        // Readers are spread evenly, and the first slot is never one.
        let is_reader = (slot + 1) * self.readers / 100 > slot * self.readers / 100;
        if is_reader { RegisterOp::Read.on(&register.name) } else { self.next(register, decide) }
    }

    fn on_completion(&self, register: &mut Register, completion: &Completion) {
        if completion.outcome == Outcome::Ok
            && let Some(op) = RegisterOp::from_op(&completion.op)
        {
            register.last = op.written_value().unwrap_or(&completion.result).clone();
        }
    }

    fn final_ops(&self, register: &Register) -> Vec<Op> {
        vec![RegisterOp::Read.on(&register.name)]
    }
}
