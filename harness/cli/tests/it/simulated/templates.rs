//! Antithesis test templates, as their own commands and the real SDK see them.

use std::collections::BTreeSet;

use duress_testkit::requires;
use serde_json::json;

use crate::support::{Workspace, report, stored_results};

/// Reports `setup_complete` late.
const START: &str = r#"#!/bin/sh
sleep 1
:>/shared/set-up
echo '{"antithesis_setup": {"status": "complete"}}' >"$ANTITHESIS_OUTPUT_DIR/sdk.jsonl"
exec sleep infinity
"#;

/// Adds its start and its end to a journal, and prints that.
const COMMAND: &str = r#"#!/bin/sh -e
[ -e /shared/set-up ]
echo "start ${0#*v1/}" >>/shared/journal
sleep 0.3
echo "end ${0#*v1/}" >>/shared/journal
cat /shared/journal
"#;

/// A project whose two containers have the templates in the directories `one` and `two`.
fn project() -> Workspace {
    let workspace = Workspace::new();
    workspace.install_in_root("sh cat sleep");
    workspace.write_program("root/start", START);
    workspace.save_image(json!({"Cmd": ["/start"]}));
    let service = |name| {
        format!(
            "  {name}: {{image: 'docker-archive:image.tar', volumes: ['shared:/shared', './{name}:/opt/antithesis/test/v1:ro']}}\n"
        )
    };
    workspace.write("compose.yaml", &format!("services:\n{}{}volumes: {{shared: }}\n", service("one"), service("two")));
    workspace
}

fn kind(command: &str) -> &str {
    command.split(['/', '_']).nth(1).unwrap()
}

#[requires("userns")]
#[test]
fn the_seven_prefixes_have_their_documented_meanings() {
    let workspace = project();
    let commands = [
        "one/a/first_1",
        "two/a/first_2",
        "one/a/parallel_driver_1",
        "two/a/serial_driver_1",
        "one/a/singleton_driver_1",
        "two/a/anytime_1",
        "one/a/eventually_1",
        "two/a/finally_1",
        "one/b/first_1",
        "one/b/anytime_1",
        "one/b/finally_1",
    ];
    commands
        .iter()
        .chain(&["one/a/helper_1", "one/a/helper_files/first_3"])
        .for_each(|file| workspace.write_program(file, COMMAND));
    let mut seen = BTreeSet::new();
    let mut overlaps = BTreeSet::new();
    let mut has_killed = false;
    for seed in 1..=12 {
        workspace.json(
            &format!(
                "run compose.yaml --backend sim --seed {seed} --duration 2s --faults none --set workload.interval=50ms"
            ),
            0,
        );
        let journal = workspace.shell("cat $(ls -S duress-runs/compose/latest/actions/*/test-*.log | head -1)");
        let events: Vec<(&str, &str)> = journal.lines().map(|line| line.split_once(' ').unwrap()).collect();
        let [("start", first), ("end", _), main @ .., ("start", last), ("end", _)] = &events[..] else {
            panic!("{journal}")
        };
        assert!(kind(first) == "first" && events.iter().all(|(_, name)| name[..2] == first[..2]), "{journal}");
        let mut running = Vec::new();
        for (event, name) in main {
            if *event == "start" {
                overlaps.extend(
                    running.iter().map(|other: &&str| BTreeSet::from([kind(name), kind(other)].map(String::from))),
                );
                running.push(name);
            } else {
                running.remove(running.iter().position(|other| other == name).unwrap());
            }
        }
        let count = |kinds: &[&str]| {
            main.iter().filter(|(event, name)| *event == "start" && kinds.contains(&kind(name))).count()
        };
        assert!(count(&["singleton"]) == 0 || count(&["singleton", "parallel", "serial"]) == 1, "{journal}");
        assert_eq!(count(&["first", "eventually", "finally"]), 0, "{journal}");
        assert!(kind(last) == "eventually" || kind(last) == "finally" && running.is_empty(), "{journal}");
        has_killed |= !running.is_empty();
        seen.extend(events.iter().map(|(_, name)| name.to_string()));
    }
    assert_eq!(seen, commands.map(|file| file[4..].to_owned()).into());
    let allowed = [["parallel", "parallel"], ["parallel", "anytime"], ["serial", "anytime"], ["singleton", "anytime"]];
    assert_eq!(overlaps, allowed.map(|pair| pair.map(String::from).into()).into());
    assert!(has_killed);
}

#[requires("userns", "$ANTITHESIS_SDKS")]
#[test]
fn the_sdk_loses_no_assertion_and_its_numbers_follow_the_seed() {
    let workspace = project();
    let sdks = std::env::var("ANTITHESIS_SDKS").unwrap();
    workspace.shell(&format!("cp {sdks}/rust/target/debug/asserts root; cp /lib/*-linux-gnu/libgcc_s.so.1 root/lib"));
    workspace.save_image(json!({"Cmd": ["/start"]}));
    // Without the library, the second process would truncate the file with the first one's failure.
    workspace.write_program("one/a/singleton_driver_twice", "#!/bin/sh\n/asserts\n/asserts\n");
    let numbers = [("sim", 1), ("local", 1), ("sim", 2)].map(|(backend, seed)| {
        workspace.json(&format!("run compose.yaml --backend {backend} --seed {seed} --duration 1s --faults none"), 1);
        let results = stored_results(&workspace.latest("compose"));
        let rows = report(&results, "antithesis")["tables"][0]["rows"].as_array().unwrap();
        let states: Vec<_> = rows.iter().map(|row| [0, 2].map(|column| row[column].as_str().unwrap())).collect();
        assert_eq!(
            states,
            [
                ["rust: has arguments", "never reached"],
                ["rust: restarted", "passed"],
                ["rust: the first start fails", "failed"],
                ["rust: unreachable", "passed"]
            ]
        );
        workspace.read("duress-runs/compose/latest/actions/one1/test-1.log")
    });
    assert_eq!(numbers[0], numbers[1]);
    assert_eq!(numbers.iter().flat_map(|log| log.lines()).collect::<BTreeSet<_>>().len(), 4, "{numbers:?}");
}

