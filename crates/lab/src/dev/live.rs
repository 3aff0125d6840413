//! `dev` on a terminal: members, workers, phases and the last events, redrawn in place. Tables
//! that do not fit say so, and scroll.

use std::collections::VecDeque;
use std::io::{Stdout, stdout};
use std::time::Duration;

use bytesize::ByteSize;
use client::{WatchItem, WatchOptions};
use console::{EventRecord, Failure};
use ratatui::backend::CrosstermBackend;
use ratatui::crossterm::cursor::Show;
use ratatui::crossterm::event::KeyCode;
use ratatui::crossterm::execute;
use ratatui::crossterm::terminal::{EnterAlternateScreen, LeaveAlternateScreen};
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::widgets::{Block, Paragraph, Row, Table, TableState};
use ratatui::{Frame, Terminal};
use tokio::time::{MissedTickBehavior, interval};

use super::keyboard::Keyboard;
use super::picture::Picture;
use crate::group::Group;

const REDRAW_EVERY: Duration = Duration::from_millis(250);
const EVENTS_KEPT: usize = 200;
/// Lines for events, its border counted, however much else there is.
const EVENTS_MIN: u16 = 6;
/// Columns for what collections do, beside the workers.
const COLLECTIONS_WIDTH: u16 = 56;
/// Lines of a table that are no rows: its border and its header.
const TABLE_FRAME: u16 = 3;

/// How far the tables of workers and collections are scrolled.
#[derive(Debug, Default)]
struct Scroll {
    first: usize,
    /// Rows that fitted when they were drawn last.
    page: usize,
}

impl Scroll {
    fn press(&mut self, key: KeyCode) {
        self.first = match key {
            KeyCode::Up | KeyCode::Char('k') => self.first.saturating_sub(1),
            KeyCode::Down | KeyCode::Char('j') => self.first.saturating_add(1),
            KeyCode::PageUp => self.first.saturating_sub(self.page),
            KeyCode::PageDown | KeyCode::Char(' ') => self.first.saturating_add(self.page),
            KeyCode::Home => 0,
            KeyCode::End => usize::MAX,
            _ => self.first,
        };
    }

    /// Draws what fits of a table of so many rows.
    fn draw(&self, frame: &mut Frame<'_>, area: Rect, title: &str, table: Table<'_>, rows: usize) {
        let hidden = rows.saturating_sub(self.page);
        let above = self.first.min(hidden);
        let mut block = Block::bordered().title(title);
        if hidden > 0 {
            let below = hidden - above;
            block =
                block.title_bottom(format!("and {hidden} more: {above} ↑ {below} ↓ (arrow keys)"));
        }
        let mut state = TableState::new().with_offset(above);
        frame.render_stateful_widget(table.block(block), area, &mut state);
    }
}

/// Leaves the alternate screen however the view ends.
struct Screen {
    terminal: Terminal<CrosstermBackend<Stdout>>,
}

impl Screen {
    fn enter() -> std::io::Result<Self> {
        execute!(stdout(), EnterAlternateScreen)?;
        Ok(Self { terminal: Terminal::new(CrosstermBackend::new(stdout()))? })
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        // There is no better place to tell that the terminal is gone than the terminal.
        let _gone = execute!(stdout(), LeaveAlternateScreen, Show);
    }
}

