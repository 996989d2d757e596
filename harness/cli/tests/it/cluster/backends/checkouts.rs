//! Bind mounts of a whole checkout, which also holds the directory of runs.

use std::process::Command;

use duress_testkit::requires;
use serde_json::{Value, json};

use super::docker::Engine;
use crate::support::{Workspace, share_machine, transcript};

/// Changes the checkout at its first start, and reports it at each later one.
const WRITER: &str = "#!/bin/sh
cd /app/src
if [ ! -e /marks/started ]; then
    :>/marks/started
    rm -r deleted && echo whole >whole && chown 5:6 whole && sync --file-system .
    echo synced >>file && sync file
    echo lost >unsynced
else
    echo seen: * $(cat file whole; stat -c %u:%g whole) ../duress-r* $(stat -c %s ../large)
    echo again >restarted
fi
:>/dev/shm/up
exec sleep infinity
";
const SYNCED: &str = "file whole host synced whole 5:6 ../duress-r* 52428800";

/// A large checkout with these services and one `test` in the service `app`.
fn checkout(mut services: Value, test: &str) -> Workspace {
    let workspace = Workspace::new();
    workspace.install_in_root("sh cat chown find rm sleep stat sync tail");
    workspace.save_image(json!({"Cmd": ["sh", "-c", ":>/dev/shm/up; exec sleep infinity"]}));
    workspace
        .shell("rm -r root; mkdir -p src/deleted; echo host | tee src/file src/deleted/file; truncate -s 50M large");
    workspace.write_program("writer", WRITER);
    for service in services.as_object_mut().unwrap().values_mut() {
        service["image"] = "docker-archive:image.tar".into();
        service["healthcheck"] = json!({"test": "[ -e /dev/shm/up ]", "interval": "100ms", "retries": 600});
    }
    workspace.write("compose.yaml", &json!({"services": services, "volumes": {"marks": {}}}).to_string());
    let run = json!({"wait": {"command": ["sleep", "1"]}, "test": {"command": ["sh", "-ec", test], "on": "app", "when": "finally"}});
    workspace.write(
        "s.yaml",
        &format!("target: {{kind: compose, file: compose.yaml}}\nworkload: {{kind: commands, run: {run}}}\nduration: 1s\nfaults: none"),
    );
    workspace
}

fn private_checkout() -> Workspace {
    // No fault applies to a volume that two services share.
    let app = json!({"command": "/app/writer", "volumes": [".:/app", "marks:/marks"]});
    checkout(json!({"app": app, "other": {"volumes": ["marks:/marks"]}}), ":>/app/src/new")
}

fn shared_checkout() -> Workspace {
    let command =
        ["sh", "-c", "echo worker >>/code/src/file; rm -r /code/src/deleted; :>/dev/shm/up; exec sleep infinity"];
    let worker = json!({"command": command, "volumes": [".:/code"]});
    let test = r#"[ "$(echo $(cat /app/src/* /src/*))" = "host worker host worker" ]; :>/app/src/new; ! (:>/src/new)"#;
    checkout(json!({"app": {"volumes": [".:/app", "./src:/src:ro"]}, "worker": worker}), test)
}

fn with_fault(backend: &str, fault: &str) -> String {
    format!("run s.yaml --backend {backend} --set 'faults=[{{at: 200ms, duration: 100ms, {fault}}}]'")
}

/// Checks that a run is valid and leaves the checkout unchanged. Returns the report of [`WRITER`].
#[track_caller]
fn run(workspace: &Workspace, command: Command) -> String {
    let (code, output) = transcript(command);
    let log = workspace.read("duress-runs/s/latest/nodes/app1/log");
    assert_eq!(code, Some(0), "{output}\n{log}");
    assert_eq!(workspace.shell("echo src/* $(cat src/file src/deleted/file)"), "src/deleted src/file host host\n");
    log.lines().find_map(|line| line.strip_prefix("seen: ")).unwrap_or(&log).into()
}

