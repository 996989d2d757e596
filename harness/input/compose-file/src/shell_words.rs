//! Splits a `command` or `entrypoint` string into arguments, as Docker Compose does. Quoting works like a shell's, but
//! no shell runs, so nothing is expanded.

/// A command line is incomplete.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SplitError {
    #[error("the command ends with a backslash")]
    Backslash,
    #[error("the closing {0} is missing")]
    Unclosed(char),
}

/// The arguments of a command line. The line ends at its first unquoted shell operator, which is returned if more follows.
pub fn split(line: &str) -> Result<(Vec<String>, Option<char>), SplitError> {
    let mut words = Vec::new();
    let mut word = None::<String>;
    let mut cut = None;
    // The character that closes the open quote. `$(…)` and backticks group like quotes, but stay in the word.
    let mut closing = None;
    let mut chars = line.chars();
    while let Some(c) = chars.next() {
        match (closing, c) {
            (Some(close), _) if c == close => {
                word.get_or_insert_default().extend(Some(c).filter(|c| ")`".contains(*c)));
                closing = None;
            }
            // Unlike in a POSIX shell, a backslash escapes any character between double quotes too.
            (None | Some('"'), '\\') => word.get_or_insert_default().push(match chars.next() {
                Some('n') => '\n',
                Some('t') => '\t',
                other => other.ok_or(SplitError::Backslash)?,
            }),
            (None, '"' | '\'') => {
                word.get_or_insert_default();
                closing = Some(c);
            }
            (None, '`' | '(') => {
                word.get_or_insert_default().push(c);
                closing = Some(if c == '(' { ')' } else { c });
            }
            (None, ' ' | '\t' | '\r' | '\n') => words.extend(word.take()),
            (None, ';' | '&' | '|' | '<' | '>') => {
                // The descriptor in `2>file` is no argument.
                word.take_if(|word| c == '>' && word.starts_with(|c: char| c.is_ascii_digit()));
                cut = Some(c).filter(|_| !chars.as_str().trim().is_empty());
                break;
            }
            _ => word.get_or_insert_default().push(c),
        }
    }
    match closing {
        Some(close) => Err(SplitError::Unclosed(close)),
        None => Ok((words.into_iter().chain(word).collect(), cut)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected arguments are those that `docker compose config` prints.
    #[test]
    fn quotes_and_backslashes_work_inside_words() {
        let cases: [(&str, &[&str], Option<char>); 8] = [
            (r#"--opt="a b" --save='' "say \"hi\"" a\ b"#, &["--opt=a b", "--save=", r#"say "hi""#, "a b"], None),
            ("a '' \"\"\n  b", &["a", "", "", "b"], None),
            (r#"'a\b' "a\b" "it's" a\nb"#, &[r"a\b", "ab", "it's", "a\nb"], None),
            ("sh -c 'a && b' #c $(d e) `f g`", &["sh", "-c", "a && b", "#c", "$(d e)", "`f g`"], None),
            ("server;\n", &["server"], None),
            ("sleep 1 && server", &["sleep", "1"], Some('&')),
            ("server 2>&1", &["server"], Some('>')),
            ("  ", &[], None),
        ];
        for (line, words, cut) in cases {
            assert_eq!(split(line), Ok((words.iter().map(ToString::to_string).collect(), cut)), "{line}");
        }
        for line in ["a 'b", "a \"b", "a\\"] {
            assert!(split(line).is_err(), "{line}");
        }
    }
}
