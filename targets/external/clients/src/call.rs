//! One operation in progress on a connection of a built-in client.

use std::fmt::Display;
use std::sync::Arc;

use duress_core::history::{Function, Op, Value};
use duress_core::plugin::intern;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

use crate::failure::{Failure, Redirect, one_line};
use crate::operations::{CUSTOM, OPERATIONS, OWN_OPERATIONS, split};
use crate::outcome::{Evidence, Success};
use crate::values::ResultShape;

/// The request templates of a scenario, by the name of their operation.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Templates<T>(pub(crate) Vec<(String, T)>);

impl<T> Templates<T> {
    /// Looks up a template, preferring the workload's own. `r` and `read` are the same name, and so are `w` and `write`.
    pub(crate) fn get(&self, workload: &str, name: &str) -> Option<&T> {
        let find = |wanted| self.0.iter().find(|(declared, _)| split(declared) == (wanted, Function::named(name)));
        find(Some(workload)).or_else(|| find(None)).map(|(_, template)| template)
    }

    /// The operations that have a template in any workload.
    pub(crate) fn operations(&self) -> impl Iterator<Item = &'static str> {
        let names = self.0.iter().map(|(name, _)| split(name));
        names
            .filter(|(workload, f)| {
                let is_own = workload.is_some_and(|name| name == CUSTOM || OWN_OPERATIONS.contains(&(name, f.name())));
                is_own || OPERATIONS.contains(&f.name())
            })
            .map(|(_, f)| intern(f.name()))
    }
}

/// An operation, the scenario's templates, and the progress that the client has made.
#[derive(Debug)]
pub(crate) struct Call<'a, T> {
    pub(crate) op: &'a Op,
    pub(crate) templates: &'a Templates<T>,
    pub(crate) workload: &'a str,
    /// The redirect that led to this connection.
    pub(crate) redirect: Option<Redirect>,
    /// A client sets this before it sends anything that may take effect. Until then every error and timeout is a
    /// definite failure.
    pub(crate) may_take_effect: bool,
    /// The requests and replies so far, if this call is logged.
    pub(crate) transcript: Option<Vec<String>>,
    /// The extra fields of the reply, as a map, or nil.
    pub(crate) fields: Value,
    /// A client notifies this when a page of a list has arrived, so that the next one gets a timeout of its own.
    pub(crate) page_read: Arc<Notify>,
}

impl<'a> Call<'a, String> {
    /// The statement that begins, commits or rolls back a transaction.
    pub(crate) fn control(&self, name: &str, default: &'a str) -> &'a str {
        self.declared(name).map_or(default, String::as_str)
    }
}

impl<'a, T> Call<'a, T> {
    pub(crate) fn new(op: &'a Op, templates: &'a Templates<T>, workload: &'a str) -> Call<'a, T> {
        Call {
            op,
            templates,
            workload,
            redirect: None,
            may_take_effect: false,
            transcript: None,
            fields: Value::Nil,
            page_read: Arc::default(),
        }
    }

    /// The template of this name in the call's workload.
    pub(crate) fn declared(&self, name: &str) -> Option<&'a T> {
        self.templates.get(self.workload, name)
    }

    /// The template of an operation or of a transaction's step.
    pub(crate) fn template(&self, op: &Op) -> Result<&'a T, Failure> {
        self.declared(op.name()).ok_or_else(|| Failure::definite(format_args!("not-declared: {}", op.name())))
    }

    /// Whether this is a probe without a template, for which a client sends a request of its own.
    pub(crate) fn is_ping(&self) -> bool {
        self.op.is_probe() && self.declared(self.op.name()).is_none()
    }

    pub(crate) fn shape(&self, op: &Op) -> ResultShape {
        ResultShape::for_op(op, self.workload)
    }

    /// The outcome of the call's operation.
    pub(crate) fn classify(&self, evidence: Evidence) -> Result<Success, Failure> {
        evidence.classify(self.op, self.shape(self.op))
    }

    pub(crate) fn log_request(&mut self, request: impl Display) {
        self.log("request", request);
    }

    pub(crate) fn log_reply(&mut self, reply: impl Display) {
        self.log("reply", reply);
    }

    /// Logs the result of a command that consists of several requests.
    pub(crate) fn log_result(&mut self, result: &Result<Value, Failure>) {
        match result {
            Ok(value) => self.log_reply(value),
            Err(failure) => self.log_reply(&failure.message),
        }
    }

    fn log(&mut self, label: &str, text: impl Display) {
        if let Some(transcript) = &mut self.transcript {
            transcript.push(format!("{label}: {}", one_line(text)));
        }
    }
}

/// The steps of a transaction, each as an operation of its own.
pub(crate) fn steps(transaction: &Op) -> Result<Vec<Op>, Failure> {
    let step = |step: &Value| match step.as_sequence() {
        Some([Value::Text(name) | Value::Keyword(name), key, value]) => {
            Ok(Op::on(Function::named(name), key.clone(), value.clone()))
        }
        _ => Err(Failure::unsendable(format_args!("{step} is not a step of a transaction"))),
    };
    transaction.value.as_sequence().unwrap_or_default().iter().map(step).collect()
}
