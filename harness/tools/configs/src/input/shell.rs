//! Follows a command line through wrappers and shell scripts to the commands that it runs. Nothing is executed.
//!
//! The words of a straight-line script are exact. With any other construct, the result only lists the commands.

use std::iter::Peekable;
use std::mem::take;
use std::str::Chars;

use super::process::Process;
use crate::Location;
use crate::accounting::is_accounted;
use crate::source::Line;

/// The limit on the nesting of scripts and substitutions.
const MAX_DEPTH: usize = 8;
const KEYWORDS: [&str; 12] = ["if", "then", "elif", "else", "fi", "while", "until", "do", "done", "!", "{", "}"];

#[derive(Default)]
pub(super) struct Script {
    /// The simple commands, without wrappers such as `exec`. None is empty.
    pub(super) commands: Vec<Vec<Line>>,
    /// Whether it has branches, loops, pipes or background jobs.
    pub(super) branches: bool,
    /// Whether it redirects to or from a file, or could not be followed.
    pub(super) is_opaque: bool,
    pub(super) calls_entry_point: bool,
}

pub(super) fn base_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

pub(super) fn is_harmless(command: &[Line]) -> bool {
    let arguments = command[1..].iter().map(|(_, word)| word.as_str());
    let words: Vec<_> = [base_name(&command[0].1)].into_iter().chain(arguments).collect();
    is_accounted("commands", &words.join(" ").to_lowercase(), "")
}

fn is_name_character(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_'
}

fn assignment(word: &str) -> Option<(&str, &str)> {
    word.split_once('=').filter(|(name, _)| !name.is_empty() && name.chars().all(is_name_character))
}

impl Script {
    /// Follows `words`, and sets the variables that they export in `process`.
    pub(super) fn run(process: &mut Process<'_>, words: &[Line]) -> Script {
        let mut shell = Shell { process, script: Script::default(), locals: Vec::new(), depth: 0 };
        shell.command(words);
        shell.process.variables.retain(|name, _| !shell.locals.contains(name));
        shell.script
    }

    pub(super) fn is_harmless(&self) -> bool {
        !self.is_opaque && self.commands.iter().all(|command| is_harmless(command))
    }
}

impl Process<'_> {
    /// The commands that a command line runs in this process's environment, which stays unchanged.
    pub(super) fn preview(&self, words: &[Line]) -> Script {
        let size = self.variables.iter().map(|(name, (_, value))| name.len() + value.len()).sum::<usize>();
        match self.files.context.charge(size + self.hooks.len() + self.parts.len()) {
            true => Script::run(&mut self.clone(), words),
            false => Script::default(),
        }
    }
}

struct Shell<'a, 'b> {
    process: &'a mut Process<'b>,
    script: Script,
    /// The variables that were assigned, but not exported.
    locals: Vec<String>,
    depth: usize,
}

impl Shell<'_, '_> {
    fn command(&mut self, mut words: &[Line]) {
        let is_local = words.iter().all(|(_, word)| assignment(word).is_some());
        let mut has_prefix = false;
        while let [(at, word), rest @ ..] = words {
            words = match (assignment(word), base_name(word)) {
                (Some((name, value)), _) => {
                    self.process.files.context.charge(self.locals.len());
                    match is_local {
                        true => self.locals.extend((!self.process.variables.contains_key(name)).then(|| name.into())),
                        false => self.locals.retain(|local| local != name),
                    }
                    self.process.set_variable(name, at, value);
                    has_prefix = true;
                    rest
                }
                (_, "exec" | "env" | "export" | "tini" | "dumb-init" | "--" | "python3") => rest,
                (_, "gosu" | "su-exec" | "timeout") => rest.get(1..).unwrap_or_default(),
                (_, "docker-entrypoint.sh") if self.process.files.mount_of(&self.process.resolve(word)).is_none() => {
                    self.script.calls_entry_point = true;
                    rest
                }
                (_, word) if KEYWORDS.contains(&word) => {
                    self.script.branches = true;
                    rest
                }
                _ => break,
            };
        }
        let Some(((_, program), arguments)) = words.split_first() else { return };
        // Such a variable ends with its command, and `set -a` exports all variables.
        let exports_all =
            program == "set" && arguments.iter().any(|(_, word)| word.starts_with('-') && word.contains('a'));
        self.script.branches |= exports_all || (has_prefix && is_harmless(words));
        let is_shell = ["sh", "bash", "ash", "dash"].contains(&base_name(program));
        let (options, operands) =
            arguments.split_at(arguments.iter().take_while(|(_, word)| word.starts_with('-')).count());
        let read = |path: &str| {
            self.process.files.file(&self.process.resolve(path)).map(|file| (file.at().clone(), file.text()))
        };
        let script = match operands.first() {
            Some(text) if is_shell && options.iter().any(|(_, option)| option.contains('c')) => Some(text.clone()),
            Some((_, path)) if is_shell => read(path),
            _ if program.contains('/') && program.ends_with(".sh") && base_name(program) != "zkServer.sh" => {
                read(program)
            }
            _ => None,
        };
        match script {
            Some((at, text)) if self.process.files.context.charge(text.len()) => {
                self.parse(&at, &mut text.chars().peekable(), None)
            }
            _ => self.script.commands.push(words.to_vec()),
        }
    }

