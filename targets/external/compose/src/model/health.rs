//! A health check, as a service and its image declare it.

use std::time::Duration;

use duress_compose_file::field::Field;
use duress_compose_file::yaml::Result;
use serde::{Deserialize, Serialize};

/// Docker's defaults.
const INTERVAL: Duration = Duration::from_secs(30);
const START_INTERVAL: Duration = Duration::from_secs(5);
const TIMEOUT: Duration = Duration::from_secs(30);
const RETRIES: u32 = 3;
/// Longer times are cut, so that their sums cannot overflow.
const MAX_TIME: Duration = Duration::from_secs(24 * 3600);

/// A `healthcheck`. As in Docker, a value of zero is inherited.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Healthcheck {
    /// The command. `None` stands for the image's; an empty one means that the check is disabled.
    pub(crate) test: Option<Vec<String>>,
    pub(crate) timeout: Duration,
    /// The pause before each check, also before the first.
    pub(crate) interval: Duration,
    /// The time after the start in which failures do not count, and `start_interval` replaces `interval`.
    pub(crate) start_period: Duration,
    pub(crate) start_interval: Duration,
    /// The number of failures in a row that make the service unhealthy.
    pub(crate) retries: u32,
}

/// The `HEALTHCHECK` of an image, with times in nanoseconds.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct ImageHealthcheck {
    test: Vec<String>,
    timeout: u64,
    interval: u64,
    start_period: u64,
    start_interval: u64,
    retries: u32,
}

impl Healthcheck {
    pub(super) fn read(field: &Field<'_>) -> Result<Healthcheck> {
        field.allow(&["test", "disable", "timeout", "interval", "start_interval", "start_period", "retries"])?;
        let test = field.at("test");
        let words = if test.is_text() { vec!["CMD-SHELL".into(), test.text()?] } else { test.texts()? };
        let test = if field.at("disable").flag_or(false)? {
            Some(Vec::new())
        } else if words.is_empty() {
            None
        } else {
            Some(command(&words).ok_or_else(|| test.error("must be NONE, or CMD or CMD-SHELL with a command"))?)
        };
        Ok(Healthcheck {
            test,
            timeout: field.at("timeout").duration()?.unwrap_or_default(),
            interval: field.at("interval").duration()?.unwrap_or_default(),
            start_period: field.at("start_period").duration()?.unwrap_or_default(),
            start_interval: field.at("start_interval").duration()?.unwrap_or_default(),
            retries: field.at("retries").parse("a number")?.unwrap_or_default(),
        })
    }

    /// The check with the values of the image and the defaults filled in. `None` if there is no command.
    pub(crate) fn complete(&self, image: &ImageHealthcheck) -> Option<Healthcheck> {
        let test = self.test.clone().or(command(&image.test))?;
        if test.is_empty() {
            return None;
        }
        Some(Healthcheck {
            test: Some(test),
            timeout: inherit(self.timeout, image.timeout, TIMEOUT),
            interval: inherit(self.interval, image.interval, INTERVAL),
            start_period: inherit(self.start_period, image.start_period, Duration::ZERO),
            start_interval: inherit(self.start_interval, image.start_interval, START_INTERVAL),
            retries: [self.retries, image.retries].into_iter().find(|retries| *retries > 0).unwrap_or(RETRIES),
        })
    }
}

fn inherit(own: Duration, image_nanos: u64, default: Duration) -> Duration {
    [own, Duration::from_nanos(image_nanos)].into_iter().find(|time| !time.is_zero()).unwrap_or(default).min(MAX_TIME)
}

/// The command that a `test` list stands for, which is empty for `NONE`.
fn command(test: &[String]) -> Option<Vec<String>> {
    match test.split_first()? {
        (kind, _) if kind == "NONE" => Some(Vec::new()),
        (_, []) => None,
        (kind, command) if kind == "CMD" => Some(command.to_vec()),
        (kind, script) if kind == "CMD-SHELL" => Some([&["/bin/sh".into(), "-c".into()], script].concat()),
        _ => None,
    }
}
