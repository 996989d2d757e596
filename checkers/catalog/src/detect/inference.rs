//! Chooses the models that fit the operations of a history.

use crate::models;
use duress_checker_api::{Checker, Initial, Settings};
use duress_core::history::Imported;

use crate::detect::capabilities::checks_levels;
use crate::detect::declared;
use crate::detect::features::HistoryFeatures;

/// The models inferred for a history.
pub struct ModelInference {
    /// The models that fit, the likeliest first.
    pub models: Vec<&'static dyn Checker>,
    /// The reason for choosing these models.
    pub reason: String,
    /// Whether no operation observes the object's state.
    pub write_only: bool,
}

/// No model fits the operations of a history.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot infer a model for operations such as {}; choose one with --model: {}", functions.join(", "), models.join(", "))]
pub struct NoModel {
    functions: Vec<String>,
    models: Vec<String>,
}

impl ModelInference {
    /// Infers the models.
    pub fn infer(history: &Imported) -> Result<ModelInference, NoModel> {
        if history.operations.is_empty() {
            return Ok(ModelInference { models: Vec::new(), reason: String::new(), write_only: false });
        }
        if let Some(model) = declared::model(history).and_then(models::named) {
            return Ok(ModelInference {
                models: vec![model],
                reason: "the file names its model".into(),
                write_only: false,
            });
        }
        let features = HistoryFeatures::new(history);
        if features.is_write_only() {
            return Ok(ModelInference { models: Vec::new(), reason: String::new(), write_only: true });
        }
        let (kinds, reason) = features.candidates();
        let models: Vec<_> = kinds.iter().filter_map(|kind| kind.iter().find_map(|name| models::named(name))).collect();
        if models.is_empty() {
            let functions = features.functions.iter().take(10).map(|name| name.to_string()).collect();
            return Err(NoModel { functions, models: models::all().iter().map(|model| model.name().into()).collect() });
        }
        Ok(ModelInference { models, reason: reason.to_string(), write_only: false })
    }

    /// Adapts the guess to what the command line says about the history: its initial state, its isolation level, or
    /// the permits of its locks.
    pub fn with_settings(mut self, settings: &Settings) -> ModelInference {
        let Settings { initial, isolation, permits, .. } = settings;
        if matches!(initial, Initial::Given(_)) && self.models.iter().any(|model| model.supports(initial)) {
            self.models.retain(|model| model.supports(initial));
        }
        if !isolation.is_empty() && !self.models.iter().any(|model| checks_levels(*model, *isolation)) {
            self.replace(&["multi-register", "long-fork"], "rw-register");
        }
        if permits.is_some() {
            self.replace(&["mutex"], "semaphore");
        }
        self
    }

    /// Makes `by` the only model if one of `any` was guessed.
    fn replace(&mut self, any: &[&str], by: &str) {
        if self.models.iter().any(|model| any.contains(&model.name())) {
            self.models = models::named(by).into_iter().collect();
        }
    }
}
