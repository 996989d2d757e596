//! `duress clock`: skews or shows the clocks of any running process. Runs also start it, with
//! `--supervise`, as the supervisor of a host's clock.

use std::io::Write;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, ValueEnum};
use duress_checker_api::text;
use duress_clock::{Change, Clock, ClockState};
use duress_core::plugin::duration;
use duress_engine::Failure;
use duress_operate::clock_skew;
use duress_operate::clock_skew::Selection;

use crate::console;
use crate::json;

pub(crate) const EXAMPLES: &str = "\
Examples:
  # Show the skew and the number of clock reads
  duress clock 4711
  # Step the wall clock back by half a second
  duress clock 4711 --jump=-500ms
  # Run two clocks at double speed for 30 s
  duress clock 4711 --rate 2x --clock realtime,monotonic --for 30s
  # Step 200 ms forward and back, every 10 ms
  duress clock 4711 --strobe 200ms/10ms
  # Restore the true time for the process and its descendants
  duress clock 4711 --tree --reset

This works without a restart and in any language, on your own child processes or, as root, on any process.
Only clock reads through the vDSO are skewed. A wait with an absolute deadline still expires on the
true clock, so it may hang or spin. Clock faults in a run have neither limit.";

const DEADLINE_WARNING: &str = "warning: the deadlines of a running process cannot be translated, so its timed waits \
    may hang or spin while its clock is skewed. Clock faults in `duress run` and `duress up` translate them.";

