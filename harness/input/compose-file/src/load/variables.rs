//! Variable interpolation (`${NAME:-default}`) and the `.env` file format, as the Compose specification defines them.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use duress_secrets::variable_file;

use crate::yaml::{Node, Result, Value, Variable, shorten};

pub(super) type Variables = BTreeMap<String, Binding>;

/// The value of a variable.
#[derive(Clone, Debug)]
pub(super) struct Binding {
    /// The variable itself, followed by those that were substituted into it.
    pub(super) sources: Rc<[Rc<Variable>]>,
}

impl Binding {
    /// A variable that no file of variables defines.
    pub(super) fn new(name: &str, value: &str) -> Binding {
        Binding::of(Variable { name: name.into(), value: value.into(), definition: None }, &[])
    }

    pub(super) fn of(variable: Variable, parts: &[Rc<Variable>]) -> Binding {
        Binding { sources: [Rc::new(variable)].iter().chain(parts).cloned().collect() }
    }

    pub(super) fn value(&self) -> &str {
        &self.sources[0].value
    }

    /// The value as a node at the place of another.
    pub(super) fn at(&self, place: &Node) -> Node {
        let mut node = place.with_text(self.value());
        node.location.variables = self.sources.clone();
        node
    }
}

/// How deeply `${A:-${B:-…}}` may nest.
const MAX_NESTING: usize = 32;
/// The total size of all substituted values in a project.
const MAX_SUBSTITUTED_BYTES: usize = 4 << 20;

/// Interpolates the strings of one project.
#[derive(Default)]
pub(super) struct Interpolator {
    /// Variables that were used without being set and without a default.
    pub(super) unset: RefCell<BTreeSet<String>>,
    substituted: Cell<usize>,
    /// The variables in the text that is being expanded.
    used: RefCell<Vec<Rc<Variable>>>,
    keeps_unset: bool,
}

type Lookup<'a> = &'a dyn Fn(&str) -> Option<&'a Binding>;

impl Interpolator {
    pub(super) fn keeping_unset() -> Interpolator {
        Interpolator { keeps_unset: true, ..Interpolator::default() }
    }

    /// Interpolates every string value below `node`, which is at `path`. Keys are left alone.
    pub(super) fn tree(&self, node: &mut Node, path: &str, variables: &Variables) -> Result<()> {
        if let Some(text) = node.as_text() {
            let expanded = self.expand(text, &|name| variables.get(name), 0);
            node.value = Value::string(expanded.map_err(|message| node.location.error(path, message))?);
            node.location.variables = self.take_used().into();
        }
        node.items_mut().iter_mut().try_for_each(|item| self.tree(item, path, variables))?;
        node.entries_mut().try_for_each(|(key, value)| {
            let key = shorten(key, 60);
            self.tree(value, &if path.is_empty() { key } else { format!("{path}.{key}") }, variables)
        })
    }

    /// The variables that were substituted since the last call, each once.
    fn take_used(&self) -> Vec<Rc<Variable>> {
        let mut used = self.used.take();
        let mut seen = BTreeSet::new();
        used.retain(|variable| seen.insert(Rc::as_ptr(variable)));
        used
    }

    fn substitute(&self, binding: &Binding) -> String {
        self.used.borrow_mut().extend(binding.sources.iter().cloned());
        // Empty values must not make the lists of sources unbounded.
        self.substituted.set(self.substituted.get() + binding.sources.len() - 1);
        binding.value().into()
    }

    fn expand(&self, text: &str, lookup: Lookup<'_>, depth: usize) -> Result<String> {
        if depth > MAX_NESTING {
            return Err(format!("variables are nested more than {MAX_NESTING} levels deep"));
        }
        let mut expanded = String::new();
        let mut rest = text;
        while let Some((before, after)) = rest.split_once('$') {
            expanded += before;
            let (expression, after) = match after.strip_prefix('{') {
                Some(inner) => {
                    let end = closing_brace(inner).ok_or("`${` has no closing brace; write `$$` for a dollar sign")?;
                    (&inner[..end], &inner[end + 1..])
                }
                None if name_length(after) == 0 => {
                    expanded.push('$');
                    rest = after.strip_prefix('$').unwrap_or(after);
                    continue;
                }
                None => after.split_at(name_length(after)),
            };
            let value = self.evaluate(expression, lookup, depth)?;
            self.substituted.set(self.substituted.get() + value.len());
            if self.substituted.get() > MAX_SUBSTITUTED_BYTES {
                return Err(format!("variables expand to more than {} MiB", MAX_SUBSTITUTED_BYTES >> 20));
            }
            expanded += &value;
            rest = after;
        }
        Ok(expanded + rest)
    }

