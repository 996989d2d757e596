//! Deploys one MySQL or MariaDB server. Its replicas are set up with SQL, which no option file shows.

use std::time::Duration;

use serde_json::json;

use super::overrides::{Affects, Overrides, Reason};
use super::{DeployError, Deployment, Failover, Programs, is_plain, node_count, node_files};
use crate::accounting::is_accounted;
use crate::catalog::Kind;
use crate::mysql::{OPTIONS, READY, is_of_plugin};
use crate::{Analysis, Product};

/// Runs at each start. The table has the default engine.
const SETUP: &str = "CREATE DATABASE IF NOT EXISTS duress;\n\
                     CREATE TABLE IF NOT EXISTS duress.registers (id varchar(40) PRIMARY KEY, value varchar(100));\n";
/// Creates the files of MariaDB's InnoDB, which survive a crash only after one clean shutdown.
const CREATE: &str = r#"mkdir db && exec "$0" "$1" --bootstrap --init-file=/dev/null </dev/null"#;
const USER: &str = "CREATE USER IF NOT EXISTS duress;\nGRANT ALL ON *.* TO duress;\n";

pub(super) fn deploy(
    analysis: &Analysis,
    nodes: Option<usize>,
    programs: &Programs,
) -> Result<Deployment, DeployError> {
    node_count(Some(1), nodes)?;
    let is_mysql = analysis.product == Product::MySql;
    let program = match is_mysql {
        true => programs.find("mysqld", "install MySQL's server, and add its bin directory to PATH")?,
        false => programs.find("mariadbd", "install the mariadb-server package")?,
    };
    let (mut text, mut overrides) = options(node_files(analysis)[0]);
    let own = [("datadir", "{data}/db"), ("socket", "socket"), ("init_file", "{files}/setup.sql")];
    for (key, value) in own {
        overrides.set(key, value);
        text += &format!("{key} = {value}\n");
    }
    let server = |last: &str| programs.command(&[&program, "--defaults-file={files}/my.cnf", last]);
    let (prepare, command, setup) = match is_mysql {
        true => (server("--initialize-insecure"), server("--loose-mysqlx=0"), format!("{SETUP}{USER}")),
        false => (
            programs.command(&["sh", "-c", CREATE, &program, "--defaults-file={files}/my.cnf"]),
            server("--skip-grant-tables"),
            SETUP.into(),
        ),
    };
    Ok(Deployment {
        description: "One server. Clients commit each statement to a table with the default engine.".into(),
        target: json!({
            "kind": "exec",
            "nodes": 1,
            "root": false,
            "prepare": [{"run": prepare}],
            "command": command,
            "files": {"my.cnf": text, "setup.sql": setup},
            "port": 3306,
            "ready": {"log": READY, "within": "2m"},
            "client": {
                "login": "user=duress",
                "timeout": "4s",
                "mysql": {
                    "read": "SELECT value FROM duress.registers WHERE id = '{key}'",
                    "write": "REPLACE INTO duress.registers VALUES ('{key}', '{value}')",
                },
            },
        }),
        program,
        failover: Failover::Unsupported("the option files do not show how the replicas are set up"),
        minority: Vec::new(),
        failover_window: Duration::from_secs(30),
        availability_advice: ("wsrep_cluster_address".into(), "Run a cluster of three members"),
        overrides: overrides.finish(),
        shared_hosts: Vec::new(),
        assumption: None,
    })
}

/// The option file, with the options that name nothing outside the server.
fn options(file: &Analysis) -> (String, Overrides) {
    let mut text = String::from("[mysqld]\n");
    let mut overrides = Overrides::default();
    for (key, setting) in &file.settings {
        let value = setting.value.as_str();
        let kind = OPTIONS.get(key).map(|(_, kind)| kind);
        let is_inert = kind.is_some() && (value.is_empty() || is_plain(value, "_-+,.:"));
        match &**key {
            "log_bin" if value == "off" => text += "skip_log_bin\n",
            "log_bin" => text += "log_bin = binlog\n",
            _ if is_of_plugin(key) || key.starts_with("wsrep_") => overrides.remove(key, setting, Affects::Replication),
            _ if is_inert && is_accounted("mysql sandbox", key, value) => {
                // The input's release knows the name, and the installed one may not.
                let is_bare = value.is_empty() && kind == Some(Kind::Text) && !key.ends_with("_mode");
                text += &if is_bare { format!("loose_{key}\n") } else { format!("loose_{key} = {value}\n") };
            }
            _ if kind.is_none() => {
                overrides.remove_at(key, &setting.location, Reason::Unrecognized, Affects::Everything)
            }
            _ => overrides.remove(key, setting, Affects::Nothing),
        }
    }
    (text, overrides)
}
