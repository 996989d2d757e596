//! The files that a simulated run was seen to look up and to read.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{BufReader, Read};
use std::path::{Path, PathBuf};

use duress_deploy_api::view::Surroundings;
use duress_engine::program_sim::{LISTINGS_FILE, LOOKUPS_FILE, READS_FILE, RunFingerprint, SimulationOptions};
use duress_engine::real::{self, Batch, Keep};
use duress_engine::replay::{ReplayPlan, ReplayPlanner};
use duress_engine::{Engine, Failure, RunDir, SIM};

const MAX_LIST_BYTES: u64 = 64 << 20;

/// The paths of one run, as its programs saw them.
pub(crate) struct Observed {
    pub(crate) lookups: BTreeSet<PathBuf>,
    pub(crate) reads: BTreeSet<PathBuf>,
    pub(crate) listings: BTreeSet<PathBuf>,
    /// The way to the files on this machine. `None` for a run that was made elsewhere.
    pub(crate) surroundings: Option<Surroundings>,
}

impl Observed {
    /// `None` for a real run, and for a simulated one that is valid or comes from an earlier release.
    pub(crate) fn stored(run: &RunDir) -> Option<Observed> {
        let list = |name: &str| {
            let file = File::open(run.path().join(name)).ok()?;
            serde_json::from_reader(BufReader::new(file).take(MAX_LIST_BYTES)).ok()
        };
        let own = RunFingerprint::read(run).filter(|_| RunFingerprint::is_made_here(run));
        let surroundings = own.map(|fingerprint| fingerprint.places());
        Some(Observed {
            lookups: list(LOOKUPS_FILE)?,
            reads: list(READS_FILE)?,
            listings: list(LISTINGS_FILE)?,
            surroundings,
        })
    }

    /// Replays the simulated run or the repro at `source`, which starts its programs.
    pub(crate) fn by_replay(engine: &Engine, source: &Path) -> Result<Option<Observed>, Failure> {
        let planner = ReplayPlanner { engine, backend: None, allow_programs: true, stretch: None, checks_fix: false };
        let ReplayPlan::Programs(repro) = planner.path(source)? else { return Ok(None) };
        let out = tempfile::tempdir().map_err(|e| Failure::infrastructure("cannot create a temporary directory", e))?;
        let surroundings = repro.provenance.surroundings.clone();
        let batch = Batch::new(engine, real::backend(engine, SIM)?, out.path(), None, Keep::Histories);
        let options = SimulationOptions { lookups: true, ..SimulationOptions::default() };
        let replay = repro.replay(&batch.within(surroundings.clone()), 1, &options, &|_, _, _| {})?;
        Ok(Observed::stored(&replay.directory)
            .map(|observed| Observed { surroundings: Some(surroundings), ..observed }))
    }
}
