//! Finds out from a Lua script's `return` statements what its reply can mean.

/// The expression of a `return` statement.
#[derive(Debug, PartialEq)]
pub(super) enum Return {
    Integer(i64),
    /// The unchanged reply of this command, in upper case.
    Command(String),
    /// `nil`, `false` or no expression, which all reply nil.
    Nil,
    /// A string, a table, `true` or an error, none of which replies 0 or a negative number.
    Constant,
    Computed,
}

/// The `return` statements in `source`, in order.
pub(super) fn returns(source: &str) -> Vec<Return> {
    let tokens = tokens(source);
    let ends = |rest: &[&str]| matches!(rest.first(), None | Some(&("end" | "else" | "elseif" | "until" | ";")));
    let expression = |rest: &[&str]| match rest {
        _ if ends(rest) => Return::Nil,
        ["nil" | "false", rest @ ..] if ends(rest) => Return::Nil,
        ["-", number, rest @ ..] if ends(rest) => number.parse().map_or(Return::Computed, |n: i64| Return::Integer(-n)),
        [only, rest @ ..] if ends(rest) && (*only == "true" || only.starts_with(['\'', '"'])) => Return::Constant,
        [number, rest @ ..] if ends(rest) => number.parse().map_or(Return::Computed, Return::Integer),
        ["{", ..] | ["redis" | "server", ".", "error_reply" | "status_reply", ..] => Return::Constant,
        ["redis" | "server", ".", "call" | "pcall", "(", name, rest @ ..]
            if name.starts_with(['\'', '"']) && ends(after_arguments(rest)) =>
        {
            Return::Command(name.trim_matches(['\'', '"']).to_ascii_uppercase())
        }
        _ => Return::Computed,
    };
    (0..tokens.len()).filter(|at| tokens[*at] == "return").map(|at| expression(&tokens[at + 1..])).collect()
}

/// Whether the last statement is a `return`, so that the script cannot reach its end.
pub(super) fn ends_with_return(source: &str) -> bool {
    tokens(source).iter().rev().take_while(|token| **token != "end").any(|token| *token == "return")
}

/// The tokens after the parenthesis that closes an argument list.
fn after_arguments<'a>(tokens: &'a [&'a str]) -> &'a [&'a str] {
    let mut depth = 1;
    let closing = tokens.iter().position(|token| {
        depth += i32::from(*token == "(") - i32::from(*token == ")");
        depth == 0
    });
    closing.map_or(tokens, |at| &tokens[at + 1..])
}

/// Splits source into words, strings and single punctuation characters, without comments.
fn tokens(source: &str) -> Vec<&str> {
    let is_word = |c: char| c.is_alphanumeric() || c == '_';
    let mut tokens = Vec::new();
    let mut rest = source.trim_start();
    while let Some(first) = rest.chars().next() {
        let through = |end: &str| rest.find(end).map(|at| at + end.len());
        let length = match first {
            _ if rest.starts_with("[[") || rest.starts_with("--[[") => through("]]"),
            _ if rest.starts_with("--") => through("\n"),
            '\'' | '"' => {
                let mut escaped = false;
                let closing = rest[1..].find(|c| {
                    let closes = c == first && !escaped;
                    escaped = c == '\\' && !escaped;
                    closes
                });
                closing.map(|at| at + 2)
            }
            _ if is_word(first) => rest.find(|c| !is_word(c)),
            _ => Some(first.len_utf8()),
        };
        let (token, after) = rest.split_at(length.unwrap_or(rest.len()));
        tokens.extend((!token.starts_with("--")).then_some(token));
        rest = after.trim_start();
    }
    tokens
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_expressions_outside_strings_and_comments_count() {
        let source = r"-- return 7
            if x == 'a \' return 8' then return 0 elseif y then return -1; elseif z then return end
            if a then return 0 + n end if b then return redis.call('get', f(k)) + 1 end
            return redis.call('sadd', f(k), ')')";
        let expected = [
            Return::Integer(0),
            Return::Integer(-1),
            Return::Nil,
            Return::Computed,
            Return::Computed,
            Return::Command("SADD".into()),
        ];
        assert_eq!(returns(source), expected);
        assert!(ends_with_return(source) && !ends_with_return("if x then return 0 end f()"));
    }
}
