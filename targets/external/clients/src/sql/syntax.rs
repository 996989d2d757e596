//! Enough SQL lexing to escape a value at any position and to classify the statements of a batch.

use crate::placeholders::Context;
use crate::template::{Argument, Kind};

/// The lexical rules of a connection.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Dialect {
    /// MySQL's rules, otherwise PostgreSQL's.
    pub(crate) mysql: bool,
    /// Whether a backslash is an escape character in ordinary string literals.
    pub(crate) backslash_escapes: bool,
}

/// The kind of a statement, according to its keywords.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Statement {
    Begin,
    Commit,
    Rollback,
    /// Changes no data and says nothing about the outcome: `SET`, `SAVEPOINT`, `SELECT pg_sleep(1)`.
    Auxiliary,
    /// `INSERT`, `UPDATE` and the like, whose row count shows whether they had an effect.
    Change,
    /// `SELECT`, which may still change data through a function.
    Query,
    /// `WITH` and at least one change.
    ModifyingQuery,
    /// A procedure or an anonymous block, which may commit.
    Call,
    Other,
}

/// The lexical state at the end of a text.
#[derive(Clone, Copy, Debug, PartialEq)]
enum State<'a> {
    Code,
    Comment,
    Quoted {
        quote: char,
        backslash_escapes: bool,
    },
    /// Inside PostgreSQL's `$tag$ … $tag$`, with the body so far.
    DollarQuoted(&'a str),
}

fn is_identifier(c: char) -> bool {
    c.is_alphanumeric() || c == '_' || c == '$'
}

impl Dialect {
    /// Returns the unquoted words of each statement in upper case, and the state at the end of `sql`.
    fn scan(self, sql: &str) -> (Vec<Vec<String>>, State<'_>) {
        let mut statements = Vec::new();
        let mut words = Vec::new();
        let mut rest = sql;
        let state = loop {
            let Some(first) = rest.chars().next() else { break State::Code };
            let after = &rest[first.len_utf8()..];
            let skipped = if self.starts_line_comment(rest) {
                rest.split_once('\n').map(|(_, rest)| rest).ok_or(State::Comment)
            } else if let Some(comment) = rest.strip_prefix("/*") {
                // MySQL executes the content of these comments.
                words.extend((self.mysql && comment.starts_with(['!', 'M'])).then(|| "/*!".to_owned()));
                self.skip_block_comment(comment).ok_or(State::Comment)
            } else if first == '\'' || first == '"' || (first == '`' && self.mysql) {
                skip_quoted(after, first, self.backslash_escapes && (first == '\'' || (first == '"' && self.mysql)))
            } else if !self.mysql && matches!(first, 'e' | 'E') && after.starts_with('\'') {
                skip_quoted(&after[1..], '\'', true)
            } else if let Some(tag) = dollar_tag(rest).filter(|_| !self.mysql) {
                let body = &rest[tag.len()..];
                body.split_once(tag).map(|(_, rest)| rest).ok_or(State::DollarQuoted(body))
            } else if is_identifier(first) {
                let (word, rest) = rest.split_at(rest.find(|c| !is_identifier(c)).unwrap_or(rest.len()));
                words.push(word.to_ascii_uppercase());
                Ok(rest)
            } else {
                statements.extend((first == ';').then(|| std::mem::take(&mut words)));
                Ok(after)
            };
            match skipped {
                Ok(remainder) => rest = remainder,
                Err(state) => break state,
            }
        };
        statements.push(words);
        (statements, state)
    }

    fn starts_line_comment(self, text: &str) -> bool {
        match text.strip_prefix("--") {
            Some(rest) => !self.mysql || rest.starts_with(char::is_whitespace),
            None => self.mysql && text.starts_with('#'),
        }
    }

    /// Returns the text after the comment whose content starts at `comment`. Only PostgreSQL nests comments.
    fn skip_block_comment(self, comment: &str) -> Option<&str> {
        let mut rest = comment;
        let mut depth = 1;
        while depth > 0 {
            let end = rest.find("*/")?;
            match rest[..end].find("/*").filter(|_| !self.mysql) {
                Some(start) => (rest, depth) = (&rest[start + 2..], depth + 1),
                None => (rest, depth) = (&rest[end + 2..], depth - 1),
            }
        }
        Some(rest)
    }

    /// The unquoted words of a batch, in upper case.
    pub(crate) fn keywords(self, sql: &str) -> Vec<String> {
        self.scan(sql).0.concat()
    }

