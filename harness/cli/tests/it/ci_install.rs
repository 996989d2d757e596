//! Runs the scripts of the GitHub Action and the GitLab template against a release server on the loopback interface.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::process::Command;

use duress_testkit::requires;
use serde_json::Value;

use crate::support::{Workspace, binary_path, finish, printed, root};

/// Creates a release whose binary wraps the real one, and a `cargo` that logs its arguments and installs that wrapper.
const SETUP: &str = r#"
mkdir -p package/bin tools action "$RELEASE"
cp "$ROOT/Cargo.toml" action
printf '#!/bin/sh\nexec "$BINARY" "$@"\n' > package/bin/duress
cat > tools/cargo <<'END'
#!/bin/bash
echo "$@" > "$RUNNER_TEMP/cargo.log"
install -D "$RUNNER_TEMP/package/bin/duress" "${!#}/bin/duress"
END
chmod +x package/bin/duress tools/cargo
echo 'runs: [{scenario: s.yaml, backend: sim}]' > suite.yaml
tar -czf "$RELEASE/duress-$DURESS_VERSION-$(uname -m)-linux.tar.gz" package
cd "$RELEASE" && sha256sum *.gz > SHA256SUMS
"#;

/// A CI job's directory, which an HTTP server also serves.
struct Job {
    here: Workspace,
    url: String,
}

impl Job {
    /// `damage` is a script that runs in the directory of the release.
    fn new(damage: &str) -> Job {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let job = Job { here: Workspace::new(), url: format!("http://{}", listener.local_addr().unwrap()) };
        let directory = job.here.path("");
        std::thread::spawn(move || {
            for mut stream in listener.incoming().take(10).flatten() {
                let head: Vec<_> =
                    BufReader::new(&stream).lines().map(Result::unwrap).take_while(|line| !line.is_empty()).collect();
                let file = std::fs::read(directory.join(&head[0].split(' ').nth(1).unwrap()[1..]));
                let (status, body) = file.map_or(("404 Not Found", Vec::new()), |body| ("200 OK", body));
                let _ = stream.write_all(&[format!("HTTP/1.0 {status}\r\n\r\n").into_bytes(), body].concat());
            }
        });
        job.shell(&format!("{SETUP}{damage}")).unwrap();
        job
    }

    fn shell(&self, script: &str) -> Result<(), String> {
        let version = env!("CARGO_PKG_VERSION");
        let mut command = Command::new("bash");
        command.args(["-eo", "pipefail", "-c", script]).current_dir(self.here.path("")).env_clear();
        command.env("PATH", format!("{}:{}", self.here.path("tools").display(), std::env::var("PATH").unwrap()));
        command
            .env("ROOT", root())
            .env("BINARY", binary_path())
            .env("RELEASE", format!("releases/download/v{version}"));
        command.envs([("FROM_SOURCE", "false"), ("SHARD", "1/1"), ("RUNS_DIR", "."), ("DURESS_VERSION", version)]);
        for (name, value) in [("REPOSITORY", &*self.url), ("SUITE", "suite.yaml"), ("TIME_LIMIT", "5m")] {
            command.env(name, value).env(format!("DURESS_{name}"), value);
        }
        let paths = [
            ("RUNNER_TEMP", ""),
            ("GITHUB_ACTION_PATH", "action"),
            ("GITHUB_OUTPUT", "output"),
            ("GITHUB_PATH", "path"),
        ];
        command.envs(paths.map(|(name, path)| (name, self.here.path(path))));
        let output = finish(command);
        if output.status.success() { Ok(()) } else { Err(printed(&output)) }
    }

    fn github(&self) -> Result<(), String> {
        self.shell(&action_step("download"))?;
        if self.here.read("output").contains("source=") {
            self.shell(&action_step("build"))?;
        }
        self.shell(&action_step("suite"))
    }

    fn gitlab(&self) -> Result<(), String> {
        let job = &yaml("examples/ci/gitlab.yml")["duress"];
        let lines = ["before_script", "script"].into_iter().flat_map(|key| job[key].as_array().unwrap());
        self.shell(&lines.map(|line| line.as_str().unwrap()).collect::<Vec<_>>().join("\n"))
    }
}

fn yaml(file: &str) -> Value {
    serde_yaml::from_str(&std::fs::read_to_string(root().join(file)).unwrap()).unwrap()
}

fn action_step(id: &str) -> String {
    let action = yaml("action.yml");
    let step = action["runs"]["steps"].as_array().unwrap().iter().find(|step| step["id"] == id);
    step.unwrap()["run"].as_str().unwrap().into()
}

#[requires("curl")]
#[test]
fn only_a_missing_release_is_built_from_source() {
    for run in [Job::github, Job::gitlab] {
        for (damage, builds) in [("", false), ("rm *", true)] {
            let job = Job::new(damage);
            run(&job).unwrap();
            assert_eq!(job.here.read("cargo.log").starts_with("install --locked"), builds, "{damage}");
            assert!(
                job.here.read("junit.xml").contains(r#"tests="1" skipped="0" failures="0" errors="0""#),
                "{damage}"
            );
        }
    }
}

#[requires("curl")]
#[test]
fn a_wrong_or_missing_checksum_fails_without_a_fallback() {
    for run in [Job::github, Job::gitlab] {
        for damage in ["truncate -s +1 *.gz", "rm SHA256SUMS", "sed -i s/linux/other/ SHA256SUMS"] {
            let job = Job::new(damage);
            let error = run(&job).unwrap_err();
            assert!(error.contains("Checksum verification failed"), "{damage}: {error}");
            assert!(!job.here.path("cargo.log").exists() && !job.here.path("junit.xml").exists(), "{damage}");
        }
    }
}

#[test]
fn the_cache_key_of_a_source_build_follows_the_sources() {
    let job = Job::new("");
    let keys = ["old", "old", "new"].map(|source| {
        job.here.write("action/main.rs", source);
        job.shell(&format!("rm -f output; FROM_SOURCE=true\n{}", action_step("download"))).unwrap();
        job.here.read("output")
    });
    assert!(keys[0] == keys[1] && keys[1] != keys[2], "{keys:?}");
}
