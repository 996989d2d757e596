//! A shard of a hunt: an ordinary hunt of one block of seeds, whose checkpoints go to the result file.

use duress_checker_api::{Class, Verdict};
use duress_engine::Failure;
use duress_engine::hunt::{FinishedHunt, HuntRequest, Resume};
use duress_hunt::Totals;
use duress_scenario::Scenario;

use crate::shards::file::ShardFile;
use crate::shards::result::{Payload, ShardResult};

/// The maximum size of an embedded history, in bytes. The repro of a longer one is still stored.
const MAX_HISTORY: usize = 4 << 20;

/// A shard whose hunt the caller runs.
pub struct HuntShard<'a> {
    /// The scenario, with the shard's first seed.
    pub scenario: Scenario,
    pub request: HuntRequest,
    file: &'a ShardFile,
}

impl<'a> HuntShard<'a> {
    /// The stored state of the shard. One that was [reopened](crate::shards::reopen) with nothing left to do is finished again.
    pub fn resume(file: &ShardFile) -> Result<Option<ShardResult>, Failure> {
        let finish = |state: ShardResult| match &state.result {
            Payload::Hunt(totals) if !state.finished && totals.cursor.is_none() => file.save(state.result, true),
            _ => Ok(state),
        };
        file.resume()?.map(finish).transpose()
    }

    /// Narrows a whole hunt to the shard of `file`. Its time limit includes that of earlier attempts.
    pub fn new(
        file: &'a ShardFile,
        resumed: Option<ShardResult>,
        scenario: &Scenario,
        mut request: HuntRequest,
    ) -> Result<HuntShard<'a>, Failure> {
        let seeds = file.shard().seeds(scenario.seed.unwrap_or_default(), request.options.seeds)?;
        let length = seeds.end - seeds.start;
        let fits = |totals: &Totals| {
            totals.runs.saturating_sub(totals.checklist.runs) <= length + 1
                && totals.processes.is_some() == request.backend.is_some()
        };
        let earlier = match resumed.map(|state| state.result) {
            Some(Payload::Hunt(totals)) if fits(&totals) => Some(totals),
            Some(_) => return Err(file.unresumable("the results are not those of this hunt")),
            None => None,
        };
        request.spent = earlier.as_ref().map(|totals| totals.elapsed).unwrap_or_default();
        request.resume = earlier.map_or(Resume::No, Resume::From);
        // Without --runs, the blocks are not parts of one sequence.
        request.preceding = request.options.seeds.map_or(0, |_| seeds.start - scenario.seed.unwrap_or_default());
        let options = &mut request.options;
        options.seeds = options.seeds.map(|_| length);
        // One shard runs the regressions for all.
        options.regressions.take_if(|_| file.shard().index() > 1);
        // Only runs of processes leave files. Resuming reopens the latest hunt in a directory, so each shard has its own.
        options.out = options.out.take().filter(|_| request.backend.is_some()).map(|out| out.join(file.shard().name()));
        Ok(HuntShard { scenario: Scenario { seed: Some(seeds.start), ..scenario.clone() }, request, file })
    }

    fn save(&self, totals: &Totals, finished: bool) -> Result<ShardResult, Failure> {
        let options = &self.request.options;
        let mut totals = Totals { required_runs: options.seeds.filter(|_| options.time.is_none()), ..totals.clone() };
        totals.cursor.take_if(|_| finished);
        totals
            .findings
            .iter_mut()
            .for_each(|finding| _ = finding.history_text.take_if(|text| text.len() > MAX_HISTORY));
        self.file.save(Payload::Hunt(Box::new(totals)), finished)
    }

    /// Stores the results so far, and marks the shard as unfinished.
    pub fn checkpoint(&self, totals: &Totals) -> Result<(), Failure> {
        self.save(totals, false).map(drop)
    }

    /// Stores the result of the hunt. After an interruption or an infrastructure failure, the shard stays unfinished.
    pub fn finish(&self, hunt: &FinishedHunt) -> Result<ShardResult, Failure> {
        let totals = hunt.totals();
        let conclusion = hunt.totals().conclusion();
        let is_broken = (conclusion.verdict, conclusion.class) == (Verdict::Unknown, Some(Class::Infrastructure));
        self.save(totals, !hunt.interrupted && !is_broken)
    }
}