#[requires("userns", "fuse", "x86_64")]
#[test]
fn disk_faults_apply_to_the_changes_in_a_checkout() {
    let _machine = share_machine();
    let workspace = private_checkout();
    let all = SYNCED.replace("file whole", "file unsynced whole");
    for (backend, fault, expected) in [
        ("sim", "power-loss: app1", SYNCED),
        ("local", "power-loss: app1", SYNCED),
        ("sim", "kill: app1", &all),
        ("local", "kill: app1", &all),
        ("sim", "wipe: app1", "deleted file host ../duress-r* 52428800"),
        ("sim", "kill: app1}, {at: 100ms, duration: 800ms, full-disk: app1", &all),
    ] {
        assert_eq!(run(&workspace, workspace.command(&with_fault(backend, fault))), expected, "{backend} {fault}");
    }
}

#[requires("userns", "x86_64")]
#[test]
fn services_that_share_a_checkout_see_the_same_files() {
    let _machine = share_machine();
    let workspace = shared_checkout();
    for backend in ["local", "sim"] {
        run(&workspace, workspace.command(&with_fault(backend, "kill: app1")));
        workspace.assert_verdict("s", "commands", "valid");
    }
}

/// The command, in a mount namespace in which `script` has run. It cannot remove the mounts that the script makes.
fn after_mounting(workspace: &Workspace, script: &str, line: &str) -> Command {
    let duress = workspace.command(line);
    let mut command = Command::new("unshare");
    command.args(["--map-root-user", "--mount", "sh", "-ec", script, "sh"]);
    command.arg(duress.get_program()).args(duress.get_args()).current_dir(workspace.path(""));
    command.envs(duress.get_envs().filter_map(|(name, value)| Some((name, value?))));
    command
}

#[requires("userns", "x86_64")]
#[test]
fn mounted_files_of_any_size_are_ordinary() {
    let test = r#"[ $(stat -c %s /huge) = 2147483651 ]; [ $(tail -c 3 /huge) = end ]; (:>/large-ro) && exit 1
        echo more >>/large; [ $(stat -c %s /large) = 62914565 ]; [ $(stat -c %s /inline/large) = 62914560 ]
        echo changed >/file; :>/new/file; [ -z "$(find /duress -name neighbour)" ]"#;
    let volumes = ["./in/huge:/huge", "./in/large:/large", "./large:/large-ro:ro", "./src/file:/file", "./new:/new"];
    let volumes = [&volumes[..], &["./inline:/inline"]].concat();
    let _machine = share_machine();
    let workspace = checkout(json!({"app": {"volumes": volumes}}), test);
    workspace.shell("mkdir in inline; cd in; truncate -s 2G huge; printf end >>huge; truncate -s 60M large ../inline/large; :>neighbour");
    // A project that is written in the scenario has the same mounts.
    let inline = format!("file: {}", json!(workspace.read("compose.yaml") + "\n"));
    for scenario in [workspace.read("s.yaml"), workspace.read("s.yaml").replace("file: compose.yaml", &inline)] {
        workspace.write("s.yaml", &scenario);
        for backend in ["local", "sim"] {
            run(&workspace, workspace.command(&with_fault(backend, "kill: app1")));
            workspace.assert_verdict("s", "commands", "valid");
            assert_eq!(workspace.shell("stat -c %s in/large; echo new*"), "62914560\nnew*\n");
        }
    }
}

