//! Output that repeats while a command works.

use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};

/// Calls a function at intervals, until it is dropped.
pub(crate) struct Ticker(Option<(Sender<()>, JoinHandle<()>)>);

impl Ticker {
    pub(crate) fn every(interval: Duration, mut tick: impl FnMut() + Send + 'static) -> Ticker {
        let (running, stopped) = mpsc::channel();
        let repeat = move || {
            while stopped.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
                tick();
            }
        };
        Ticker(Some((running, std::thread::spawn(repeat))))
    }

    /// A progress line, if the standard error is a terminal. `line` gets the elapsed time. Dropping clears the line.
    pub(crate) fn spinner(line: impl Fn(Duration) -> String + Send + 'static) -> Option<Ticker> {
        let style = ProgressStyle::with_template("{spinner} {wide_msg}").ok()?;
        let bar = ProgressBar::new_spinner().with_style(style).with_finish(ProgressFinish::AndClear);
        let began = Instant::now();
        let is_shown = !bar.is_hidden();
        let draw = move || {
            bar.set_message(line(began.elapsed()));
            bar.tick();
        };
        is_shown.then(|| {
            draw();
            Ticker::every(Duration::from_millis(100), draw)
        })
    }
}

impl Drop for Ticker {
    fn drop(&mut self) {
        if let Some((running, thread)) = self.0.take() {
            drop(running);
            let _ = thread.join();
        }
    }
}
