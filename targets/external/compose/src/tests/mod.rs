//! Tests that read whole projects from a directory, as a scenario does.

mod loading;
mod nodes;
mod refusals;

use std::fs;

use duress_core::plugin::{Opts, Value};
use tempfile::TempDir;

use crate::layout::ComposeLayout;
use crate::model::Service;
use crate::options::COMPOSE_OPTIONS;
use crate::resolve::resolve;

/// A directory with a scenario's files. The first is the Compose file.
struct Fixture {
    directory: TempDir,
    options: Opts,
    environment: duress_compose_file::load::Environment,
}

impl Fixture {
    fn new(files: &[(&str, &str)]) -> Fixture {
        let directory = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let path = directory.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        let options = Opts::with(COMPOSE_OPTIONS, &[("file", Value::Text(files[0].0.into()))]);
        Fixture { directory, options, environment: Default::default() }
    }

    /// A project `app` whose only file has this text.
    fn from_text(text: &str) -> Fixture {
        Fixture::new(&[("app/compose.yaml", text)])
    }

    fn option(mut self, name: &'static str, words: &[&str]) -> Fixture {
        self.options.set(name, Value::Words(words.iter().map(|word| (*word).into()).collect())).unwrap();
        self
    }

    fn with_client(mut self) -> Fixture {
        let duress_core::plugin::OptionKind::Group(client) =
            COMPOSE_OPTIONS.iter().find(|option| option.name == "client").unwrap().kind
        else {
            panic!("`client` is a group of options")
        };
        let redis = Value::Pairs(vec![("read".into(), "GET {key}".into())]);
        self.options.set("client", Value::Group(Opts::with(client, &[("redis", redis)]))).unwrap();
        self
    }

    fn variable(mut self, name: &str, value: &str) -> Fixture {
        self.environment.insert(name.into(), value.into());
        self
    }

    /// The options as a run stores them. Also checks that reading them again, elsewhere, changes nothing.
    fn resolved(&self) -> Result<Opts, String> {
        let mut options = self.options.clone();
        let relative = |message: String| message.replace(&format!("{}/", self.directory.path().display()), "");
        resolve(&mut options, self.directory.path(), self.environment.clone()).map_err(|p| relative(p.message))?;
        let mut again = options.clone();
        resolve(&mut again, "/nowhere".as_ref(), Default::default()).unwrap();
        assert_eq!(again, options);
        Ok(options)
    }

    fn layout(&self) -> ComposeLayout {
        ComposeLayout::runnable(&self.resolved().unwrap()).unwrap()
    }

    fn services(&self) -> Vec<Service> {
        let (_, project) = super::resolve::project(self.resolved().unwrap().text("file")).unwrap();
        project.services
    }

    fn names(&self) -> Vec<String> {
        self.services().into_iter().map(|service| service.name).collect()
    }

    fn error(&self) -> String {
        self.resolved().and_then(|options| ComposeLayout::runnable(&options)).map(drop).unwrap_err()
    }
}

/// A service's variables as `NAME=value`, or `NAME` for one that is unset, in the order of their names.
fn environment(service: &Service) -> Vec<String> {
    let line =
        |(name, value): &(String, Option<String>)| value.as_ref().map_or(name.clone(), |v| format!("{name}={v}"));
    let mut lines: Vec<String> = service.process.environment.iter().map(line).collect();
    lines.sort();
    lines
}
