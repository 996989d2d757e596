//! The state of the target at the start of a history.

use duress_core::history::Value;
use duress_core::history::syntax::SyntaxError;
use duress_core::plugin::Opt;

/// The state at the start of a history.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Initial {
    /// The checker's default: registers are unset, sets are empty and locks are free.
    #[default]
    Usual,
    /// Unknown: any state that explains the history is allowed.
    Any,
    /// An explicit state. In a keyed history, a map gives the state per key; missing keys use the default.
    Given(Value),
}

impl Initial {
    /// The explicit initial value of a key, or of the single object if `key` is `None`.
    pub fn value_for(&self, key: Option<&Value>) -> Option<&Value> {
        match (self, key) {
            (Initial::Given(Value::Map(by_key)), Some(key)) => {
                by_key.iter().find(|(known, _)| is_same(known, key)).map(|(_, value)| value)
            }
            (Initial::Given(value), _) => Some(value),
            _ => None,
        }
    }
}

/// An initial state that cannot be parsed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum InitialError {
    /// A key or a value is not EDN.
    #[error(transparent)]
    Syntax(#[from] SyntaxError),
    /// This part of a map has no `=`.
    #[error("{0} is not a key=value pair")]
    NotAPair(String),
    /// A map has this key twice.
    #[error("duplicate key {0}")]
    DuplicateKey(Value),
}

impl std::str::FromStr for Initial {
    type Err = InitialError;

    /// Parses `any`, an EDN or JSON value (a bare word is a string), or a map written as `x=0,y=0`.
    fn from_str(text: &str) -> Result<Initial, InitialError> {
        // As EDN, {"x":0} is a map from "x" to :0.
        if let Some(json) = Value::from_json(text).filter(|_| text.starts_with('{')) {
            return Ok(Initial::Given(json));
        }
        let value = |text: &str| match text.trim().parse::<Value>()? {
            Value::Symbol(word) => Ok::<_, InitialError>(Value::Text(word)),
            other => Ok(other),
        };
        if text == "any" {
            return Ok(Initial::Any);
        }
        if !text.contains('=') || text.starts_with(['"', '{', '[', '(', '#']) {
            return value(text).map(Initial::Given);
        }
        let pair = |pair: &str| match pair.split_once('=') {
            Some((key, initial)) => Ok((value(key)?, value(initial)?)),
            None => Err(InitialError::NotAPair(pair.into())),
        };
        let pairs = text.split(',').map(pair).collect::<Result<_, InitialError>>()?;
        Value::map(pairs).map(Initial::Given).map_err(InitialError::DuplicateKey)
    }
}

/// The scenario option for the initial state.
pub const INITIAL: Opt = Opt::text(
    "initial",
    "a value, a map such as x=0,y=0, or any",
    |text| text.parse::<Initial>().is_ok(),
    "nil",
    "The initial value, or `any` if it is unknown.",
)
.unset();

/// Whether two values spell the same name, like `x`, `"x"` and `:x`, or `1` and `"1"`.
pub fn is_same(a: &Value, b: &Value) -> bool {
    let name = |value: &Value| match value {
        Value::Text(name) | Value::Keyword(name) | Value::Symbol(name) => Some(name.to_string()),
        Value::Int(number) => Some(number.to_string()),
        _ => None,
    };
    a == b || name(a).is_some_and(|a| name(b) == Some(a))
}

/// All [equivalent spellings](is_same) of a value, including the value itself.
pub(crate) fn spellings(value: &Value) -> Vec<Value> {
    let name = match value {
        Value::Text(name) | Value::Keyword(name) | Value::Symbol(name) => name.clone(),
        Value::Int(number) => number.to_string().into(),
        other => return vec![other.clone()],
    };
    let number = name.parse::<i64>().ok().filter(|number| number.to_string() == name).map(Value::Int);
    let mut all = vec![Value::Text(name.clone()), Value::Keyword(name.clone()), Value::Symbol(name)];
    all.extend(number);
    all
}
