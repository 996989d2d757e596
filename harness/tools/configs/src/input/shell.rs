//! Follows a command line through wrappers and shell scripts to the commands that it runs. Nothing is executed.
//!
//! The words of a straight-line script are exact. With any other construct, the result only lists the commands.

use std::iter::Peekable;
use std::mem::take;
use std::str::Chars;

use super::process::Process;
use crate::Location;
use crate::accounting::commands;
use crate::source::Line;

/// The limit on the nesting of scripts and substitutions.
const MAX_DEPTH: usize = 8;
const KEYWORDS: [&str; 12] = ["if", "then", "elif", "else", "fi", "while", "until", "do", "done", "!", "{", "}"];

#[derive(Default)]
pub(super) struct Script {
    /// The simple commands, without wrappers such as `exec`. None is empty.
    pub(super) commands: Vec<Vec<Line>>,
    /// Whether it has branches, loops, pipes, background jobs, or anything else that leaves its words in doubt.
    branches: bool,
    /// The number of commands before the last assignment.
    assigned_after: usize,
    /// The first command that must be the last one. It ends a shell, or variables end with it.
    last: Option<usize>,
    /// Whether it redirects to or from a file, or could not be followed.
    pub(super) is_opaque: bool,
    pub(super) calls_entry_point: bool,
}

pub(super) fn base_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

pub(super) fn is_harmless(command: &[Line]) -> bool {
    commands::is_harmless(base_name(&command[0].1), command[1..].iter().map(|(_, word)| word.as_str()))
}

/// Whether a word may be replaced by file names. No file is expected to have a name such as `listen_addresses=a`.
fn is_glob(word: &str) -> bool {
    word.chars().find(|c| "=*?[".contains(*c)).is_some_and(|c| c != '=')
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
        let mut shell =
            Shell { process, script: Script::default(), locals: Vec::new(), assignments: 0, depth: 0, has_pipe: false };
        shell.command(words);
        shell.process.variables.retain(|name, _| !shell.locals.contains(name));
        shell.script
    }

    /// Whether command `index` runs with exactly its words and the process's variables, and all others are harmless.
    pub(super) fn is_exact(&self, index: usize) -> bool {
        !(self.branches || self.is_opaque)
            && (self.assigned_after..=self.last.unwrap_or(index)).contains(&index)
            && self.commands.iter().enumerate().all(|(at, command)| at == index || is_harmless(command))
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
    assignments: usize,
    depth: usize,
    /// Whether the next command reads the output of the last one.
    has_pipe: bool,
}

impl Shell<'_, '_> {
    fn command(&mut self, mut words: &[Line]) {
        let is_local = words.iter().all(|(_, word)| assignment(word).is_some());
        let first = self.script.commands.len();
        let mut is_last = false;
        let is_export = words.first().is_some_and(|(_, word)| word == "export");
        while let [(at, word), rest @ ..] = words {
            words = match (assignment(word), base_name(word)) {
                (Some((name, value)), _) => {
                    self.process.files.context.charge(self.locals.len());
                    match is_local {
                        true => self.locals.extend((!self.process.variables.contains_key(name)).then(|| name.into())),
                        false => self.locals.retain(|local| local != name),
                    }
                    self.process.set_variable(name, at, value);
                    self.assignments += 1;
                    self.script.assigned_after = first;
                    self.script.branches |= name == "IFS";
                    is_last |= !(is_local || is_export);
                    rest
                }
                (_, "exec") => {
                    is_last |= !rest.is_empty();
                    rest
                }
                (_, "env" | "export" | "tini" | "dumb-init" | "--" | "python3") => rest,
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
        let Some(((_, program), arguments)) = words.split_first() else {
            self.script.branches |= is_last;
            return;
        };
        is_last |= ["exit", "false"].contains(&&**program);
        self.script.branches |= program == "printf" && arguments.first().is_some_and(|(_, word)| word.starts_with('-'));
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
                // A new shell inherits only the exported variables, and its own end with it.
                take(&mut self.locals).iter().for_each(|name| drop(self.process.variables.remove(name)));
                self.parse(&at, &mut text.chars().peekable(), None);
                self.script.branches |= self.script.commands.len() == first;
                is_last = true;
            }
            _ => self.script.commands.push([words, &self.piped_script(program)].concat()),
        }
        if is_last {
            self.script.last.get_or_insert(self.script.commands.len().saturating_sub(1));
        }
    }