#[requires("userns", "fuse", "x86_64")]
#[test]
fn a_checkout_may_have_other_file_systems_below_it() {
    const MOUNTS: &str = r#"mkdir -p deep/target; mount -t tmpfs tmpfs deep/target; echo built >deep/target/tool
        echo top >top; echo host >bound; mount --bind deep/target/tool bound; truncate -s 65M huge
        "$@"; [ "$(echo $(cat top bound deep/target/*))" = "top built built" ]"#;
    let test = r#"[ "$(echo $(cat /app/deep/target/tool /app/bound /view/deep/target/tool /top))" = "built built built top" ]
        [ $(stat -c %s /app/huge /huge | tail -n 1) = 68157440 ]
        for file in /app/top /app/bound /app/deep/target/tool /app/deep/target/new /top; do echo changed >$file; done
        ! (:>/view/deep/target/new)"#;
    let private = json!({"command": "/app/writer", "volumes": [".:/app", "marks:/marks", "./deep:/view/deep:ro", "./top:/top", "./huge:/huge"]});
    let mut shared = json!({"app": private, "other": {"volumes": ["marks:/marks"]}});
    let _machine = share_machine();
    let workspace = checkout(shared.clone(), test);
    for backend in ["local", "sim"] {
        let command = after_mounting(&workspace, MOUNTS, &with_fault(backend, "power-loss: app1"));
        assert_eq!(run(&workspace, command), SYNCED, "{backend}");
        workspace.assert_verdict("s", "commands", "valid");
    }
    shared["other"]["volumes"] = json!([".:/code"]);
    let workspace = checkout(shared, test);
    for backend in ["local", "sim"] {
        run(&workspace, after_mounting(&workspace, MOUNTS, &with_fault(backend, "kill: app1")));
        workspace.assert_verdict("s", "commands", "valid");
    }
}

#[requires("userns", "fuse", "root", "dockerd", "docker")]
#[test]
fn docker_mounts_a_large_checkout_as_root() {
    let _machine = share_machine();
    let folder = tempfile::tempdir().unwrap();
    let engine = Engine::start(folder.path());
    let on_docker = |workspace: Workspace, fault: &str| {
        let mut command = workspace.command(&with_fault("docker", fault));
        command.env("DOCKER_HOST", &engine.socket).env("DURESS_ENGINE", "docker");
        run(&workspace, command)
    };
    assert_eq!(on_docker(private_checkout(), "power-loss: app1"), SYNCED);
    on_docker(shared_checkout(), "kill: app1");
}

#[requires("userns", "x86_64")]
#[test]
fn a_simulation_depends_on_the_sources_but_not_on_earlier_runs_or_git() {
    let test = "find /app -name .git -prune -o -name image-cache -prune -o -printf '%p %i %s %T@\\n'";
    let workspace = checkout(json!({"app": {"volumes": [".:/app"]}}), test);
    workspace.shell("rm large; mkdir .git build");
    let simulate = |out: &str| {
        workspace.json(&format!("run s.yaml --backend sim --seed 1 --runs-dir {out}"), 0);
        let record: Value = serde_json::from_str(&workspace.read(&format!("{out}/s/latest/simulation.json"))).unwrap();
        let listing = workspace.shell(&format!("cat {out}/s/latest/actions/app1/*.log"));
        (record["trace_hash"].as_str().unwrap().to_owned(), listing)
    };
    let first = simulate("duress-runs");
    workspace.write(".git/ORIG_HEAD", "changed");
    assert_eq!(simulate("duress-runs"), first);
    let elsewhere = simulate("build/runs");
    assert_eq!(elsewhere.0, first.0);
    assert_eq!(simulate("build/runs"), elsewhere);
    workspace.write("src/file", "edited\n");
    assert_ne!(simulate("build/runs"), elsewhere);

    let hunt = "hunt s.yaml --backend sim --seed 1 --runs 1 --jobs 1 --also none";
    workspace.text(hunt, 0);
    workspace.text(&format!("{hunt} --resume"), 0);
    workspace.write("src/file", "edited again\n");
    assert!(workspace.text(&format!("{hunt} --resume"), 255).contains("the mounted directory"));
}

#[requires("userns", "x86_64")]
#[test]
fn a_bundle_replays_with_the_dependencies_in_the_checkout_of_its_recipient() {
    let sender = checkout(json!({"app": {"volumes": [".:/app"]}}), "[ ! -e /app/node_modules/large ]");
    sender.shell("mkdir node_modules; mv large node_modules");
    sender.json("run s.yaml --backend sim --seed 1", 1);
    let recipient = Workspace::new();
    let destination = recipient.path("").display().to_string();
    sender.text("bundle duress-runs/s/latest --output bug.zip", 0);
    sender.shell(&format!("mv bug.zip image.tar node_modules {destination}"));
    drop(sender);
    let output = recipient.text("replay bug.zip --allow-programs", 1);
    assert!(output.contains("1 of 1 run repeated exactly"), "{output}");
}