/// Until it is dropped.
pub(super) async fn run(group: &mut Group, note: Option<String>) -> Result<(), Failure> {
    let broken = |error| Failure::failed(format!("cannot draw on the terminal: {error}"));
    let options = WatchOptions { from_revision: Some(0), ..WatchOptions::default() };
    let mut watch = group.operator.watch_events(options);
    let mut screen = Screen::enter().map_err(broken)?;
    let keyboard = Keyboard::take();
    let mut scroll = Scroll::default();
    let mut redraw = interval(REDRAW_EVERY);
    redraw.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut events: VecDeque<String> = VecDeque::new();
    // A whole path may not fit on the screen.
    let here = std::env::current_dir().unwrap_or_default();
    let width = ratatui::crossterm::terminal::size().map_or(0, |(width, _)| usize::from(width));
    let exports = group.secrets.iter().flat_map(|secrets| {
        let whole = secrets.exports("".as_ref());
        if whole.iter().all(|line| line.len() <= width) { whole } else { secrets.exports(&here) }
    });
    let addresses =
        exports.fold(group.addresses().join(","), |text, line| format!("{text}\n{line}"));
    let mut addresses =
        format!("{addresses}\netcd clients at {}\n{}", group.etcd_address(), group.page());
    addresses.extend(note.map(|note| format!("\n{note}")));
    loop {
        tokio::select! {
            item = watch.next() => {
                if let Some(WatchItem::Record(record)) = item? {
                    let record = EventRecord::from(*record);
                    let lines = record.events.iter().map(|event| event.text.clone());
                    events.extend(lines.map(|line| format!("{} {line}", record.revision)));
                    while events.len() > EVENTS_KEPT {
                        events.pop_front();
                    }
                }
            }
            _ = redraw.tick() => {
                group.check()?;
                let picture = Picture::take(group).await;
                while let Some(key) = keyboard.as_ref().and_then(Keyboard::pressed) {
                    scroll.press(key);
                }
                let draw =
                    |frame: &mut Frame<'_>| draw(frame, &picture, &events, &addresses, &mut scroll);
                screen.terminal.draw(draw).map_err(broken)?;
            }
        }
    }
}

fn draw(
    frame: &mut Frame<'_>,
    picture: &Picture,
    events: &VecDeque<String>,
    addresses: &str,
    scroll: &mut Scroll,
) {
    let longest = picture.nodes.len().max(picture.collections.len());
    let rows = |count: usize| u16::try_from(count).unwrap_or(u16::MAX).saturating_add(TABLE_FRAME);
    let head = u16::try_from(2 + addresses.matches('\n').count()).unwrap_or(2);
    let others = rows(picture.members.len()).saturating_add(head + 3 + EVENTS_MIN);
    let areas: [Rect; 5] = Layout::vertical([
        Constraint::Length(head),
        Constraint::Length(rows(picture.members.len())),
        Constraint::Length(rows(longest).min(frame.area().height.saturating_sub(others))),
        Constraint::Length(3),
        Constraint::Min(EVENTS_MIN),
    ])
    .areas(frame.area());
    let [head, members, middle, channels, tail] = areas;
    scroll.page = usize::from(middle.height.saturating_sub(TABLE_FRAME));
    scroll.first = scroll.first.min(longest.saturating_sub(scroll.page));
    let leader = match picture.leader {
        0 => "no leader".to_owned(),
        leader => format!("member {leader} leads"),
    };
    let title = format!(
        "quorate dev   {leader}   term {}   revision {}   Ctrl-C ends it\n\
         export QUORATE_COORDINATORS={addresses}",
        picture.term, picture.revision
    );
    frame.render_widget(Paragraph::new(title), head);
    frame.render_widget(member_table(picture), members);
    if picture.loads.collections == 0 {
        scroll.draw(frame, middle, "workers", node_table(picture), picture.nodes.len());
    } else {
        let beside = [Constraint::Min(40), Constraint::Length(COLLECTIONS_WIDTH)];
        let [nodes, collections] = Layout::horizontal(beside).areas(middle);
        scroll.draw(frame, nodes, "workers", node_table(picture), picture.nodes.len());
        let (loads, count) = (picture.loads, picture.collections.len());
        let title = format!("collections: {} of {} loaded", loads.loaded, loads.collections);
        scroll.draw(frame, collections, &title, collection_table(picture), count);
    }
    let phases = picture.channels;
    let text = format!(
        "{} in all: {} buffered, {} to watch, {} watched, {} to release",
        phases.total, phases.buffered, phases.to_watch, phases.watched, phases.to_release
    );
    frame.render_widget(Paragraph::new(text).block(Block::bordered().title("channels")), channels);
    let height = usize::from(tail.height.saturating_sub(2));
    let shown = events.iter().skip(events.len().saturating_sub(height));
    let text = shown.map(String::as_str).collect::<Vec<_>>().join("\n");
    frame.render_widget(Paragraph::new(text).block(Block::bordered().title("events")), tail);
}

