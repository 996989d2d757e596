//! Resolves the environment of services: `env_file`, and variables that are passed through by name.

use std::path::Path;

use super::variables::{Binding, Variables};
use super::{Loader, normalize};
use crate::field::Field;
use crate::yaml::{self, Entry, Node, Result, Value, Variable};

impl Loader<'_> {
    /// Folds `env_file` into `environment`, and fills in the values that come from the project's variables.
    pub(super) fn resolve_environment(&mut self, root: &mut Node, variables: &Variables) -> Result<()> {
        let inherit = |map: Option<&mut Node>| {
            for (name, node) in map.into_iter().flat_map(Node::entries_mut).filter(|(_, node)| node.is_null()) {
                *node = variables.get(name).map_or(node.with(Value::NULL), |binding| binding.at(node));
            }
        };
        for (section, resources) in root.entries_mut() {
            for (name, node) in resources.entries_mut() {
                if section == "services" {
                    inherit(node.get_mut("environment"));
                    inherit(node.get_mut("build").and_then(|build| build.get_mut("args")));
                    if let Err(error) = self.read_env_files(name, node, variables) {
                        self.deferred.push((name.clone(), error));
                    }
                    self.charge(yaml::size(node))?;
                } else if matches!(section.as_str(), "configs" | "secrets")
                    && let Some(value) = node.text_at("environment").and_then(|name| variables.get(name))
                {
                    node.remove("environment");
                    node.set("content", value.at(node));
                }
            }
        }
        Ok(())
    }

    fn read_env_files(&mut self, name: &str, service: &mut Node, variables: &Variables) -> Result<()> {
        let Some(files) = service.remove("env_file") else { return Ok(()) };
        let own = service.remove("environment");
        // Values in the files may refer to the service's own variables.
        let mut outer = Variables::new();
        for Entry { key, value: node, .. } in own.iter().flat_map(Node::entries) {
            let Some(value) = node.as_text() else { continue };
            let variable = Variable { name: key.clone(), value: value.into(), definition: None };
            outer.insert(key.clone(), Binding::of(variable, node.location.variables()));
        }
        outer.extend(variables.clone());
        let mut values = Variables::new();
        let mut unread = Vec::new();
        for file in Field::new(&files, &format!("services.{name}.env_file")).list()? {
            file.allow(&["path", "required", "format"])?;
            let path = file.at("path").text()?;
            let raw = file.at("format").choice(&["raw"])?.is_some();
            if self.partial.is_some() && self.read(Path::new(&path)).is_err() {
                unread.push(file.node.clone());
            } else if file.at("required").flag_or(true)? || Path::new(&path).exists() {
                let text = self.read_variable_file(Path::new(&path)).map_err(|message| file.error(message))?;
                self.interpolator.env_file(&path, &text, raw, &outer, &mut values)?;
            }
        }
        let mut environment = files
            .with(Value::Map(values.into_iter().map(|(name, binding)| Entry::new(name, binding.at(&files))).collect()));
        own.into_iter().for_each(|own| normalize::merge(&mut environment, own, "environment"));
        service.set("environment", environment);
        if !unread.is_empty() {
            service.set("env_file", files.with(Value::List(unread)));
        }
        Ok(())
    }
}
