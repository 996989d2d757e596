//! Kubernetes Indexed Jobs, through kubectl.

use std::path::PathBuf;
use std::process::Command;

use duress_engine::Failure;
use serde_json::{Value, json};

use crate::batch::client::call;
use crate::batch::job::{BatchEngine, Job, Queue, Reply, USAGE_EXIT_CODE};

/// A Kubernetes cluster. kubectl applies its own default for each absent field.
#[derive(Debug, Default)]
pub struct Kubernetes {
    /// The configuration file of kubectl.
    pub kubeconfig: Option<PathBuf>,
    /// The context in that file.
    pub context: Option<String>,
    /// The namespace of the job.
    pub namespace: Option<String>,
    /// The settings of the pods. Only a new job needs them.
    pub pods: PodOptions,
}

/// The settings of a job's pods.
#[derive(Debug, Default)]
pub struct PodOptions {
    /// The container image.
    pub image: String,
    /// The PersistentVolumeClaim of the shared volume. Without one, every node has the volume at `mount_path`.
    pub volume_claim: Option<String>,
    /// The path of the shared volume, in the pods and on this machine.
    pub mount_path: String,
    /// Whether the container may create namespaces, as real processes and simulated programs need.
    pub privileged: bool,
    /// The user and group IDs that own the files on the volume.
    pub user: (u32, u32),
}

impl Kubernetes {
    fn kubectl(&self) -> Command {
        let mut command = Command::new("kubectl");
        if let Some(file) = &self.kubeconfig {
            command.arg("--kubeconfig").arg(file);
        }
        command.args(self.context.iter().map(|context| format!("--context={context}")));
        command.args(self.namespace.iter().map(|namespace| format!("--namespace={namespace}")));
        command
    }
}

impl BatchEngine for Kubernetes {
    fn definition(&self, job: &Job) -> Result<String, Failure> {
        let PodOptions { image, volume_claim, mount_path, privileged, user: (user, group) } = &self.pods;
        // The kubelet expands `$(NAME)` in a command, and reduces `$$` to `$`.
        let mut command: Vec<String> = job.command.iter().map(|word| word.replace('$', "$$")).collect();
        command.extend(["--shard".into(), format!("$(JOB_COMPLETION_INDEX)+1/{}", job.shards)]);
        command.extend(job.trailing.iter().map(|word| word.replace('$', "$$")));
        let mut resources = json!({ "cpu": job.cpus.to_string() });
        if let Some(bytes) = job.memory {
            resources["memory"] = bytes.to_string().into();
        }
        let volume = match volume_claim {
            Some(claim) => json!({ "name": "campaign", "persistentVolumeClaim": { "claimName": claim } }),
            None => json!({ "name": "campaign", "hostPath": { "path": mount_path, "type": "Directory" } }),
        };
        let container = json!({
            "name": "shard",
            "image": image,
            "command": command,
            "workingDir": job.working_directory,
            "resources": { "requests": resources, "limits": resources },
            "securityContext": { "privileged": privileged, "runAsUser": user, "runAsGroup": group },
            "volumeMounts": [{ "name": "campaign", "mountPath": mount_path }],
        });
        let usage_error = json!({ "containerName": "shard", "operator": "In", "values": [USAGE_EXIT_CODE] });
        let mut manifest = json!({
            "apiVersion": "batch/v1",
            "kind": "Job",
            "metadata": { "name": job.name, "labels": { "app.kubernetes.io/name": "duress" } },
            "spec": {
                "completionMode": "Indexed",
                "completions": job.shards,
                "parallelism": job.parallelism,
                "backoffLimitPerIndex": job.retries,
                "podFailurePolicy": { "rules": [{ "action": "FailJob", "onExitCodes": usage_error }] },
                "template": { "spec": {
                    "restartPolicy": "Never",
                    "automountServiceAccountToken": false,
                    "containers": [container],
                    "volumes": [volume],
                } },
            },
        });
        if let Some(namespace) = &self.namespace {
            manifest["metadata"]["namespace"] = namespace.as_str().into();
        }
        // JSON has no unquoted strings, which kubectl's YAML 1.1 could read as numbers or booleans.
        Ok(format!("{manifest:#}\n"))
    }

    fn submit(&self, definition: &str) -> Result<Reply, Failure> {
        call(self.kubectl().args(["create", "--filename=-"]), definition)
    }

    fn queue(&self, name: &str, shards: u32) -> Result<Queue, Failure> {
        let output =
            call(self.kubectl().args(["get", "job.batch", name, "--ignore-not-found", "--output=json"]), "")?.output;
        if output.trim().is_empty() {
            return Ok(Queue::default());
        }
        let job: Value =
            serde_json::from_str(&output).map_err(|e| Failure::infrastructure("kubectl printed invalid JSON", e))?;
        Ok(parse_queue(&job["status"], shards))
    }

    fn cancel(&self, name: &str) -> Result<(), Failure> {
        call(self.kubectl().args(["delete", "job.batch", name, "--ignore-not-found", "--wait=false"]), "").map(drop)
    }
}

/// Reads a JobStatus. An index is active until it has completed or has no retries left, or the whole job has failed.
fn parse_queue(status: &Value, shards: u32) -> Queue {
    let mut conditions = status["conditions"].as_array().into_iter().flatten();
    if conditions.any(|condition| condition["type"] == "Failed" && condition["status"] == "True") {
        return Queue::default();
    }
    let lists = ["completedIndexes", "failedIndexes"].map(|field| status[field].as_str().unwrap_or_default());
    let range = |text: &str| {
        let (first, last) = text.split_once('-').unwrap_or((text, text));
        Some(first.parse::<u32>().ok()?..=last.parse().ok()?)
    };
    let ended: Vec<_> = lists.iter().flat_map(|list| list.split(',')).filter_map(range).collect();
    let active = (1..=shards).filter(|shard| !ended.iter().any(|range| range.contains(&(shard - 1)))).collect();
    Queue { active, running: status["ready"].as_u64().unwrap_or(0).min(shards.into()) as u32 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn indexes_start_at_zero_and_shards_at_one() {
        let mut status = json!({ "completedIndexes": "0-2,5", "failedIndexes": "3", "ready": 1 });
        assert_eq!(parse_queue(&status, 7), Queue { active: [5, 7].into(), running: 1 });
        status["conditions"] = json!([{ "type": "Failed", "status": "True" }]);
        assert_eq!(parse_queue(&status, 7), Queue::default());
    }
}
