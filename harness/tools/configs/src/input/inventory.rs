//! Collects the configurations in a manifest, Compose file or unit: one for each process that runs a server, and one
//! for each file that no such process reads.

use std::collections::BTreeSet;
use std::path::Path;
use std::rc::Rc;

use super::excerpt::Excerpt;
use super::files::{Content, Context, File, FileSystem, Files};
use super::process::Process;
use super::scripts;
use super::server::{Server, lookalike};
use crate::accounting::Part;
use crate::source::{Line, quote};
use crate::{Analysis, Error, Location, Product, detect, etcd};

/// The limit on the processes, and on the configuration files, in one input.
pub(super) const MAX_ITEMS: usize = 200;

#[derive(Default)]
pub(super) struct Inventory<'a> {
    pub(super) processes: Vec<Process<'a>>,
    /// The files of each ConfigMap and Secret.
    pub(super) stores: Vec<Files>,
    /// The parts that can affect any server.
    pub(super) parts: Vec<Part>,
}

pub(super) fn too_many(at: &Location, items: &str) -> Error {
    Error::new(at, format!("the input has more than {MAX_ITEMS} {items}; select one deployment"))
}

fn contains(files: &[Rc<File>], file: &Rc<File>) -> bool {
    files.iter().any(|one| Rc::ptr_eq(one, file))
}

fn is_script(name: &str, file: &File) -> bool {
    name.ends_with(".sh") || file.0[0].1.starts_with("#!")
}

fn mounts(process: &Process<'_>, file: &Rc<File>) -> bool {
    let mut contents = process.files.mounts.iter().map(|mount| &mount.content);
    contents.any(|content| matches!(content, Content::Files(all) if all.values().any(|one| Rc::ptr_eq(one, file))))
}

