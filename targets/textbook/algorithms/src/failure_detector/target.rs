//! The `detector` target: options and guarantees.

use duress_core::plugin::{Group, Opt, OptionError, Opts, TargetFacts, Tolerance};
use duress_textbook_common::{Description, ExtendedDescription};

pub(crate) static TARGET: ExtendedDescription = Description {
    name: "detector",
    about: "a heartbeat failure detector",
    family: "elections",
    options: &[
        Opt::nodes(2..=9, 4),
        Opt::millis("heartbeat", 5..=10_000, 50, "Interval between heartbeats."),
        Opt::millis("timeout", 5..=60_000, 500, "Time without a heartbeat before a node is suspected."),
        Opt::flag("adaptive", false, "Whether each false suspicion extends the suspected node's timeout by `timeout`."),
        Opt::attempt_timeout(500),
    ],
    facts,
}
.with(&[], tolerance);

fn facts(options: &Opts) -> Result<TargetFacts, OptionError> {
    let [heartbeat, timeout] = ["heartbeat", "timeout"].map(|name| options.duration(name));
    if heartbeat * 2 > timeout {
        let message = format!(
            "target.heartbeat ({heartbeat:?}) is more than half of target.timeout ({timeout:?}), so every delay would look like a failure"
        );
        let problem = OptionError::new(&["heartbeat", "timeout"], message);
        return Err(problem.suggest("shorten the heartbeat interval or increase the timeout"));
    }
    Ok(TargetFacts {
        groups: vec![Group::servers(options.integer("nodes") as u16)],
        roles: &["watcher"],
        exactly_once: true,
        attempt_timeout: options.duration("attempt_timeout"),
        notice: timeout,
        synchronous: true,
        probe: "ping",
        functions: (&["suspects", "ping"]).into(),
        promises: "every crashed node is soon suspected (completeness), and no live node is (accuracy)".into(),
        assumes: "message delays and process pauses are shorter than the timeout".into(),
        ..TargetFacts::default()
    })
}

fn tolerance(options: &Opts) -> Option<Tolerance> {
    let [heartbeat, timeout] = ["heartbeat", "timeout"].map(|name| options.duration(name));
    // An adaptive detector takes each restart for a false suspicion, so it notices later crashes ever more slowly.
    let crash = (!options.flag("adaptive")).then_some(("kill", timeout * 4));
    Some(Tolerance::new(crash.into_iter().chain([("pause", (timeout - heartbeat) / 2)]), timeout))
}
