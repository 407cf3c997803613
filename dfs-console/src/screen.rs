//! A table that fills the terminal, and the keys that are pressed meanwhile.

use std::io;
use std::time::Duration;

use ratatui::DefaultTerminal;
use ratatui::crossterm::event::{self, Event, KeyCode, KeyEvent, KeyModifiers};
use ratatui::layout::{Constraint, Layout};
use ratatui::style::Style;
use ratatui::widgets::{Paragraph, Row, Table, TableState};

/// The key that leaves a screen. Ctrl-C counts as this key.
pub const QUIT: KeyCode = KeyCode::Char('q');
const NUMBER_COLUMNS: u16 = 10;

/// What a screen shows. The first column has names, and the others numbers.
#[derive(Debug, Default)]
pub struct Sheet {
    pub title: String,
    pub head: Vec<String>,
    pub rows: Vec<Vec<String>>,
    pub selected: usize,
    pub footer: String,
}

/// The terminal is restored when this is dropped.
#[derive(Debug)]
pub struct Screen(DefaultTerminal);

impl Screen {
    pub fn open() -> io::Result<Self> {
        ratatui::try_init().map(Self)
    }

    pub fn draw(&mut self, sheet: &Sheet) -> io::Result<()> {
        let numbers = sheet.head.iter().skip(1).map(|_| Constraint::Length(NUMBER_COLUMNS));
        let rows = sheet.rows.iter().map(|cells| Row::new(cells.clone()));
        let table = Table::new(rows, [Constraint::Fill(1)].into_iter().chain(numbers))
            .header(Row::new(sheet.head.clone()).style(Style::new().bold()))
            .row_highlight_style(Style::new().reversed());
        let drawn = self.0.draw(|frame| {
            let heights = [Constraint::Length(2), Constraint::Fill(1), Constraint::Length(1)];
            let [top, middle, bottom] = Layout::vertical(heights).areas(frame.area());
            frame.render_widget(Paragraph::new(sheet.title.as_str()), top);
            frame.render_stateful_widget(table, middle, &mut TableState::new().with_selected(sheet.selected));
            frame.render_widget(Paragraph::new(sheet.footer.as_str()), bottom);
        });
        drawn.map(drop)
    }

    /// `None`: no key was pressed in that time.
    pub fn key(&self, within: Duration) -> io::Result<Option<KeyCode>> {
        let Some(Event::Key(KeyEvent { code, modifiers, .. })) = event::poll(within)?.then(event::read).transpose()?
        else {
            return Ok(None);
        };
        let is_interrupt = code == KeyCode::Char('c') && modifiers.contains(KeyModifiers::CONTROL);
        Ok(Some(if is_interrupt { QUIT } else { code }))
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        let _ = self.0.show_cursor();
        ratatui::restore();
    }
}
