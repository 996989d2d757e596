//! Binds a checker to the initial state that a scenario gives.

use duress_checker_api::initial::INITIAL;
use duress_checker_api::{Checker, Examination, Initial, Report, Run, RunView, Settings};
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

    fn heeds(&self, _: &Initial) -> bool {
        true
    }

    fn judge(&self, run: &Run<'_>, settings: &Settings) -> Report {
        self.examine(run, settings).into_report()
    }

    fn examine(&self, run: &Run<'_>, settings: &Settings) -> Examination {
        self.examine_view(&run.into(), settings)
    }

    fn examine_view(&self, run: &RunView<'_>, settings: &Settings) -> Examination {
        // An initial state in the settings comes from the command line and overrides the scenario's.
        let initial = if settings.initial == Initial::Usual { &self.initial } else { &settings.initial };
        self.checker.examine_view(run, &Settings { initial: initial.clone(), ..settings.clone() })
    }
}
