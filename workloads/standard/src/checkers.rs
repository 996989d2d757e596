//! Looks up a workload's default checkers by name.

use duress_checker_api::Judge;

/// The checkers with these names. Panics if a name is not in [`duress_catalog::all`].
pub fn judged_by(names: &[&str]) -> Vec<Box<dyn Judge>> {
    let judge = |name: &&str| duress_catalog::named(name).unwrap_or_else(|| panic!("there is no checker {name}"));
    names.iter().map(|name| Box::new(judge(name)) as Box<dyn Judge>).collect()
}
