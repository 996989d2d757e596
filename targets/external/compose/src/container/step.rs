//! Runs the step of an action or a final check in a service, like `docker compose exec`.

use std::os::unix::net::UnixStream;
use std::{fs, io};

use duress_process::StepRunner;
use serde::{Deserialize, Serialize};

use super::launch::Context;
use super::watch::{enter_namespaces, run_as_service};
use super::{Marker, failed};
use crate::model::Hook;

/// One step for one incarnation of a node.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ServiceStep {
    pub(crate) node: String,
    pub(crate) incarnation: u32,
    pub(crate) runner: StepRunner,
}

impl ServiceStep {
    pub(crate) fn run(self, control: UnixStream) -> io::Result<()> {
        let marker = Marker::Context(self.incarnation).path(&self.node);
        self.runner.run(control, &|command| {
            let context: Context = serde_json::from_slice(&fs::read(&marker).map_err(failed("find the service"))?)?;
            enter_namespaces(&context).map_err(failed("enter the running service"))?;
            run_as_service(command, &context, &Hook::default())
        })
    }
}
