//! The `steps` key: register operations and load changes at fixed times, as `duress record` writes them.

use std::ops::RangeInclusive;
use std::time::Duration;

use duress_core::history::{Function, Host, Op, Value};
use smol_str::format_smolstr;

use crate::error::{Problem, excerpt};
use crate::fields::{Field, Fields};
use crate::origin::Origin;
use crate::{Target, Workload, document, yaml};

const MAX_STEPS: usize = 10_000;
const ACTIONS: [&str; 5] = ["load", "get", "put", "cas", "delete"];

/// A client action at a fixed time.
#[derive(Clone, Debug, PartialEq)]
pub struct Step {
    /// The time since the start of the main phase.
    pub at: Duration,
    pub action: StepAction,
}

/// The action of a [`Step`].
#[derive(Clone, Debug, PartialEq)]
pub enum StepAction {
    /// Starts or stops the workload.
    Load(Load),
    /// Invokes a register operation once the previous scripted one has completed.
    Invoke {
        /// A read, write or cas. A deletion is a write of nil.
        op: Op,
        /// The node to contact first.
        node: Option<Host>,
        /// The host that sends the request.
        client_host: Option<Host>,
    },
}

/// The state of the workload.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Load {
    /// Stopped.
    Stop,
    /// Running at `workload.rate`. This is the state before the first step.
    Start,
    /// Running at this many operations per second.
    Rate(f64),
}

impl Load {
    /// The valid rates, which are those of `workload.rate`.
    pub const RATES: RangeInclusive<f64> = 0.01..=1e6;
}

/// The parts of a scenario that steps are validated against.
pub(crate) struct StepContext<'a> {
    pub(crate) target: &'a Target,
    pub(crate) workload: &'a Workload,
    pub(crate) clients: u16,
    pub(crate) time: Duration,
    pub(crate) origin: Origin,
}

impl StepContext<'_> {
    pub(crate) fn read_all(&self, field: &Field<'_>) -> Result<Vec<Step>, Problem> {
        let items = field.list("a list of steps", MAX_STEPS)?;
        let mut steps = items.iter().map(|item| self.read(item)).collect::<Result<Vec<_>, _>>()?;
        steps.sort_by_key(|step| step.at);
        Ok(steps)
    }

    fn read(&self, step: &Field<'_>) -> Result<Step, Problem> {
        let mut fields = step.fields("a map such as `{at: 1s, put: x, value: 1}`")?;
        let at = required(&mut fields, "at")?.duration(Duration::ZERO..=Duration::from_secs(24 * 3600))?;
        if at >= self.time && self.origin == Origin::User {
            let problem = fields.problem("at", format!("{} starts after the workload has ended", step.path));
            return Err(problem.suggest("increase `duration`"));
        }
        let actions: Vec<_> = ACTIONS.into_iter().filter_map(|name| Some((name, fields.get(name)?))).collect();
        let action = match &actions[..] {
            [("load", field)] => StepAction::Load(match field.text("`start`, `stop` or a rate")? {
                "start" => Load::Start,
                "stop" => Load::Stop,
                _ => Load::Rate(field.number(Load::RATES).map_err(|e| e.suggest("give a rate, `start` or `stop`"))?),
            }),
            [(name, key)] => self.operation(name, key, &mut fields)?,
            _ => return Err(step.problem(format!("{} needs exactly one of {}", step.path, ACTIONS.join(", ")))),
        };
        fields.finish(&step.path)?;
        Ok(Step { at, action })
    }

    fn operation(&self, name: &str, key: &Field<'_>, fields: &mut Fields<'_>) -> Result<StepAction, Problem> {
        let (function, argument) = match name {
            "get" => (Function::Read, Value::Nil),
            "put" => (Function::Write, value(&required(fields, "value")?)?),
            "delete" => (Function::Write, Value::Nil),
            _ => {
                let from = required(fields, "from")?.non_null_text().map_or(Ok(Value::Nil), |from| value(&from))?;
                (Function::Cas, vec![from, value(&required(fields, "to")?)?].into())
            }
        };
        let op = Op::on(function, key.text("a key")?, argument);
        let mut host = |key| fields.get(key).map(|field| field.text("a host name").map(Host::from)).transpose();
        let node = host("node")?;
        let client_host = host("client_host")?;
        route(self.target, self.clients, client_host.as_ref(), node.as_ref()).map_err(|why| key.problem(why))?;
        let facts = self.target.facts();
        let is_served = if name == "delete" { facts.serves(name) } else { facts.open || facts.serves(op.name()) };
        if !is_served && self.origin == Origin::User {
            return Err(key.problem(format!("this {} target does not support `{name}`", self.target.kind())));
        }
        if self.workload.is_combined() {
            return Err(key.problem(format!("`{name}` steps cannot be checked together with several workloads")));
        }
        // Operations are routed to checkers by function name.
        let kind = self.workload.kind();
        let functions = self.workload.plugin.functions(&self.workload.options);
        if kind != "register" && functions.iter().any(|name| ["read", "write", "cas"].contains(name)) {
            let problem = key.problem(format!("`{name}` steps cannot be checked together with the {kind} workload"));
            return Err(problem.suggest("use `workload: register`"));
        }
        Ok(StepAction::Invoke { op, node, client_host })
    }
}