    /// The script that `echo` pipes into MongoDB's shell, as the arguments that have the same effect.
    fn piped_script(&self, program: &str) -> Vec<Line> {
        match self.script.commands.last().filter(|_| self.has_pipe && base_name(program).starts_with("mongo")) {
            Some(previous) if previous.len() == 2 && previous[0].1 == "echo" => {
                vec![(previous[1].0.clone(), "--eval".into()), previous[1].clone()]
            }
            _ => Vec::new(),
        }
    }

    /// Reads commands up to the character `end`.
    fn parse(&mut self, at: &Location, chars: &mut Peekable<Chars<'_>>, end: Option<char>) {
        if self.depth == MAX_DEPTH {
            self.script.is_opaque = true;
            return;
        }
        self.depth += 1;
        let mut words = Vec::new();
        let mut word = None::<Line>;
        let mut quote = None;
        let mut previous = ' ';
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
                    let assigns = |(_, text): &Line| assignment(text).is_some();
                    let is_export = words.first().is_some_and(|(_, first): &Line| first == "export");
                    let is_assigned = word.as_ref().is_some_and(assigns) && (is_export || words.iter().all(assigns));
                    // An assignment would see those before it in the same command.
                    self.script.branches |= is_assigned && !is_export && !words.is_empty();
                    self.script.branches |= quote.is_none() && !is_assigned && value.split_whitespace().any(is_glob);
                    self.process.files.context.charge(words.len());
                    for c in value.chars() {
                        match c.is_ascii_whitespace() && quote.is_none() && !is_assigned {
                            true => words.extend(word.take()),
                            false => word.get_or_insert_with(|| (origin.clone(), String::new())).1.push(c),
                        }
                    }
                }
                (None, '#') if word.is_none() && !"$`".contains(previous) => {
                    while chars.next_if(|c| *c != '\n').is_some() {}
                }
                (None, ' ' | '\t') => words.extend(word.take()),
                (None, '<' | '>') => {
                    let is_descriptor = |(_, text): &Line| *text == previous.to_string() && previous.is_ascii_digit();
                    words.extend(word.take().filter(|word| !is_descriptor(word)));
                    while chars.next_if(|c| "> ".contains(*c)).is_some() {}
                    let target: String = std::iter::from_fn(|| chars.next_if(|c| !" \t\n;|)".contains(*c))).collect();
                    let is_harmless =
                        ["&1", "&2", "/dev/null"].contains(&&*target) || target.contains("transparent_hugepage/");
                    self.script.is_opaque |= !is_harmless;
                }
                (None, '\n' | ';' | '&' | '|' | '(' | ')') => {
                    self.script.branches |= c != '\n' && words.is_empty() && word.is_none();
                    self.script.branches |= !("\n;".contains(c) || (c == '&' && chars.next_if_eq(&'&').is_some()));
                    words.extend(word.take());
                    self.command(&take(&mut words));
                    self.has_pipe = c == '|' && previous != '|' && chars.peek() != Some(&'|');
                }
                _ => {
                    let text = &mut word.get_or_insert_with(empty).1;
                    text.push(c);
                    self.script.branches |=
                        quote.is_none() && ("~{".contains(c) || ("*?[".contains(c) && is_glob(text)));
                }
            }
            previous = c;
        }
        self.script.is_opaque |= quote.is_some();
        words.extend(word);
        self.command(&words);
        self.depth -= 1;
    }

    /// The value of the substitution that starts with `first`. It contains `$` if the input does not determine it.
    fn expand(&mut self, at: &Location, first: char, chars: &mut Peekable<Chars<'_>>) -> Line {
        if first == '`' || chars.next_if_eq(&'(').is_some() {
            let assignments = self.assignments;
            self.parse(at, chars, Some(if first == '`' { first } else { ')' }));
            self.script.branches |= self.assignments > assignments;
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
