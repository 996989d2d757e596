//! Indexed Jobs on kube-apiserver and kube-controller-manager. There is no container runtime, so the test takes the
//! place of the kubelet: it executes each pod's command, and reports the exit code in the pod's status.

use std::collections::BTreeSet;
use std::os::unix::process::ExitStatusExt;
use std::process::Command;
use std::time::Duration;

use duress_testkit::requires;
use serde_json::{Value, json};

use super::{AWKWARD, attempts, isolate_network, program, server, succeed, wrapper};
use crate::shards::{stale_workspace, totals};
use crate::support::{Running, TIMEOUT, Workspace, assert_matches_schema, eventually, finish, printed};

const KUBECONFIG: &str = "
apiVersion: v1
kind: Config
clusters: [{name: test, cluster: {server: 'https://127.0.0.1:6443', insecure-skip-tls-verify: true}}]
users: [{name: test, user: {token: test}}]
contexts: [{name: test, context: {cluster: test, user: test}}]
current-context: test
";
const API_SERVER: &str = "kube-apiserver --etcd-servers=http://127.0.0.1:2379 --bind-address=127.0.0.1 \
    --advertise-address=10.99.0.1 --cert-dir=certificates --token-auth-file=tokens.csv \
    --service-account-issuer=test --service-account-key-file=key.pem --service-account-signing-key-file=key.pem \
    --service-cluster-ip-range=10.98.0.0/24 --disable-admission-plugins=ServiceAccount --watch-cache=false";
const CONTROLLERS: &str = "kube-controller-manager --kubeconfig=kubeconfig --controllers=job --leader-elect=false \
    --secure-port=0";

/// A request to the API server. curl starts several times faster than kubectl.
fn request(method: &str, path: &str, body: &Value) -> Value {
    let mut curl = program("curl");
    curl.args(["-q", "--silent", "--insecure", "--noproxy", "*", "--max-time", "30", "--oauth2-bearer", "test"]);
    if !body.is_null() {
        curl.args(["--header", "Content-Type: application/merge-patch+json", "--data", &body.to_string()]);
    }
    curl.args(["--request", method, &format!("https://127.0.0.1:6443/{path}")]);
    serde_json::from_slice(&finish(curl).stdout).unwrap_or_default()
}

/// Like [`eventually`], at a pace that leaves the processor to the servers.
#[track_caller]
fn poll<T: std::fmt::Debug>(mut look: impl FnMut() -> T, good: impl Fn(&T) -> bool) -> T {
    let paced = || {
        std::thread::park_timeout(Duration::from_millis(500));
        look()
    };
    eventually(TIMEOUT, paced, good)
}

fn start_cluster(workspace: &Workspace) -> Vec<Running> {
    isolate_network();
    workspace.write("kubeconfig", KUBECONFIG);
    workspace.write("tokens.csv", "test,test,test,system:masters\n");
    succeed(program("openssl").args(["genrsa", "-out"]).arg(workspace.path("key.pem")));
    let mut servers = vec![server(workspace, "etcd", "etcd"), server(workspace, "api", API_SERVER)];
    let namespace = || request("GET", "api/v1/namespaces/kube-public", &Value::Null);
    poll(|| (namespace(), workspace.read("api.log")), |seen| seen.0["kind"] == "Namespace");
    servers.push(server(workspace, "controllers", CONTROLLERS));
    servers
}

#[track_caller]
fn campaign(workspace: &Workspace, subcommand: &str, rest: &str, code: i32) -> Value {
    let mut command = workspace.command(&format!("campaign {subcommand} --json --kubeconfig kubeconfig {rest}"));
    command.env("HOME", workspace.path("")).env_remove("KUBECONFIG");
    let output = finish(command);
    assert_eq!(output.status.code(), Some(code), "{}", printed(&output));
    let json = serde_json::from_slice(&output.stdout).unwrap();
    assert_matches_schema(&json);
    json
}

/// Executes the pods of a job until the job has ended, and returns its status.
fn run_pods(job: &Value) -> Value {
    let name = job["job"].as_str().unwrap();
    let mut executed = BTreeSet::new();
    let step = || {
        let list = format!("api/v1/namespaces/kube-public/pods?labelSelector=job-name%3D{name}");
        for pod in request("GET", &list, &Value::Null)["items"].as_array().unwrap() {
            if executed.insert(pod["metadata"]["name"].to_string()) {
                execute(pod);
            }
        }
        request("GET", &format!("apis/batch/v1/namespaces/kube-public/jobs/{name}"), &Value::Null)["status"].take()
    };
    let has_ended = |condition: &Value| condition["type"] == "Complete" || condition["type"] == "Failed";
    poll(step, |status| status["conditions"].as_array().is_some_and(|conditions| conditions.iter().any(has_ended)))
}

