//! The requests that precede the one that decides an operation, and the values that they save.

use duress_core::history::syntax::from_exact_json;
use duress_core::history::{Op, Value};
use duress_core::plugin::{OptionError, Opts, USER_NAME, is_user_name};
use hyper::StatusCode;
use hyper::header::HeaderName;
use hyper::http::response::Parts;
use serde::{Deserialize, Serialize};

use super::Request;
use crate::failure::Failure;
use crate::http::response::BODY;
use crate::pointers::{Invalid, find};
use crate::template::{Saved, render, render_with, sample, verbatim};
use crate::values::{decode, scalar};

/// One entry of `before`. A location is a JSON pointer, `body` or the name of a header.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(in crate::http) struct Step {
    pub(in crate::http) request: Request,
    /// The name of each new placeholder, with its location.
    save: Vec<(String, String)>,
    /// Locations, each with the template of the value that it must have.
    require: Vec<(String, String)>,
}

impl Step {
    /// Validates the options, and adds a sample of each value that the step saves.
    pub(super) fn parse(
        options: &Opts,
        saved: &mut Vec<(String, Value)>,
        invalid: Invalid<'_>,
    ) -> Result<Step, OptionError> {
        let pairs = |option| options.pairs(option).iter().map(|(name, text)| (name.to_string(), text.to_string()));
        let step = Step {
            request: Request::parse_message(options, saved, invalid)?,
            save: pairs("save").collect(),
            require: pairs("require").collect(),
        };
        for (location, template) in &step.require {
            let checked = check_location(location).and_then(|()| render_with(template, &sample(), saved, &verbatim));
            checked.map_err(|reason| invalid("require", reason))?;
        }
        for (name, location) in &step.save {
            let option = format!("save.{name}");
            if !is_user_name(name) {
                return Err(invalid(&option, format!("a placeholder's name must be {USER_NAME}")));
            }
            if render(&format!("{{{name}}}"), &sample(), &verbatim).is_ok() {
                return Err(invalid(&option, format!("`{{{name}}}` is a built-in placeholder")).suggest("rename it"));
            }
            check_location(location).map_err(|reason| invalid(&option, reason))?;
            saved.push((name.clone(), "sample".into()));
        }
        Ok(step)
    }

    /// Whether the request's method may change data.
    pub(in crate::http) fn may_take_effect(&self) -> bool {
        !matches!(self.request.method.as_str(), "GET" | "HEAD" | "OPTIONS")
    }

    /// Checks the response and returns the values to save. A failure is definite only if nothing has taken effect.
    pub(in crate::http) fn read(
        &self,
        op: &Op,
        saved: &Saved,
        head: &Parts,
        body: &str,
    ) -> Result<Vec<(String, Value)>, Failure> {
        if head.status == StatusCode::NOT_FOUND && !self.require.is_empty() {
            return Err(Failure::not_done());
        }
        if !head.status.is_success() {
            let Request { method, path, .. } = &self.request;
            return Err(Failure::definite(format_args!("status-{}: {method} {path}: {body}", head.status.as_u16())));
        }
        let at = |location: &str| {
            value_at(location, head, body)
                .ok_or_else(|| Failure::definite(format_args!("no-value: nothing at {location} in {body}")))
        };
        for (location, template) in &self.require {
            let required = render_with(template, op, saved, &verbatim).map_err(Failure::unsendable)?;
            if scalar(&at(location)?) != Some(decode(&required)) {
                return Err(Failure::not_done());
            }
        }
        self.save.iter().map(|(name, location)| Ok((name.clone(), at(location)?))).collect()
    }
}

fn check_location(location: &str) -> Result<(), String> {
    match location.starts_with('/') || HeaderName::from_bytes(location.as_bytes()).is_ok() {
        true => Ok(()),
        false => Err(format!("{location:?} is not a JSON pointer, `body` or the name of a header")),
    }
}

fn value_at(location: &str, head: &Parts, body: &str) -> Option<Value> {
    match location {
        BODY => Some(body.trim().into()),
        pointer if pointer.starts_with('/') => Value::deserialize(&*find(&from_exact_json(body).ok()?, pointer)?).ok(),
        header => Some(head.headers.get(header)?.to_str().ok()?.into()),
    }
}
