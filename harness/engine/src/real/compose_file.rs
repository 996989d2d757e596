//! Turns a Compose file or directory that is given in place of a scenario into one.

use std::io::{self, Write};
use std::path::Path;

use duress_compose_file::load::{OMITTED_FILES, is_project};
use duress_containers::RunImages;
use duress_deploy_api::container::ContainerSpec;
use duress_fault::Grudge;
use duress_logs::assertions::TEMPLATES;
use duress_scenario::{Faults, Options, Scenario};
use serde_json::json;
use serde_yaml::Value;

use super::{ProjectTests, images, plan, project};
use crate::scenario::usage;
use crate::{Engine, Failure, files};

/// The scenario that runs a Compose project's tests under the default faults: the named ones, or else its templates, or
/// else its health checks. `None` for any other file.
///
/// # Errors
/// If a single file has no tests. A scenario to fill in is then written next to it.
pub fn scenario_for_compose_file(
    engine: &Engine,
    file: &Path,
    tests: &ProjectTests,
    options: &Options,
) -> Result<Option<Scenario>, Failure> {
    if !is_compose_project(file)? {
        return Ok(None);
    }
    let (relative, name) = if file.is_dir() {
        (".".into(), file.join("compose.duress.yaml"))
    } else {
        (file.file_name().unwrap_or_default().to_string_lossy(), file.with_extension("duress.yaml"))
    };
    if !tests.is_empty() {
        return project::scenario(engine, (&name, &relative), tests, options).map(Some);
    }
    let target = format!("target:\n  kind: compose\n  file: {}\n", json!(relative));
    let parse = |faults: &str, options: &Options| {
        let overrides = options.overrides().map_err(usage)?;
        let yaml = format!("name: compose\n{target}workload: templates\nclients: 1\nfaults: {faults}\n");
        Scenario::parse(&yaml, &name.to_string_lossy(), &overrides, &engine.definitions()).map_err(usage)
    };
    let scenario = parse("default", options)?;
    let pinned = images::resolve(engine, &scenario, &RunImages::default())?.0;
    let project: Value = duress_yaml::from_str(scenario.target.options().text("file")).unwrap_or_default();
    let has_templates = |node: &ContainerSpec| {
        let in_image = images::root(&pinned[node.host.as_str()])
            .is_some_and(|root| root.join(&TEMPLATES[1..]).symlink_metadata().is_ok());
        let volumes = node.names.iter().filter_map(|name| project["services"][name]["volumes"].as_sequence()).flatten();
        in_image
            || volumes.filter_map(|volume| volume["target"].as_str()).any(|path| path.starts_with("/opt/antithesis"))
    };
    let (clients, servers): (Vec<_>, Vec<_>) =
        plan::containers(engine, &scenario)?.into_iter().partition(has_templates);
    if clients.is_empty() {
        let overrides = match project.get(OMITTED_FILES) {
            Some(files) => format!("  overrides: {}    # `docker compose up` reads these too\n", json!(files)),
            None => String::new(),
        };
        let advice = write_outline(engine, &name, &format!("{target}{overrides}"), &scenario);
        if !file.is_dir() {
            return Err(lacks_tests(engine, file, &advice?));
        }
        engine.warn(&format!(
            "note: without tests, only the health of the services is checked, and no data. Add `--test SERVICE` or \
             `-- COMMAND`. Alternatively, {}",
            advice.unwrap_or_else(|failure| format!("write a scenario ({failure})"))
        ));
        return project::scenario(engine, (&name, &relative), tests, options).map(Some);
    }
    let Faults::Planned(default) = &scenario.faults else { return Ok(Some(scenario)) };
    // The commands run in containers, so the client host has no traffic to cut.
    let grudges: Vec<_> =
        default.grudges.iter().filter(|one| **one != Grudge::ClientFromNode).map(Grudge::name).collect();
    let mut faults = if grudges.is_empty() { json!({"kinds": ["kill", "pause"]}) } else { json!({"grudges": grudges}) };
    if options.faults.as_ref().is_some_and(|kinds| kinds.trim() != "default") {
        faults["kinds"] = default.kinds.iter().map(|kind| kind.name()).collect();
    }
    // A crash of a test's own container only ends the test.
    let servers: Vec<_> = servers.into_iter().map(|node| node.host).collect();
    let victims: Vec<_> = servers.chunks(1).chain((servers.len() > 1).then_some(&servers[..])).collect();
    for key in ["kill", "pause", "hosts"].into_iter().filter(|_| !victims.is_empty()) {
        faults[key] = json!(victims);
    }
    parse(&faults.to_string(), &Options { faults: None, ..options.clone() }).map(Some)
}

/// Whether a path is the file or the directory of a Compose project.
///
/// # Errors
/// If the file cannot be read.
pub fn is_compose_project(path: &Path) -> Result<bool, Failure> {
    if path.is_dir() {
        // A stored run usually lies below a project, which Compose would find.
        return Ok(!path.join("history.jsonl").exists() && !path.join("hunt.json").exists());
    }
    // A pipe can be read only once.
    if !path.is_file() {
        return Ok(false);
    }
    let text = String::from_utf8_lossy(&files::read(path)?).into_owned();
    let document = duress_yaml::from_str::<Value>(&text);
    Ok(is_project(|key| match &document {
        Ok(document) => document.get(key).is_some(),
        // The reader of the right format should report the error.
        Err(_) => text.lines().any(|line| line.strip_prefix(key).is_some_and(|rest| rest.starts_with(':'))),
    }))
}

/// Writes a scenario to fill in, unless the file exists, and says what to do next.
fn write_outline(engine: &Engine, file: &Path, target: &str, scenario: &Scenario) -> Result<String, Failure> {
    let nodes: Vec<_> = scenario.target.services().into_iter().map(|service| service.name).collect();
    let outline = format!(
        "# Fill in `command`, or declare the service's operations under `target.client`; see `duress explain compose`.\n\
         {target}workload:\n  kind: commands\n  run:\n    test:\n      \
         command: []    # a program that uses the services, and exits with 0 unless it finds a bug\n      \
         # on: {}    # runs it in a container, and not on this machine; the services are {}\n    \
         # check: {{when: finally, command: []}}    # runs after all faults are healed\n  \
         # may_fail: [test]    # if the program does not retry while a service is down\n\
         faults: [partition, kill, pause]\nduration: 30s\n",
        nodes[0],
        nodes.join(", ")
    );
    let state = match std::fs::File::create_new(file).and_then(|mut new| new.write_all(outline.as_bytes())) {
        Ok(()) => "is a new scenario",
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => "already exists",
        Err(error) => return Err(Failure::infrastructure(&format!("cannot write {}", file.display()), error)),
    };
    let name = file.display();
    let command = engine.frontend().command_line("run", file);
    Ok(format!("{name} {state}: fill in its workload, and use `{command}`"))
}

fn lacks_tests(engine: &Engine, file: &Path, advice: &str) -> Failure {
    let directory = file.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(".".as_ref());
    let [of_file, of_directory] = [file, directory].map(|path| engine.frontend().command_line("hunt", path));
    Failure::Usage(format!(
        "no container has test templates in {TEMPLATES}. {advice}\n\
         To run a service or a program as the test, or to check only the health of the services:\n  \
         {of_file} --backend sim --test SERVICE\n  \
         {of_file} --backend sim -- COMMAND\n  \
         {of_directory} --backend sim"
    ))
}
