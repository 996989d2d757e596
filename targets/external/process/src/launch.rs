//! The command line that starts a node.
//!
//! A node without preparation or sidecars is executed directly. Otherwise a shell prepares it, starts the sidecars
//! and then executes the node's command. Every word from the scenario is quoted for that shell.

use std::path::Path;

use crate::plan::Node;
use crate::sidecars::ExitFile;

/// A wrapper that runs a command as a non-root user. It uses a user namespace, so it needs no privileges.
const NOT_ROOT: [&str; 5] = ["unshare", "--user", "--map-user=1000", "--map-group=1000", "--"];

/// The program and arguments that start a node. `folder` is the node's directory, which holds its logs.
pub(crate) fn command(node: &Node, folder: &Path, exits: &ExitFile) -> Vec<String> {
    let wrapped = |command: &[String]| -> Vec<String> {
        let wrapper = NOT_ROOT.iter().filter(|_| !node.root).map(ToString::to_string);
        wrapper.chain(command.iter().cloned()).collect()
    };
    if node.prepare.is_empty() && node.beside.is_empty() {
        return wrapped(&node.command);
    }
    let line = |command: &[String]| wrapped(command).iter().map(|word| quoted(word)).collect::<Vec<_>>().join(" ");
    let at = |name: &str| quoted(&folder.join(name).to_string_lossy());
    let mut script = String::new();
    if !node.prepare.is_empty() {
        let prepared = at("prepared");
        // Sync the prepared files, so that a simulated power loss can only lose later writes.
        let steps: String = node.prepare.iter().map(|step| format!("{} </dev/null && ", line(step))).collect();
        script += &format!("[ -e {prepared} ] || {{ {steps}find . -exec sync {{}} + && : >{prepared}; }} || exit 1\n");
    }
    // A missing program is a mistake in the scenario, so it stops the node before anything is tested.
    for (name, program) in &node.beside {
        let program = program.first().map_or("", String::as_str);
        let message = quoted(&format!("duress: the sidecar {name} cannot start: {program} is not an executable"));
        let test = if program.contains('/') { "test -x" } else { "command -v >/dev/null" };
        script += &format!("{test} {} || {{ printf '%s\\n' {message} >&2; exit 127; }}\n", quoted(program));
    }
    let (incarnation, exits) = (&exits.incarnation, quoted(&exits.path.to_string_lossy()));
    for (name, program) in &node.beside {
        let (program, log, name) = (line(program), at(&format!("{name}.log")), quoted(name));
        script +=
            &format!("{{ (exec {program}); echo {incarnation} $? {name} >>{exits}; }} </dev/null >>{log} 2>&1 &\n");
    }
    script += &format!("exec {}\n", line(&node.command));
    ["sh".into(), "-c".into(), script].into()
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
    fn a_node_is_prepared_once_and_its_words_stay_whole() {
        let folder = tempfile::tempdir().unwrap();
        let exits = ExitFile::new(folder.path());
        let strange = "it's $HOME `x` \n \"y\"";
        let node = Node {
            command: words(&["printf", "%s|", strange, ""]),
            prepare: vec![words(&["sh", "-c", "echo prepared >>times"])],
            beside: vec![("other".into(), words(&["echo", "I am beside"]))],
            root: true,
            environment: Vec::new(),
            files: Vec::new(),
            ready: None,
            stop: (15, std::time::Duration::ZERO),
            setup: Vec::new(),
            role: None,
        };
        for _ in 0..2 {
            let command = command(&node, folder.path(), &exits);
            let said = Command::new(&command[0]).args(&command[1..]).current_dir(folder.path()).output().unwrap();
            assert_eq!(String::from_utf8_lossy(&said.stdout), format!("{strange}||"));
        }
        assert_eq!(std::fs::read_to_string(folder.path().join("times")).unwrap(), "prepared\n");
        let alone = Node { prepare: Vec::new(), beside: Vec::new(), root: false, ..node };
        assert_eq!(command(&alone, folder.path(), &exits)[..2], ["unshare", "--user"]);
        let fails = Node { prepare: vec![words(&["false"])], root: true, ..alone };
        let none = tempfile::tempdir().unwrap();
        let command = command(&fails, none.path(), &exits);
        assert_eq!(Command::new(&command[0]).args(&command[1..]).status().unwrap().code(), Some(1));
    }
}
