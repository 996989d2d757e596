//! Looks up a workload's default checkers by name.

use duress_checker_api::Checker;

/// The checkers with these names. Panics if a name is not in [`duress_catalog::all`].
pub fn checkers_named(names: &[&str]) -> Vec<Box<dyn Checker>> {
    let lookup = |name: &&str| duress_catalog::named(name).unwrap_or_else(|| panic!("unknown checker {name}"));
    names.iter().map(|name| Box::new(lookup(name)) as Box<dyn Checker>).collect()
}