impl Inventory<'_> {
    /// Analyzes the configurations of `wanted`, or of all products. `paths` are the files that the user gave.
    pub(super) fn analyze(
        mut self,
        paths: &[&Path],
        wanted: Option<Product>,
        context: &Context,
    ) -> Result<Vec<Analysis>, Error> {
        let mut traced = if context.runs_scripts { scripts::run(&mut self.processes) } else { Vec::new() };
        let mut servers: Vec<_> = self.processes.iter().map(Server::of).collect();
        for (server, process) in
            servers.iter_mut().zip(&self.processes).filter_map(|(one, own)| Some((one.as_mut()?, own)))
        {
            traced.extend(server.excerpt.files.iter().cloned());
            if !process.was_run && scripts::decide(server, process, &self.processes) {
                server.excerpt.awaits_scripts = !context.runs_scripts;
                server.excerpt.gaps.append(&mut server.open_mounts);
            }
        }
        let products: Vec<_> = servers.iter().flatten().map(|server| server.excerpt.product).collect();
        let mut loose = self.loose_files(traced, &products, context)?;
        loose.retain_mut(|(name, excerpt)| {
            let file = &excerpt.files[0];
            let product = excerpt.product;
            let message = format!("No server in the input is known to read {}", quote(name));
            let mut own: Vec<_> = servers.iter_mut().flatten().filter(|one| one.excerpt.product == product).collect();
            // A file that its server ignores is a mistake, and not the file of another member.
            if own.iter().all(|one| one.excerpt.gaps.is_empty())
                && let Some(server) = own.iter_mut().find(|one| mounts(&one.process, file))
            {
                server.excerpt.parts.push(Part::new(name, file.at(), message));
                return false;
            }
            if !own.is_empty() || self.processes.iter().any(|process| mounts(process, file)) {
                excerpt.gaps.push((file.at().clone(), message));
                excerpt.launch.is_container = true;
            }
            true
        });
        let mut excerpts = Vec::new();
        let script_words = self.script_words();
        for (_, excerpt) in loose {
            // A script usually copies such a file, so its lines can show a violation, unless a script names their setting.
            let is_owner = |server: &&mut Server<'_>| server.lacks_file && server.excerpt.product == excerpt.product;
            match servers
                .iter_mut()
                .flatten()
                .find(is_owner)
                .filter(|_| ![Product::Etcd, Product::MongoDb].contains(&excerpt.product))
            {
                Some(server) => {
                    let is_settled = |(_, line): &Line| {
                        let name = line.trim().split([' ', '\t', '=', ':']).next().unwrap_or_default();
                        name.is_empty() || !script_words.contains(name)
                    };
                    server.excerpt.lines.splice(..0, excerpt.lines.into_iter().filter(is_settled));
                    server.lacks_file = false;
                }
                None => excerpts.push(excerpt),
            }
        }
        if self.processes.is_empty() {
            excerpts.extend(self.stores.iter().filter_map(etcd_variables).take(MAX_ITEMS));
        }
        let is_wanted = |product: Product| wanted.is_none_or(|wanted| wanted == product || wanted == product.family());
        let all: Vec<_> = self.processes.iter().zip(servers.iter().map(Option::is_some)).collect();
        let lookalikes = all.iter().filter(|(_, is_server)| !is_server).filter_map(|(process, _)| lookalike(process));
        let parts: Vec<_> = self.parts.iter().cloned().chain(lookalikes).take(MAX_ITEMS).collect();
        let own = |at: Option<&Location>| {
            *paths.iter().find(|path| at.is_some_and(|at| *at.file == ***path)).unwrap_or(&paths[0])
        };
        let mut analyses = Vec::new();
        for (index, server) in servers.iter_mut().enumerate() {
            if let Some(server) = server.as_mut().filter(|server| is_wanted(server.excerpt.product)) {
                server.excerpt.parts.extend(parts.clone());
                analyses
                    .push(server.analyze(own(Some(&server.process.at)), &[&all[..index], &all[index + 1..]].concat())?);
            }
        }
        for mut excerpt in excerpts.into_iter().filter(|excerpt| is_wanted(excerpt.product)) {
            excerpt.parts.extend(parts.clone());
            analyses.push(excerpt.analyze(own(excerpt.files.first().map(|file| file.at())))?);
        }
        let mut unexamined = Vec::new();
        for (process, server) in self.processes.iter().zip(&servers) {
            if server.as_ref().is_none_or(|server| !is_wanted(server.excerpt.product)) {
                unexamined.push(process.name.to_string());
            }
        }
        for analysis in &mut analyses {
            analysis.unexamined_services.clone_from(&unexamined);
        }
        Ok(analyses)
    }

    /// The words of the input's commands and shell scripts, without the dashes of flags.
    fn script_words(&self) -> BTreeSet<String> {
        let scripts = self.stores.iter().flatten().filter(|(name, file)| is_script(name, file));
        let lines = scripts.flat_map(|(_, file)| &file.0).chain(self.processes.iter().flat_map(|one| &one.words));
        let words = lines.flat_map(|(_, text)| text.split(|c: char| !c.is_alphanumeric() && !"-_".contains(c)));
        words.map(|word| word.trim_start_matches('-').to_owned()).collect()
    }

    /// The configuration files that are neither among `read` nor included by another one, with their names.
    /// `products` are those of the input's servers.
    fn loose_files(
        &self,
        mut read: Vec<Rc<File>>,
        products: &[Product],
        context: &Context,
    ) -> Result<Vec<(&str, Excerpt)>, Error> {
        let mut found = Vec::new();
        for store in &self.stores {
            let siblings = FileSystem { loose: Content::Files(store.clone()), ..FileSystem::new(context) };
            for (name, file) in store {
                let text = file.text();
                // A user name or a password can be the name of a setting.
                let is_other = is_script(name, file) || !text.trim().contains([' ', '\t', '\n', '=', ':']);
                if is_other || contains(&read, file) {
                    continue;
                }
                let Some(mut product) = detect(Path::new(name), text.as_bytes()) else { continue };
                // MariaDB reads MySQL's groups too.
                if product == Product::MySql && products.contains(&Product::MariaDb) && !products.contains(&product) {
                    product = Product::MariaDb;
                }
                if found.len() == MAX_ITEMS {
                    return Err(too_many(file.at(), "configurations"));
                }
                let mut excerpt = Excerpt::new(product);
                let auto = store
                    .get("postgresql.auto.conf")
                    .filter(|auto| product == Product::PostgreSql && !Rc::ptr_eq(auto, file));
                [file].into_iter().chain(auto).for_each(|one| excerpt.append(Path::new(name), one, &siblings));
                found.push((name.as_str(), excerpt));
            }
        }
        found.sort_by_key(|(_, excerpt)| std::cmp::Reverse(excerpt.files.len()));
        found.retain(|(_, excerpt)| {
            let is_main = !contains(&read, &excerpt.files[0]);
            read.extend(excerpt.files.iter().filter(|_| is_main).cloned());
            is_main
        });
        Ok(found)
    }
}

/// A ConfigMap or Secret that is meant for `envFrom`.
fn etcd_variables(store: &Files) -> Option<Excerpt> {
    let key = |name: &String| Some(name.strip_prefix("ETCD_")?.to_ascii_lowercase().replace('_', "-"));
    store.keys().filter_map(key).find(|key| etcd::SETTINGS.contains(key))?;
    let mut excerpt = Excerpt::new(Product::Etcd);
    excerpt.launch.arguments = Some(Vec::new());
    excerpt.launch.variables =
        store.iter().map(|(name, file)| (name.clone(), (file.at().clone(), file.text()))).collect();
    Some(excerpt)
}
