//! The progress line and signal handling of a running hunt.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use duress_checker_api::text;
use duress_engine::{Failure, Interrupt, Interruption, signals};
use duress_hunt::{HuntProgress, statistics};

use crate::frontend::exit_interrupted;
use crate::ticker::Ticker;

/// The first Ctrl-C stops the hunt, which still reports its findings. The second exits without a verdict. No signal is
/// missed once this returns.
pub(crate) fn stop_on_signal(progress: Arc<HuntProgress>) -> Result<(), Failure> {
    signals::watch(move |count| {
        progress.stop.store(true, Ordering::Relaxed);
        if count > 1 {
            exit_interrupted("the hunt was aborted, and its findings were not saved".into());
        }
    })
}

/// The first Ctrl-C stops all clusters gracefully, and the second kills them. The third exits without a verdict.
pub(crate) fn interrupt_on_signal(runs: Arc<dyn Interrupt>) -> Result<(), Failure> {
    signals::watch(move |count| match runs.interrupt() {
        Interruption::Stopping => eprintln!("\nStopping the clusters. Press Ctrl-C again to kill them."),
        _ if count > 2 => exit_interrupted("aborted before the results were reported".into()),
        _ => {}
    })
}

/// The first Ctrl-C stops a hunt, which still reports its results. The second kills its clusters, if it has any, and the
/// next exits without a verdict. Signals are handled once this returns; put the hunt's handle into the result.
pub(super) fn interrupt_hunt_on_signal(
    progress: Arc<HuntProgress>,
) -> Result<Arc<OnceLock<Arc<dyn Interrupt>>>, Failure> {
    let slot = Arc::new(OnceLock::<Arc<dyn Interrupt>>::new());
    let hunt = slot.clone();
    signals::watch(move |count| {
        progress.stop.store(true, Ordering::Relaxed);
        match hunt.get().map(|hunt| hunt.interrupt()) {
            Some(Interruption::Stopping) => eprintln!("\nStopping the clusters. Press Ctrl-C again to kill them."),
            effect if count > 1 + u32::from(effect == Some(Interruption::Killed)) => {
                exit_interrupted("the hunt was aborted; its directory has the findings so far".into())
            }
            _ => {}
        }
    })?;
    Ok(slot)
}

/// Prints only the first panic, because a target that panics does so in many runs.
pub(crate) fn show_one_panic() {
    static SHOWN: AtomicBool = AtomicBool::new(false);
    let previous_hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if !SHOWN.swap(true, Ordering::Relaxed) {
            previous_hook(panic);
        }
    }));
}

/// The progress line of a search, on a terminal.
pub(crate) fn spinner(progress: Arc<HuntProgress>) -> Option<Ticker> {
    Ticker::spinner(move |elapsed| line(&progress, elapsed))
}

fn line(progress: &HuntProgress, elapsed: Duration) -> String {
    let elapsed = elapsed.as_secs_f64().max(0.001);
    let get = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
    let simulated = get(&progress.simulated_us) as f64 / 1e6;
    let features = match get(&progress.features) {
        0 => String::new(),
        count => format!(" | {} features", statistics::grouped(count)),
    };
    format!(
        "{} {}, {:.0}/s | {simulated:.0} s simulated | {} | {}{features}",
        statistics::grouped(get(&progress.runs)),
        text::pluralize(get(&progress.runs) as usize, "run", "runs"),
        get(&progress.runs) as f64 / elapsed,
        text::count(get(&progress.findings) as usize, "finding"),
        text::count(get(&progress.situations) as usize, "situation"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_progress_line() {
        let progress = HuntProgress::default();
        progress.runs.store(12_345, Ordering::Relaxed);
        progress.simulated_us.store(50_000_000, Ordering::Relaxed);
        progress.findings.store(2, Ordering::Relaxed);
        progress.situations.store(17, Ordering::Relaxed);
        assert_eq!(
            line(&progress, Duration::from_secs(10)),
            "12,345 runs, 1234/s | 50 s simulated | 2 findings | 17 situations"
        );
    }
}
