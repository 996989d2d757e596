//! `duress top`: a live view of a long-running cluster, with keys to inject and heal faults.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use crossterm::event::{self, Event, KeyCode, KeyEventKind, KeyModifiers};
use crossterm::style::{ContentStyle, Stylize};
use duress_engine::Failure;
use duress_fault::{Effect, Host, Kind};
use duress_real_run::{FaultEvidence, LiveNodeStatus, RunStatus};
use duress_scenario::Target;

use crate::faults::{self, encode, on_node, to_inline_yaml};
use crate::protocol::{ClusterRequest, StatusReply};
use crate::registry::RegisteredCluster;
use crate::status::{HEADINGS, cells, is_absent, rate};
use crate::terminal::{Line, Terminal, selectable, sparkline};

/// The interval between status requests.
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);
/// Faults injected from this screen heal after this time.
const FAULT_DURATION: Duration = Duration::from_secs(30);
/// The number of samples kept for the charts, which exceeds any terminal's width.
const MAX_SAMPLES: usize = 500;

const COLUMN_WIDTHS: [usize; 7] = [6, 8, 11, 6, 7, 10, 26];
const CHART_HEIGHT: usize = 3;
const KEYS: &str = "↑↓ node  c kill  z pause  p isolate  j clock  f more  h heal  l load  q quit";

/// Takes over the terminal and shows the cluster until the user quits.
pub fn run(cluster: RegisteredCluster, target: Target) -> Result<(), Failure> {
    let mut terminal = Terminal::open().map_err(|e| Failure::Usage(format!("`top` requires a terminal: {e}")))?;
    Screen::new(cluster, target).run(&mut terminal)
}

struct Screen {
    cluster: RegisteredCluster,
    target: Target,
    now: Option<StatusReply>,
    rates: VecDeque<u64>,
    /// Mean latencies, in microseconds.
    latencies: VecDeque<u64>,
    /// The index of the selected node.
    node: usize,
    /// The selected entry in the menu of all faults, while that is open.
    menu: Option<usize>,
    /// The result of the last key command.
    message: String,
    /// Receives the result of the request in flight.
    pending: Option<std::sync::mpsc::Receiver<String>>,
}

impl Screen {
    fn new(cluster: RegisteredCluster, target: Target) -> Screen {
        let rates = VecDeque::new();
        let latencies = VecDeque::new();
        Screen {
            cluster,
            target,
            now: None,
            rates,
            latencies,
            node: 0,
            menu: None,
            message: String::new(),
            pending: None,
        }
    }

    fn run(&mut self, terminal: &mut Terminal) -> Result<(), Failure> {
        let failed = |e| Failure::infrastructure("terminal I/O failed", e);
        let mut next = Instant::now();
        loop {
            if Instant::now() >= next {
                self.status()?;
                next = Instant::now() + REFRESH_INTERVAL;
            }
            if let Some(message) = self.pending.as_ref().and_then(|pending| pending.try_recv().ok()) {
                (self.message, self.pending) = (message, None);
                self.status()?;
            }
            terminal.draw(|width, height| self.render(width, height)).map_err(failed)?;
            // Poll faster while a request is in flight, to show its result promptly.
            let wait = next.saturating_duration_since(Instant::now());
            let wait = if self.pending.is_some() { wait.min(Duration::from_millis(100)) } else { wait };
            if event::poll(wait).map_err(failed)?
                && let Event::Key(key) = event::read().map_err(failed)?
                && key.kind == KeyEventKind::Press
            {
                let end = key.modifiers.contains(KeyModifiers::CONTROL) && key.code == KeyCode::Char('c');
                if end || !self.press(key.code) {
                    return Ok(());
                }
            }
        }
    }

    fn status(&mut self) -> Result<(), Failure> {
        let now: StatusReply = self.cluster.request(&ClusterRequest::Status)?;
        if let Some(before) = &self.now {
            let ended = |status: &RunStatus| status.ok + status.fail + status.info;
            let count = ended(&now.status) - ended(&before.status);
            let took = (now.status.busy_seconds - before.status.busy_seconds) * 1e6;
            for (samples, new) in [
                (&mut self.rates, rate(&before.status, &now.status) as u64),
                (&mut self.latencies, took as u64 / count.max(1)),
            ] {
                samples.push_back(new);
                samples.drain(..samples.len().saturating_sub(MAX_SAMPLES));
            }
        }
        self.now = Some(now);
        Ok(())
    }

    /// Handles a key press. Returns false to quit.
    fn press(&mut self, key: KeyCode) -> bool {
        if let Some(selected) = self.menu {
            let entries = faults::menu(&self.target);
            match key {
                KeyCode::Up => self.menu = Some(selected.saturating_sub(1)),
                KeyCode::Down => self.menu = Some((selected + 1).min(entries.len().saturating_sub(1))),
                KeyCode::Enter => {
                    self.menu = None;
                    if let Some((_, effect)) = entries.into_iter().nth(selected) {
                        self.inject_effect(effect);
                    }
                }
                _ => self.menu = None,
            }
            return true;
        }
        match key {
            KeyCode::Up => self.node = self.node.saturating_sub(1),
            KeyCode::Down => self.node = (self.node + 1).min(usize::from(self.target.nodes()).saturating_sub(1)),
            KeyCode::Char('c') => self.inject(Kind::Kill),
            KeyCode::Char('z') => self.inject(Kind::Pause),
            KeyCode::Char('p') => self.inject(Kind::Partition),
            KeyCode::Char('j') => self.inject(Kind::ClockJump),
            KeyCode::Char('f') => self.menu = Some(0),
            KeyCode::Char('h') => {
                self.request(ClusterRequest::Heal { faults: Vec::new() }, |reply: Vec<FaultEvidence>| {
                    match reply.len() {
                        0 => "no fault to heal".into(),
                        _ => reply
                            .iter()
                            .map(|fault| format!("healed {}: {}", fault.number, fault.what))
                            .collect::<Vec<_>>()
                            .join("; "),
                    }
                })
            }
            KeyCode::Char('l') => {
                let on = self.now.as_ref().is_some_and(|now| now.status.load.is_some());
                let text = if on { "load stopped" } else { "load started" };
                self.request(ClusterRequest::Load { rate: (!on).then_some(0.0) }, move |()| text.into());
            }
            KeyCode::Char('q') | KeyCode::Esc => return false,
            _ => {}
        }
        true
    }