fn required<'a>(fields: &mut Fields<'a>, key: &'static str) -> Result<Field<'a>, Problem> {
    fields.get(key).ok_or_else(|| fields.problem(key, format!("this step needs `{key}`")))
}

/// An integer if it is spelled canonically, and otherwise text, as in `duress kv put`.
fn value(field: &Field<'_>) -> Result<Value, Problem> {
    let text = field.text("an integer or a string")?;
    match (text.parse::<i64>().ok().filter(|number| number.to_string() == text), &field.node.value) {
        (None, _) => Ok(text.into()),
        (Some(number), document::Value::Scalar { plain: true, .. }) => Ok(Value::Int(number)),
        // Targets that store text would return a number, which a checker would report as a wrong read.
        (Some(_), _) => Err(field.problem("an integer cannot be stored as text").suggest("remove the quotation marks")),
    }
}

/// See [`Scenario::route`](crate::Scenario::route).
pub(crate) fn route(
    target: &Target,
    clients: u16,
    client_host: Option<&Host>,
    node: Option<&Host>,
) -> Result<(usize, usize), String> {
    let index = |name: Option<&Host>, kind: &str, names: Vec<Host>| {
        let Some(name) = name else { return Ok(0) };
        let unknown = || format!("`{}` is not a {kind}; choose one of {}", excerpt(name), names.join(", "));
        names.iter().position(|known| known == name).ok_or_else(unknown)
    };
    let client_hosts = (1..=clients).map(|number| format_smolstr!("c{number}")).collect();
    let nodes = target.facts().names().into_iter().take(target.facts().serving_nodes().into()).collect();
    Ok((index(client_host, "client host", client_hosts)?, index(node, "serving node", nodes)?))
}

/// The value of the key; null if there are no steps.
pub(crate) fn write(steps: &[Step]) -> serde_yaml::Value {
    yaml::optional((!steps.is_empty()).then(|| yaml::list(steps.iter().map(write_step))))
}

fn write_step(step: &Step) -> serde_yaml::Value {
    let scalar = |value: &Value| match value {
        Value::Nil => serde_yaml::Value::Null,
        Value::Int(number) => (*number).into(),
        Value::Text(text) => text.as_str().into(),
        other => other.to_string().into(),
    };
    let mut entries = vec![("at", yaml::time(step.at))];
    match &step.action {
        StepAction::Load(Load::Stop) => entries.push(("load", "stop".into())),
        StepAction::Load(Load::Start) => entries.push(("load", "start".into())),
        StepAction::Load(Load::Rate(rate)) => entries.push(("load", (*rate).into())),
        StepAction::Invoke { op, node, client_host } => {
            let key = yaml::optional(op.key.as_ref().map(scalar));
            match (&op.f, op.value.as_sequence()) {
                (Function::Read, _) => entries.push(("get", key)),
                (Function::Cas, Some([from, to])) => {
                    entries.extend([("cas", key), ("from", scalar(from)), ("to", scalar(to))])
                }
                _ if op.value.is_nil() => entries.push(("delete", key)),
                _ => entries.extend([("put", key), ("value", scalar(&op.value))]),
            }
            entries.extend(node.as_deref().map(|node| ("node", node.into())));
            entries.extend(client_host.as_deref().map(|host| ("client_host", host.into())));
        }
    }
    yaml::map_of(entries)
}
