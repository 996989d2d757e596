//! Reads the options `actions`, `membership` and `final_checks`, and plans their steps.

use std::net::Ipv4Addr;
use std::time::Duration;

use duress_clients::placeholders::{MembershipPlaceholders, NodePlaceholders};
use duress_clients::settings::{SettingResult, at_option, expand_list, port, require_port};
use duress_core::plugin::admin::{ActionPlan, FinalCheckPlan, MembershipPlan, NodeState, Step, StepRequest};
use duress_core::plugin::{Administration, DeclaredAction, OptionError, Opts};

use crate::step::{Call, StepRunner, http_request, output_pattern};

/// The entry `name` of a map option.
pub(crate) fn entry<'a>(options: &'a Opts, map: &str, name: &str) -> Option<&'a Opts> {
    options.groups(map).iter().find(|(key, _)| key == name).map(|(_, entry)| entry)
}

/// The administrative faults that the options allow. `compose` lacks the options for membership and variants.
pub(crate) fn administration(options: &Opts) -> Administration {
    let actions = options.groups("actions").iter().map(|(name, action)| DeclaredAction {
        name: name.clone(),
        needs_duration: action.flag("crashes") || action.group("undo").is_some(),
    });
    let variants = if options.has("variants") { options.groups("variants") } else { &[] };
    Administration {
        actions: actions.collect(),
        variants: variants.iter().map(|(name, _)| name.clone()).collect(),
        membership: membership(options).is_some(),
        absent: if options.has("absent") { options.words("absent").to_vec() } else { Vec::new() },
        commands: true,
        has_previous_release: false,
    }
}

pub(crate) fn action(options: &Opts, name: &str) -> Option<ActionPlan> {
    entry(options, "actions", name).map(|action| ActionPlan {
        has_undo: action.group("undo").is_some(),
        has_verify: action.group("verify").is_some(),
        crashes: action.flag("crashes"),
        timeout: action.duration("within"),
    })
}

fn membership_options(options: &Opts) -> Option<&Opts> {
    options.has("membership").then(|| options.group("membership")).flatten()
}

pub(crate) fn membership(options: &Opts) -> Option<MembershipPlan> {
    membership_options(options).map(|membership| MembershipPlan {
        has_add: membership.group("add").is_some(),
        has_list: membership.group("list").is_some(),
        has_joined: membership.group("joined").is_some(),
        timeout: membership.duration("within"),
    })
}

pub(crate) fn final_checks(options: &Opts) -> Vec<FinalCheckPlan> {
    let plans = options.groups("final_checks").iter().map(|(name, check)| FinalCheckPlan {
        name: name.clone(),
        compares: check.choice("expect") == "equal",
        timeout: check.duration("within"),
    });
    plans.collect()
}

/// One line for each final check whose pattern has groups that are not compared.
pub(crate) fn warnings(options: &Opts) -> Vec<String> {
    let compared = options.groups("final_checks").iter().filter(|(_, check)| check.choice("expect") == "equal");
    let warning = |(name, check): &(_, Opts)| {
        // Placeholders are not filled in yet, and a name in braces is not a valid repetition.
        let pattern = check.group("run")?.maybe_text("match")?.replace(['{', '}'], "_");
        // The whole match counts as a group.
        (output_pattern(&pattern).ok()?.captures_len() > 2).then(|| {
            format!(
                "target.final_checks.{name}.run.match has several groups, and only the first is compared; put one \
                 group around the whole value, and write the others as `(?:...)`"
            )
        })
    };
    compared.filter_map(warning).collect()
}

