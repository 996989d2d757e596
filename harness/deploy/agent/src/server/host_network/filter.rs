//! Cuts and losses on the network that a host is on: an nftables table of ours.
//!
//! The table is owned by the process that has made it (`flags owner`, Linux 5.12), a child of the agent. Whatever ends the
//! agent ends that, too, and then the kernel removes the table: there is no clean-up code to forget. Other tables are never
//! touched, and whoever flushes them doesn't touch this one.
//!
//! What comes in vanishes without a word to anybody. Of what goes out, which is only looked at on the way to clients, the same is
//! true of TCP; who sends datagrams is told that it may not (`EPERM`).

use std::fmt::Write as _;
use std::io::{BufRead, BufReader, PipeReader, Write};
use std::process::{Child, Command, Stdio};

use duress_deploy_api::Error;
use duress_deploy_api::links::{ALL, Counters, Rule};
use serde_json::Value;

use crate::command::fed;
use crate::protocol::Way;

/// Changes nothing, and fails where a table can't be had.
const TRY: &str = "PATH=$PATH:/usr/sbin:/sbin nft --check 'add table inet duress { flags owner; }; \
     add chain inet duress in { type filter hook input priority -300; }; \
     add rule inet duress in numgen random mod 100 < 1 drop'";

/// What keeps a host from having such a table, if anything does. The command has a shell there carry out its last argument.
pub fn packet_filter_error(shell: &mut Command) -> Option<String> {
    let said = fed(shell.arg("sh"), TRY.as_bytes()).err()?;
    // Who can't be reached may have one.
    let why = said.lines().find(|line| line.contains("nft") || line.contains("Error"))?;
    let advice = match why {
        _ if why.contains("not found") => "; install the package `nftables` there",
        _ if why.contains("not permitted") => "; enter it as root",
        _ => "",
    };
    Some(format!("{why}{advice}"))
}

impl Way {
    /// The chain that sees it, and the field by which it is known there.
    fn chain(self) -> (&'static str, &'static str) {
        if self.comes { ("in", "saddr") } else { ("out", "daddr") }
    }

    /// The name of what counts the packets to which this has been done.
    fn counter(self, what: &str) -> String {
        format!("{}-{}-{what}", self.chain().0, self.other)
    }
}

/// What can be done to packets, as their counters are called.
const DROPPED: &str = "dropped";
const LOST: &str = "lost";

/// The table, and the process that owns it.
#[derive(Debug)]
pub(crate) struct Filter {
    table: String,
    /// Where the host's SSH server listens: what passes there is never harmed, for by that the agent is told to heal.
    ssh: u16,
    nft: Child,
    answers: BufReader<PipeReader>,
}

impl Drop for Filter {
    fn drop(&mut self) {
        // It may have ended.
        let _ = self.nft.kill();
        let _ = self.nft.wait();
    }
}

impl Filter {
    /// A table with this name, in which nothing is done yet. Nor will anything ever be to what passes the port `ssh`.
    ///
    /// # Errors
    /// What is missing, or why it is refused.
    pub(crate) fn new(table: &str, ssh: u16) -> Result<Filter, Error> {
        let (answers, said) = std::io::pipe().map_err(Error::failed)?;
        let errors = said.try_clone().map_err(Error::failed)?;
        let mut nft = Command::new("sh");
        nft.args(["-c", "PATH=$PATH:/usr/sbin:/sbin exec nft --json --interactive"]);
        let nft = nft.stdin(Stdio::piped()).stdout(said).stderr(errors).spawn().map_err(Error::failed)?;
        let mut filter = Filter { table: table.into(), ssh, nft, answers: BufReader::new(answers) };
        // Before anything else that looks at packets, so that all of them are counted.
        filter.say(&format!(
            "add table inet {table} {{ flags owner; }}; \
             add chain inet {table} in {{ type filter hook input priority -300; }}; \
             add chain inet {table} out {{ type filter hook output priority -300; }}"
        ))?;
        Ok(filter)
    }

