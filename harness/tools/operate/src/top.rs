//! `duress top`: a live view of a long-running cluster, with keys to inject and heal faults.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use crossterm::event::{self, Event, KeyCode, KeyEventKind, KeyModifiers};
use duress_core::history::fault_names::standard_description;
use duress_engine::Failure;
use duress_fault::{Effect, Host, Kind};
use duress_real_run::{FaultEvidence, RunStatus};
use duress_scenario::Target;
use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::{Color, Modifier, Style};
use ratatui::text::{Line, Span};
use ratatui::widgets::{Block, Clear, List, ListState, Paragraph, Row, Sparkline, Table, TableState};

use crate::faults::{self, encode, on_node, to_inline_yaml};
use crate::protocol::{ClusterRequest, StatusReply};
use crate::registry::RegisteredCluster;
use crate::status::{HEADINGS, cells, is_absent, rate};

/// The interval between status requests.
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);
/// Faults injected from this screen heal after this time.
const FAULT_DURATION: Duration = Duration::from_secs(30);
/// The number of samples kept for the charts, which exceeds any terminal's width.
const MAX_SAMPLES: usize = 500;

const KEYS: &str = "↑↓ node  c kill  z pause  p isolate  j clock  f more  h heal  l load  q quit";

/// Takes over the terminal and shows the cluster until the user quits.
pub fn run(cluster: RegisteredCluster, target: Target) -> Result<(), Failure> {
    let mut terminal = ratatui::try_init().map_err(|e| Failure::Usage(format!("`top` requires a terminal: {e}")))?;
    let mut screen = Screen::new(cluster, target);
    let done = screen.run(&mut terminal);
    ratatui::restore();
    done
}

struct Screen {
    cluster: RegisteredCluster,
    target: Target,
    now: Option<StatusReply>,
    rates: VecDeque<u64>,
    /// Mean latencies, in microseconds.
    latencies: VecDeque<u64>,
    node: TableState,
    /// The menu of all faults, while it is open.
    menu: Option<ListState>,
    /// The result of the last key command.
    message: String,
    /// Receives the result of the request in flight.
    pending: Option<std::sync::mpsc::Receiver<String>>,
}

impl Screen {
    fn new(cluster: RegisteredCluster, target: Target) -> Screen {
        let node = TableState::new().with_selected(0);
        let (rates, latencies) = (VecDeque::new(), VecDeque::new());
        Screen { cluster, target, now: None, rates, latencies, node, menu: None, message: String::new(), pending: None }
    }

