//! `duress ps`: lists this user's clusters.

use std::process::ExitCode;

use duress_engine::{Failure, program};
use duress_operate::registry;
use duress_operate::registry::RegisteredCluster;
use tabled::builder::Builder;
use tabled::settings::Style;

use super::args::OutputArgs;

use crate::json;

pub(crate) fn ps(format: &OutputArgs) -> Result<ExitCode, Failure> {
    let all = RegisteredCluster::all()?;
    let context = registry::current_context();
    let state = |cluster: &RegisteredCluster| if cluster.is_up() { "up".to_owned() } else { cluster.exit_reason() };
    let object = |cluster: &RegisteredCluster| json::ClusterRow {
        name: cluster.name.to_string(),
        up: cluster.is_up(),
        state: state(cluster).to_string(),
        scenario: cluster.scenario.to_string(),
        run: cluster.directory.to_string_lossy().into_owned(),
    };
    format.print(&json::PsOutput { clusters: all.iter().map(object).collect() }, || {
        if all.is_empty() {
            return println!("no clusters; start one with `{} up -d`", program::name());
        }
        let mut table = Builder::default();
        table.push_record(["", "name", "scenario", "state"]);
        for cluster in &all {
            let mark = if context.as_deref() == Some(&cluster.name) { "*" } else { "" };
            table.push_record([mark.to_owned(), cluster.name.clone(), cluster.scenario.clone(), state(cluster)]);
        }
        println!("{}", table.build().with(Style::blank()));
    })
}
