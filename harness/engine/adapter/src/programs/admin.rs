//! The administrative steps of nodes that are programs.

use std::os::unix::net::UnixStream;

use duress_core::plugin::Opts;
use duress_core::plugin::admin::{ActionPlan, FinalCheckPlan, MembershipPlan, StepRequest};

use super::AdapterError;
use super::NodePlacement;

const NO_STEPS: &str = "this target does not support actions";

/// Plans and executes actions, membership changes and final checks.
pub trait Administrator {
    /// The declared action with this name.
    fn action(&self, _options: &Opts, _name: &str) -> Option<ActionPlan> {
        None
    }

    /// The support for membership changes, if any.
    fn membership(&self, _options: &Opts) -> Option<MembershipPlan> {
        None
    }

    /// The checks to run on every member after the final reads.
    fn final_checks(&self, _options: &Opts) -> Vec<FinalCheckPlan> {
        Vec::new()
    }

    /// The configuration for [`run_step`](Self::run_step). `placement` describes the node that the step is about.
    /// Planning a step has no side effects.
    ///
    /// # Errors
    /// If the target has no such step, or the step is invalid.
    fn step(
        &self,
        _options: &Opts,
        _placement: &NodePlacement<'_>,
        _request: &StepRequest,
    ) -> Result<serde_json::Value, AdapterError> {
        Err(NO_STEPS.into())
    }

    /// Executes a step on a node's host, and sends its [`StepResult`](duress_core::plugin::admin::StepResult) as JSON.
    ///
    /// # Errors
    /// If the result cannot be sent.
    fn run_step(&self, _config: serde_json::Value, _control: UnixStream) -> Result<(), AdapterError> {
        Err(NO_STEPS.into())
    }
}
