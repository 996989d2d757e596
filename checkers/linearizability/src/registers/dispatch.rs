//! Chooses the register checker that gives the best explanation for a history.

use duress_checker_api::Reads;
use duress_checker_api::initial::INITIAL;
use duress_checker_api::run_checker;
use duress_checker_api::{Checker, Initial, RegisterOp, Report, Run, Settings};
use duress_core::plugin::{Opt, Opts};

use crate::checker::Linearizable;
use crate::initial::with_initial;
use crate::object::Object;
use crate::objects::register::Registers;

/// Dispatches each history to the register checker that explains it best.
pub(crate) struct RegisterDispatch(pub Registers);

impl Checker for RegisterDispatch {
    fn name(&self) -> &'static str {
        self.0.name()
    }

    fn about(&self) -> &'static str {
        self.0.description()
    }

    fn supports(&self, _: &Initial) -> bool {
        true
    }

    fn options(&self) -> &'static [Opt] {
        &[INITIAL]
    }

    fn with(&self, options: &Opts) -> Option<Box<dyn Checker>> {
        with_initial(Box::new(RegisterDispatch(self.0)), options)
    }

    fn reads(&self) -> Reads {
        Reads::Packed
    }

    fn check(&self, run: &Run<'_>, settings: &Settings) -> Report {
        let run = &run.view();
        let is_supported = |op| match RegisterOp::from_op(op) {
            Some(RegisterOp::Cas { .. }) => self.0.cas,
            found => found.is_some(),
        };
        // The generic checker reports unsupported operations consistently across models.
        let unknown = settings.initial == Initial::Any;
        if run.foreign || unknown || !(0..run.operation_count()).all(|at| is_supported(run.operation(at).op)) {
            return run_checker(&Linearizable(self.0), run, settings);
        }
        run_checker(&super::Linearizable::default(), run, settings).renamed(self.name())
    }
}