    /// Classifies the statements of a batch, in order.
    pub(crate) fn statements(self, sql: &str) -> Vec<Statement> {
        let (statements, _) = self.scan(sql);
        statements.iter().filter(|words| !words.is_empty()).map(|words| self.classify(words)).collect()
    }

    fn classify(self, words: &[String]) -> Statement {
        const CHANGES: &[&str] = &["INSERT", "UPDATE", "DELETE", "MERGE", "REPLACE", "UPSERT"];
        let has = |keyword: &str| words.iter().any(|word| word == keyword);
        let waits = |function: &str| {
            matches!(function, "SLEEP" | "PG_SLEEP" | "SET_CONFIG") || function.starts_with("PG_ADVISORY_")
        };
        match (words[0].as_str(), words.get(1).map_or("", String::as_str)) {
            ("BEGIN", "NOT") => Statement::Call,
            ("BEGIN", _) | ("START", "TRANSACTION") => Statement::Begin,
            ("COMMIT" | "END", _) | ("PREPARE", "TRANSACTION") => Statement::Commit,
            ("ROLLBACK", _) if has("TO") => Statement::Auxiliary,
            ("ROLLBACK" | "ABORT", _) => Statement::Rollback,
            ("SET", second) if self.mysql && (second == "STATEMENT" || has("AUTOCOMMIT")) => Statement::Other,
            ("SET" | "SAVEPOINT" | "RELEASE" | "USE", _) => Statement::Auxiliary,
            ("LOCK", _) if !self.mysql => Statement::Auxiliary,
            ("SELECT" | "DO", function) if waits(function) && !has("FROM") => Statement::Auxiliary,
            ("CALL" | "DO", _) => Statement::Call,
            ("WITH", _) if CHANGES.iter().any(|keyword| has(keyword)) => Statement::ModifyingQuery,
            ("SELECT" | "WITH" | "VALUES" | "TABLE" | "SHOW", _) => Statement::Query,
            (first, _) if CHANGES.contains(&first) => Statement::Change,
            _ => Statement::Other,
        }
    }

    /// Escapes an argument for its position: inside quotes as their content, and elsewhere as a literal.
    pub(crate) fn escape(self, argument: &Argument, context: Context<'_>) -> Result<String, String> {
        let text = &argument.text;
        if !self.mysql && text.contains('\0') {
            return Err("PostgreSQL cannot store a NUL character".into());
        }
        let (statements, state) = self.scan(context.before);
        let words = statements.last().map_or(&[][..], Vec::as_slice);
        match state {
            State::Quoted { quote, backslash_escapes } => Ok(quoted_content(text, quote, backslash_escapes)),
            State::Comment => Ok(text.replace(|c: char| !c.is_alphanumeric(), "_")),
            State::DollarQuoted(_) if text.contains('$') => Err(format!("{text:?} could end a dollar-quoted string")),
            State::DollarQuoted(before) if words.first().is_some_and(|word| word == "DO") => {
                self.escape(argument, Context { before, ..context })
            }
            State::DollarQuoted(_) => Ok(text.clone()),
            State::Code => self.literal(argument, context, words.last().map_or("", String::as_str)),
        }
    }

    fn literal(self, argument: &Argument, context: Context<'_>, last_word: &str) -> Result<String, String> {
        let text = &argument.text;
        let follows = |keywords: &[&str]| {
            keywords.contains(&last_word) && context.before.trim_end().to_ascii_uppercase().ends_with(last_word)
        };
        let is_name = context.before.ends_with(|c| is_identifier(c) || c == '.')
            || context.after.starts_with(|c| is_identifier(c) || c == '.')
            || (follows(&["FROM", "INTO", "UPDATE", "TABLE", "JOIN"]) && !follows_distinct_from(context.before));
        match argument.kind {
            Kind::Null => Ok("NULL".into()),
            // Two minus signs would start a comment.
            Kind::Integer if context.before.ends_with('-') => Ok(format!(" {text}")),
            Kind::Integer => Ok(text.clone()),
            Kind::Json if follows(&["ARRAY"]) && text.chars().all(|c| c.is_ascii_digit() || "[,]".contains(c)) => {
                Ok(text.clone())
            }
            _ if is_name && argument.is_word() => Ok(text.clone()),
            _ if is_name => Err(format!("{text:?} cannot be part of an unquoted SQL name")),
            _ => Ok(format!("'{}'", quoted_content(text, '\'', self.backslash_escapes))),
        }
    }
}

