//! Reads and writes plugin options according to their declarations.

use duress_core::plugin::{Draft, Facts, Kind, NO_BUG, Opt, Opts, Plugs, Value};
use serde_yaml::Value as Yaml;
use smol_str::SmolStr;

use crate::document::{self, Located};
use crate::error::{Place, Problem, shown};
use crate::fields::{Field, Fields};
use crate::origin::Origin;
use crate::yaml::{list, map, map_of, time};

/// Reads a plugin selection: a bare name, or a map with `kind` and options. `expected` describes this for errors. The
/// first plugin in `known` is the default.
pub(crate) fn named<'a, P: Copy, R>(
    field: &Field<'a>,
    known: &[(&str, P)],
    wanted: &str,
    read: impl FnOnce(P, Fields<'_>) -> Result<R, Problem>,
) -> Result<R, Problem> {
    if let document::Value::Scalar { .. } = &field.node.value {
        let plug = field.choice(known)?;
        let none = Located { place: field.node.place.clone(), value: document::Value::Map(Vec::new()) };
        let field = Field { node: &none, path: field.path.clone() };
        return read(plug, field.fields("a map")?);
    }
    let mut fields = field.fields(wanted)?;
    let plug = match (fields.get("kind"), known) {
        (None, [(_, usual), ..]) => *usual,
        (None, []) => return Err(field.problem(format!("there is no {} at all", field.path))),
        (Some(kind), _) => kind.choice(known)?,
    };
    read(plug, fields)
}

/// The maximum length of a list option.
const MOST: usize = 1_000;

/// The context for reading a plugin's options.
pub(crate) struct Reader<'a> {
    /// The plugin's name.
    pub(crate) plug: &'static str,
    /// The plugin's option declarations.
    pub(crate) options: &'static [Opt],
    /// The facts of the target that a workload is for.
    pub(crate) facts: Option<&'a Facts>,
    /// The plugin's planted bugs.
    pub(crate) bugs: Vec<&'static str>,
    /// All registered plugins.
    pub(crate) plugs: &'a Plugs<'a>,
    pub(crate) origin: Origin,
}

