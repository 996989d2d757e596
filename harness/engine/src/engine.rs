//! The context that every operation takes as its first argument.

use std::any::{Any, TypeId};
use std::collections::HashMap;
#[cfg(feature = "run")]
use std::sync::MutexGuard;
use std::sync::{Arc, Mutex, PoisonError};

use duress_adapter::TargetAdapter;
use duress_checker_api::Checker;
use duress_core::plugin::{self, Opts};
use duress_deploy_api::Backend;
use duress_scenario::Scenario;
use duress_workload_api::Workload;

use crate::frontend::Silent;
#[cfg(feature = "run")]
use crate::image_resolver::ImageResolver;
use crate::{Failure, Frontend, Registry, SIM};

/// A set of plugins and a frontend. Cloning is cheap.
#[derive(Clone)]
pub struct Engine {
    registry: Arc<Registry>,
    program_simulator: Option<&'static dyn Backend>,
    definitions: Arc<Definitions>,
    frontend: Arc<dyn Frontend>,
    /// One value of each type, for [`Engine::shared`].
    shared: Arc<Mutex<HashMap<TypeId, Arc<dyn Any + Send + Sync>>>>,
    #[cfg(feature = "run")]
    images: Arc<Mutex<ImageResolver>>,
}

/// The names and options of the plugins, in the form that the scenario parser borrows.
struct Definitions {
    targets: Vec<&'static dyn plugin::Target>,
    workloads: Vec<&'static dyn plugin::Workload>,
    checkers: Vec<plugin::CheckerDescriptor>,
}

impl From<&[&'static dyn TargetAdapter]> for Engine {
    /// An engine with these targets and the built-in workloads and checkers.
    fn from(targets: &[&'static dyn TargetAdapter]) -> Engine {
        Engine::new(Registry { targets: targets.to_vec(), ..Registry::standard() })
    }
}

impl Engine {
    /// An engine that discards warnings and handles no signals.
    pub fn new(mut registry: Registry) -> Engine {
        let program_simulator = registry.backends.iter().copied().find(|backend| backend.name() == SIM);
        registry.backends.retain(|backend| backend.name() != SIM);
        let define =
            |checker: &&dyn Checker| plugin::CheckerDescriptor { name: checker.name(), options: checker.options() };
        let definitions = Definitions {
            targets: registry.targets.iter().map(|adapter| adapter.target()).collect(),
            workloads: registry.workloads.iter().map(|workload| *workload as &dyn plugin::Workload).collect(),
            checkers: registry.checkers.iter().map(define).collect(),
        };
        Engine {
            registry: Arc::new(registry),
            program_simulator,
            definitions: Arc::new(definitions),
            frontend: Arc::new(Silent),
            shared: Arc::default(),
            #[cfg(feature = "run")]
            images: Arc::default(),
        }
    }

    /// Replaces the frontend.
    #[must_use]
    pub fn with_frontend(self, frontend: Arc<dyn Frontend>) -> Engine {
        Engine { frontend, ..self }
    }

    pub(crate) fn frontend(&self) -> &dyn Frontend {
        self.frontend.as_ref()
    }

    /// The value of a type in which this engine and its clones collect facts from their runs.
    pub(crate) fn shared<T: Any + Default + Send + Sync>(&self) -> Arc<T> {
        let mut all = self.shared.lock().unwrap_or_else(PoisonError::into_inner);
        let value = all.entry(TypeId::of::<T>()).or_insert_with(|| Arc::new(T::default()));
        value.clone().downcast().expect("each value is stored under its own type")
    }

    /// An engine that knows nothing of this one's runs, such as the files that they have used.
    #[must_use]
    pub fn without_past_runs(&self) -> Engine {
        Engine { shared: Arc::default(), ..self.clone() }
    }

    /// The container images of this engine and its clones.
    #[cfg(feature = "run")]
    pub(crate) fn images(&self) -> MutexGuard<'_, ImageResolver> {
        self.images.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Passes a warning to the frontend.
    pub fn warn(&self, message: &str) {
        self.frontend.warn(message);
    }

    /// All targets. The first is the default.
    pub fn targets(&self) -> impl Iterator<Item = &'static dyn TargetAdapter> {
        self.registry.targets.iter().copied()
    }

    /// The target with this name.
    pub fn target(&self, name: &str) -> Option<&'static dyn TargetAdapter> {
        self.targets().find(|adapter| adapter.target().name() == name)
    }

    /// The target of a scenario.
    pub fn target_of(&self, scenario: &Scenario) -> Result<&'static dyn TargetAdapter, Failure> {
        let name = scenario.target.kind();
        self.target(name).ok_or_else(|| Failure::Usage(format!("this binary does not include the {name} target")))
    }

    /// All workloads.
    pub fn workloads(&self) -> &[&'static dyn Workload] {
        &self.registry.workloads
    }

    /// The workload with this name.
    pub fn workload(&self, name: &str) -> Option<&'static dyn Workload> {
        self.workloads().iter().copied().find(|workload| workload.name() == name)
    }

    /// All checkers.
    pub fn checkers(&self) -> &[&'static dyn Checker] {
        &self.registry.checkers
    }

    /// The checker with this name, configured with `options`.
    pub(crate) fn checker(&self, name: &str, options: &Opts) -> Option<Box<dyn Checker>> {
        let checker = self.checkers().iter().copied().find(|checker| checker.name() == name)?;
        Some(checker.with(options).unwrap_or_else(|| Box::new(checker)))
    }

    /// All backends for real processes. The first is the default.
    pub fn backends(&self) -> &[&'static dyn Backend] {
        &self.registry.backends
    }

    /// The backend with this name. [`SIM`] names the program simulator.
    pub fn backend(&self, name: &str) -> Option<&'static dyn Backend> {
        self.backends().iter().copied().chain(self.program_simulator).find(|backend| backend.name() == name)
    }

    /// The name of the default backend, or `local` if none is registered.
    pub fn default_backend(&self) -> &'static str {
        self.backends().first().map_or("local", |backend| backend.name())
    }

    /// The names and options of all targets, workloads and checkers, for parsing scenarios.
    pub fn definitions(&self) -> plugin::PluginCatalog<'_> {
        let Definitions { targets, workloads, checkers } = self.definitions.as_ref();
        plugin::PluginCatalog { targets, workloads, checkers }
    }
}
