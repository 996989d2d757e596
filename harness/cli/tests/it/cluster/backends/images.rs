//! Images without an engine, against the real tools: Docker, Buildah, skopeo and a registry.

use std::net::{TcpListener, TcpStream};
use std::process::Command;
use std::time::Duration;

use duress_testkit::requires;
use serde_json::{Value, json};

use super::docker::Engine;
use super::server;
use crate::support::{Workspace, binary_path, eventually, report, root, share_machine, stored_results, transcript};

const SCENARIO: &str = "
target: {kind: compose, file: compose.yaml, jobs: [user, root], within: 5m}
workload: {kind: commands, run: {status: {command: [sh, -c, 'exit 3'], on: idle, when: singleton}}}
duration: 1s
";

/// `DURESS_TEST_SEQUENCES` raises the number of generated sequences of calls.
#[requires("userns", "fuse", "root", "x86_64", "dockerd", "docker", "skopeo", "gosu", "musl-gcc", "static-libc")]
#[test]
fn a_process_sees_the_same_as_under_docker_as_root() {
    let _machine = share_machine();
    let workspace = Workspace::new();
    let folder = tempfile::tempdir().unwrap();
    let engine = Engine::start(folder.path());
    workspace.install_in_root("sh chmod chown env find grep id ln mkdir mv rm setpriv sleep sort");
    let docker = format!("docker --host {}", engine.socket);
    workspace.shell(&format!(
        "cp {}/harness/cli/tests/programs/images/* .; cp /usr/sbin/gosu root/usr/bin; cp /lib/ld-musl-* root/lib
         musl-gcc users.c -o root/usr/bin/users-musl; cc -static users.c -o root/usr/bin/users-static
         {docker} build --network none --tag probe .; {docker} save --output saved.tar probe; gzip -1k saved.tar
         skopeo copy --dest-compress-format zstd docker-archive:saved.tar oci:zstd:v1
         skopeo copy docker-archive:saved.tar oci:gzip",
        root().display()
    ));
    let sequences = format!("SEQUENCES={}", std::env::var("DURESS_TEST_SEQUENCES").unwrap_or("50".into()));
    let expected = ["", &format!("--user root --env {sequences}")]
        .map(|flags| workspace.shell(&format!("{docker} run --rm --network none {flags} probe")));
    assert!(
        expected[1].contains("uid=999(app) gid=998(app)") && expected[1].lines().count() > 2_000,
        "{}",
        expected[1]
    );
    workspace.write("s.yaml", SCENARIO);
    // A disk fault puts the layers and the volumes on FUSE.
    let on_fuse = "[{at: 900ms, duration: 10ms, power-loss: user1}]";
    for (backend, image, faults) in [
        ("docker", "oci:gzip", "none"),
        ("local", "probe", "none"),
        ("local", "docker-archive:saved.tar.gz:probe", on_fuse),
        ("sim", "oci:zstd:v1", "none"),
        ("sim", "oci:gzip", on_fuse),
    ] {
        let idle = json!({"image": image, "entrypoint": "sleep infinity", "restart": "always"});
        let root = json!({"image": image, "user": "root", "environment": [sequences], "pull_policy": "never"});
        let services = json!({"root": root, "user": {"image": image, "pull_policy": "never"}, "idle": idle});
        workspace.write("compose.yaml", &json!({"services": services}).to_string());
        let mut command = workspace.command(&format!("run s.yaml --backend {backend} --set 'faults={faults}'"));
        command.env("DOCKER_HOST", &engine.socket).env_remove("DURESS_ENGINE");
        let (code, output) = transcript(command);
        assert!(code == Some(2), "{backend} {image}: {output}");
        assert!(workspace.read("duress-runs/s/latest/history.jsonl").contains("exit status: 3"), "{backend} {image}");
        for (node, expected) in ["user1", "root1"].iter().zip(&expected) {
            let log = workspace.read(&format!("duress-runs/s/latest/nodes/{node}/log"));
            // Duress's own notes can fall between two writes of one line.
            let log: String = log.split_inclusive('\n').filter_map(|line| line.split("duress: ").next()).collect();
            let mut lines = log.lines().filter(|line| !line.starts_with("chown: "));
            expected.lines().for_each(|line| assert_eq!(lines.next(), Some(line), "{backend} {image} {node}"));
        }
        workspace.text("cleanup --images", 0);
    }
}

