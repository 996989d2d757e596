//! The choice between an existing image, a pull and a build, against a real registry and Docker.

use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::Command;
use std::time::Duration;

use duress_testkit::requires;
use serde_json::{Value, json};

use super::docker::Engine;
use super::server;
use crate::support::{Workspace, eventually, share_machine, transcript};

const SCENARIO: &str = "
target: {kind: compose, file: compose.yaml}
workload: {kind: commands, run: {read: {command: [cat, /version], on: app, when: singleton}}}
duration: 1s
faults: none
";

/// A project whose directory `root` is the context of an image with the file `/version`.
fn project() -> Workspace {
    let workspace = Workspace::new();
    workspace.install_in_root("cat sleep");
    workspace.write("root/Dockerfile", "FROM scratch\nCOPY . /\nARG FILE=version\nCOPY $FILE /version\n");
    workspace.write("s.yaml", SCENARIO);
    workspace
}

fn start_registry(workspace: &Workspace) -> (impl Sized + use<>, SocketAddr) {
    let address = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let config = json!({"version": "0.1", "storage": {"inmemory": {}}, "http": {"addr": address}});
    workspace.write("registry.yml", &config.to_string());
    let mut command = Command::new("docker-registry");
    let registry = server(command.arg("serve").arg(workspace.path("registry.yml")), &workspace.path("log"));
    eventually(Duration::from_secs(60), || TcpStream::connect(address).is_ok(), |up| *up);
    (registry, address)
}

fn publish(workspace: &Workspace, image: &str, version: &str) {
    workspace.write("root/version", version);
    workspace.save_image(json!({}));
    workspace.shell(&format!(
        "HOME=$PWD skopeo copy --dest-tls-verify=false --dest-no-creds docker-archive:image.tar docker://{image}"
    ));
}

/// Runs one service, and checks the version of its image and a part of the output. Without a version, the run must fail.
#[track_caller]
fn check(workspace: &Workspace, mut command: Command, mut service: Value, version: Option<&str>, message: &str) {
    service["command"] = "sleep infinity".into();
    service["healthcheck"] = json!({"test": ["CMD", "cat", "/version"], "interval": "100ms"});
    workspace.write("compose.yaml", &json!({"name": "shop", "services": {"app": service}}).to_string());
    command.env("HOME", workspace.path(""));
    let (code, output) = transcript(command);
    assert_eq!(code, Some(if version.is_some() { 0 } else { 254 }), "{output}");
    assert!(output.contains(message), "{output}");
    if let Some(version) = version {
        assert_eq!(workspace.read("duress-runs/s/latest/actions/app1/test-1.log"), version, "{output}");
    }
}

#[requires("userns", "docker-registry", "skopeo")]
#[test]
fn every_policy_is_obeyed_without_an_engine() {
    let _machine = share_machine();
    let workspace = project();
    let (_registry, address) = start_registry(&workspace);
    let image = format!("{address}/app:1");
    for (published, policy, build, version, message) in [
        (None, "missing", Some("root"), None, "`build` needs Docker"),
        (Some("1"), "never", Some("root"), None, "`build` needs Docker"),
        (None, "never", None, None, "its pull policy is `never`"),
        (None, "missing", Some("root"), Some("1"), "was pulled and not built"),
        (None, "if_not_present", Some("root"), Some("1"), "using the existing image"),
        (None, "build", Some("root"), None, "`build` needs Docker"),
        (Some("2"), "missing", Some("root"), None, "root/version, and a build needs Docker"),
        (None, "never", Some("root"), Some("1"), "using the existing image"),
        (None, "daily", None, Some("1"), ""),
        (None, "every_1w2d", None, Some("1"), ""),
        (None, "every_1ms", None, Some("2"), ""),
        (Some("3"), "always", Some("root"), Some("3"), "was pulled and not built"),
    ] {
        if let Some(published) = published {
            publish(&workspace, &image, published);
        }
        let mut service = json!({"image": image, "pull_policy": policy});
        if let Some(build) = build {
            service["build"] = build.into();
        }
        let mut command = workspace.command("run s.yaml");
        command.env("DURESS_ENGINE", "false");
        check(&workspace, command, service, version, message);
    }
}

#[requires("userns", "fuse", "root", "dockerd", "docker", "docker-registry", "skopeo")]
#[test]
fn an_existing_image_serves_until_its_sources_change_as_root() {
    let _machine = share_machine();
    let workspace = project();
    let folder = tempfile::tempdir().unwrap();
    let engine = Engine::start(folder.path());
    let (_registry, address) = start_registry(&workspace);
    let run = |backend: &str| {
        let mut command = workspace.command(&format!("run s.yaml --backend {backend}"));
        command.env("DOCKER_HOST", &engine.socket).env("DURESS_ENGINE", "docker");
        command
    };
    let image = format!("{address}/app:1");
    publish(&workspace, &image, "published");
    workspace.write("root/version", "source");
    workspace.write("root/other", "other");
    workspace.shell(&format!("docker --host {} build --build-arg FILE=other --tag shop-app root", engine.socket));

    let unnamed = json!({"build": "root"});
    let mut named = json!({"build": {"context": "root"}, "image": image});
    check(&workspace, run("local"), unnamed.clone(), Some("other"), "using the existing image shop-app");
    check(&workspace, run("docker"), unnamed.clone(), Some("other"), "using the existing image shop-app");
    check(&workspace, run("docker"), named.clone(), Some("published"), "was pulled and not built");
    check(&workspace, run("local"), named.clone(), Some("published"), "using the existing image");

    workspace.write("root/version", "edited");
    check(&workspace, run("local"), unnamed, Some("edited"), "shop-app is older than");
    check(&workspace, run("local"), named.clone(), Some("edited"), "app:1 is older than");
    named["build"]["args"] = json!({"FILE": "other"});
    check(&workspace, run("local"), named, Some("other"), "building the image");
}
