//! Runs the scripts that prepare and start a server, and replaces its process by their result: the files that they
//! wrote, and the command line and variables that they gave the server.
//!
//! A script can branch on the name of its pod, and on the files of an earlier start. So the scripts run several times.

mod container;

use std::io;
use std::rc::Rc;

use self::container::{Call, Sandbox};
use super::files::{Backing, Content, File, Files, Mount};
use super::process::{Platform, Process};
use super::server::{Server, by_program, has_own_start};
use super::shell::is_harmless;
use crate::Location;
use crate::accounting::{Part, is_accounted};
use crate::source::{Line, quote};

/// The limit on the servers of one input whose scripts run.
const MAX_SERVERS: usize = 12;

/// Whether `other` is an init container of the pod of `server`.
fn prepares(other: &Process<'_>, server: &Process<'_>) -> bool {
    other.is_task && other.platform == Platform::Kubernetes && other.workload.at == server.workload.at
}

/// Whether scripts that can run in the sandbox decide the settings or the data of a server.
pub(super) fn decide(server: &Server<'_>, original: &Process<'_>, all: &[Process<'_>]) -> bool {
    let is_active = |other: &Process<'_>| prepares(other, original) && !other.preview(&other.words).is_harmless();
    let is_script = !server.excerpt.gaps.is_empty() && has_own_start(original);
    original.platform != Platform::Systemd && (is_script || all.iter().any(is_active))
}

/// Replaces each server's process by the result of its scripts. Returns the input's files that those could read.
pub(super) fn run(processes: &mut [Process<'_>]) -> Vec<Rc<File>> {
    let originals = processes.to_vec();
    let is_scripted = |process: &Process<'_>| Server::of(process).is_some_and(|one| decide(&one, process, &originals));
    let mut read = Vec::new();
    for (index, server) in originals.iter().enumerate().filter(|(_, one)| is_scripted(one)).take(MAX_SERVERS) {
        let steps: Vec<_> = originals.iter().filter(|other| prepares(other, server)).chain([server]).collect();
        match all_starts(&steps) {
            Ok(process) => {
                processes[index] = process;
                processes.iter_mut().filter(|other| prepares(other, server)).for_each(|other| other.was_run = true);
                read.extend(steps.iter().flat_map(|step| mounted_files(step)));
            }
            Err(error) => {
                let message = format!("The scripts that start the server cannot run in the sandbox: {error}");
                processes[index].gaps.push((server.at.clone(), message));
            }
        }
    }
    read
}

fn mounted_files(process: &Process<'_>) -> Vec<Rc<File>> {
    process.files.mounts.iter().filter_map(|mount| process.files.contents(mount)).flat_map(Files::into_values).collect()
}

/// The server at the first start of its first replica, with its other starts. `steps` are the init containers, followed by
/// the server.
fn all_starts<'a>(steps: &[&Process<'a>]) -> io::Result<Process<'a>> {
    let mut sandbox = Sandbox::new()?;
    let mut first = start(&sandbox, steps)?;
    sandbox.restart();
    let mut others = vec![("After a restart", start(&sandbox, steps))];
    if first.workload.replicas > Some(1) {
        let second: Vec<_> = steps.iter().map(|step| in_second_replica(step)).collect();
        others.push(("In the second replica", start(&Sandbox::new()?, &Vec::from_iter(&second))));
    }
    for (occasion, other) in others {
        match other {
            Ok(other) => first.other_starts.push((occasion, other)),
            Err(error) => {
                let message = format!("{occasion}, the scripts cannot run in the sandbox: {error}");
                first.parts.push(Part::new("scripts", &first.at, message));
            }
        }
    }
    Ok(first)
}

/// A container of a StatefulSet, with the name of the next pod.
fn in_second_replica<'a>(process: &Process<'a>) -> Process<'a> {
    let mut second = process.clone();
    let name = &process.workload.name;
    for (variable, (_, value)) in &mut second.variables {
        if variable.ends_with("NAME") && *value == format!("{name}-0") {
            *value = format!("{name}-1");
        }
    }
    second
}

