//! `duress ps`: lists this user's clusters.

use std::process::ExitCode;

use duress_engine::{Failure, program};
use duress_operate::registry;
use duress_operate::registry::Kept;
use tabled::builder::Builder;
use tabled::settings::Style;

use super::args::Form;

use crate::json;

pub(crate) fn ps(form: &Form) -> Result<ExitCode, Failure> {
    let all = Kept::all()?;
    let chosen = registry::chosen();
    let state = |kept: &Kept| if kept.is_up() { "up".to_owned() } else { kept.fate() };
    let object = |kept: &Kept| json::ClusterRow {
        name: kept.name.to_string(),
        up: kept.is_up(),
        state: state(kept).to_string(),
        scenario: kept.scenario.to_string(),
        run: kept.directory.to_string_lossy().into_owned(),
    };
    form.tell(&json::PsOutput { clusters: all.iter().map(object).collect() }, || {
        if all.is_empty() {
            return println!("no cluster is kept; `{} up -d` starts one", program::name());
        }
        let mut table = Builder::default();
        table.push_record(["", "name", "scenario", "state"]);
        for kept in &all {
            let mark = if chosen.as_deref() == Some(&kept.name) { "*" } else { "" };
            table.push_record([mark.to_owned(), kept.name.clone(), kept.scenario.clone(), state(kept)]);
        }
        println!("{}", table.build().with(Style::blank()));
    })
}