fn execute(pod: &Value) {
    let container = &pod["spec"]["containers"][0];
    assert_eq!(container["env"][0]["name"], "JOB_COMPLETION_INDEX");
    let index = pod["metadata"]["annotations"]["batch.kubernetes.io/job-completion-index"].as_str().unwrap();
    let expand = |word: &Value| {
        let parts = word.as_str().unwrap().split("$$").map(|part| part.replace("$(JOB_COMPLETION_INDEX)", index));
        parts.collect::<Vec<_>>().join("$")
    };
    let words: Vec<String> = container["command"].as_array().unwrap().iter().map(expand).collect();
    let mut command = Command::new(&words[0]);
    command.args(&words[1..]).current_dir(container["workingDir"].as_str().unwrap());
    let status = finish(command).status;
    let code = status.code().or(status.signal().map(|signal| 128 + signal)).unwrap();
    // An old finishing time skips the controller's backoff.
    let state = json!({ "terminated": { "exitCode": code, "finishedAt": "2020-01-01T00:00:00Z" } });
    let containers = json!([{ "name": "shard", "image": container["image"], "state": state }]);
    let phase = if code == 0 { "Succeeded" } else { "Failed" };
    let path = format!("api/v1/namespaces/kube-public/pods/{}/status", pod["metadata"]["name"].as_str().unwrap());
    let reply = request("PATCH", &path, &json!({ "status": { "phase": phase, "containerStatuses": containers } }));
    assert_eq!(reply["kind"], "Pod", "{reply}");
}

#[requires("root", "userns", "ip", "kube-apiserver", "kube-controller-manager", "kubectl", "etcd", "curl", "openssl")]
#[test]
fn an_indexed_job_retries_only_infrastructure_failures_as_root() {
    let workspace = stale_workspace();
    let _servers = start_cluster(&workspace);
    let program = wrapper(
        &workspace,
        r#"case $shard in
    1+1/3) [ -e killed ] || { touch killed; kill -KILL $$; } ;;
    0+1/2) exit 255 ;;
    0+1/1) exec "$duress" "$@" --also nothing ;;
esac
exec "$duress" "$@""#,
    );
    let hunt = "hunt stale.yaml --seed 5 --runs 100 --keep-going --shrink 0s --no-report";
    let submit = |directory: &str, options: &str| {
        let common = "--engine kubernetes --namespace kube-public --image duress --volume-path . --retries 1";
        campaign(&workspace, "submit", &format!("{directory} {common} --program {program} {options} -- {hunt}"), 0)
    };
    let status = |directory: &str| campaign(&workspace, "status", directory, 0)["status"].take();

    let job = submit(AWKWARD, "--shards 3 --volume-claim shared --memory 1GiB");
    assert_eq!(status(AWKWARD)["waiting"], 3);
    assert_eq!(run_pods(&job)["completedIndexes"], "0-2");
    let merged = campaign(&workspace, "collect", &format!("{AWKWARD} --wait 1m"), 1);
    assert_eq!(totals(&merged["hunt"]), totals(&workspace.json(hunt, 1)));
    assert_eq!(["0+1/3", "1+1/3", "2+1/3"].map(|shard| attempts(&workspace, shard)), [1, 2, 1]);

    assert_eq!(run_pods(&submit("broken", "--shards 2"))["failedIndexes"], "0");
    assert_eq!((attempts(&workspace, "0+1/2"), &status("broken")["stopped"]), (2, &json!([1])));

    assert_eq!(run_pods(&submit("misused", "--shards 1"))["conditions"][0]["reason"], "PodFailurePolicy");
    assert_eq!(attempts(&workspace, "0+1/1"), 1);

    // The API server accepts the job with a warning, although it will reject the pods.
    let labels = json!({ "metadata": { "labels": { "pod-security.kubernetes.io/enforce": "restricted" } } });
    assert_eq!(request("PATCH", "api/v1/namespaces/default", &labels)["kind"], "Namespace");
    let line = "campaign submit strict --engine kubernetes --kubeconfig kubeconfig --image duress --shards 1 -- hunt --target paxos";
    let mut command = workspace.command(line);
    command.env("HOME", workspace.path("")).env_remove("KUBECONFIG");
    let output = printed(&finish(command));
    assert!(output.contains("would violate PodSecurity"), "{output}");

    submit("cancelled", "--shards 4");
    campaign(&workspace, "cancel", "cancelled", 0);
    assert_eq!(status("cancelled")["stopped"], json!([1, 2, 3, 4]));
}