/// In `IS DISTINCT FROM`, a value follows the keyword instead of a table.
fn follows_distinct_from(before: &str) -> bool {
    before.split_whitespace().nth_back(1).is_some_and(|word| word.eq_ignore_ascii_case("DISTINCT"))
}

fn quoted_content(text: &str, quote: char, backslash_escapes: bool) -> String {
    let mut content = String::with_capacity(text.len());
    for c in text.chars() {
        if c == quote || (c == '\\' && backslash_escapes) {
            content.push(c);
        }
        content.push(c);
    }
    content
}

/// Returns the text after the closing quote.
fn skip_quoted(content: &str, quote: char, backslash_escapes: bool) -> Result<&str, State<'_>> {
    let mut characters = content.chars();
    while let Some(c) = characters.next() {
        if (c == '\\' && backslash_escapes) || (c == quote && characters.as_str().starts_with(quote)) {
            characters.next();
        } else if c == quote {
            return Ok(characters.as_str());
        }
    }
    Err(State::Quoted { quote, backslash_escapes })
}

/// The `$$` or `$tag$` at the start of a text.
fn dollar_tag(text: &str) -> Option<&str> {
    let (tag, _) = text.strip_prefix('$')?.split_once('$')?;
    let is_tag = tag.chars().all(is_identifier) && !tag.starts_with(|c: char| c.is_ascii_digit());
    is_tag.then(|| &text[..tag.len() + 2])
}

#[cfg(test)]
mod tests {
    use duress_core::history::{Function, Op, Value};

    use super::*;
    use crate::template::render;

    const POSTGRES: Dialect = Dialect { mysql: false, backslash_escapes: false };
    const MYSQL: Dialect = Dialect { mysql: true, backslash_escapes: true };

    #[test]
    fn values_are_escaped_for_their_position() {
        let text = || Value::from(r#"a'"\"#);
        for (dialect, template, value, expected) in [
            (POSTGRES, "f({value}, '{value}')", text(), Some(r#"f('a''"\', 'a''"\')"#)),
            (POSTGRES, r#"E'{value}' "{value}""#, text(), Some(r#"E'a''"\\' "a'""\""#)),
            (POSTGRES, "/* it's */ -- it's\n{value}", "6*7".into(), Some("/* it's */ -- it's\n'6*7'")),
            (POSTGRES, "DO $$ f({value}) $$", "it's".into(), Some("DO $$ f('it''s') $$")),
            (POSTGRES, "SELECT $x${value}$x$", "it's".into(), Some("SELECT $x$it's$x$")),
            (POSTGRES, "SELECT $${value}$$", "$$".into(), None),
            (POSTGRES, "n -{value}", (-3).into(), Some("n - -3")),
            (POSTGRES, "FROM {key}, t_{key}", Value::Nil, Some("FROM k, t_k")),
            (POSTGRES, "FROM t_{value}", "x; y".into(), None),
            (POSTGRES, "v IS DISTINCT FROM {value}", "x".into(), Some("v IS DISTINCT FROM 'x'")),
            (MYSQL, r#"{value} "{value}" `{value}`"#, text(), Some(r#"'a''"\\' "a'""\\" `a'"\`"#)),
            (MYSQL, r"'\'' {value} # {value}", "a\nb".into(), Some("'\\'' 'a\nb' # a_b")),
            (Dialect { backslash_escapes: false, ..MYSQL }, "{value}", text(), Some(r#"'a''"\'"#)),
        ] {
            let op = Op::on(Function::Write, "k", value);
            let rendered = render(template, &op, &|argument, context| dialect.escape(argument, context));
            assert_eq!(rendered.ok().as_deref(), expected, "{template}");
        }
    }

    #[test]
    fn statements_are_split_outside_quotes_and_comments() {
        use Statement::*;
        let sql = "begin; SELECT pg_sleep(1);; update t SET v = ';'; /* ; /* ; */ */ DO $a$ COMMIT; $a$; END;";
        assert_eq!(POSTGRES.statements(sql), [Begin, Auxiliary, Change, Call, Commit]);
        let sql = "SET autocommit = 1; (SELECT `;`); # ;\n DO SLEEP(1); ROLLBACK TO s";
        assert_eq!(MYSQL.statements(sql), [Other, Query, Auxiliary, Auxiliary]);
    }
}
