//! Transactions, as [`duress_isolation::generate`] makes them.

use duress_checker_api::isolation::Level;
use duress_core::history::{Conventions, Format, Imported};
use duress_core::seed::Seed;
use duress_isolation::generate::{self, Options};
use duress_isolation::{TransactionKind, operations};

use crate::registers::Label;
use crate::{AnomalyInfo, HistoryRequest, Labelled};

/// The models, by name.
pub(crate) const MODELS: [(&str, TransactionKind); 2] =
    [("list-append", TransactionKind::ListAppend), ("rw-register", TransactionKind::Register)];

/// The anomalies of a transaction model.
pub(crate) fn anomalies(model: &str) -> Option<Vec<AnomalyInfo>> {
    let (_, kind) = MODELS.into_iter().find(|(name, _)| *name == model)?;
    Some(generate::anomalies(kind).map(|planted| (planted.name, planted.about)).collect())
}

/// Generates a history. It is valid if every level holds, and invalid if the strongest doesn't.
pub(crate) fn imported(kind: TransactionKind, seed: Seed, request: &HistoryRequest) -> Result<Labelled, String> {
    let options = Options {
        kind,
        level: request.level.unwrap_or(Level::StrictSerializable),
        transactions: request.operations,
        clients: request.clients,
        keys: request.keys,
        steps: request.steps,
        skew: request.skew,
        aborted: request.failed,
        indeterminate: request.indeterminate,
        anomaly: request.anomaly.clone(),
        ..Options::default()
    };
    let made = generate::generate(seed, &options).map_err(|error| error.to_string())?;
    let operations = operations(&made.history);
    let ends = operations.iter().filter(|operation| operation.completed.is_some()).count();
    let label = match (made.planted, options.level) {
        (Some(_), _) => Label::Invalid,
        (None, Level::StrictSerializable) => Label::Valid,
        (None, _) => Label::Perhaps,
    };
    let history = Imported {
        format: Format::Edn,
        conventions: Conventions::for_format(Format::Edn),
        entries: (operations.len() + ends) as u64,
        operations,
        nemesis: Vec::new(),
        independent: false,
        events: Vec::new(),
        truncated: false,
        account: Default::default(),
    };
    Ok(Labelled { history, label, planted: made.planted.map(|(at, _)| at as usize) })
}
