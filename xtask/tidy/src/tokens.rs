//! A minimal Rust lexer: enough to find paths and identifiers outside comments, literals and test code.

/// An identifier, `::`, or one punctuation character.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Token<'a> {
    pub(crate) text: &'a str,
    /// The line number, starting at 1.
    pub(crate) line: usize,
}

impl Token<'_> {
    fn is_string(&self) -> bool {
        self.text.starts_with('"')
    }

    pub(crate) fn is_identifier(&self) -> bool {
        self.text.starts_with(is_identifier_char)
    }
}

fn is_identifier_char(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

/// Whether `tokens` begins with `pattern`.
pub(crate) fn starts_with(tokens: &[Token<'_>], pattern: &[&str]) -> bool {
    tokens.len() >= pattern.len() && tokens.iter().zip(pattern).all(|(token, text)| token.text == *text)
}

/// The tokens of `source`, without items that are marked `#[cfg(test)]`.
pub(crate) fn production_code(source: &str) -> Vec<Token<'_>> {
    code_and_literals(source).0
}

/// A string literal of production code.
pub(crate) struct Literal<'a> {
    /// The text between the quotes.
    pub(crate) text: &'a str,
    pub(crate) line: usize,
    /// The function whose first argument the literal is. Empty if there is none.
    pub(crate) method: &'a str,
}

/// The [production code](production_code) of `source`, and its plain string literals.
pub(crate) fn code_and_literals(source: &str) -> (Vec<Token<'_>>, Vec<Literal<'_>>) {
    let mut code = with_literals(source);
    let literals = code.windows(3).filter(|window| window[2].is_string()).map(|window| Literal {
        text: window[2].text.trim_matches('"'),
        line: window[2].line,
        method: if window[1].text == "(" { window[0].text } else { "" },
    });
    let literals = literals.collect();
    code.retain(|token| !token.is_string());
    (code, literals)
}

fn with_literals(source: &str) -> Vec<Token<'_>> {
    let all = lex(source);
    let mut rest = &all[..];
    let mut code = Vec::new();
    while let Some(first) = rest.first() {
        if starts_with(rest, &["#", "[", "cfg", "(", "test", ")", "]"]) {
            rest = &rest[item_length(rest)..];
        } else {
            code.push(*first);
            rest = &rest[1..];
        }
    }
    code
}

fn item_length(tokens: &[Token<'_>]) -> usize {
    let mut depth = 0;
    let last = tokens.iter().position(|token| {
        match token.text {
            "{" | "(" | "[" => depth += 1,
            "}" | ")" | "]" => depth -= 1,
            _ => {}
        }
        depth <= 0 && matches!(token.text, "}" | ";")
    });
    last.map_or(tokens.len(), |last| last + 1)
}

fn lex(mut rest: &str) -> Vec<Token<'_>> {
    let mut tokens = Vec::new();
    let mut line = 1;
    while let Some(first) = rest.chars().next() {
        let length = comment_or_literal_length(rest).unwrap_or_else(|| {
            let length = match first {
                _ if is_identifier_char(first) => rest.find(|c| !is_identifier_char(c)).unwrap_or(rest.len()),
                _ if rest.starts_with("::") => 2,
                _ => first.len_utf8(),
            };
            if !first.is_whitespace() {
                tokens.push(Token { text: &rest[..length], line });
            }
            length
        });
        if first == '"' {
            tokens.push(Token { text: &rest[..length], line });
        }
        line += rest[..length].matches('\n').count();
        rest = &rest[length..];
    }
    tokens
}

fn comment_or_literal_length(text: &str) -> Option<usize> {
    let through = |from: usize, end: &str| Some(text[from..].find(end).map_or(text.len(), |at| from + at + end.len()));
    if let Some(raw) = text.strip_prefix('r').or_else(|| text.strip_prefix("br")) {
        let body = raw.trim_start_matches('#').strip_prefix('"')?;
        return through(text.len() - body.len(), &format!("\"{}", "#".repeat(raw.len() - body.len() - 1)));
    }
    match text.as_bytes() {
        [b'/', b'/', ..] => through(2, "\n"),
        [b'/', b'*', ..] => through(2, "*/"),
        [b'\'', b'\\', ..] => through(3, "'"),
        [b'\'', ..] if text.chars().nth(2) == Some('\'') => through(1, "'"),
        [b'"', body @ ..] => {
            let mut escaped = false;
            let end = body.iter().position(|byte| {
                let closes = *byte == b'"' && !escaped;
                escaped = *byte == b'\\' && !escaped;
                closes
            });
            end.map(|end| end + 2)
        }
        _ => None,
    }
}

#[test]
fn skips_comments_literals_and_test_code() {
    let source = "a // b\n\"c\\\"\" '\"' r#\"d\"e\"# /* f */ #[cfg(test)] mod g { h; }\n&'i j::k";
    let tokens = production_code(source);
    assert_eq!(tokens.iter().map(|token| token.text).collect::<Vec<_>>(), ["a", "&", "'", "i", "j", "::", "k"]);
    assert_eq!(tokens[1].line, 3);
}
