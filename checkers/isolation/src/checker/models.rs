//! Gives a checker the level that a scenario names, which may also be one of Elle's models.

use duress_checker_api::isolation::{Level, Levels};
use duress_checker_api::{Checker, Initial, Reads, Report, Run, Settings};
use duress_core::plugin::Opt;

/// The checker for a name that `duress check --level` accepts, or `None` for any other name.
#[doc(hidden)]
pub fn at_level(name: &str, checker: impl FnOnce(Level) -> Box<dyn Checker>) -> Option<Box<dyn Checker>> {
    let model = Levels::named(name)?;
    Some(match model.iter().next() {
        Some(level) => checker(level),
        None => Box::new(ModelChecker { checker: checker(Level::StrictSerializable), model }),
    })
}

/// A checker whose default is a model, and not a level.
struct ModelChecker {
    checker: Box<dyn Checker>,
    model: Levels,
}

impl Checker for ModelChecker {
    fn name(&self) -> &'static str {
        self.checker.name()
    }

    fn about(&self) -> &'static str {
        self.checker.about()
    }

    fn supports(&self, initial: &Initial) -> bool {
        self.checker.supports(initial)
    }

    fn options(&self) -> &'static [Opt] {
        self.checker.options()
    }

    fn reads(&self) -> Reads {
        self.checker.reads()
    }

    fn check(&self, run: &Run<'_>, settings: &Settings) -> Report {
        let requested = settings.isolation;
        let has_own = requested.iter().next().is_some() || requested.rules().models().next().is_some();
        let isolation = if has_own { requested } else { requested.union(self.model) };
        self.checker.check(run, &Settings { isolation, ..settings.clone() })
    }
}
