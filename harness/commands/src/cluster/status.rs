//! `duress status` and `top`: show a cluster's nodes and active faults.

use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use duress_engine::Failure;
use duress_operate::protocol::{Standing, Wanted};
use duress_operate::registry::Kept;
use duress_operate::status::{HEADINGS, cells, rate};
use duress_run::Look;
use tabled::builder::Builder;
use tabled::settings::Style;

use super::args::{Form, Which};

use crate::json;

/// The refresh interval of `--watch`.
const AGAIN: Duration = Duration::from_secs(1);

#[derive(Debug, Args)]
pub(crate) struct StatusArgs {
    /// The cluster's name [default: the current context, else the only cluster]
    name: Option<String>,
    /// The cluster's name, as an option
    #[arg(long, short = 'c', value_name = "NAME", conflicts_with = "name")]
    cluster: Option<String>,
    /// Refresh every second
    #[arg(long, short)]
    watch: bool,
    #[command(flatten)]
    form: Form,
}

pub(crate) fn status(args: &StatusArgs) -> Result<ExitCode, Failure> {
    let kept = Kept::meant(args.name.as_deref().or(args.cluster.as_deref()))?;
    let mut before: Option<Look> = None;
    loop {
        let Standing { look, violated } = kept.want(&Wanted::Look)?;
        let rate = before.as_ref().map(|before| rate(before, &look));
        let object = json::StatusOutput { cluster: kept.name.to_string(), look: look.clone(), violated };
        args.form.tell(&object, || {
            if args.watch {
                // Move the cursor home and clear the screen.
                crate::console::write(b"\x1b[H\x1b[J");
            }
            print!("{}", told(&kept.name, &look, violated, rate, args.form.is_wide()));
        })?;
        if !args.watch {
            return Ok(ExitCode::SUCCESS);
        }
        before = Some(look);
        std::thread::sleep(AGAIN);
    }
}

pub(crate) fn top(which: &Which) -> Result<ExitCode, Failure> {
    duress_operate::top::run(which.cluster()?).map(|()| ExitCode::SUCCESS)
}

fn told(name: &str, look: &Look, violated: bool, rate: Option<f64>, wide: bool) -> String {
    let mut table = Builder::default();
    table.push_record(HEADINGS.into_iter().take(if wide { 9 } else { 7 }));
    look.nodes.iter().for_each(|node| table.push_record(cells(node, wide)));
    let rate = rate.map_or(String::new(), |rate| format!(", {rate:.0}/s now"));
    let clients = match look.load {
        None => "no clients at work".to_owned(),
        Some(0.0) => "clients at work".into(),
        Some(rate) => format!("clients at work, {rate} operations/s wanted"),
    };
    let mut text = format!(
        "{name}: up for {:.0} s; {} operations ok, {} failed, {} unknown{rate}; {clients}\n\n{}\n\n",
        look.seconds,
        look.ok,
        look.fail,
        look.info,
        table.build().with(Style::blank())
    );
    for fault in &look.faults {
        text += &format!("fault {}: {}\n", fault.number, fault.what);
    }
    if look.faults.is_empty() {
        text += "no fault in force\n";
    }
    if violated {
        text += "A PROMISE WAS BROKEN: the answers so far contradict each other; `duress down` tells how\n";
    }
    text
}
