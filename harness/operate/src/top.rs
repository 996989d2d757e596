//! `duress top`: a live view of a long-running cluster, with keys to inject and heal faults.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use duress_engine::Failure;
use duress_fault::Kind;
use duress_run::{Look, Shown};
use ratatui::Frame;
use ratatui::crossterm::event;
use ratatui::crossterm::event::{Event, KeyCode, KeyEventKind, KeyModifiers};
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::{Color, Modifier, Style};
use ratatui::text::{Line, Span};
use ratatui::widgets::{Block, Clear, List, ListState, Paragraph, Row, Sparkline, Table, TableState};
use serde_json::json;

use crate::faults::{typical, written};
use crate::protocol::{Standing, Wanted};
use crate::registry::Kept;
use crate::status::{HEADINGS, cells, rate};

/// The interval between status requests.
const EVERY: Duration = Duration::from_secs(1);
/// Faults injected from this screen heal after this time.
const LASTS: Duration = Duration::from_secs(30);
/// The number of samples kept for the charts, which exceeds any terminal's width.
const MEMORY: usize = 500;

const KEYS: &str = "↑↓ node  c crash  z pause  p cut off  j clock  f more  h heal  l load  q quit";

/// Takes over the terminal and shows the cluster until the user quits.
pub fn run(kept: Kept) -> Result<(), Failure> {
    let mut terminal = ratatui::try_init().map_err(|e| Failure::Usage(format!("this needs a terminal: {e}")))?;
    let mut screen = Screen::new(kept);
    let done = screen.run(&mut terminal);
    ratatui::restore();
    done
}

struct Screen {
    kept: Kept,
    now: Option<Standing>,
    rates: VecDeque<u64>,
    /// Mean latencies, in microseconds.
    latencies: VecDeque<u64>,
    node: TableState,
    /// The menu of all faults, while it is open.
    menu: Option<ListState>,
    /// The result of the last key command.
    said: String,
    /// Receives the result of the request in flight.
    doing: Option<std::sync::mpsc::Receiver<String>>,
}

impl Screen {
    fn new(kept: Kept) -> Screen {
        let node = TableState::new().with_selected(0);
        let (rates, latencies) = (VecDeque::new(), VecDeque::new());
        Screen { kept, now: None, rates, latencies, node, menu: None, said: String::new(), doing: None }
    }