    /// Evaluates the text between `${` and `}`.
    fn evaluate(&self, expression: &str, lookup: Lookup<'_>, depth: usize) -> Result<String> {
        let (name, modifier) = expression.split_at(name_length(expression));
        let operation = modifier.strip_prefix(':');
        let value = lookup(name).filter(|binding| operation.is_none() || !binding.value().is_empty());
        let mut operation = operation.unwrap_or(modifier).chars();
        let operator = operation.next();
        let argument = || self.expand(operation.as_str(), lookup, depth + 1);
        let invalid = || format!("`${{{expression}}}` is not a valid variable; write `$$` for a dollar sign");
        match (operator, value) {
            _ if name.is_empty() || modifier == ":" => Err(invalid()),
            (None | Some('-' | '?'), Some(binding)) => Ok(self.substitute(binding)),
            (None | Some('?'), None) if self.keeps_unset => Ok(format!("${{{name}}}")),
            (None, None) => {
                self.unset.borrow_mut().insert(name.into());
                Ok(String::new())
            }
            (Some('-'), None) => Ok(self.substitute(&Binding::new(name, &argument()?))),
            (Some('+'), Some(_)) => argument(),
            (Some('+'), None) => Ok(String::new()),
            (Some('?'), None) => Err(format!("the required variable {name} is not set: {}", argument()?)),
            _ => Err(invalid()),
        }
    }

    /// Adds the assignments of an environment file to `into`. References resolve to `outer` first, then to `into`.
    /// With `raw`, values are taken literally, including quotes.
    pub(super) fn env_file(
        &self,
        name: &str,
        text: &str,
        raw: bool,
        outer: &Variables,
        into: &mut Variables,
    ) -> Result<()> {
        // A carriage return on its own ends a line only in a file that has no other line ends.
        let line_end = if text.trim_end().contains('\n') { "\r\n" } else { "\r" };
        let text = text.trim_start_matches('\u{feff}').replace(line_end, "\n");
        let mut rest = text.trim_start();
        let file = Rc::<str>::from(name);
        let mut number = 1;
        let mut counted = 0;
        while !rest.is_empty() {
            let start = text.len() - rest.len();
            number += text[counted..start].matches('\n').count();
            counted = start;
            let fail = |message: String| format!("{name}:{number}: {}", shorten(&message, 300));
            let (line, mut next) = rest.split_once('\n').unwrap_or((rest, ""));
            if !line.starts_with('#') {
                let separator = line.find(['=', ':']);
                let key = line[..separator.unwrap_or(line.len())].trim_end();
                let key = key.strip_prefix("export").filter(|key| key.starts_with([' ', '\t'])).map_or(key, str::trim);
                if key.is_empty() || !key.chars().all(|c| c.is_alphanumeric() || "_.-[]".contains(c)) {
                    // The text may be the rest of a secret from the previous line.
                    return Err(fail("the line does not start with a variable name".into()));
                }
                let value = match separator {
                    None => outer.get(key).map(|binding| self.substitute(binding)),
                    Some(at) if raw => Some(line[at + 1..].to_owned()),
                    Some(at) => {
                        let template;
                        (template, next) = variable_file::value(&rest[at + 1..])
                            .ok_or_else(|| fail("the closing quote is missing".into()))?;
                        let lookup = |name: &str| outer.get(name).or_else(|| into.get(name));
                        Some(self.expand(&template, &lookup, 0).map_err(fail)?)
                    }
                };
                if let Some(value) = value {
                    let variable = Variable { name: key.into(), value, definition: Some((file.clone(), number)) };
                    into.insert(key.into(), Binding::of(variable, &self.take_used()));
                }
            }
            rest = next.trim_start();
        }
        Ok(())
    }
}