fn start<'a>(sandbox: &Sandbox, steps: &[&Process<'a>]) -> io::Result<Process<'a>> {
    let mut process = steps[steps.len() - 1].clone();
    let mut sources: Vec<Line> =
        steps.iter().flat_map(|step| mounted_files(step)).flat_map(|file| file.0.clone()).collect();
    sources.extend(steps.iter().flat_map(|step| step.words.clone()));
    let origin = |is_source: &dyn Fn(&str) -> bool| -> Location {
        sources.iter().find(|(_, text)| is_source(text)).map_or(&steps[steps.len() - 1].at, |(at, _)| at).clone()
    };
    let mut calls = Vec::new();
    for step in steps.iter().filter(|step| step.is_task || has_own_start(step)) {
        if let Some(name) = unknown_variable(step, &sources) {
            return Err(io::Error::other(format!("the input lacks the value of {}", quote(name))));
        }
        calls.extend(sandbox.run(step)?);
        process.parts.extend(unknown_inputs(step));
    }
    let locate = |word: &String| (origin(&|text| text.contains(word.as_str())), word.clone());
    if has_own_start(&process) {
        let is_server =
            |call: &Call| call.is_entry_point() || by_program(&Vec::from_iter(call.words.iter().map(locate))).is_some();
        let call = calls.iter().rposition(is_server).map(|index| calls.remove(index));
        let call = call.ok_or_else(|| io::Error::other("they start no known server"))?;
        process.has_entry_point = call.is_entry_point();
        process.words = call.words.iter().skip(call.is_entry_point().into()).map(locate).collect();
        process.working_directory = Some(call.directory);
        let place = |name: &str| steps[steps.len() - 1].variables.get(name).map(|(at, _)| at.clone());
        let place = |name: &str| place(name).unwrap_or_else(|| origin(&|text| text.contains(name)));
        process.variables =
            call.variables.into_iter().map(|(name, value)| (name.clone(), (place(&name), value))).collect();
    }
    for words in calls.iter().map(|call| Vec::from_iter(call.words.iter().map(locate))).filter(|one| !is_harmless(one))
    {
        let (at, program) = &words[0];
        let message = format!("A script runs {}, which may change the server's settings or data", quote(program));
        process.parts.push(Part::new(program, at, message));
    }
    let is_read = |name: &&String| sources.iter().any(|(_, text)| text.contains(name.as_str()));
    process.substituted.extend(process.variables.keys().filter(is_read).cloned());
    sandbox.read_back(&mut process, &|line| origin(&|text| text.trim() == line.trim()))?;
    process.was_run = true;
    Ok(process)
}

/// A variable that a script names and whose value the input lacks, unless it is a password, a name or an address.
fn unknown_variable<'a>(step: &'a Process<'_>, sources: &[Line]) -> Option<&'a String> {
    let is_unknown =
        |name: &str, value: &str| value == format!("${{{name}}}") && !is_accounted("variables", name, value);
    let mut unknown = step.variables.iter().filter(|(name, (_, value))| is_unknown(name, value)).map(|(name, _)| name);
    unknown.find(|name| sources.iter().any(|(_, text)| text.contains(name.as_str())))
}

/// The volumes and sets of variables on which a script may depend, and whose contents the input lacks.
fn unknown_inputs(step: &Process<'_>) -> Vec<Part> {
    let mounts = step.files.mounts.iter().filter(|mount| {
        step.files.contents(mount).is_none()
            && !matches!((&mount.content, &mount.backing), (Content::Empty, _) | (_, Backing::Persistent))
    });
    let part = |mount: &Mount| {
        let message = format!("A script ran without the volume {}, which is not in the input", quote(&mount.name));
        Part::new(&mount.name, &mount.at, message)
    };
    mounts.map(part).chain(step.missing_variables.clone()).collect()
}
