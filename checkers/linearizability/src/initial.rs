//! Binds a checker to the initial state that a scenario gives.

use duress_checker_api::initial::INITIAL;
use duress_checker_api::{Initial, Judge, Report, Run, Settings};
use duress_core::plugin::Opts;

/// A checker with a configured initial state.
struct Begun {
    judge: Box<dyn Judge>,
    initial: Initial,
}

/// Binds a checker to the `initial` option.
pub(crate) fn begun(judge: Box<dyn Judge>, options: &Opts) -> Option<Box<dyn Judge>> {
    let initial = options.maybe_text(INITIAL.name).map(|text| text.parse().unwrap_or_default());
    Some(Box::new(Begun { judge, initial: initial.unwrap_or_default() }))
}

impl Judge for Begun {
    fn name(&self) -> &'static str {
        self.judge.name()
    }

    fn about(&self) -> &'static str {
        self.judge.about()
    }

    fn heeds(&self, _: &Initial) -> bool {
        true
    }

    fn judge(&self, run: &Run<'_>, settings: &Settings) -> Report {
        // An initial state in the settings comes from the command line and overrides the scenario's.
        let initial = if settings.initial == Initial::Usual { &self.initial } else { &settings.initial };
        self.judge.judge(run, &Settings { initial: initial.clone(), ..settings.clone() })
    }
}
