//! Presents a [`Model`] as an [`Object`], so that it shares the search and the shrinker of the built-in models.

use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};

use duress_checker_api::Deadline;
use duress_checker_api::values::ValueInterner;
use duress_core::history::{KnownEffect, Op, OpRef, Operation, Value};

use super::model::Model;
use crate::object::{DecodedCall, Object, ObjectPartition};
use crate::search::entry::Entries;
use crate::search::{Outcome, SequentialSpec, wgl};

/// A state together with its model.
pub(super) struct Spec<'m, M: Model> {
    model: &'m M,
    state: M::State,
}

impl<M: Model> Clone for Spec<'_, M> {
    fn clone(&self) -> Self {
        Spec { model: self.model, state: self.state.clone() }
    }
}

impl<M: Model> PartialEq for Spec<'_, M> {
    fn eq(&self, other: &Self) -> bool {
        self.state == other.state
    }
}

impl<M: Model> Eq for Spec<'_, M> {}

impl<M: Model> Hash for Spec<'_, M> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.state.hash(hasher);
    }
}

impl<M: Model> SequentialSpec for Spec<'_, M> {
    type Op = M::Input;
    type Ret = M::Output;

    fn invoke(&mut self, input: &M::Input) -> M::Output {
        self.model.step(&mut self.state, input)
    }

    fn is_valid_step(&mut self, input: &M::Input, output: &M::Output) -> bool {
        self.model.accepts(&mut self.state, input, output)
    }

    fn heap_bytes(&self) -> usize {
        let mut count = ByteCount(0);
        self.state.hash(&mut count);
        count.0
    }
}

/// Estimates the size of an arbitrary state by the number of bytes that it hashes.
struct ByteCount(usize);

impl Hasher for ByteCount {
    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        self.0 += bytes.len();
    }

    fn finish(&self) -> u64 {
        self.0 as u64
    }
}

pub(super) type DecodeInput<M> = fn(&Op) -> Result<<M as Model>::Input, String>;
pub(super) type DecodeOutput<M> = fn(&<M as Model>::Input, &Value) -> Result<<M as Model>::Output, String>;

pub(super) struct Adapter<'m, M: Model> {
    pub(super) name: &'static str,
    pub(super) model: &'m M,
    /// `None` if the history is already typed.
    pub(super) decoders: Option<(DecodeInput<M>, DecodeOutput<M>)>,
}

impl<'m, M: Model> Object for Adapter<'m, M> {
    type Spec = Spec<'m, M>;

    fn name(&self) -> &'static str {
        self.name
    }

    fn description(&self) -> &'static str {
        "a user-defined model"
    }

    fn initial(&self) -> Spec<'m, M> {
        Spec { model: self.model, state: self.model.init() }
    }

    /// Only the model knows whether its keys are independent.
    fn key<'o>(&self, _: OpRef<'o>) -> Option<&'o Value> {
        None
    }

    fn calls(
        &self,
        operation: &Operation,
        known: KnownEffect<'_>,
        _: &mut ValueInterner,
        calls: &mut Vec<DecodedCall<Self::Spec>>,
    ) -> Result<(), String> {
        let (input, output) = self.decoders.ok_or("the model has no decoder")?;
        let op = input(&operation.op)?;
        let passive = self.model.is_read_only(&op);
        let ret = match known {
            KnownEffect::Happened(result) => Some(output(&op, result)?),
            KnownEffect::Maybe if !passive => None,
            KnownEffect::Maybe | KnownEffect::Nothing => return Ok(()),
            KnownEffect::NotHeld(_) => {
                return Err("a user-defined model cannot treat a failed cas as an assertion".into());
            }
        };
        calls.push(DecodedCall { op, ret, passive });
        Ok(())
    }

    fn split(&self, whole: ObjectPartition<Self::Spec>) -> Vec<ObjectPartition<Self::Spec>> {
        let mut parts = BTreeMap::new();
        for (entry, source) in whole.entries.into_iter().zip(whole.sources) {
            let part = parts.entry(self.model.partition(&entry.op)).or_insert_with_key(|name| ObjectPartition {
                key: name.as_ref().map(|name| Value::Symbol(name.into())),
                entries: Vec::new(),
                sources: Vec::new(),
            });
            part.entries.push(entry);
            part.sources.push(source);
        }
        parts.into_values().collect()
    }

    /// Only the depth-first search accounts for the heap memory of states.
    fn search(&self, entries: &Entries<Self::Spec>, deadline: Deadline, memory_bytes: usize, _: bool) -> Outcome {
        wgl::search_until(self.initial(), entries, deadline, memory_bytes)
    }
}