/// The length of the variable name that `text` starts with.
fn name_length(text: &str) -> usize {
    if text.starts_with(|c: char| c.is_ascii_digit()) {
        return 0;
    }
    text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(text.len())
}

/// The index of the `}` that closes a brace opened just before `text`.
fn closing_brace(text: &str) -> Option<usize> {
    let mut depth = 1;
    text.bytes().position(|byte| {
        depth += i32::from(byte == b'{') - i32::from(byte == b'}');
        depth == 0
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn variables(pairs: &[(&str, &str)]) -> Variables {
        pairs.iter().map(|(name, value)| (name.to_string(), Binding::new(name, value))).collect()
    }

    #[test]
    fn every_form_of_interpolation() {
        let set = variables(&[("A", "a"), ("EMPTY", "")]);
        let interpolator = Interpolator::default();
        let expand = |text: &str| interpolator.expand(text, &|name| set.get(name), 0);
        for (text, expected) in [
            ("$A-${A}b $$A $$$A", "a-ab $A $a"),
            ("${EMPTY:-x} ${EMPTY-x} ${NO-x} ${A:-x}", "x  x a"),
            ("${A:+x} ${EMPTY:+x} ${EMPTY+x} ${NO+x}", "x  x "),
            ("${NO:-${NO:-$A}} ${NO:-{\"k\": 1}} ${EMPTY?}", "a {\"k\": 1} "),
            ("5$ $1 $(date) [$MISSING] $", "5$ $1 $(date) [] $"),
        ] {
            assert_eq!(expand(text).as_deref(), Ok(expected), "{text}");
        }
        assert_eq!(*interpolator.unset.borrow(), BTreeSet::from(["MISSING".to_owned()]));
        for text in ["${EMPTY:?why}", "${NO?}", "${A", "${}", "${A/b/c}", "${A:}", &"${N:-".repeat(99)] {
            assert!(expand(text).is_err(), "{text}");
        }
        assert!(expand(&("${N:-".repeat(99) + &"}".repeat(99))).unwrap_err().contains("nested"));
    }

    #[test]
    fn environment_files() {
        let text = "\u{feff}# note\r\nexport A = one # note\r\nB=x#y\nC=\"$A\\t\\\"\\$A\" # note\nD='$A\\t\\''\n\n\
                    E=\"two\nlines\"\nF: $OUTER\nG=\nOUTER\nUNSET\n";
        let outer = variables(&[("OUTER", "o")]);
        let mut read = Variables::new();
        let interpolator = Interpolator::default();
        interpolator.env_file(".env", text, false, &outer, &mut read).unwrap();
        let expected = [("A", "one"), ("B", "x#y"), ("C", "one\t\"$A"), ("D", "$A\\t'"), ("E", "two\nlines")];
        let values: Vec<_> = read.iter().map(|(name, binding)| (name.as_str(), binding.value())).collect();
        assert_eq!(values, [&expected[..], &[("F", "o"), ("G", ""), ("OUTER", "o")]].concat());
        let sources: Vec<_> = read["F"].sources.iter().map(|one| (one.name.as_str(), one.definition.clone())).collect();
        assert_eq!(sources, [("F", Some((".env".into(), 9))), ("OUTER", None)]);
        interpolator.env_file(".env", "A=\"$B\" #", true, &outer, &mut read).unwrap();
        assert_eq!(read["A"].value(), "\"$B\" #");
        interpolator.env_file(".env", "# note\rA=1\rB=2\r", false, &outer, &mut read).unwrap();
        assert_eq!([read["A"].value(), read["B"].value()], ["1", "2"]);
        let doubling = format!("A=x\n{}", "A=$A$A\n".repeat(64));
        for (text, start) in [("A=1\n\nnot a name=2", ".env:3: "), ("A='open", ".env:1: "), (&doubling, ".env:22: ")] {
            let error = interpolator.env_file(".env", text, false, &outer, &mut read).unwrap_err();
            assert!(error.starts_with(start), "{error}");
        }
    }
}
