//! Names of folders, packages and types.

/// A name that can be a folder, a package, a module and a type.
#[derive(Debug)]
pub(crate) struct Name(String);

/// Longer names do not fit the tables of `duress list`.
const MAX_LENGTH: usize = 32;
/// Rust keywords, and names that would be confused with another crate.
const RESERVED: &[&str] = &[
    "abstract",
    "alloc",
    "as",
    "async",
    "await",
    "become",
    "box",
    "break",
    "const",
    "continue",
    "core",
    "crate",
    "do",
    "duress",
    "dyn",
    "else",
    "enum",
    "extern",
    "false",
    "final",
    "fn",
    "for",
    "gen",
    "if",
    "impl",
    "in",
    "let",
    "loop",
    "macro",
    "main",
    "match",
    "mod",
    "move",
    "mut",
    "override",
    "priv",
    "proc-macro",
    "pub",
    "ref",
    "return",
    "self",
    "static",
    "std",
    "struct",
    "super",
    "target",
    "test",
    "trait",
    "true",
    "try",
    "type",
    "typeof",
    "union",
    "unsafe",
    "unsized",
    "use",
    "virtual",
    "where",
    "while",
    "yield",
];

impl Name {
    pub(crate) fn parse(name: &str) -> Result<Name, String> {
        let word = |word: &str| {
            word.starts_with(|c: char| c.is_ascii_lowercase())
                && word.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit())
        };
        if !name.split('-').all(word) {
            return Err(format!(
                "`{name}` is not a valid name: use words of lower-case letters and digits, each beginning with a letter, with \
                 hyphens between them, as in `token-ring`"
            ));
        }
        if name.len() > MAX_LENGTH {
            return Err(format!("`{name}` is longer than {MAX_LENGTH} letters"));
        }
        if RESERVED.contains(&name) {
            return Err(format!("`{name}` is reserved"));
        }
        Ok(Name(name.to_owned()))
    }

    /// Replaces every spelling of `placeholder` in `text` with the same spelling of this name.
    pub(crate) fn substitute(&self, placeholder: &Name, text: &str) -> String {
        text.replace(&placeholder.0, &self.0)
            .replace(&placeholder.snake(), &self.snake())
            .replace(&placeholder.camel(), &self.camel())
    }

    pub(crate) fn snake(&self) -> String {
        self.0.replace('-', "_")
    }

    fn camel(&self) -> String {
        let word = |word: &str| word[..1].to_uppercase() + &word[1..];
        self.0.split('-').map(word).collect()
    }
}
