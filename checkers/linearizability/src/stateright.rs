//! Interoperability with stateright: searches over its specifications, and its trait for the built-in [`models`].

use std::hash::Hash;

use duress_checker_api::Budget;
use stateright::semantics::SequentialSpec as StaterightSpec;

use crate::models;
use crate::search::{Entry, Outcome, SequentialSpec, forward, wgl};

/// [`wgl::search`] for a stateright specification.
pub fn wgl_search<S>(initial: S, entries: &[Entry<S::Op, S::Ret>], budget: &Budget) -> Outcome
where
    S: StaterightSpec<Op: PartialEq> + Clone + Hash + Eq,
{
    wgl::search(Adapter(initial), entries, budget)
}

/// [`forward::search`] for a stateright specification.
pub fn forward_search<S>(initial: S, entries: &[Entry<S::Op, S::Ret>], budget: &Budget) -> Option<Outcome>
where
    S: StaterightSpec<Op: PartialEq> + Clone + Hash + Eq,
{
    forward::search(Adapter(initial), entries, budget)
}

#[derive(Clone, PartialEq, Eq, Hash)]
struct Adapter<S>(S);

impl<S: StaterightSpec> SequentialSpec for Adapter<S> {
    type Op = S::Op;
    type Ret = S::Ret;

    fn invoke(&mut self, op: &S::Op) -> S::Ret {
        self.0.invoke(op)
    }

    fn is_valid_step(&mut self, op: &S::Op, ret: &S::Ret) -> bool {
        self.0.is_valid_step(op, ret)
    }
}

macro_rules! delegate {
    ($model:ty $(, $value:ident)?) => {
        impl$(<$value: Clone + PartialEq>)? StaterightSpec for $model {
            type Op = <Self as SequentialSpec>::Op;
            type Ret = <Self as SequentialSpec>::Ret;

            fn invoke(&mut self, op: &Self::Op) -> Self::Ret {
                SequentialSpec::invoke(self, op)
            }

            fn is_valid_step(&mut self, op: &Self::Op, ret: &Self::Ret) -> bool {
                SequentialSpec::is_valid_step(self, op, ret)
            }
        }
    };
}

delegate!(models::containers::Container);
delegate!(models::counter::Counter);
delegate!(models::kv::Text);
delegate!(models::locks::Lock);
delegate!(models::log::Log);
delegate!(models::multi_register::MultiRegister);
delegate!(models::register::Register<V>, V);
delegate!(models::set::Set);
delegate!(models::versioned::Versioned);
