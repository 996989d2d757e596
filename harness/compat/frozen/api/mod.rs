//! Names every public path, field, variant, method and associated item of release bdcf270.
//!
//! Nothing here runs. Removing or renaming a released item is a compile error. Never edit these files.

#![allow(unused, deprecated, elided_lifetimes_in_paths, clippy::all)]

/// Compiles a function, given everything after its name.
macro_rules! call {
    ($($function:tt)*) => { const _: () = { fn check $($function)* }; };
}

/// Matches a type, called `It` in the patterns, against its released fields or variants.
macro_rules! shape {
    ($type:path: $($pattern:pat),+) => { call!((it: &$type) { use $type as It; match it { $($pattern => {})+ } }); };
}

/// Names associated functions and constants. The brackets declare generic parameters.
macro_rules! members {
    (<$type:ty>: $($name:ident)+) => { members!([()] <$type>: $($name)+); };
    ([$($head:tt)+] <$type:ty>: $($name:ident)+) => { call!($($head)+ { $(let _ = <$type>::$name;)+ }); };
    ([$($head:tt)+] <$type:ty as $trait:path>: $($name:ident)+) => {
        call!($($head)+ { $(let _ = <$type as $trait>::$name;)+ });
    };
}

#[rustfmt::skip]
mod backend;
#[rustfmt::skip]
mod checkers;
#[rustfmt::skip]
mod facade;
#[rustfmt::skip]
mod history;
#[rustfmt::skip]
mod kit;
#[rustfmt::skip]
mod machine;
#[rustfmt::skip]
mod plug;
#[rustfmt::skip]
mod seed;
#[rustfmt::skip]
mod transactions;
#[rustfmt::skip]
mod workloads;