#[derive(Debug, Args)]
pub(crate) struct ClockArgs {
    /// The process ID
    pub(crate) pid: i32,
    /// The clocks to change
    #[arg(long = "clock", value_enum, value_delimiter = ',', default_value = "realtime")]
    pub(crate) clocks: Vec<ClockArg>,
    /// Step the clocks forward, or backward if negative: --jump=-500ms
    #[arg(long, value_name = "DURATION", value_parser = signed, group = "change", allow_hyphen_values = true)]
    pub(crate) jump: Option<i64>,
    /// Change the clock rate: 500ppm, -200ppm, 2x
    #[arg(long, value_name = "RATE", value_parser = rate, group = "change", allow_hyphen_values = true)]
    pub(crate) rate: Option<f64>,
    /// Step the clocks forward and back at a fixed interval: 200ms/10ms
    #[arg(long, value_name = "BY/EVERY", value_parser = strobe, group = "change", allow_hyphen_values = true)]
    pub(crate) strobe: Option<(i64, Duration)>,
    /// Stop the clocks
    #[arg(long, group = "change")]
    pub(crate) freeze: bool,
    /// Restore the true time
    #[arg(long, group = "change")]
    pub(crate) reset: bool,
    /// Include all descendants of the process
    #[arg(long)]
    pub(crate) tree: bool,
    /// Reset the clocks after this time, or when this command exits or is killed; until then, --tree also skews new
    /// descendants
    #[arg(long = "for", value_name = "DURATION", value_parser = duration::read)]
    pub(crate) duration: Option<Duration>,
    /// Hold the skew on behalf of the parent process, while the parent is alive
    #[arg(long = "kept", hide = true, requires = "duration")]
    pub(crate) for_parent: bool,
    /// Supervise the clock of a host for the run that started this process
    #[arg(long, hide = true, conflicts_with_all = ["change", "duration", "tree"])]
    pub(crate) supervise: bool,
    /// Print the state as JSON
    #[arg(long)]
    pub(crate) json: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ClockArg {
    /// The wall clock
    Realtime,
    /// Never runs backwards
    Monotonic,
    /// Like monotonic, but includes time spent suspended
    Boottime,
}

impl From<ClockArg> for Clock {
    fn from(clock: ClockArg) -> Clock {
        match clock {
            ClockArg::Realtime => Clock::Realtime,
            ClockArg::Monotonic => Clock::Monotonic,
            ClockArg::Boottime => Clock::Boottime,
        }
    }
}

/// Nanoseconds, with a sign.
fn signed(text: &str) -> Result<i64, String> {
    let (sign, rest) = match text.strip_prefix('-') {
        Some(rest) => (-1, rest),
        None => (1, text.strip_prefix('+').unwrap_or(text)),
    };
    let duration = duration::read(rest).map_err(|error| error.to_string())?;
    let nanos = i64::try_from(duration.as_nanos()).map_err(|_| "the offset must be at most 30 years")?;
    Ok(sign * nanos)
}

/// Parts per million.
fn rate(text: &str) -> Result<f64, String> {
    let number = |text: &str| text.trim().parse::<f64>().map_err(|_| format!("{text:?} is not a number"));
    let ppm = match (text.strip_suffix("ppm"), text.strip_suffix('x')) {
        (Some(ppm), _) => number(ppm)?,
        (_, Some(times)) => (number(times)? - 1.0) * 1e6,
        _ => return Err("expected a rate such as 500ppm or 1.05x".into()),
    };
    Ok(ppm)
}

fn strobe(text: &str) -> Result<(i64, Duration), String> {
    let (by, every) = text.split_once('/').ok_or("expected OFFSET/INTERVAL, such as 200ms/10ms")?;
    Ok((signed(by)?, duration::read(every).map_err(|error| error.to_string())?))
}

impl ClockArgs {
    fn change(&self) -> Option<Change> {
        if let Some(by) = self.jump {
            return Some(Change::Jump(by));
        }
        if let Some(ppm) = self.rate {
            return Some(Change::Rate(ppm));
        }
        if let Some((by, every)) = self.strobe {
            return Some(Change::Strobe { by, every });
        }
        match (self.freeze, self.reset) {
            (true, _) => Some(Change::Freeze),
            (_, true) => Some(Change::Reset),
            _ => None,
        }
    }
}

pub(crate) fn run(args: &ClockArgs) -> Result<ExitCode, Failure> {
    if args.supervise {
        return clock_skew::supervise().map(|()| ExitCode::SUCCESS);
    }
    let clocks = args.clocks.iter().copied().map(Clock::from).collect();
    let selection =
        Selection { pid: args.pid, tree: args.tree, clocks, on_state: &|pid, state| show(args, pid, state) };
    let Some(change) = args.change() else {
        if args.duration.is_some() {
            return Err(Failure::Usage("--for needs a change: --jump, --rate, --strobe or --freeze".into()));
        }
        clock_skew::inspect(&selection)?;
        return Ok(ExitCode::SUCCESS);
    };
    if change != Change::Reset && !args.for_parent {
        // A closed stream must not prevent the change.
        let _ = writeln!(std::io::stderr(), "{DEADLINE_WARNING}");
    }
    match args.duration.filter(|_| change != Change::Reset) {
        Some(_) if !args.for_parent => {
            let arguments: Vec<_> = std::env::args_os().skip(1).chain(["--kept".into()]).collect();
            clock_skew::hold_in_child(&selection, &arguments).map(ExitCode::from)
        }
        duration => clock_skew::hold(&selection, change, duration).map(|()| ExitCode::SUCCESS),
    }
}

fn show(args: &ClockArgs, pid: i32, state: &ClockState) {
    if args.json {
        let clock = |reading: &duress_clock::Reading| {
            let value = json::ClockRow {
                skewed: reading.skewed,
                ahead_ns: reading.ahead_ns,
                rate_ppm: reading.rate_ppm,
                reads: reading.reads,
            };
            (reading.clock.to_string(), value)
        };
        let clocks = state.clocks.iter().map(clock).collect();
        let state = json::ClockOutput { pid, replaced: state.replaced, clocks };
        print_line(&console::object(None, &state).to_string());
        return;
    }
    if !state.replaced {
        return print_line(&format!("process {pid}: true time"));
    }
    for reading in state.clocks.iter().filter(|reading| reading.skewed || reading.reads > 0) {
        let ahead = reading.ahead_ns as f64 / 1e6;
        print_line(&format!(
            "process {pid}: {} {:+.3} ms, {:+.1} ppm, read {}",
            reading.clock,
            ahead,
            reading.rate_ppm,
            text::count(reading.reads as usize, "time")
        ));
    }
}

/// Prints a line and ignores errors, because a closed stream must not prevent the reset.
fn print_line(line: &str) {
    let _ = writeln!(std::io::stdout(), "{}", crate::console::escaped(line));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_jumps_rates_and_strobes() {
        assert_eq!(signed("-500ms"), Ok(-500_000_000));
        assert_eq!(signed("+2s"), Ok(2_000_000_000));
        assert!(signed("soon").is_err() && signed("300000y").is_err());
        assert_eq!(rate("500ppm"), Ok(500.0));
        assert_eq!(rate("2x"), Ok(1e6));
        assert!(rate("fast").is_err() && rate("5").is_err());
        assert_eq!(strobe("-200ms/10ms"), Ok((-200_000_000, Duration::from_millis(10))));
        assert!(strobe("200ms").is_err());
    }
}