    /// Injects a typical fault of this kind on the selected node or its links.
    fn inject(&mut self, kind: Kind) {
        if let Some(effect) = kind.default_effects().into_iter().next() {
            self.inject_effect(effect);
        }
    }

    fn inject_effect(&mut self, effect: Effect) {
        let nodes = self.now.as_ref().map(|now| &now.status.nodes[..]).unwrap_or_default();
        let Some(node) = nodes.get(self.node) else { return };
        let others: Vec<Host> =
            nodes.iter().map(|other| other.name.clone()).filter(|name| *name != node.name).collect();
        let fault = on_node(effect, &node.name, &others);
        let duration = if self.target.needs_duration(&fault) { FAULT_DURATION } else { Duration::ZERO };
        let kind = fault.kind();
        let fault = to_inline_yaml(&encode(&fault));
        self.message = format!("injecting {} on {} …", kind.name(), node.name);
        self.request(ClusterRequest::Inject { fault, duration }, |reply: FaultEvidence| {
            format!("{} {}: {}", reply.number, if reply.proven { "verified" } else { "NOT VERIFIED" }, reply.what)
        });
    }

    /// Sends a request in the background. `render` turns the reply into the status message.
    fn request<T: serde::de::DeserializeOwned>(
        &mut self,
        message: ClusterRequest,
        render: impl FnOnce(T) -> String + Send + 'static,
    ) {
        let (sender, receiver) = std::sync::mpsc::channel();
        let cluster = self.cluster.clone();
        std::thread::spawn(move || {
            let _ = sender.send(cluster.request(&message).map_or_else(|failure| failure.to_string(), render));
        });
        self.pending = Some(receiver);
    }

    fn render(&self, width: usize, height: usize) -> Vec<Line> {
        let Some(StatusReply { status, violated }) = &self.now else { return Vec::new() };
        let RunStatus { seconds, ok, fail, info, .. } = status;
        let mut lines = vec![vec![
            self.cluster.name.to_string().bold(),
            format!("  up {seconds:.0} s  {ok} ok  {fail} fail  {info} info").stylize(),
            String::from(if *violated { "  VIOLATION FOUND" } else { "" }).bold().dark_red(),
        ]];
        if let Some(selected) = self.menu {
            lines.push(vec![String::from("Enter: inject, Esc: cancel").bold()]);
            let entries = faults::menu(&self.target).into_iter().map(|(label, _)| label.stylize());
            lines.extend(selectable(entries, selected, height.saturating_sub(lines.len())));
            return lines;
        }

        let mut middle = vec![String::new()];
        middle.extend(self.charts(width));
        let describe = |number, description| format!("fault {number}: {description}");
        middle.extend(status.faults.iter().map(|fault| describe(fault.number, &fault.what)));
        middle.extend(status.faults.is_empty().then(|| "no active faults".into()));
        let mut message = textwrap::wrap(&self.message, width.max(1));
        message.resize(2, "".into());
        let above_message = height.saturating_sub(message.len() + 1);

        // A long table scrolls, to leave room for the charts and two faults.
        let table_height = above_message.saturating_sub(CHART_HEIGHT + 6).max(1);
        let rows = status.nodes.iter().map(|node| node_style(node).apply(table_row(&cells(node, false))));
        lines.push(vec![table_row(&HEADINGS.map(String::from)).bold()]);
        lines.extend(selectable(rows, self.node, table_height));
        lines.extend(middle.into_iter().map(|text| vec![text.stylize()]));
        lines.resize(above_message, Line::new());
        lines.extend(message.into_iter().map(|text| vec![text.into_owned().stylize()]));
        lines.push(vec![String::from(KEYS).dim()]);
        lines
    }

    /// The charts of the rate and the latency side by side, below their titles.
    fn charts(&self, width: usize) -> Vec<String> {
        let half = width.saturating_sub(2) / 2;
        let last = |samples: &VecDeque<u64>| samples.back().copied().unwrap_or_default();
        let chart = |title, samples| std::iter::once(title).chain(sparkline(samples, half, CHART_HEIGHT));
        let rates = chart(format!("{} operations/s", last(&self.rates)), &self.rates);
        let latencies = chart(format!("{:.1} ms mean latency", last(&self.latencies) as f64 / 1e3), &self.latencies);
        rates.zip(latencies).map(|(left, right)| format!("{left:half$.half$}  {right}")).collect()
    }
}

fn table_row(cells: &[String]) -> String {
    cells.iter().zip(COLUMN_WIDTHS).map(|(cell, width)| format!("{cell:width$.width$}")).collect::<Vec<_>>().join(" ")
}

fn node_style(node: &LiveNodeStatus) -> ContentStyle {
    let style = ContentStyle::new();
    if is_absent(node) {
        style.dim()
    } else if node.state != "running" {
        style.dark_red()
    } else if !node.faulty_from.is_empty() || node.ahead_ns != 0 {
        style.dark_yellow()
    } else {
        style
    }
}
