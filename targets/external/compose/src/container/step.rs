//! Runs the step of an action, a final check or a test command in a service, like `docker compose exec`.

use std::io::Write;
use std::net::Ipv4Addr;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::Command;
use std::{fs, io};

use duress_core::plugin::admin::{StepResult, StepStatus};
use duress_process::{StepRunner, json_frame};
use serde::{Deserialize, Serialize};

use super::exec::{enter_namespaces, run_as_service};
use super::launch::Context;
use super::{Marker, add_host_names, failed, health, one_off, output, sdk};
use crate::model::Hook;

/// One step for one incarnation of a node.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ServiceStep {
    pub(crate) node: String,
    pub(crate) incarnation: u32,
    pub(crate) task: Task,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Task {
    InService(StepRunner),
    /// A command on a client host, with these lines for its `/etc/hosts`.
    OnClient(StepRunner, String),
    /// The same, in this directory.
    InDirectory(StepRunner, String, PathBuf),
    /// Examines the health of the service with this address.
    Health(Ipv4Addr),
    /// The status is `Unmatched` if the service has completed, so that none of the files can run.
    ListTemplates,
}

impl ServiceStep {
    pub(crate) fn run(self, mut control: UnixStream) -> io::Result<()> {
        let enter = || {
            let marker =
                fs::read(Marker::Context(self.incarnation).path(&self.node)).map_err(failed("find the service"))?;
            let context: Context = serde_json::from_slice(&marker)?;
            // The service's mounts may hide the directory, or make it read-only.
            if context.has_real_users {
                output::open_directory()?;
            }
            enter_namespaces(&context).map_err(failed("enter the running service")).map(|()| context)
        };
        match self.task {
            Task::InService(runner) if Marker::Completed.is_set(&self.node) && runner.test_command().is_some() => {
                let result = one_off::run(&self.node, runner.test_command().unwrap_or_default())?;
                control.write_all(&json_frame(&result)?)
            }
            Task::InService(runner) => {
                runner.run(control, &|command| run_as_service(command, &enter()?, &Hook::default()))
            }
            Task::OnClient(runner, names) => runner.run(control, &|command| prepare_client(command, &names)),
            Task::InDirectory(runner, names, directory) => runner.run(control, &|command| {
                command.current_dir(&directory).env("PWD", &directory);
                prepare_client(command, &names)
            }),
            Task::Health(address) => {
                control.write_all(&json_frame(&health::examine(&self.node, self.incarnation, address)?)?)
            }
            Task::ListTemplates => {
                let result = match enter().and_then(|_| sdk::list_templates()) {
                    Ok(files) => StepResult {
                        value: files.join("\n"),
                        ..StepResult::new(StepStatus::Succeeded, "listed the templates")
                    },
                    Err(_) if Marker::Completed.is_set(&self.node) => StepResult {
                        value: fs::read_to_string(Marker::Templates.path(&self.node)).unwrap_or_default(),
                        ..StepResult::new(StepStatus::Unmatched, "the service has completed")
                    },
                    Err(error) => StepResult::new(StepStatus::Failed, error.to_string()),
                };
                control.write_all(&json_frame(&result)?)
            }
        }
    }
}

/// Prepares a command on a client host, which resolves the services by these `names`.
fn prepare_client(command: &mut Command, names: &str) -> io::Result<()> {
    duress_view::drop_root_in(command);
    add_host_names(names)
}
