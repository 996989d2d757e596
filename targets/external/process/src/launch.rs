//! The command line that starts a node.
//!
//! A node without preparation or sidecars is executed directly. Otherwise a shell prepares it, starts the sidecars
//! and then executes the node's command. Every word from the scenario is quoted for that shell.

use std::path::Path;

use crate::plan::NodePlan;
use crate::sidecars::ExitFile;

/// A wrapper that makes root an ordinary user. It uses a user namespace, so it needs no privileges.
const NOT_ROOT: [&str; 5] = ["unshare", "--user", "--map-user=1000", "--map-group=1000", "--"];

/// The start of the shell code that gives a sidecar its own file for Antithesis assertions, because some SDKs truncate it.
const OWN_ASSERTIONS: &str = "case $ANTITHESIS_SDK_LOCAL_OUTPUT in */antithesis@*.log) \
                              ANTITHESIS_SDK_LOCAL_OUTPUT=${ANTITHESIS_SDK_LOCAL_OUTPUT%log}";

/// The program and arguments that start a node. `folder` is the node's directory, which holds its logs.
pub(crate) fn command(node: &NodePlan, folder: &Path, exits: &ExitFile) -> Vec<String> {
    let wrapped = |command: &[String]| as_node_user(node, command);
    if node.prepare.is_empty() && node.sidecars.is_empty() {
        return wrapped(&node.command);
    }
    let line = |command: &[String]| shell_line(node, command);
    let quoted_path = |name: &str| quoted(&folder.join(name).to_string_lossy());
    let mut script = String::new();
    if !node.prepare.is_empty() {
        // Sync the prepared files, so that a simulated power loss can only lose later writes.
        script += &preparation_script(node, folder, r"find . \( -type f -o -type d \) -exec sync {} + && ");
    }
    // A missing program is a mistake in the scenario, so it stops the node before anything is tested.
    for (name, program) in &node.sidecars {
        let program = program.first().map_or("", String::as_str);
        let message = quoted(&format!("duress: the sidecar {name} cannot start: {program} is not an executable"));
        let test = if program.contains('/') { "test -x" } else { "command -v >/dev/null" };
        script += &format!("{test} {} || {{ printf '%s\\n' {message} >&2; exit 127; }}\n", quoted(program));
    }
    let incarnation = &exits.incarnation;
    let exits = quoted(&exits.path.to_string_lossy());
    for (name, program) in &node.sidecars {
        let program = line(program);
        let log = quoted_path(&format!("{name}.log"));
        let name = quoted(name);
        script += &format!(
            "{{ ({OWN_ASSERTIONS}{name}.log;; esac; exec {program}); echo {incarnation} $? {name} >>{exits}; }} </dev/null >>{log} 2>&1 &\n"
        );
    }
    script += &format!("exec {}\n", line(&node.command));
    ["sh".into(), "-c".into(), script].into()
}

/// The program and arguments that only prepare a node. A copy of their results is durable without a sync.
pub(crate) fn preparation(node: &NodePlan, folder: &Path) -> Vec<String> {
    ["sh".into(), "-c".into(), preparation_script(node, folder, "")].into()
}

/// Shell code that runs the `prepare` steps and then `last`, unless they have run already.
fn preparation_script(node: &NodePlan, folder: &Path, last: &str) -> String {
    let prepared = quoted(&folder.join("prepared").to_string_lossy());
    let steps: String = node.prepare.iter().map(|step| format!("{} </dev/null && ", shell_line(node, step))).collect();
    format!("[ -e {prepared} ] || {{ {steps}{last}: >{prepared}; }} || exit 1\n")
}

fn shell_line(node: &NodePlan, command: &[String]) -> String {
    as_node_user(node, command).iter().map(|word| quoted(word)).collect::<Vec<_>>().join(" ")
}

/// Wraps a command so that it runs as the same user as the node.
pub(crate) fn as_node_user(node: &NodePlan, command: &[String]) -> Vec<String> {
    let wrapper = NOT_ROOT.iter().filter(|_| node.root == Some(false)).map(ToString::to_string);
    wrapper.chain(command.iter().cloned()).collect()
}

/// Quotes an argument for the shell.
fn quoted(word: &str) -> String {
    format!("'{}'", word.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    fn words(words: &[&str]) -> Vec<String> {
        words.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn prepares_once_and_preserves_arguments() {
        let folder = tempfile::tempdir().unwrap();
        let exits = ExitFile::new(folder.path());
        let special_characters = "it's $HOME `x` \n \"y\"";
        let node = NodePlan {
            command: words(&["printf", "%s|", special_characters, ""]),
            prepare: vec![words(&["sh", "-c", "echo prepared >>times"])],
            sidecars: vec![("other".into(), words(&["echo", "sidecar output"]))],
            root: None,
            environment: Vec::new(),
            files: Vec::new(),
            ready: None,
            stop: (15, std::time::Duration::ZERO),
            setup: Vec::new(),
            role: None,
            observations: Default::default(),
        };
        for _ in 0..2 {
            let command = command(&node, folder.path(), &exits);
            let output = Command::new(&command[0]).args(&command[1..]).current_dir(folder.path()).output().unwrap();
            assert_eq!(String::from_utf8_lossy(&output.stdout), format!("{special_characters}||"));
        }
        assert_eq!(std::fs::read_to_string(folder.path().join("times")).unwrap(), "prepared\n");
        let alone = NodePlan { prepare: Vec::new(), sidecars: Vec::new(), root: Some(false), ..node };
        assert_eq!(command(&alone, folder.path(), &exits)[..2], ["unshare", "--user"]);
        let fails = NodePlan { prepare: vec![words(&["false"])], root: None, ..alone };
        let none = tempfile::tempdir().unwrap();
        let command = command(&fails, none.path(), &exits);
        assert_eq!(Command::new(&command[0]).args(&command[1..]).status().unwrap().code(), Some(1));
    }
}
