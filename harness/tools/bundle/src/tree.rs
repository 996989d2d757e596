//! Builds the masked tree of files that goes with a scenario of programs.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use duress_engine::program_sim::RunFingerprint;
use duress_engine::project::Named;
use duress_engine::{Failure, project};
use duress_secrets::PortableScenario;

use crate::inputs::Selector;
use crate::layout::Layout;
use crate::observed::Observed;
use crate::places::{Checkout, Places};
use crate::selection::Selection;

/// The files that a bundle has besides the records of its run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileScope {
    /// None. A replay needs a checkout.
    Nothing,
    /// Those of the project, without its dependencies.
    Project,
    /// Also the dependencies, the libraries and the images, so that a replay needs only Duress.
    Standalone,
}

/// The records of a run. A copied repro has only its fingerprint, and a real run only its directory.
#[derive(Default)]
pub(crate) struct RunFacts<'a> {
    pub(crate) directory: Option<&'a Path>,
    pub(crate) observed: Option<Observed>,
    pub(crate) recorded: Option<&'a RunFingerprint>,
}

/// The scenario and the files of a bundle of programs.
pub(crate) struct ProgramFiles {
    /// The scenario has the paths that the programs saw.
    pub(crate) portable: PortableScenario,
    pub(crate) layout: Layout,
    /// The files that the run needs and the bundle lacks, each with the reason.
    pub(crate) omitted: BTreeMap<PathBuf, &'static str>,
    /// Whether neither a simulation nor Git knows the project's files.
    pub(crate) has_only_named: bool,
}

impl ProgramFiles {
    /// The files of the scenario `yaml`, whose paths lead into the checkout at hand.
    pub(crate) fn new(
        yaml: &str,
        checkout: &Checkout,
        RunFacts { directory, observed, recorded }: RunFacts<'_>,
        scope: FileScope,
    ) -> Result<ProgramFiles, Failure> {
        let named = Named::by(yaml);
        let own = observed.as_ref().and_then(|observed| observed.surroundings.as_ref());
        let places = Places::new(checkout, &named, recorded, own);
        let is_standalone = scope == FileScope::Standalone && observed.is_some();
        let layout = places.folders(&named, recorded.and_then(RunFingerprint::home), is_standalone);
        let Selection { mut layout, files, mut omitted, .. } = if scope == FileScope::Nothing {
            Selection::without_files(layout)
        } else {
            Selector { places: &places, named: &named, observed: observed.as_ref(), recorded, is_standalone }
                .select(layout)
        };

        let mut portable = PortableScenario::new(yaml, files, directory)
            .map_err(|e| Failure::infrastructure("cannot mask the scenario", e))?;
        for path in &portable.withheld {
            let seen = places.surroundings.seen(path);
            layout.name_of(&seen).and_then(|name| layout.entries.remove(&name));
            omitted.insert(seen, "its credentials cannot be masked");
        }
        for (seen, layers) in &places.surroundings.directories {
            for layer in layers.iter().filter(|layer| *layer != seen) {
                portable.scenario = project::replace_paths(&portable.scenario, layer, &mut |inside| {
                    (places.surroundings.seen(&layer.join(inside)) == seen.join(inside)).then(|| seen.clone())
                });
            }
        }
        let has_only_named = scope != FileScope::Nothing && observed.is_none() && places.work_tree.is_none();
        Ok(ProgramFiles { portable, layout, omitted, has_only_named })
    }
}
