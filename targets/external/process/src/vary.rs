//! The `vary` option: the variables of a node's environment that a hunt draws for each varied run.

use duress_core::plugin::{Opt, OptionError, Opts};

const MAX: u64 = 1 << 53;
/// The options that can vary like variables: the name, the things that it counts, and its highest value.
const OPTIONS: [(&str, &str, u64); 2] = [("cpus", "CPUs", 8), ("nodes", "nodes", 32)];

const RANGE: &[Opt] = &[
    Opt::integer("min", 0..=MAX, 0, "The lowest value. Small values are drawn more often.").unset(),
    Opt::integer("max", 0..=MAX, 0, "The highest value.").unset(),
    Opt::words("values", "The values to choose from, in place of `min` and `max`."),
];

pub(crate) const VARY: Opt = Opt::groups(
    "vary",
    RANGE,
    "Variables of `environment` that hunts vary, by name: `{SNAPSHOT: {min: 2, max: 100}}`. `cpus` and `nodes` vary those options.",
);

/// Checks that each variable has a value as written, and either a range or a list.
pub(crate) fn check(options: &Opts) -> Result<(), OptionError> {
    for (name, range) in options.groups("vary") {
        let problem = |message: String| Err(OptionError::at(format!("vary.{name}"), message));
        let is_variable = options.pairs("environment").iter().any(|(variable, _)| variable == name);
        if let Some((_, counted, max)) = OPTIONS.into_iter().find(|(option, ..)| name == option && !is_variable) {
            let bounds = ["min", "max"].into_iter().filter_map(|key| range.maybe_integer(key));
            let mut counts = bounds.chain(range.words("values").iter().map(|text| text.parse().unwrap_or(0)));
            if !counts.all(|count| (1..=max).contains(&count)) {
                return problem(format!("the number of {counted} must be from 1 to {max}"));
            }
        } else if name.contains('.') || !is_variable {
            return problem(format!("{name} is not a variable of `environment`, which gives its value as written"));
        }
        match (range.maybe_integer("min"), range.maybe_integer("max"), range.words("values")) {
            (Some(min), Some(max), []) if min > max => return problem(format!("`min` ({min}) exceeds `max` ({max})")),
            (Some(_), Some(_), []) | (None, None, [_, ..]) => {}
            _ => return problem(format!("{name} needs either `min` and `max`, or `values`")),
        }
    }
    Ok(())
}