/// Reads the command or request of the step at `path`. The option `command_key` holds a command, and requests go to
/// `address`.
pub(crate) fn call(
    placeholders: &NodePlaceholders<'_>,
    options: &Opts,
    step: &Opts,
    (path, command_key): (&str, &str),
    address: Ipv4Addr,
) -> SettingResult<Call> {
    let at = |key: &str| format!("{path}.{key}");
    let text = |key| step.maybe_text(key).map(|text| at_option(at(key), placeholders.fill(text))).transpose();
    let server = |protocol| {
        let port = require_port(port(step).or(placeholders.port), path)?;
        duress_clients::server(options, placeholders, protocol, (address, port).into())
    };
    let command = expand_list(placeholders, step, command_key, &at(command_key))?;
    let choices = format!("set one of `{command_key}`, `http`, `mongodb` and `redis`");
    match (command.is_empty(), text("http")?, text("mongodb")?, step.maybe_text("redis"), text("body")?) {
        (true, None, None, None, _) => {
            Err(OptionError::at(path, format!("target.{path} has no command")).suggest(choices))
        }
        (_, None, _, _, Some(_)) => at_option(at("body"), Err("only an `http` request has a body")),
        (false, None, None, None, _) if port(step).is_some() => at_option(at("port"), Err("a command has no port")),
        (false, None, None, None, _) => Ok(Call::Command(command)),
        (true, None, None, Some(line), _) => {
            // The value of a placeholder stays one word.
            let words = at_option(at("redis"), duress_clients::redis_words(line))?;
            let words = words.iter().map(|word| at_option(at("redis"), placeholders.fill(word)));
            Ok(Call::Redis { words: words.collect::<SettingResult<_>>()?, server: server("redis")? })
        }
        (true, Some(line), None, None, body) => {
            let Some((method, path)) = line.split_once(' ').filter(|(_, path)| path.starts_with('/')) else {
                return at_option(at("http"), Err("expected a method and a path, as in `POST /compact`"));
            };
            let body = body.unwrap_or_default();
            at_option(at("http"), http_request(method, path, &body))?;
            Ok(Call::Http { server: server("http")?, method: method.into(), path: path.into(), body })
        }
        (true, None, Some(command), None, _) => {
            at_option(at("mongodb"), duress_clients::check_mongodb_command(&command))?;
            Ok(Call::Mongodb { server: server("mongodb")?, command })
        }
        _ => Err(OptionError::at(path, format!("target.{path} has more than one command")).suggest(choices)),
    }
}

/// The path and the options of a declared step.
fn declaration<'a>(options: &'a Opts, step: &Step) -> SettingResult<(String, &'a Opts)> {
    let named = |map, name: &str, key| (format!("{map}.{name}"), entry(options, map, name), key);
    let change = |key| ("membership".to_owned(), membership_options(options), key);
    let (path, parent, key) = match step {
        Step::Run(name) => named("actions", name, "run"),
        Step::Undo(name) => named("actions", name, "undo"),
        Step::Verify(name) => named("actions", name, "verify"),
        Step::FinalCheck(name) => named("final_checks", name, "run"),
        Step::Add => change("add"),
        Step::Joined => change("joined"),
        Step::Remove => change("remove"),
        Step::List => change("list"),
        other => return Err(OptionError::new(&[], format!("the target has no step {other:?}"))),
    };
    match parent.and_then(|parent| parent.group(key)) {
        Some(step) => Ok((format!("{path}.{key}"), step)),
        None => Err(OptionError::at(&path, format!("target.{path} needs `{key}`"))
            .suggest(format!("write `{key}: [program, argument]` or `{key}: {{http: POST /path}}`"))),
    }
}

