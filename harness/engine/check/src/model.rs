//! A handle to a built-in checker or to one that the caller supplies.

use std::fmt;
use std::sync::Arc;

use duress_checker_api::Checker;

use crate::Error;

/// A model or other checker to check a history against. Cheap to clone.
#[derive(Clone)]
pub struct Model(Origin);

#[derive(Clone)]
enum Origin {
    BuiltIn(&'static dyn Checker),
    Static(&'static dyn Checker),
    Owned(Arc<dyn Checker>),
}

impl Model {
    /// Wraps the caller's own checker.
    pub fn new(checker: impl Checker + 'static) -> Model {
        Model(Origin::Owned(Arc::new(checker)))
    }

    /// Looks up a built-in checker, such as `cas-register`.
    ///
    /// # Errors
    /// If no built-in checker has this name.
    pub fn named(name: &str) -> Result<Model, Error> {
        Model::among(name, &duress_catalog::all().collect::<Vec<_>>())
    }

    /// Looks up a checker in a registry of all built-in checkers and plugins. A built-in checker takes precedence.
    ///
    /// # Errors
    /// If no checker has this name.
    pub fn among(name: &str, registry: &[&'static dyn Checker]) -> Result<Model, Error> {
        let plugin = || registry.iter().copied().find(|checker| checker.name() == name).map(Model::from);
        duress_catalog::named(name).map(Model::built_in).or_else(plugin).ok_or_else(|| {
            let names: Vec<&str> = registry.iter().map(|checker| checker.name()).collect();
            Error::Usage(format!("unknown model {name:?}; expected one of {}", names.join(", ")))
        })
    }

    /// The checker's name.
    pub fn name(&self) -> &'static str {
        self.checker().name()
    }

    pub(crate) fn built_in(checker: &'static dyn Checker) -> Model {
        Model(Origin::BuiltIn(checker))
    }

    /// Shortcuts are selected by this name, so they never apply to a caller's checker that shares a built-in name.
    pub(crate) fn built_in_name(&self) -> Option<&'static str> {
        matches!(self.0, Origin::BuiltIn(_)).then(|| self.name())
    }

    pub(crate) fn checker(&self) -> &dyn Checker {
        match &self.0 {
            Origin::BuiltIn(checker) | Origin::Static(checker) => *checker,
            Origin::Owned(checker) => checker.as_ref(),
        }
    }
}

impl From<&'static dyn Checker> for Model {
    fn from(checker: &'static dyn Checker) -> Model {
        Model(Origin::Static(checker))
    }
}

impl fmt::Debug for Model {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Model").field(&self.name()).finish()
    }
}
