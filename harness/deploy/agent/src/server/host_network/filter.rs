//! Injects partitions and packet loss on a host's own network, with a private nftables table.
//!
//! The table belongs to the `nft` process that created it (`flags owner`, Linux 5.12), a child of the agent. That
//! process exits with the agent and the kernel then removes the table, so no cleanup is needed. Other tables are never
//! modified, and flushing them leaves this one intact.
//!
//! Inbound packets are dropped silently. Outbound filtering, used only towards clients, is silent for TCP, but a UDP
//! sender gets `EPERM`.

use std::fmt::Write as _;
use std::io::{BufRead, BufReader, PipeReader, Write};
use std::process::{Child, Command, Stdio};

use duress_deploy_api::Error;
use duress_deploy_api::links::{ALL, LinkCounters, Rule};
use serde_json::Value;

use crate::command::run_with_input;
use crate::protocol::PeerFlow;

/// A dry run that fails if the table cannot be created.
const DRY_RUN: &str = "PATH=$PATH:/usr/sbin:/sbin nft --check 'add table inet duress { flags owner; }; \
     add chain inet duress in { type filter hook input priority -300; }; \
     add rule inet duress in numgen random mod 100 < 1 drop'";

/// The reason why a host cannot create the table, if any. `shell` must execute its last argument on that host.
pub fn packet_filter_error(shell: &mut Command) -> Option<String> {
    let output = run_with_input(shell.arg("sh"), DRY_RUN.as_bytes()).err()?.to_string();
    // Other errors, such as an unreachable host, say nothing about nftables.
    let line = output.lines().find(|line| line.contains("nft") || line.contains("Error"))?;
    let advice = match line {
        _ if line.contains("not found") => "; install `nftables` on that host",
        _ if line.contains("not permitted") => "; log in as root",
        _ => "",
    };
    Some(format!("{line}{advice}"))
}

impl PeerFlow {
    /// The chain and the address field that match this flow.
    fn chain(self) -> (&'static str, &'static str) {
        if self.inbound { ("in", "saddr") } else { ("out", "daddr") }
    }

    /// The name of this flow's counter for `action`.
    fn counter(self, action: &str) -> String {
        format!("{}-{}-{action}", self.chain().0, self.peer)
    }
}

/// The actions on packets, as used in counter names.
const DROPPED: &str = "dropped";
const LOST: &str = "lost";

/// The table, and the process that owns it.
#[derive(Debug)]
pub(crate) struct PacketFilter {
    table: String,
    /// The port of the host's SSH server. It is never filtered, because the request to heal arrives through it.
    ssh: u16,
    nft: Child,
    replies: BufReader<PipeReader>,
}

impl Drop for PacketFilter {
    fn drop(&mut self) {
        // The process may have exited already.
        let _ = self.nft.kill();
        let _ = self.nft.wait();
    }
}

impl PacketFilter {
    /// Creates an empty table. Traffic on the port `ssh` will always be exempt.
    ///
    /// # Errors
    /// If `nft` is missing or the kernel refuses.
    pub(crate) fn new(table: &str, ssh: u16) -> Result<PacketFilter, Error> {
        let (replies, output) = std::io::pipe().map_err(Error::failed)?;
        let errors = output.try_clone().map_err(Error::failed)?;
        let mut nft = Command::new("sh");
        nft.args(["-c", "PATH=$PATH:/usr/sbin:/sbin exec nft --json --interactive"]);
        let nft = nft.stdin(Stdio::piped()).stdout(output).stderr(errors).spawn().map_err(Error::failed)?;
        let mut filter = PacketFilter { table: table.into(), ssh, nft, replies: BufReader::new(replies) };
        // Hook in before other filters, so that every packet is counted.
        filter.execute(&format!(
            "add table inet {table} {{ flags owner; }}; \
             add chain inet {table} in {{ type filter hook input priority -300; }}; \
             add chain inet {table} out {{ type filter hook output priority -300; }}"
        ))?;
        Ok(filter)
    }

