//! Runs one command under the supervisor and all subsystems, to debug the simulator.
//!
//! Usage: `supervise [--seed N] [--stops] DIRECTORY COMMAND...`, with absolute paths in the command. The command's output
//! goes to standard error. `DIRECTORY` receives the record and, with `--stops`, a line per stop.

use std::error::Error;
use std::ffi::OsString;
use std::fs;
use std::path::Path;

use duress_program_sim_api::{RECORD_FILE, STOPS_FILE, SimulationOptions, SimulationRecord};
use duress_secrets::Mask;
use duress_simulated::sandbox::{self, RelocatedScenario, Sandbox};

fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let mut rest = args.as_slice();
    let mut seed = 1;
    let mut options = SimulationOptions::default();
    let (directory, command) = loop {
        match rest {
            [flag, value, tail @ ..] if flag == "--seed" => (seed, rest) = (value.parse()?, tail),
            [flag, tail @ ..] if flag == "--stops" => (options.stops, rest) = (true, tail),
            [directory, command @ ..] if !command.is_empty() => break (Path::new(directory), command),
            _ => return Err("usage: supervise [--seed N] [--stops] DIRECTORY COMMAND...".into()),
        }
    };
    let os_strings = |words: &[String]| words.iter().map(OsString::from).collect::<Vec<_>>();
    if sandbox::is_entered() {
        let sandbox = Sandbox::create(RelocatedScenario::default(), Default::default(), directory)?;
        let simulate =
            || duress_simulated::simulate(&sandbox, "/usr/bin/env", &os_strings(command), seed, &options, None);
        std::process::exit(sandbox.run(directory, || Mask::for_scenario(""), simulate)?);
    }
    fs::create_dir_all(directory)?;
    for stale in [RECORD_FILE, STOPS_FILE].map(|name| directory.join(name)).iter().filter(|path| path.exists()) {
        fs::remove_file(stale)?;
    }
    let status = sandbox::enter(&os_strings(&args))?.wait()?;
    let SimulationRecord { trace_hash, stops, virtual_ns, cpu_ns, aborted, .. } =
        serde_json::from_slice(&fs::read(directory.join(RECORD_FILE))?)?;
    let virtual_s = virtual_ns as f64 / 1e9;
    let cpu_s = cpu_ns as f64 / 1e9;
    let end = aborted.map_or(status.to_string(), |reason| format!("aborted: {reason}"));
    println!("trace {trace_hash}, {stops} stops, {virtual_s:.3} virtual s, {cpu_s:.3} CPU s, {end}");
    std::process::exit(status.code().unwrap_or(1))
}
