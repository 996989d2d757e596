//! The triggers of faults in repro and corpus files.

use std::collections::BTreeSet;

use duress_fault::{FaultTransition, Host, LogPattern, ProgramEvent, Trigger, TriggerRole, Window};
use duress_scenario::Scenario;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use super::{MAX_FAULTS, ParseResult, Span, check_count, clip_name};

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub(super) enum TriggerRow {
    Becomes {
        #[serde(default, skip_serializing_if = "Option::is_none")]
        node: Option<String>,
        role: String,
        nth: u32,
    },
    Starts(Vec<u64>),
    Ends(Vec<u64>),
    Operations(u64),
    Logs {
        #[serde(default, skip_serializing_if = "Option::is_none")]
        node: Option<String>,
        pattern: String,
        nth: u32,
    },
    Changes {
        #[serde(default, skip_serializing_if = "Option::is_none")]
        node: Option<String>,
        value: String,
        nth: u32,
    },
    Program {
        #[serde(default, skip_serializing_if = "Option::is_none")]
        node: Option<String>,
        event: ProgramEvent,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        caller: Option<SmolStr>,
        nth: u32,
    },
    Within {
        #[serde(default, skip_serializing_if = "Option::is_none")]
        since: Option<Box<TriggerRow>>,
        delay: Span,
        event: Box<TriggerRow>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        timeout: Option<Span>,
    },
}

impl TriggerRow {
    pub(super) fn new(trigger: &Trigger) -> TriggerRow {
        let name = |node: &Option<Host>| node.as_ref().map(ToString::to_string);
        match trigger {
            Trigger::Becomes { node, role, nth } => {
                TriggerRow::Becomes { node: name(node), role: role.name().into(), nth: *nth }
            }
            Trigger::Faults { numbers, transition: FaultTransition::Starts } => {
                TriggerRow::Starts(numbers.iter().copied().collect())
            }
            Trigger::Faults { numbers, transition: FaultTransition::Ends } => {
                TriggerRow::Ends(numbers.iter().copied().collect())
            }
            Trigger::Operations(count) => TriggerRow::Operations(*count),
            Trigger::Logs { node, pattern, nth } => {
                TriggerRow::Logs { node: name(node), pattern: pattern.as_str().into(), nth: *nth }
            }
            Trigger::Changes { node, value, nth } => {
                TriggerRow::Changes { node: name(node), value: value.to_string(), nth: *nth }
            }
            Trigger::Program { node, event, caller, nth } => {
                TriggerRow::Program { node: name(node), event: event.clone(), caller: caller.clone(), nth: *nth }
            }
            Trigger::Within(window) => TriggerRow::Within {
                since: window.since.as_ref().map(TriggerRow::new).map(Box::new),
                delay: Span(window.delay),
                event: Box::new(TriggerRow::new(&window.event)),
                timeout: window.timeout.map(Span),
            },
        }
    }

    /// A trigger may name a fault that does not exist. It then never fires.
    pub(super) fn read(&self, hosts: &BTreeSet<Host>, scenario: &Scenario) -> ParseResult<Trigger> {
        let host = |name: &String| {
            hosts.get(name.as_str()).cloned().ok_or_else(|| format!("unknown host `{}`", clip_name(name)))
        };
        let host = |node: &Option<String>| node.as_ref().map(host).transpose();
        let faults = |numbers: &[u64], transition| {
            check_count("a fault's dependency list", numbers.len(), MAX_FAULTS)?;
            Ok(Trigger::Faults { numbers: numbers.iter().copied().collect(), transition })
        };
        match self {
            TriggerRow::Becomes { node, role: name, nth } => {
                let role = TriggerRole::named(name).filter(|role| role.fits(scenario.target.has_leader()));
                let unknown = || format!("unknown role `{}`", clip_name(name));
                Ok(Trigger::Becomes { node: host(node)?, role: role.ok_or_else(unknown)?, nth: *nth })
            }
            TriggerRow::Starts(numbers) => faults(numbers, FaultTransition::Starts),
            TriggerRow::Ends(numbers) => faults(numbers, FaultTransition::Ends),
            TriggerRow::Operations(count) => Ok(Trigger::Operations(*count)),
            TriggerRow::Logs { node, pattern, nth } => {
                let pattern =
                    LogPattern::new(pattern).map_err(|_| format!("invalid pattern `{}`", clip_name(pattern)))?;
                Ok(Trigger::Logs { node: host(node)?, pattern, nth: *nth })
            }
            TriggerRow::Changes { node, value, nth } => {
                Ok(Trigger::Changes { node: host(node)?, value: value.into(), nth: *nth })
            }
            TriggerRow::Program { node, event, caller, nth } => {
                Ok(Trigger::Program { node: host(node)?, event: event.clone(), caller: caller.clone(), nth: *nth })
            }
            TriggerRow::Within { since, delay, event, timeout } => {
                let since = since.as_ref().map(|since| since.read(hosts, scenario)).transpose()?;
                let event = event.read(hosts, scenario)?;
                let timeout = timeout.as_ref().map(|timeout| timeout.0);
                match (&since, &event) {
                    (_, Trigger::Within(_)) | (Some(_), Trigger::Faults { .. }) => {
                        Err("a window must wait for an event".into())
                    }
                    (None | Some(Trigger::Faults { .. }), _) => {
                        Ok(Trigger::Within(Box::new(Window { since, delay: delay.0, event, timeout })))
                    }
                    _ => Err("a window must open with other faults".into()),
                }
            }
        }
    }
}