    fn run(&mut self, terminal: &mut ratatui::DefaultTerminal) -> Result<(), Failure> {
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
            terminal.draw(|frame| self.draw(frame)).map_err(failed)?;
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
        let now: StatusReply = self.cluster.request(&ClusterRequest::Look)?;
        if let Some(before) = &self.now {
            let ended = |status: &RunStatus| status.ok + status.fail + status.info;
            let count = ended(&now.look) - ended(&before.look);
            let took = (now.look.busy_seconds - before.look.busy_seconds) * 1e6;
            for (samples, new) in [
                (&mut self.rates, rate(&before.look, &now.look) as u64),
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
        if let Some(menu) = &mut self.menu {
            match key {
                KeyCode::Up => menu.select_previous(),
                KeyCode::Down => menu.select_next(),
                KeyCode::Enter => {
                    let entry = menu.selected().and_then(|at| faults::menu(&self.target).into_iter().nth(at));
                    self.menu = None;
                    if let Some((_, effect)) = entry {
                        self.inject_effect(effect);
                    }
                }
                _ => self.menu = None,
            }
            return true;
        }
        match key {
            KeyCode::Up => self.node.select_previous(),
            KeyCode::Down => self.node.select_next(),
            KeyCode::Char('c') => self.inject(Kind::Crash),
            KeyCode::Char('z') => self.inject(Kind::Pause),
            KeyCode::Char('p') => self.inject(Kind::Partition),
            KeyCode::Char('j') => self.inject(Kind::ClockJump),
            KeyCode::Char('f') => self.menu = Some(ListState::default().with_selected(Some(0))),
            KeyCode::Char('h') => {
                self.request(ClusterRequest::Heal { faults: Vec::new() }, |reply: Vec<FaultEvidence>| {
                    match reply.len() {
                        0 => "no fault to heal".into(),
                        _ => reply
                            .iter()
                            .map(|fault| format!("healed {}: {}", fault.number, standard_description(&fault.what)))
                            .collect::<Vec<_>>()
                            .join("; "),
                    }
                })
            }
            KeyCode::Char('l') => {
                let on = self.now.as_ref().is_some_and(|now| now.look.load.is_some());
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
        let nodes = self.now.as_ref().map(|now| &now.look.nodes[..]).unwrap_or_default();
        let Some(node) = self.node.selected().and_then(|at| nodes.get(at)) else { return };
        let others: Vec<Host> =
            nodes.iter().map(|other| other.name.clone()).filter(|name| *name != node.name).collect();
        let fault = on_node(effect, &node.name, &others);
        let lasts = if self.target.needs_duration(&fault) { FAULT_DURATION } else { Duration::ZERO };
        let (kind, fault) = (fault.kind(), to_inline_yaml(&encode(&fault)));
        self.message = format!("injecting {} on {} …", kind.standard_name(), node.name);
        self.request(ClusterRequest::Inject { fault, lasts }, |reply: FaultEvidence| {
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

    fn draw(&mut self, frame: &mut Frame<'_>) {
        let Some(StatusReply { look: status, violated }) = &self.now else { return };
        let bold = Style::new().add_modifier(Modifier::BOLD);
        let [head, nodes, curves, faults, message, keys] = Layout::vertical([
            Constraint::Length(1),
            Constraint::Length(status.nodes.len() as u16 + 2),
            Constraint::Length(4),
            Constraint::Min(2),
            Constraint::Length(2),
            Constraint::Length(1),
        ])
        .areas(frame.area());
        let mut text = vec![
            Span::styled(self.cluster.name.clone(), bold),
            format!("  up {:.0} s  {} ok  {} fail  {} info", status.seconds, status.ok, status.fail, status.info)
                .into(),
        ];
        if *violated {
            text.push(Span::styled("  VIOLATION FOUND", bold.fg(Color::Red)));
        }
        frame.render_widget(Line::from(text), head);

        let rows = status.nodes.iter().map(|node| {
            let colour = if is_absent(node) {
                Style::new().add_modifier(Modifier::DIM)
            } else if node.state != "running" {
                Style::new().fg(Color::Red)
            } else if !node.faulty_from.is_empty() || node.ahead_ns != 0 {
                Style::new().fg(Color::Yellow)
            } else {
                Style::new()
            };
            Row::new(cells(node, false)).style(colour)
        });
        let widths = [6, 8, 11, 6, 7, 10, 26].map(Constraint::Length);
        let table = Table::new(rows, widths).header(Row::new(HEADINGS.into_iter().take(7)).style(bold));
        let table = table.row_highlight_style(Style::new().add_modifier(Modifier::REVERSED));
        frame.render_stateful_widget(table, nodes, &mut self.node);

        let halves: [Rect; 2] = Layout::horizontal([Constraint::Fill(1), Constraint::Fill(1)]).spacing(2).areas(curves);
        let last = |samples: &VecDeque<u64>| samples.back().copied().unwrap_or_default();
        for (area, samples, title) in [
            (halves[0], &self.rates, format!("{} operations/s", last(&self.rates))),
            (halves[1], &self.latencies, format!("{:.1} ms mean latency", last(&self.latencies) as f64 / 1e3)),
        ] {
            let room = samples.len().saturating_sub(area.width.into());
            let line = Sparkline::default().data(samples.iter().skip(room).copied().collect::<Vec<_>>());
            frame.render_widget(line.block(Block::new().title(title)), area);
        }

        let listed =
            status.faults.iter().map(|fault| format!("fault {}: {}", fault.number, standard_description(&fault.what)));
        let listed: Vec<String> =
            if status.faults.is_empty() { vec!["no active faults".into()] } else { listed.collect() };
        frame.render_widget(Paragraph::new(listed.join("\n")), faults);
        let wrap = ratatui::widgets::Wrap { trim: true };
        frame.render_widget(Paragraph::new(self.message.as_str()).wrap(wrap), message);
        frame.render_widget(Line::styled(KEYS, Style::new().add_modifier(Modifier::DIM)), keys);

        if let Some(menu) = &mut self.menu {
            let kinds = faults::menu(&self.target).into_iter().map(|(label, _)| label);
            let area = frame.area().centered(Constraint::Percentage(90), Constraint::Percentage(80));
            let list = List::new(kinds).highlight_style(Style::new().add_modifier(Modifier::REVERSED));
            frame.render_widget(Clear, area);
            frame.render_stateful_widget(list.block(Block::bordered().title("Enter: inject, Esc: cancel")), area, menu);
        }
    }
}
