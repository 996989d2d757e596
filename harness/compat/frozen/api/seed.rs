//! The public API of `duress_seed` at release bdcf270, generated from rustdoc JSON. Never edit this file.

const _: () = {
{ use duress_seed::{Decision, Seed, Shape, Stream, shuffled}; }
};

call!(<T>(a0: duress_seed::Decision, a1: &[T]) { <duress_seed::Decision>::pick::<T>(a0, a1); });
members!(<duress_seed::Decision>: bits below chance unit between stream normal pareto log_uniform);
shape!(duress_seed::Seed: It(_));
members!(<duress_seed::Seed>: derive decide);
shape!(duress_seed::Shape: It::Constant, It::Uniform, It::Normal, It::Pareto);
members!(<duress_seed::Shape>: draw least);
