//! Accounts for everything around a server's settings: variables, mounts, hooks and other processes.

use super::Server;
use super::images::Reference;
use crate::accounting::{EFFECTS, Effect, Part, is_accounted};
use crate::input::files::{Content, Mount};
use crate::input::process::Process;
use crate::input::shell::base_name;
use crate::source::{Line, quote};
use crate::{Analysis, Guarantee, Product};

/// Whether a program can reconfigure a running server of this product.
pub(super) fn is_client(product: Product, program: &str) -> bool {
    let clients: &[&str] = match product {
        Product::Redis | Product::Sentinel => &["redis-cli", "valkey-cli"],
        Product::PostgreSql | Product::Patroni => &["psql", "patronictl"],
        Product::Etcd => &["etcdctl", "etcdutl"],
        Product::ZooKeeper => &["zkCli.sh"],
        Product::MySql | Product::MariaDb => &["mysql", "mysqladmin", "mariadb", "mariadb-admin"],
        Product::MongoDb => &["mongo", "mongosh"],
    };
    clients.contains(&base_name(program))
}

/// A wrapper may start the client. The clients of MySQL and MongoDB are named like hosts, so those count only in front.
fn runs_client(product: Product, command: &[Line]) -> bool {
    let has_plain_names = matches!(product, Product::MySql | Product::MariaDb | Product::MongoDb);
    command.iter().take(if has_plain_names { 1 } else { command.len() }).any(|(_, word)| is_client(product, word))
}

impl Server<'_> {
    pub(super) fn account_process(&mut self) {
        let process = &mut self.process;
        let product = self.excerpt.product;
        let specific = self.image.map(|image| image.id()).into_iter().chain([if product == Product::MariaDb {
            Product::MySql
        } else {
            product.family()
        }
        .id()]);
        let sections: Vec<_> = specific.map(|id| format!("variables {id}")).chain(["variables".into()]).collect();
        let defaults = self.image.map_or("", |image| image.variables);
        for (name, (at, value)) in process.variables.clone() {
            let is_read = process.substituted.contains(&name)
                || defaults.split(' ').any(|pair| pair == format!("{name}={value}"));
            let listed = sections.iter().find_map(|section| EFFECTS.label(section, &name, &value));
            process.account(listed.or(is_read.then_some(Effect::Accounted)), Part::unlisted("variable", &name, &at));
        }
        for mount in process.files.mounts.clone() {
            let path = mount.path.to_string_lossy();
            let file = process.files.file(&mount.path);
            let effect = EFFECTS.label("mounts", &path, "");
            let part = Part::unlisted("mount", &path, &mount.at);
            let is_empty = matches!(&mount.content, Content::Empty)
                || matches!(&mount.content, Content::Files(all) if all.is_empty());
            if is_empty && effect == Some(Effect::Gap) {
                self.open_mounts.push((part.at, part.message));
            } else if !file.is_some_and(|file| self.excerpt.files.iter().any(|read| read.at() == file.at())) {
                process.account(effect, part);
            }
        }
        for (name, words) in process.hooks.iter().filter(|(_, words)| !process.preview(words).is_harmless()) {
            let message = format!("{name} runs a command that may change the server's settings or data");
            self.excerpt.parts.push(Part::new(name, words.first().map_or(&process.at, |(at, _)| at), message));
        }
        // These products take their settings from variables.
        let effect = matches!(product, Product::Etcd | Product::Patroni | Product::ZooKeeper).then_some(Effect::Gap);
        std::mem::take(&mut process.missing_variables).into_iter().for_each(|part| process.account(effect, part));
        self.excerpt.parts.append(&mut process.parts);
        self.excerpt.gaps.splice(..0, process.gaps.drain(..));
    }

    /// Reports the processes that share the server's pod or `storage`, or that run its administrative client. All
    /// others are clients, whose requests no verdict covers.
    pub(super) fn check_neighbors(&self, analysis: &mut Analysis, storage: &[&Mount], others: &[(&Process<'_>, bool)]) {
        for (other, is_server) in others {
            let is_shared =
                |mount: &Mount| mount.storage.is_some() && storage.iter().any(|own| own.storage == mount.storage);
            let shares_storage = other.files.mounts.iter().any(is_shared);
            let image = other.image.as_ref().map(|(_, name)| Reference::parse(name));
            let script = other.preview(&other.words);
            let has_client = image.as_ref().and_then(Reference::product) == Some(self.excerpt.product)
                || script.commands.iter().any(|command| runs_client(self.excerpt.product, command));
            let is_observer =
                other.has_entry_point && image.is_some_and(|image| is_accounted("sidecars", &image.repository, ""));
            let is_harmless = (is_observer || (!other.words.is_empty() && script.is_harmless()))
                && other.hooks.iter().all(|(_, words)| other.preview(words).is_harmless());
            let is_near =
                shares_storage || (!is_server && (has_client || other.workload.at == self.process.workload.at));
            if is_near && !is_harmless && !(other.was_run && other.is_task) {
                let reach =
                    if shares_storage { "can write to the server's data" } else { "may change the server's settings" };
                let message = format!("The container {} {reach}", quote(&other.name));
                analysis.report_part(&Part::new(&other.name, &other.at, message), &Guarantee::OF_DATA);
            }
        }
    }
}
