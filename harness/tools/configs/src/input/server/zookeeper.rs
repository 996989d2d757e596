//! ZooKeeper's file and the options of its JVM. The file overrides system properties.

use std::path::Path;

use duress_compose_file::field;

use super::Server;
use super::settings::split;
use crate::accounting::{Part, is_accounted};
use crate::input::shell::base_name;
use crate::launch::Size;
use crate::source::{Line, quote};
use crate::zookeeper::is_system_property;

impl Server<'_> {
    pub(super) fn read_zookeeper(&mut self, command: &[Line]) {
        let program = &command[0].1;
        let arguments = &command[1..];
        let is_java = base_name(program) == "java";
        let words = |names: &[&str]| {
            Vec::from_iter(names.iter().filter_map(|name| self.process.variable(name)).flat_map(|one| split(&one)))
        };
        let is_option =
            |(_, word): &&Line| word.starts_with(['-', '@', '$']) && !["-cp", "-classpath"].contains(&&**word);
        let mut own: Vec<Line> = arguments.iter().filter(is_option).cloned().collect();
        own.extend(words(if is_java { &[] } else { &["SERVER_JVMFLAGS", "JVMFLAGS"] }));
        // In order of rising precedence.
        let options = [words(&["JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS"]), own, words(&["_JAVA_OPTIONS"])].concat();
        let generated = words(&["ZOO_SERVERS", "ZOO_CFG_EXTRA"]);
        let heap = self.process.variable("ZK_SERVER_HEAP").map(|(at, mebibytes)| (at, format!("-Xmx{mebibytes}m")));
        self.process.limits.heap = heap.iter().chain(&options).rev().find_map(|(at, option)| {
            Some(Size { bytes: field::bytes(option.strip_prefix("-Xmx")?)? as f64, at: at.clone() })
        });
        for (at, option) in &options {
            match option.strip_prefix("-Dzookeeper.").and_then(|property| property.split_once('=')) {
                Some((key, value)) if is_system_property(key) => {
                    self.set(at, &format!("-Dzookeeper.{key}="), key, &[value])
                }
                Some(_) => {}
                None if is_accounted("jvm", option, "") => {}
                None => self.process.parts.push(Part::unlisted(
                    "JVM option",
                    option.split('=').next().unwrap_or(option),
                    at,
                )),
            }
        }
        let home =
            Path::new(program).parent().filter(|bin| bin.is_absolute() && !is_java).map(|bin| bin.join("../conf"));
        let directory = self.process.variable("ZOOCFGDIR").map(|(_, directory)| directory.into()).or(home);
        let directory = directory.map(|directory| self.process.resolve(directory));
        let files = &self.process.files;
        let may_exist = |name: &str| {
            let path = directory.as_ref()?.join(name);
            let exists = files
                .find(&path)
                .map_or(self.image.is_none() || files.mount_of(&path).is_some(), |all| !all.is_empty());
            exists.then(|| (self.process.at.clone(), path.display().to_string()))
        };
        for name in ["java.env", "zookeeper-env.sh"].into_iter().filter(|_| !is_java) {
            let message =
                |path: &str| format!("zkServer.sh runs {} if it exists, which can set any option", quote(path));
            self.excerpt.parts.extend(may_exist(name).map(|(at, path)| Part::new(name, &at, message(&path))));
        }
        let is_file = |(_, word): &&Line| {
            !word.starts_with(['-', '$']) && !word.starts_with("start") && !word.starts_with("org.apache.")
        };
        match arguments.last().filter(is_file).cloned().or_else(|| may_exist("zoo.cfg")) {
            Some(file) => self.read_file(&file),
            None if self.process.has_entry_point => {
                self.read_generated();
                let is_official = self.image.is_some_and(|image| image.is_official);
                for (at, entry) in generated.iter().filter(|_| is_official) {
                    let (key, value) = entry.split_once(['=', ':']).unwrap_or((entry, ""));
                    self.set(at, &format!("{key}="), key, &[value]);
                }
            }
            None => self.report_hidden_file(),
        }
    }
}
