//! A shard of a matrix: every n-th combination, with a checkpoint after each.

use std::collections::BTreeMap;

use duress_engine::Failure;
use duress_validate::matrix::{Axis, Cell, cell_count, explore_cell};
use duress_validate::{LoadVariant, TrialRunner};

use crate::shards::file::ShardFile;
use crate::shards::matrix::{CellResult, MatrixResult};
use crate::shards::result::{Payload, ShardResult};

/// Tests the shard's combinations that are not in `resumed`.
pub fn matrix(
    file: &ShardFile,
    resumed: Option<ShardResult>,
    axes: &[Axis],
    load: &LoadVariant<'_>,
    trials: &TrialRunner,
) -> Result<ShardResult, Failure> {
    let stored_axes = axes.iter().map(|axis| (axis.name.clone(), axis.values.clone())).collect();
    let mut result = MatrixResult { axes: stored_axes, cells: BTreeMap::new() };
    result.validate().map_err(|problem| Failure::Usage(format!("--matrix cannot be sharded: {problem}")))?;
    match resumed.map(|state| state.result) {
        Some(Payload::Matrix(earlier)) => result.add(earlier).map_err(|problem| file.unresumable(&problem))?,
        Some(_) => return Err(file.unresumable("the results are not those of a matrix")),
        None => {}
    }
    for position in file.shard().positions(cell_count(axes)) {
        if result.cells.contains_key(&position) {
            continue;
        }
        let checkpoint = file.save(Payload::Matrix(result.clone()), false)?;
        match explore_cell(axes, position, load, trials) {
            // An interrupted combination did not get its full time, so the next attempt repeats it.
            Err(Failure::Interrupted(_)) => return Ok(checkpoint),
            Ok(_) if trials.is_stopped() => return Ok(checkpoint),
            cell => result.cells.insert(position, stored(&cell?)),
        };
    }
    file.save(Payload::Matrix(result), true)
}

fn stored(cell: &Cell) -> CellResult {
    let trial = cell.trial();
    CellResult {
        label: cell.label().to_owned(),
        summary: cell.summary(),
        runs: trial.map_or(0, |trial| trial.totals.runs),
        costs_ms: cell.costs().map(|costs| [costs.read_ms, costs.write_ms, costs.outage_ms]),
        findings: trial.iter().flat_map(|trial| &trial.findings).cloned().collect(),
    }
}