#[requires("userns")]
#[test]
fn a_quiet_period_heals_the_active_fault_and_postpones_the_next() {
    let workspace = project();
    // The second container is alive while it fills this file.
    workspace.write_program("two/a/helper_beat", "#!/bin/sh\nwhile sleep 0.1; do echo >/shared/beat; done\n");
    let compose =
        workspace.read("compose.yaml").replace("two: {", "two: {command: /opt/antithesis/test/v1/a/helper_beat, ");
    workspace.write("compose.yaml", &compose);
    workspace.write_program(
        "one/a/singleton_driver_1",
        r#"#!/bin/sh -ex
        beats() { :>/shared/beat; sleep 1; [ -s /shared/beat ]; }
        while beats; do :; done
        for wrong in '' 1s 1.2.3 '1 2'; do "$ANTITHESIS_STOP_FAULTS" $wrong && exit 1; done
        "$ANTITHESIS_STOP_FAULTS" 4.5
        "$ANTITHESIS_STOP_FAULTS" 0
        beats; beats; beats; beats"#,
    );
    workspace.write(
        "s.yaml",
        "target: {kind: compose, file: compose.yaml}\nworkload: templates\n\
         faults: [{at: 100ms, duration: 5s, kill: two1}, {at: 4s, duration: 2s, pause: two1}]",
    );
    let output = workspace.text("run s.yaml --backend sim --seed 1 --duration 15s", 0);
    assert!(output.contains("2 quiet periods"), "{output}");
    let output = workspace.json("run s.yaml --backend sim --seed 1 --duration 7s", 2)["unmet"].to_string();
    assert!(output.contains("quiet periods postponed it"), "{output}");
}

#[requires("userns")]
#[test]
fn the_report_names_the_programs_that_do_not_run() {
    let workspace = project();
    let compose = workspace.read("compose.yaml").replace("two: {", "two: {command: sleep 0, ");
    workspace.write("compose.yaml", &compose);
    let files = [
        ("one/a/anytime_1", false),
        ("two/a/anytime_1", false),
        ("two/a/anytime_2", true),
        ("one/a/paralel_driver_1", true),
        ("one/a/eventually_1", false),
        ("one/a/finally_1", true),
    ];
    files.iter().for_each(|(file, _)| workspace.write_program(file, COMMAND));
    workspace.write(
        "s.yaml",
        "target: {kind: compose, file: compose.yaml}\nworkload: templates\nfaults: [{at: 100ms, duration: 100ms, kill: one1}]",
    );
    let output = workspace.text("run s.yaml --backend sim --seed 1 --duration 5s", 0);
    for (file, is_skipped) in files {
        assert_eq!(output.contains(&format!("{} did not run", &file[4..])), is_skipped, "{file}: {output}");
    }
}

#[requires("userns")]
#[test]
fn a_project_that_cannot_be_tested_gets_advice() {
    let workspace = project();
    let refuses = |options: &str, message: &str| {
        let output = workspace.text(&format!("run compose.yaml --backend sim {options}"), 255);
        assert!(output.contains(message), "{output}");
    };
    workspace.write_program("one/a/finally_1", COMMAND);
    refuses("", "no running container has a driver");
    workspace.write("one/a/anytime_1", COMMAND);
    refuses("", "a/anytime_1 is not executable");
    workspace.write_program("one/a/anytime_1", COMMAND);
    refuses("--set workload.template=b", "the templates are a");
    refuses("--set workload.may_fail=[anytime_2]", "the drivers are a/anytime_1");
    refuses("--set target.within=500ms", "no container reported `setup_complete`");

    workspace.write(
        "compose.yaml",
        "\u{feff}{services: {web: {image: 'docker-archive:image.tar', command: sleep infinity}}}",
    );
    refuses("", "compose.duress.yaml is a new scenario");
    workspace.write("compose.duress.yaml", &workspace.read("compose.duress.yaml").replacen("[]", "[sleep, '2']", 1));
    refuses("", "compose.duress.yaml already exists");
    workspace.json("run compose.duress.yaml --backend sim --seed 1 --duration 10s", 0);
}

#[requires("userns")]
#[test]
fn a_bundle_finds_its_image_in_another_checkout() {
    let sender = project();
    let recipient = Workspace::new();
    sender.write_program("one/a/parallel_driver_1", COMMAND);
    sender.write_program("two/a/finally_1", "#!/bin/sh\nexit 1\n");
    sender.json("run compose.yaml --backend sim --seed 1 --duration 1s --faults none", 1);
    sender.text("bundle duress-runs/compose/latest -o bug.zip", 0);
    for file in ["bug.zip", "image.tar"] {
        std::fs::rename(sender.path(file), recipient.path(file)).unwrap();
    }
    drop(sender);
    recipient.text("replay bug.zip --allow-programs", 1);
}

#[requires("userns")]
#[test]
fn a_script_that_cannot_start_is_explained_by_its_first_line() {
    let workspace = project();
    for (script, cause) in [("#!/bin/sh\r\n:\r\n", "carriage return"), ("#!/bin/bash -e\n", "/bin/bash")] {
        workspace.write_program("one/a/parallel_driver_1", script);
        let output = workspace.json("run compose.yaml --backend sim --seed 1 --duration 1s --faults none", 2);
        assert!(output["unmet"].to_string().contains(cause), "{output}");
    }
}