    /// Does something, all at one moment, and returns what is in the table then. After an error it is of no more use.
    fn say(&mut self, commands: &str) -> Result<Vec<Value>, Error> {
        let refused = |why: String| Error::failed(format!("nft: {}", why.trim()));
        let stdin = self.nft.stdin.as_mut().ok_or_else(|| refused("it has ended".into()))?;
        let table = &self.table;
        // A line is a transaction. Nothing is said about one that succeeds, so it is asked. (Of a table with an owner nft
        // 1.0.6 says what is no JSON, so it is asked for what is in there.)
        let lists = [
            format!("chain inet {table} in"),
            format!("chain inet {table} out"),
            format!("counters table inet {table}"),
        ];
        writeln!(stdin, "{commands}\nlist {}", lists.join("\nlist ")).map_err(Error::failed)?;
        let mut all = Vec::new();
        for _ in lists {
            let mut line = String::new();
            self.answers.read_line(&mut line).map_err(Error::failed)?;
            let mut listed: Value = serde_json::from_str(&line).map_err(|_| refused(line))?;
            all.extend(listed["nftables"].as_array_mut().map(std::mem::take).unwrap_or_default());
        }
        Ok(all)
    }

    /// Sets what is done to packets, instead of all that was done before.
    ///
    /// # Errors
    /// If the kernel refuses.
    pub(crate) fn set(&mut self, rules: &[(Way, Rule)]) -> Result<(), Error> {
        let Filter { table, ssh, .. } = &self;
        // Counters stay, and go on.
        let mut commands = format!(
            "flush table inet {table}; add rule inet {table} in tcp dport {ssh} accept; \
             add rule inet {table} out tcp sport {ssh} accept"
        );
        for (way, rule) in rules {
            let (chain, field) = way.chain();
            for (what, share) in [(DROPPED, if rule.drop { ALL } else { 0 }), (LOST, rule.loss)] {
                let (counter, by_chance) = (way.counter(what), format!("numgen random mod {ALL} < {share}"));
                let by_chance = if share == ALL { "" } else { &by_chance };
                if share > 0 {
                    // Writing to a text can't fail.
                    let _ = write!(
                        commands,
                        "; add counter inet {table} {counter}; add rule inet {table} {chain} ip {field} {} {by_chance} \
                         counter name {counter} drop comment \"{share}\"",
                        way.other
                    );
                }
            }
        }
        self.say(&commands).map(drop)
    }

    /// What the kernel does on these ways, and has done so far.
    ///
    /// # Errors
    /// If it can't be asked.
    pub(crate) fn look(&mut self, ways: &[Way]) -> Result<Vec<(Rule, Counters)>, Error> {
        let there = self.say("")?;
        let counted = |counter: &str| {
            let found = there.iter().find(|one| one["counter"]["name"] == counter);
            found.and_then(|one| one["counter"]["packets"].as_u64()).unwrap_or(0)
        };
        let share = |counter: &str| {
            let counts = |one: &&Value| one["rule"]["expr"].as_array().is_some_and(|all| counts(all, counter));
            let found = there.iter().find(counts).and_then(|one| one["rule"]["comment"].as_str());
            found.and_then(|share| share.parse::<u32>().ok()).unwrap_or(0)
        };
        let look = |way: &Way| {
            let (dropped, lost) = (way.counter(DROPPED), way.counter(LOST));
            let rule = Rule { drop: share(&dropped) > 0, loss: share(&lost), ..Rule::OPEN };
            (rule, Counters { dropped: counted(&dropped), lost: counted(&lost), ..Counters::default() })
        };
        Ok(ways.iter().map(look).collect())
    }
}

/// Whether a rule with these expressions has this counter.
fn counts(expressions: &[Value], counter: &str) -> bool {
    expressions.iter().any(|one| one["counter"] == counter)
}