    /// Executes commands atomically and returns the table's contents. The filter is unusable after an error.
    fn execute(&mut self, commands: &str) -> Result<Vec<Value>, Error> {
        let refused = |reason: String| Error::failed(format!("nft: {}", reason.trim()));
        let stdin = self.nft.stdin.as_mut().ok_or_else(|| refused("nft exited".into()))?;
        let table = &self.table;
        // Each line is a transaction, and prints nothing on success, so follow it with a listing. nft 1.0.6 prints
        // invalid JSON for a table with an owner, so list the chains and counters instead.
        let lists = [
            format!("chain inet {table} in"),
            format!("chain inet {table} out"),
            format!("counters table inet {table}"),
        ];
        writeln!(stdin, "{commands}\nlist {}", lists.join("\nlist ")).map_err(Error::failed)?;
        let mut all = Vec::new();
        for _ in lists {
            let mut line = String::new();
            self.replies.read_line(&mut line).map_err(Error::failed)?;
            let mut listed: Value = serde_json::from_str(&line).map_err(|_| refused(line))?;
            all.extend(listed["nftables"].as_array_mut().map(std::mem::take).unwrap_or_default());
        }
        Ok(all)
    }

    /// Replaces all rules.
    ///
    /// # Errors
    /// If the kernel refuses.
    pub(crate) fn set(&mut self, rules: &[(PeerFlow, Rule)]) -> Result<(), Error> {
        let PacketFilter { table, ssh, .. } = &self;
        // Flushing keeps the counters.
        let mut commands = format!(
            "flush table inet {table}; add rule inet {table} in tcp dport {ssh} accept; \
             add rule inet {table} out tcp sport {ssh} accept"
        );
        for (flow, rule) in rules {
            let (chain, field) = flow.chain();
            for (action, share) in [(DROPPED, if rule.drop { ALL } else { 0 }), (LOST, rule.loss)] {
                let counter = flow.counter(action);
                let condition = format!("numgen random mod {ALL} < {share}");
                let condition = if share == ALL { "" } else { &condition };
                if share > 0 {
                    // Writing to a `String` cannot fail.
                    let _ = write!(
                        commands,
                        "; add counter inet {table} {counter}; add rule inet {table} {chain} ip {field} {} {condition} \
                         counter name {counter} drop comment \"{share}\"",
                        flow.peer
                    );
                }
            }
        }
        self.execute(&commands).map(drop)
    }

    /// Reads each flow's active rule and counters from the kernel.
    ///
    /// # Errors
    /// If `nft` fails.
    pub(crate) fn inspect(&mut self, flows: &[PeerFlow]) -> Result<Vec<(Rule, LinkCounters)>, Error> {
        let objects = self.execute("")?;
        let counted = |counter: &str| {
            let found = objects.iter().find(|object| object["counter"]["name"] == counter);
            found.and_then(|object| object["counter"]["packets"].as_u64()).unwrap_or(0)
        };
        let share = |counter: &str| {
            let has_counter =
                |object: &&Value| object["rule"]["expr"].as_array().is_some_and(|all| has_counter(all, counter));
            let found = objects.iter().find(has_counter).and_then(|object| object["rule"]["comment"].as_str());
            found.and_then(|share| share.parse::<u32>().ok()).unwrap_or(0)
        };
        let inspect = |flow: &PeerFlow| {
            let dropped = flow.counter(DROPPED);
            let lost = flow.counter(LOST);
            let rule = Rule { drop: share(&dropped) > 0, loss: share(&lost), ..Rule::OPEN };
            (rule, LinkCounters { dropped: counted(&dropped), lost: counted(&lost), ..LinkCounters::default() })
        };
        Ok(flows.iter().map(inspect).collect())
    }
}

/// Whether a rule with these expressions has this counter.
fn has_counter(expressions: &[Value], counter: &str) -> bool {
    expressions.iter().any(|object| object["counter"] == counter)
}