#[requires("userns", "root", "dockerd", "docker")]
#[test]
fn assertions_leave_a_read_only_container_with_its_own_tmp_as_root() {
    let _machine = share_machine();
    let workspace = Workspace::new();
    let folder = tempfile::tempdir().unwrap();
    let engine = Engine::start(folder.path());
    workspace.install_in_root("sh id sleep");
    workspace.shell(&format!(
        "install -Dt root/opt/antithesis/test/v1/a {}/examples/templates/tickets/helper_start.sh",
        root().display()
    ));
    let failure = json!({"id": "%s", "must_hit": true, "assert_type": "always", "hit": true, "condition": false});
    let failure = json!({"antithesis_assert": failure});
    workspace.write_program(
        "root/fail",
        &format!("#!/bin/sh\nprintf '{failure}\\n' \"$1\" >$ANTITHESIS_SDK_LOCAL_OUTPUT\n"),
    );
    workspace.write_program(
        "root/opt/antithesis/test/v1/a/singleton_driver_1",
        "#!/bin/sh -e\n${ANTITHESIS_STOP_FAULTS:-:} 1\n/fail \"command of $(id -G)\"\n",
    );
    let start = "/fail service; [ $ANTITHESIS_OUTPUT_DIR ] && exec /opt/antithesis/test/v1/a/helper_start.sh; exec sleep infinity";
    // Docker ignores the case of these names.
    workspace.save_image(json!({"EntryPoint": ["sh", "-c"], "cmd": [start]}));
    workspace.write(
        "compose.yaml",
        "services: {app: {image: 'docker-archive:image.tar', user: '9:8', group_add: ['7'], read_only: true, tmpfs: /tmp}}",
    );
    workspace.write(
        "s.yaml",
        "name: compose\ntarget: {kind: compose, file: compose.yaml}\n\
         workload: {kind: commands, run: {a: {command: [/opt/antithesis/test/v1/a/singleton_driver_1], on: app}}}",
    );
    for (backend, file) in ["docker", "local"].into_iter().flat_map(|one| [(one, "s.yaml"), (one, "compose.yaml")]) {
        let mut command = workspace.command(&format!("run {file} --backend {backend} --duration 1s --faults none"));
        command.env("DOCKER_HOST", &engine.socket).env_remove("DURESS_ENGINE");
        let (_, output) = transcript(command);
        let results = stored_results(&workspace.latest("compose"));
        let failed = ["command of 8 7", "service"].map(|id| [id, "always", "failed"]);
        assert_eq!(report(&results, "antithesis")["tables"][0]["rows"], json!(failed), "{backend} {file}: {output}");
        assert_eq!(output.contains("1 quiet period"), file == "compose.yaml", "{backend}: {output}");
    }
}

/// A scenario whose one node runs in `image`, which has no shell.
fn scenario(image: &str) -> String {
    let target = json!({"kind": "exec", "nodes": 1, "image": image, "command": ["sleep", "infinity"]});
    let run = json!({"read": {"command": ["cat", "/version"], "on": "n1", "when": "singleton"}});
    format!("{{target: {target}, workload: {{kind: commands, run: {run}}}, duration: 1s, faults: none}}")
}

#[requires("userns", "docker-registry", "skopeo", "htpasswd", "openssl")]
#[test]
fn images_are_pulled_with_and_without_a_login() {
    let _machine = share_machine();
    let workspace = Workspace::new();
    workspace.install_in_root("cat sleep");
    workspace.write("root/version", "pulled");
    workspace.save_image(json!({}));
    workspace.shell(
        "htpasswd -Bbc passwords user secret; key='-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'
         openssl req -x509 $key -subj /CN=authority -keyout ca.key -out ca.crt
         openssl req -x509 $key -subj /CN=registry -keyout tls.key -out tls.crt -CA ca.crt -CAkey ca.key \
             -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE",
    );
    let run = |expected: i32| {
        let mut command = workspace.command("run s.yaml");
        command
            .envs([("HOME", workspace.path("")), ("DOCKER_CONFIG", workspace.path("login"))])
            .env("DURESS_ENGINE", "false");
        let (code, output) = transcript(command);
        assert_eq!(code, Some(expected), "{output}");
        output
    };
    for is_private in [false, true] {
        let address = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        let mut config = json!({"version": "0.1", "storage": {"inmemory": {}}, "http": {"addr": address}});
        if is_private {
            config["auth"] = json!({"htpasswd": {"realm": "test", "path": "passwords"}});
            config["http"]["tls"] = json!({"certificate": "tls.crt", "key": "tls.key"});
        }
        workspace.write("registry.yml", &config.to_string());
        let mut registry = Command::new("docker-registry");
        let registry =
            server(registry.args(["serve", "registry.yml"]).current_dir(workspace.path("")), &workspace.path("log"));
        eventually(Duration::from_secs(60), || TcpStream::connect(address).is_ok(), |up| *up);
        workspace.shell(&format!("HOME=$PWD skopeo copy --dest-tls-verify=false --dest-creds user:secret docker-archive:image.tar docker://{address}/app:1"));
        workspace.write("s.yaml", &scenario(&format!("{address}/app:1")));
        if is_private {
            workspace.shell(&format!("install -D ca.crt .config/containers/certs.d/{address}/ca.crt"));
            assert!(run(254).contains(&format!("docker login {address}")));
            workspace.shell(&format!(
                "skopeo login --tls-verify=false --authfile login/config.json -u user -p secret {address}"
            ));
        }
        assert!(run(0).contains("unpacking the image"));
        drop(registry);
        assert!(!run(0).contains("unpacking the image"), "the cache has it");
        assert_eq!(workspace.read("duress-runs/s/latest/actions/n1/test-1.log"), "pulled");
        workspace.text("cleanup --images", 0);
        assert!(run(254).contains(&format!("cannot connect to {address}")));
    }
}