/// Plans one execution of a step. `placeholders` describes the node that the step is about.
pub fn plan_step(
    placeholders: &NodePlaceholders<'_>,
    options: &Opts,
    request: &StepRequest,
) -> SettingResult<StepRunner> {
    let address = placeholders.nodes[request.host].1;
    let is_change = matches!(request.step, Step::Add | Step::Joined | Step::Remove | Step::List);
    let membership = MembershipPlaceholders {
        absent: placeholders.membership.map_or(&[], |membership| membership.absent),
        members: &request.state.members,
        peer: is_change.then_some(address),
        id: request.id.as_deref(),
    };
    let placeholders = NodePlaceholders { membership: Some(membership), ..*placeholders };
    let compares = matches!(&request.step, Step::FinalCheck(name)
        if final_checks(options).iter().any(|check| check.name == *name && check.compares));
    let expanded = |words: &[String]| {
        let words: Result<_, _> = words.iter().map(|word| placeholders.fill(word)).collect();
        words.map_err(|error| OptionError::new(&[], error.to_string()))
    };
    let (call, pattern) = if let Step::Inline(words) = &request.step {
        (Call::Command(expanded(words)?), None)
    } else if let Step::Test(words) | Step::ClientTest(words) = &request.step {
        (Call::Test(expanded(words)?), None)
    } else if let Step::ProjectTest { words, .. } | Step::OneOff(words) = &request.step {
        (Call::Test(words.clone()), None)
    } else if let Step::Template(file) = &request.step {
        (Call::Test(vec![format!("{}/{file}", duress_logs::assertions::TEMPLATES)]), None)
    } else {
        let (path, step) = declaration(options, &request.step)?;
        let pattern = step
            .maybe_text("match")
            .map(|text| output_pattern(&placeholders.fill(text).map_err(|error| error.to_string())?));
        let pattern = at_option(format!("{path}.match"), pattern.transpose())?;
        let pattern = pattern.map(|pattern| pattern.to_string());
        if request.step == Step::List && pattern.is_none() {
            let problem =
                OptionError::at(&path, format!("target.{path} needs `match`, which finds a node in the list"));
            return Err(problem.suggest(r"write it like `list: {command: [...], match: '^(\w+) .*{address}:'}`"));
        }
        (call(&placeholders, options, step, (&path, "command"), address)?, pattern)
    };
    Ok(StepRunner { call, pattern, compares, environment: Vec::new(), timeout: request.timeout })
}

/// Validates every declared step by planning it for one node.
pub fn check_steps(placeholders: &NodePlaceholders<'_>, options: &Opts) -> SettingResult<()> {
    let mut steps: Vec<Step> = final_checks(options).into_iter().map(|check| Step::FinalCheck(check.name)).collect();
    for (name, action) in options.groups("actions") {
        steps.push(Step::Run(name.clone()));
        steps.extend(action.group("undo").map(|_| Step::Undo(name.clone())));
        steps.extend(action.group("verify").map(|_| Step::Verify(name.clone())));
    }
    let membership = membership(options);
    if let Some(MembershipPlan { has_add, has_list, has_joined, .. }) = membership {
        let changes = [(true, Step::Remove), (has_add, Step::Add), (has_list, Step::List), (has_joined, Step::Joined)];
        steps.extend(changes.into_iter().filter_map(|(declared, step)| declared.then_some(step)));
    }
    let node = placeholders.node;
    let members = (0..placeholders.nodes.len()).collect();
    let state = NodeState { members, ..NodeState::default() };
    steps.into_iter().try_for_each(|step| {
        let has_id = membership
            .is_some_and(|plan| plan.has_list && (step == Step::Remove || step == Step::Joined && plan.has_add));
        let id = has_id.then(|| "1".into());
        let state = state.clone();
        let request = StepRequest { step, node, host: node, id, state, timeout: Duration::ZERO };
        plan_step(placeholders, options, &request).map(drop)
    })
}

/// Validates the option `absent`.
pub(crate) fn check_absent(options: &Opts) -> SettingResult<()> {
    let absent = options.words("absent");
    let count = options.integer("nodes");
    for (at, name) in absent.iter().enumerate() {
        let problem = if !(1..=count).any(|index| *name == format!("n{index}")) {
            format!("{name:?} is not one of n1 to n{count}; `nodes` includes the absent nodes")
        } else if absent[..at].contains(name) {
            format!("{name} is listed twice")
        } else if at as u64 + 1 == count {
            "at least one node must be an initial member".into()
        } else if membership(options).is_none() {
            format!("{name} can never be added without `target.membership`")
        } else {
            continue;
        };
        return at_option(format!("absent.{at}"), Err(problem));
    }
    Ok(())
}