    fn run(&mut self, terminal: &mut ratatui::DefaultTerminal) -> Result<(), Failure> {
        let failed = |e| Failure::infrastructure("the terminal is gone", e);
        let mut next = Instant::now();
        loop {
            if Instant::now() >= next {
                self.look()?;
                next = Instant::now() + EVERY;
            }
            if let Some(said) = self.doing.as_ref().and_then(|doing| doing.try_recv().ok()) {
                (self.said, self.doing) = (said, None);
                self.look()?;
            }
            terminal.draw(|frame| self.draw(frame)).map_err(failed)?;
            // Poll faster while a request is in flight, to show its result promptly.
            let wait = next.saturating_duration_since(Instant::now());
            let wait = if self.doing.is_some() { wait.min(Duration::from_millis(100)) } else { wait };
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

    fn look(&mut self) -> Result<(), Failure> {
        let now: Standing = self.kept.want(&Wanted::Look)?;
        if let Some(before) = &self.now {
            let ended = |look: &Look| look.ok + look.fail + look.info;
            let count = ended(&now.look) - ended(&before.look);
            let took = (now.look.busy_seconds - before.look.busy_seconds) * 1e6;
            for (all, new) in [
                (&mut self.rates, rate(&before.look, &now.look) as u64),
                (&mut self.latencies, took as u64 / count.max(1)),
            ] {
                all.push_back(new);
                all.drain(..all.len().saturating_sub(MEMORY));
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
                    let kind = menu.selected().and_then(|at| Kind::ALL.get(at));
                    self.menu = None;
                    if let Some((kind, _)) = kind {
                        self.harm(*kind);
                    }
                }
                _ => self.menu = None,
            }
            return true;
        }
        match key {
            KeyCode::Up => self.node.select_previous(),
            KeyCode::Down => self.node.select_next(),
            KeyCode::Char('c') => self.harm(Kind::Crash),
            KeyCode::Char('z') => self.harm(Kind::Pause),
            KeyCode::Char('p') => self.harm(Kind::Partition),
            KeyCode::Char('j') => self.harm(Kind::ClockJump),
            KeyCode::Char('f') => self.menu = Some(ListState::default().with_selected(Some(0))),
            KeyCode::Char('h') => {
                self.want(Wanted::Heal { faults: Vec::new() }, |shown: Vec<Shown>| match shown.len() {
                    0 => "nothing was in force".into(),
                    _ => shown
                        .iter()
                        .map(|one| format!("healed {}: {}", one.number, one.what))
                        .collect::<Vec<_>>()
                        .join("; "),
                })
            }
            KeyCode::Char('l') => {
                let on = self.now.as_ref().is_some_and(|now| now.look.load.is_some());
                let words = if on { "clients stop" } else { "clients work" };
                self.want(Wanted::Load { rate: (!on).then_some(0.0) }, move |()| words.into());
            }
            KeyCode::Char('q') | KeyCode::Esc => return false,
            _ => {}
        }
        true
    }

    /// Injects a typical fault of this kind on the selected node or its links.
    fn harm(&mut self, kind: Kind) {
        let nodes = self.now.as_ref().map(|now| &now.look.nodes[..]).unwrap_or_default();
        let Some(node) = self.node.selected().and_then(|at| nodes.get(at)) else { return };
        let others: Vec<&str> =
            nodes.iter().map(|other| other.name.as_str()).filter(|name| *name != node.name).collect();
        let fault = written(&json!({ kind.name(): typical(kind, &node.name, &others) }));
        self.said = format!("{} of {} …", kind.name(), node.name);
        self.want(Wanted::Harm { fault, lasts: LASTS }, |shown: Shown| {
            format!("{} {}: {}", shown.number, if shown.proven { "proven" } else { "NOT PROVEN" }, shown.what)
        });
    }

    /// Sends a request in the background. `render` turns the reply into the status message.
    fn want<T: serde::de::DeserializeOwned>(
        &mut self,
        wanted: Wanted,
        told: impl FnOnce(T) -> String + Send + 'static,
    ) {
        let (say, said) = std::sync::mpsc::channel();
        let kept = self.kept.clone();
        std::thread::spawn(move || {
            let _ = say.send(kept.want(&wanted).map_or_else(|failure| failure.to_string(), told));
        });
        self.doing = Some(said);
    }

    fn draw(&mut self, frame: &mut Frame<'_>) {
        let Some(Standing { look, violated }) = &self.now else { return };
        let bold = Style::new().add_modifier(Modifier::BOLD);
        let [head, nodes, curves, faults, said, keys] = Layout::vertical([
            Constraint::Length(1),
            Constraint::Length(look.nodes.len() as u16 + 2),
            Constraint::Length(4),
            Constraint::Min(2),
            Constraint::Length(2),
            Constraint::Length(1),
        ])
        .areas(frame.area());
        let mut words = vec![
            Span::styled(self.kept.name.clone(), bold),
            format!("  up {:.0} s  {} ok  {} failed  {} unknown", look.seconds, look.ok, look.fail, look.info).into(),
        ];
        if *violated {
            words.push(Span::styled("  A PROMISE WAS BROKEN", bold.fg(Color::Red)));
        }
        frame.render_widget(Line::from(words), head);

        let rows = look.nodes.iter().map(|node| {
            let colour = if node.state != "running" {
                Style::new().fg(Color::Red)
            } else if !node.harmed_from.is_empty() || node.ahead_ns != 0 {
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
        let last = |all: &VecDeque<u64>| all.back().copied().unwrap_or_default();
        for (area, all, title) in [
            (halves[0], &self.rates, format!("{} operations/s", last(&self.rates))),
            (halves[1], &self.latencies, format!("{:.1} ms each", last(&self.latencies) as f64 / 1e3)),
        ] {
            let room = all.len().saturating_sub(area.width.into());
            let line = Sparkline::default().data(all.iter().skip(room).copied().collect::<Vec<_>>());
            frame.render_widget(line.block(Block::new().title(title)), area);
        }

        let listed = look.faults.iter().map(|fault| format!("fault {}: {}", fault.number, fault.what));
        let listed: Vec<String> =
            if look.faults.is_empty() { vec!["no fault in force".into()] } else { listed.collect() };
        frame.render_widget(Paragraph::new(listed.join("\n")), faults);
        let wrap = ratatui::widgets::Wrap { trim: true };
        frame.render_widget(Paragraph::new(self.said.as_str()).wrap(wrap), said);
        frame.render_widget(Line::styled(KEYS, Style::new().add_modifier(Modifier::DIM)), keys);

        if let Some(menu) = &mut self.menu {
            let kinds = Kind::ALL.iter().map(|(kind, about)| format!("{:<15} {about}", kind.name()));
            let area = frame.area().centered(Constraint::Percentage(90), Constraint::Percentage(80));
            let list = List::new(kinds).highlight_style(Style::new().add_modifier(Modifier::REVERSED));
            frame.render_widget(Clear, area);
            frame.render_stateful_widget(list.block(Block::bordered().title("Enter does it, Esc doesn't")), area, menu);
        }
    }
}