    /// Reads commands up to the character `end`.
    fn parse(&mut self, at: &Location, chars: &mut Peekable<Chars<'_>>, end: Option<char>) {
        if self.depth == MAX_DEPTH {
            self.script.is_opaque = true;
            return;
        }
        self.depth += 1;
        let (mut words, mut word, mut quote) = (Vec::new(), None::<Line>, None);
        let empty = || (at.clone(), String::new());
        while let Some(c) = chars.next().filter(|c| quote.is_some() || Some(*c) != end) {
            match (quote, c) {
                (Some(open), _) if c == open => quote = None,
                (None, '\'' | '"') => {
                    word.get_or_insert_with(empty);
                    quote = Some(c);
                }
                (None | Some('"'), '\\') => match chars.next_if(|next| quote.is_none() || "$`\"\\\n".contains(*next)) {
                    Some('\n') => {}
                    escaped => word.get_or_insert_with(empty).1.push(escaped.unwrap_or(c)),
                },
                (None | Some('"'), '$' | '`') => {
                    let (origin, value) = self.expand(at, c, chars);
                    let is_assigned = word.as_ref().is_some_and(|(_, text)| assignment(text).is_some());
                    for c in value.chars() {
                        match c.is_ascii_whitespace() && quote.is_none() && !is_assigned {
                            true => words.extend(word.take()),
                            false => word.get_or_insert_with(|| (origin.clone(), String::new())).1.push(c),
                        }
                    }
                }
                (None, '#') if word.is_none() => while chars.next_if(|c| *c != '\n').is_some() {},
                (None, ' ' | '\t') => words.extend(word.take()),
                (None, '<' | '>') => {
                    words.extend(word.take().filter(|(_, descriptor)| descriptor.parse::<u8>().is_err()));
                    while chars.next_if(|c| "> ".contains(*c)).is_some() {}
                    let target: String = std::iter::from_fn(|| chars.next_if(|c| !" \t\n;|)".contains(*c))).collect();
                    let is_harmless =
                        ["&1", "&2", "/dev/null"].contains(&&*target) || target.contains("transparent_hugepage/");
                    self.script.is_opaque |= !is_harmless;
                }
                (None, '\n' | ';' | '&' | '|' | '(' | ')') => {
                    self.script.branches |= !("\n;".contains(c) || (c == '&' && chars.next_if_eq(&'&').is_some()));
                    words.extend(word.take());
                    self.command(&take(&mut words));
                }
                _ => word.get_or_insert_with(empty).1.push(c),
            }
        }
        self.script.is_opaque |= quote.is_some();
        words.extend(word);
        self.command(&words);
        self.depth -= 1;
    }

    /// The value of the substitution that starts with `first`. It contains `$` if the input does not determine it.
    fn expand(&mut self, at: &Location, first: char, chars: &mut Peekable<Chars<'_>>) -> Line {
        if first == '`' || chars.next_if_eq(&'(').is_some() {
            self.parse(at, chars, Some(if first == '`' { first } else { ')' }));
            return (at.clone(), "$(...)".into());
        }
        let name: String = match chars.next_if_eq(&'{') {
            Some(_) => chars.take_while(|c| *c != '}').collect(),
            None => std::iter::from_fn(|| chars.next_if(|c| is_name_character(*c))).collect(),
        };
        self.script.is_opaque |= name.contains(['(', '`', '=']);
        self.process.substitute(&name).unwrap_or_else(|| (at.clone(), format!("${}", name.replace(' ', ""))))
    }
}