#[requires("userns", "root", "buildah")]
#[test]
fn buildah_builds_a_service_and_repeats_its_digest_as_root() {
    let _machine = share_machine();
    let workspace = Workspace::new();
    workspace.install_in_root("sh sleep");
    let here = workspace.path("").display().to_string();
    workspace.write(
        "storage.conf",
        &format!("[storage]\ndriver = 'vfs'\ngraphroot = '{here}/store'\nrunroot = '{here}/run'\n"),
    );
    let dockerfile = "FROM scratch\nCOPY . /\nSTOPSIGNAL SIGUSR1\nHEALTHCHECK CMD [ -e /dev/shm/up ] && :>/checked\n\
                      CMD trap 'echo got USR1; exit' USR1; :>/dev/shm/up; sleep infinity & wait\n";
    workspace.write(
        "compose.yaml",
        &json!({"services": {"app": {"build": {"context": "root", "dockerfile_inline": dockerfile}}}}).to_string(),
    );
    workspace.write(
        "s.yaml",
        "target: {kind: compose, file: compose.yaml}\nduration: 1s\nfaults: [{at: 100ms, duration: 100ms, shutdown: app1}]\n\
         workload: {kind: commands, run: {wait: {command: [sleep, '2']}, health: {command: [sh, -c, ': </checked'], on: app, when: first}}}",
    );
    let run = |engine: &str, expected: i32| {
        let mut command = workspace.command("run s.yaml");
        command.env("DURESS_ENGINE", engine).env("CONTAINERS_STORAGE_CONF", workspace.path("storage.conf"));
        let (code, output) = transcript(command);
        assert_eq!(code, Some(expected), "{output}");
        (output, serde_json::from_str::<Value>(&workspace.read("duress-runs/s/latest/images.json")).ok())
    };
    assert!(run("false", 254).0.contains("docker save --output image.tar"));
    assert_eq!(run("buildah", 0).1.unwrap(), run("buildah", 0).1.unwrap());
    assert_eq!(workspace.read("duress-runs/s/latest/nodes/app1/log"), "got USR1\n");
}

#[requires("userns", "docker-registry", "skopeo", "python3")]
#[test]
fn a_pull_waits_for_a_busy_registry_and_resumes_a_broken_download() {
    let _machine = share_machine();
    let workspace = Workspace::new();
    workspace.install_in_root("cat sleep");
    workspace.write("root/version", "pulled");
    workspace.save_image(json!({}));
    let address = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let config = json!({"version": "0.1", "storage": {"inmemory": {}}, "http": {"addr": address}});
    workspace.write("registry.yml", &config.to_string());
    let mut registry = Command::new("docker-registry");
    let _registry =
        server(registry.args(["serve", "registry.yml"]).current_dir(workspace.path("")), &workspace.path("log"));
    eventually(Duration::from_secs(60), || TcpStream::connect(address).is_ok(), |up| *up);
    workspace.shell(&format!(
        "HOME=$PWD skopeo copy --dest-tls-verify=false --dest-no-creds docker-archive:image.tar docker://{address}/app:1"
    ));
    workspace.write("s.yaml", &scenario(&format!("{address}/app:1")));
    for (mode, expected) in [("ranges", 0), ("no-ranges", 0), ("always-cut", 254)] {
        let mut command = Command::new("python3");
        command.arg(root().join("harness/cli/tests/programs/flaky_proxy.py")).arg(address.to_string()).arg(mode);
        command.arg(binary_path()).args(["run", "s.yaml", "--set", "target.image=PROXY/app:1"]);
        command
            .current_dir(workspace.path(""))
            .env("DURESS_IMAGE_CACHE", workspace.path(mode))
            .env("DURESS_ENGINE", "false");
        let (code, output) = transcript(command);
        assert_eq!(code, Some(expected), "{mode}: {output}");
        assert!(output.contains("trying again in 0 s") && output.contains("bytes=100000-"), "{mode}: {output}");
    }
}