impl Reader<'_> {
    /// Reads the given options and fills in defaults. Does not check for unknown keys.
    pub(crate) fn read(&self, fields: &mut Fields<'_>) -> Result<Opts, Problem> {
        let mut draft = Draft::new(self.options, self.facts);
        for option in self.options {
            let Some(field) = fields.get(option.name) else { continue };
            let value = match option.optional {
                _ if matches!((&option.kind, &field.node.place), (Kind::Weights { .. }, Place::Made(_))) => {
                    let usual = draft.clone().finish();
                    self.weights(option, &field, usual.weights(option.name))?
                }
                true => field.some().map_or(Ok(Value::Nothing), |field| self.value(option, &field))?,
                false => self.value(option, &field)?,
            };
            draft.set(option.name, value);
        }
        Ok(draft.finish())
    }

    fn value(&self, option: &Opt, field: &Field<'_>) -> Result<Value, Problem> {
        Ok(match option.kind {
            Kind::Integer { least, most } => Value::Integer(field.integer(least..=most)?),
            Kind::Percent => Value::Number(field.percent()?),
            Kind::Number { least, most } => Value::Number(field.number(least..=most)?),
            Kind::Duration { least, most } => Value::Duration(field.duration(least..=most)?),
            Kind::Flag => Value::Flag(field.flag()?),
            Kind::Choice(of) => {
                let names: Vec<(&str, &'static str)> = of.iter().map(|(name, _)| (*name, *name)).collect();
                Value::Name(field.choice(&names)?)
            }
            Kind::Text { wanted, fits, .. } => {
                let text = field.text(wanted)?;
                if !fits(text) {
                    return Err(field.mismatch(wanted));
                }
                if let Some(reserved) = option.reserved(text).filter(|_| self.origin == Origin::User) {
                    let problem = field.problem(format!("{} can't be `{}`", field.path, shown(text)));
                    return Err(
                        problem.suggest(format!("what begins with `{reserved}` is Duress's own; choose another"))
                    );
                }
                Value::Text(text.into())
            }
            // An explicit map of weights is complete: omitted weights are zero.
            Kind::Weights { .. } => self.weights(option, field, &[])?,
            Kind::Bug => self.bug(field)?,
            Kind::Words => {
                let wanted = "a list of texts, such as [program, --option]";
                let words = field.list(wanted, MOST)?;
                Value::Words(words.iter().map(|word| word.text("a text").map(Into::into)).collect::<Result<_, _>>()?)
            }
            Kind::Pairs => {
                let pairs = self.named(field, "a map from names to texts", |field| Ok(field.text("a text")?.into()))?;
                Value::Pairs(pairs)
            }
            Kind::Folder => Value::Text(field.text("a directory")?.into()),
            Kind::File => Value::Text(field.text("a file")?.into()),
            Kind::Group(options) => Value::Group(self.inner(options, field)?),
            Kind::Groups(options) => {
                Value::Groups(self.named(field, "a map from names to maps", |field| self.inner(options, field))?)
            }
            Kind::List(options) => {
                let items = field.list("a list of maps", MOST)?;
                Value::List(items.iter().map(|item| self.inner(options, item)).collect::<Result<_, _>>()?)
            }
        })
    }

    /// Reads weights. Omitted ones come from `others`, or are zero.
    fn weights(&self, option: &Opt, field: &Field<'_>, others: &[u64]) -> Result<Value, Problem> {
        let Kind::Weights { names, most } = option.kind else { return Err(field.mismatch("weights")) };
        let mut fields = field.fields(&format!("a map of weights, such as {}", self.example(option, names)))?;
        let weight = |(at, name): (usize, &&'static str)| {
            let other = others.get(at).copied().unwrap_or(0);
            fields.get(name).map_or(Ok(other), |field| field.integer(0..=most))
        };
        let weights = names.iter().enumerate().map(weight).collect::<Result<_, _>>()?;
        fields.finish(&field.path)?;
        Ok(Value::Weights(weights))
    }

    /// Reads nested options.
    fn inner(&self, options: &'static [Opt], field: &Field<'_>) -> Result<Opts, Problem> {
        let reader = Reader { options, bugs: Vec::new(), ..*self };
        let mut fields = field.fields("a map")?;
        let read = reader.read(&mut fields)?;
        fields.finish(&field.path)?;
        Ok(read)
    }

    /// Reads a map with user-defined keys.
    fn named<T>(
        &self,
        field: &Field<'_>,
        wanted: &str,
        read: impl Fn(&Field<'_>) -> Result<T, Problem>,
    ) -> Result<Vec<(SmolStr, T)>, Problem> {
        let fields = field.fields(wanted)?;
        fields.all().map(|(entry, field)| Ok((entry.key.as_str().into(), read(&field)?))).collect()
    }

    /// Formats the default weights as an example.
    fn example(&self, option: &Opt, names: &[&str]) -> String {
        let usual = Opts::usual(self.options);
        let weights = usual.weights(option.name).iter().zip(names).map(|(weight, name)| format!("{name}: {weight}"));
        format!("{{{}}}", weights.collect::<Vec<_>>().join(", "))
    }

    fn bug(&self, field: &Field<'_>) -> Result<Value, Problem> {
        let names: Vec<&'static str> = std::iter::once(NO_BUG).chain(self.bugs.iter().copied()).collect();
        let choices: Vec<(&str, &'static str)> = names.iter().map(|name| (*name, *name)).collect();
        let refused = match field.choice(&choices) {
            Ok(bug) => return Ok(Value::Name(bug)),
            Err(problem) => problem,
        };
        let Ok(name) = field.text("a bug's name") else { return Err(refused) };
        let has = |target: &&&'static dyn duress_core::plugin::Target| target.bugs().iter().any(|bug| bug.name == name);
        let elsewhere: Vec<&str> = self.plugs.targets.iter().filter(has).map(|target| target.name()).collect();
        if elsewhere.is_empty() {
            return Err(refused);
        }
        let message = format!("{name} is a bug of {}, not of {}", elsewhere.join(" and "), self.plug);
        Err(field.problem(message).suggest(format!("bugs of {}: {}", self.plug, names.join(", "))))
    }
}

/// Attaches a plugin's validation error to the location of the offending option.
pub(crate) fn located(problem: duress_core::plugin::Problem, fields: &Fields<'_>) -> Problem {
    let duress_core::plugin::Problem { options, message, suggestion } = problem;
    let given = options.iter().find(|path| fields.has_path(path)).or(options.last());
    let found = Problem::new(fields.place_of_path(given.map_or("", |path| path)), message);
    match suggestion {
        Some(suggestion) => found.suggest(suggestion),
        None => found,
    }
}

/// Writes a plugin with all options explicit.
pub(crate) fn write(plug: &'static str, options: &Opts) -> Yaml {
    map_of(std::iter::once(("kind", plug.into())).chain(written(options)))
}

fn written(options: &Opts) -> impl Iterator<Item = (&'static str, Yaml)> {
    options.iter().map(|(option, value)| (option.name, yaml(option, value)))
}

fn yaml(option: &Opt, value: &Value) -> Yaml {
    match (value, option.kind) {
        (Value::Integer(number), _) => (*number).into(),
        (Value::Number(number), _) => (*number).into(),
        (Value::Duration(duration), _) => time(*duration),
        (Value::Flag(flag), _) => (*flag).into(),
        (Value::Name(name), _) => (*name).into(),
        (Value::Text(text), _) => text.as_str().into(),
        (Value::Weights(weights), Kind::Weights { names, .. }) => {
            map_of(names.iter().zip(weights).map(|(name, weight)| (*name, (*weight).into())))
        }
        (Value::Weights(_), _) => map([]),
        (Value::Words(words), _) => list(words.iter().map(|word| word.as_str().into())),
        (Value::Pairs(pairs), _) => map_of(pairs.iter().map(|(name, text)| (name.as_str(), text.as_str().into()))),
        (Value::Group(options), _) => map_of(written(options)),
        (Value::Groups(groups), _) => {
            map_of(groups.iter().map(|(name, options)| (name.as_str(), map_of(written(options)))))
        }
        (Value::List(items), _) => list(items.iter().map(|options| map_of(written(options)))),
        (Value::Nothing, _) => Yaml::Null,
    }
}
