//! Binds a checker to the initial state that a scenario gives.

use duress_checker_api::Reads;
use duress_checker_api::initial::INITIAL;
use duress_checker_api::run_checker;
use duress_checker_api::{Checker, Initial, Report, Run, Settings};
use duress_core::plugin::Opts;

/// A checker with a configured initial state.
struct WithInitial {
    checker: Box<dyn Checker>,
    initial: Initial,
}

/// Binds a checker to the `initial` option.
pub(crate) fn with_initial(checker: Box<dyn Checker>, options: &Opts) -> Option<Box<dyn Checker>> {
    let initial = options.maybe_text(INITIAL.name).map(|text| text.parse().unwrap_or_default());
    Some(Box::new(WithInitial { checker, initial: initial.unwrap_or_default() }))
}

impl Checker for WithInitial {
    fn name(&self) -> &'static str {
        self.checker.name()
    }

    fn about(&self) -> &'static str {
        self.checker.about()
    }

    fn supports(&self, _: &Initial) -> bool {
        true
    }

    fn reads(&self) -> Reads {
        Reads::Packed
    }

    fn check(&self, run: &Run<'_>, settings: &Settings) -> Report {
        let run = &run.view();
        // An initial state in the settings comes from the command line and overrides the scenario's.
        let initial = if settings.initial == Initial::Usual { &self.initial } else { &settings.initial };
        run_checker(&*self.checker, run, &Settings { initial: initial.clone(), ..settings.clone() })
    }
}