fn member_table(picture: &Picture) -> Table<'_> {
    let rows = picture.members.iter().map(|member| {
        Row::new([
            member.member.to_string(),
            member.address.clone(),
            member.state.to_owned(),
            format!("{} of {}", member.applied, member.last_log),
        ])
    });
    let widths = [
        Constraint::Length(8),
        Constraint::Length(24),
        Constraint::Length(12),
        Constraint::Min(16),
    ];
    let header = Row::new(["member", "address", "state", "applied"]);
    Table::new(rows, widths).header(header).block(Block::bordered().title("coordinators"))
}

fn node_table(picture: &Picture) -> Table<'_> {
    let rows = picture.nodes.iter().map(|node| {
        let serves = match node.items {
            None => format!(
                "{} channels, {} to watch, {} to release",
                node.watched, node.to_watch, node.to_release
            ),
            Some(items) => format!(
                "{} channels, {} segments, {} loading, {} of {}",
                items.channels,
                items.segments,
                items.loading,
                ByteSize(items.used_bytes),
                ByteSize(items.memory_bytes)
            ),
        };
        Row::new([node.name.clone(), node.node_id.to_string(), node.status.to_owned(), serves])
    });
    let widths = [
        Constraint::Length(12),
        Constraint::Length(5),
        Constraint::Length(10),
        Constraint::Min(10),
    ];
    let header = Row::new(["worker", "node", "status", "serves"]);
    Table::new(rows, widths).header(header)
}

fn collection_table(picture: &Picture) -> Table<'_> {
    let rows = picture.collections.iter().map(|one| {
        Row::new([
            one.name.clone(),
            if one.loaded { "loaded".to_owned() } else { format!("{} %", one.percent) },
            one.replicas.to_string(),
            if one.readable { "yes" } else { "no" }.to_owned(),
        ])
    });
    let widths =
        [Constraint::Min(16), Constraint::Length(7), Constraint::Length(8), Constraint::Length(8)];
    let header = Row::new(["collection", "load", "replicas", "readable"]);
    Table::new(rows, widths).header(header)
}

#[cfg(test)]
mod tests {
    use ratatui::backend::TestBackend;

    use super::*;
    use crate::dev::picture::{Collection, Loads, Member};

    #[test]
    fn what_does_not_fit_is_counted_and_can_be_scrolled_to() {
        let named = |at| Collection { name: format!("photos{at:02}"), ..Collection::default() };
        let picture = Picture {
            members: vec![Member::default(); 3],
            loads: Loads { collections: 12, ..Loads::default() },
            collections: (1..=12).map(named).collect(),
            ..Picture::default()
        };
        let mut terminal = Terminal::new(TestBackend::new(80, 24)).unwrap();
        let mut scroll = Scroll::default();
        for (key, last, rest) in [
            (KeyCode::Up, "photos04", "and 8 more: 0 ↑ 8 ↓"),
            (KeyCode::PageDown, "photos08", "4 ↑ 4 ↓"),
            (KeyCode::End, "photos12", "8 ↑ 0 ↓"),
            (KeyCode::Up, "photos11", "7 ↑ 1 ↓"),
        ] {
            scroll.press(key);
            terminal
                .draw(|frame| draw(frame, &picture, &VecDeque::new(), "", &mut scroll))
                .unwrap();
            let screen = terminal.backend().to_string();
            assert!(screen.contains(last) && screen.contains(rest), "{screen}");
        }
    }
}
