//! `duress doctor`: says what this machine can do, by trying it, and what to do where it can't; and the same
//! of a scenario, part by part, or of a client program alone.

mod checks;
mod client;
mod scenario;

use std::io::IsTerminal;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use duress_report::terminal;
use serde::Serialize;
use tabled::builder::Builder;

use crate::exit::Failure;
use crate::{backends, out};

pub(crate) use checks::tell_time;

pub(crate) const EXAMPLES: &str = "\
Examples:
  duress doctor              a table, on a terminal
  duress doctor kv.yaml      does each part of this scenario work? nodes, client, roles, faults
  duress doctor --world docker       do containers work, and each sort of fault in them?
  duress doctor --client python3 client.py {address}      does this client keep to the protocol?
  duress doctor --at 10.0.0.7 --client ./client {address}  and with the server that runs there?
  duress doctor --json | jq '.checks[] | select(.state != \"ok\")'

Everything is tried, in namespaces and files that are gone afterwards, not guessed from settings.
What is lacking keeps `duress run` from working; without what is optional only some faults, or
some comforts, are missing.

Exit codes: 0 everything that `duress run` needs is there; 254 something is lacking.";

#[derive(Debug, Args)]
pub(crate) struct DoctorArgs {
    /// A scenario whose parts are to be proven, each alone; the machine unless it is given
    pub(crate) scenario: Option<PathBuf>,
    /// A client program that speaks JSON lines, to be tried alone: its command, with {address} for whom it asks
    #[arg(long, value_name = "COMMAND", num_args = 1.., allow_hyphen_values = true, conflicts_with = "scenario")]
    pub(crate) client: Vec<String>,
    /// Where a server is that the client can ask
    #[arg(long, value_name = "ADDRESS", requires = "client")]
    pub(crate) at: Option<String>,
    /// In which world: nodes are started there, and faults of each sort tried on them
    #[arg(long, value_name = "WORLD", value_parser = backends::real(), conflicts_with = "client")]
    pub(crate) world: Option<String>,
    /// Change one key of what is tried, such as target.nodes=3; may be repeated
    #[arg(long = "set", value_name = "KEY=VALUE", conflicts_with = "client")]
    pub(crate) set: Vec<String>,
    /// Print what was found as JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// Where runs are to be kept: that disk's syncs are measured
    #[arg(long, value_name = "DIR", default_value = "duress-runs")]
    pub(crate) out: PathBuf,
}

/// How something was found.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum State {
    /// It is there.
    Ok,
    /// It isn't there, and `duress run` needs it.
    Lacking,
    /// It isn't there, and only what it is said to be for needs it.
    Optional,
}

impl State {
    fn name(self) -> &'static str {
        match self {
            State::Ok => "ok",
            State::Lacking => "LACKING",
            State::Optional => "optional",
        }
    }
}

/// One thing that was tried.
#[derive(Clone, Debug, Serialize)]
struct Check {
    name: String,
    state: State,
    /// What it is needed for.
    needed_for: String,
    /// What was found: a figure, a version, or what is wrong.
    found: String,
    /// What to do about it; empty if it is there, or nothing is known.
    fix: String,
}

impl Check {
    /// Something that runs need.
    fn needed(name: &str, needed_for: &str, result: Result<String, Lack>) -> Check {
        Check::new(name, needed_for, State::Lacking, result)
    }

    /// Something that runs can do without.
    fn optional(name: &str, needed_for: &str, result: Result<String, Lack>) -> Check {
        Check::new(name, needed_for, State::Optional, result)
    }

    fn new(name: &str, needed_for: &str, otherwise: State, result: Result<String, Lack>) -> Check {
        let (state, found, fix) = match result {
            Ok(found) => (State::Ok, found, String::new()),
            Err(Lack { what, fix }) => (otherwise, what, fix),
        };
        Check { name: name.into(), state, needed_for: needed_for.into(), found, fix }
    }
}

/// What is wrong, and what to do about it.
#[derive(Clone, Debug)]
struct Lack {
    what: String,
    fix: String,
}

impl Lack {
    fn new(what: impl std::fmt::Display, fix: impl Into<String>) -> Lack {
        Lack { what: what.to_string(), fix: fix.into() }
    }
}

pub(crate) fn doctor(args: &DoctorArgs) -> Result<ExitCode, Failure> {
    let (checks, what) = match &args.scenario {
        Some(file) => (scenario::all(Some(file), args)?, format!("{} doesn't work yet", file.display())),
        None if args.world.is_some() => (scenario::all(None, args)?, "clusters don't work there yet".to_string()),
        None if !args.client.is_empty() => {
            (client::all(&args.client, args.at.as_deref()), "this client doesn't keep to the protocol yet".to_string())
        }
        None => (checks::all(&args.out), "this machine can't run clusters yet".to_string()),
    };
    let lacking = checks.iter().filter(|check| check.state == State::Lacking).count();
    if args.json {
        out::json("doctor", None, serde_json::json!({ "ok": lacking == 0, "checks": checks }));
    } else if std::io::stdout().is_terminal() {
        println!("{}", table(&checks));
    } else {
        print!("{}", plain(&checks));
    }
    match lacking {
        0 => Ok(ExitCode::SUCCESS),
        1 => Err(Failure::Infrastructure(format!("{what}: one thing is lacking"))),
        n => Err(Failure::Infrastructure(format!("{what}: {n} things are lacking"))),
    }
}

/// For a person.
fn table(checks: &[Check]) -> String {
    let mut builder = Builder::default();
    builder.push_record(["", "what", "needed for", "found, and what to do about it"]);
    for check in checks {
        let fix = if check.fix.is_empty() { String::new() } else { format!("\n{}", check.fix) };
        let found = format!("{}{fix}", check.found);
        builder.push_record([check.state.name(), &check.name, &check.needed_for, &found]);
    }
    terminal::drawn(builder, out::options())
}

/// For a log: a line for each thing, and one for what to do about it.
fn plain(checks: &[Check]) -> String {
    let mut text = String::new();
    for Check { name, state, needed_for, found, fix } in checks {
        let found = if found.is_empty() { String::new() } else { format!(": {found}") };
        match state {
            State::Ok => text += &format!("{:<8} {name}{found}\n", state.name()),
            _ => text += &format!("{:<8} {name}{found} (needed for {needed_for})\n", state.name()),
        }
        if !fix.is_empty() {
            let end = if fix.ends_with(['.', '?']) { "" } else { "." };
            text += &format!("         {fix}{end}\n");
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_lacking_is_shown_with_its_fix() {
        let checks = [
            Check::needed("veth pairs", "every run", Ok("made one".into())),
            Check::needed("namespaces", "every run", Err(Lack::new("refused", "Run it as root"))),
            Check::optional("tshark", "reading captures", Err(Lack::new("not found", "apt install tshark"))),
        ];
        assert_eq!(
            plain(&checks),
            "ok       veth pairs: made one\n\
             LACKING  namespaces: refused (needed for every run)\n         Run it as root.\n\
             optional tshark: not found (needed for reading captures)\n         apt install tshark.\n"
        );
        let table = table(&checks);
        for word in ["LACKING", "optional", "Run it as root", "reading captures", "made one"] {
            assert!(table.contains(word), "no {word} in\n{table}");
        }
    }
}
