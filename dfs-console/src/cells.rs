//! How single values are shown.

use dfs_common::units::readable_size;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;

use crate::layout::{Column, Form};

#[derive(Debug, Default)]
pub(crate) struct Cell {
    pub(crate) text: String,
    /// `good`, `poor`, `bad` or `plain`, for a word with a colour.
    pub(crate) mood: &'static str,
    pub(crate) bar: Option<Bar>,
    pub(crate) link: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Bar {
    pub(crate) percent: u64,
    pub(crate) mood: &'static str,
}

impl Bar {
    pub(crate) fn of_limit(used: u64, limit: u64) -> Self {
        let percent = (u128::from(used) * 100).checked_div(limit.into());
        let percent = percent.map_or(100, |it| it.min(100) as u64);
        let mood = match percent {
            90.. => "bad",
            75.. => "poor",
            _ => "plain",
        };
        Self { percent, mood }
    }

    pub(crate) fn of_progress(done: u64, whole: u64) -> Self {
        Self {
            mood: "plain",
            ..Self::of_limit(done, whole.max(1))
        }
    }
}

pub(crate) fn plain(value: &Value) -> String {
    match value {
        Value::Null => "-".to_owned(),
        Value::Bool(yes) => if *yes { "yes" } else { "no" }.to_owned(),
        Value::String(text) => text.clone(),
        Value::Number(number) if number.is_f64() => format!("{:.3}", number.as_f64().unwrap_or_default()),
        Value::Array(items) if items.is_empty() => "-".to_owned(),
        Value::Array(items) => items.iter().map(plain).collect::<Vec<_>>().join(", "),
        other => other.to_string(),
    }
}

pub(crate) fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

pub(crate) fn mood(state: &str) -> &'static str {
    match state {
        "ok" | "up" | "leader" | "follower" | "serving" | "cleared" | "low" | "enabled" | "met" | "done" => "good",
        "degraded" | "raised" | "medium" | "syncing" | "waiting" | "joining" | "behind" | "disabled" => "poor",
        "notice" | "idle" | "running" | "-" => "plain",
        _ => "bad",
    }
}

pub(crate) fn in_address(text: &str) -> String {
    utf8_percent_encode(text, NON_ALPHANUMERIC).to_string()
}

/// With commas between thousands.
pub(crate) fn count(number: u64) -> String {
    match number / 1000 {
        0 => number.to_string(),
        thousands => format!("{},{:03}", count(thousands), number % 1000),
    }
}

pub(crate) fn microseconds(us: f64) -> String {
    match us {
        ..1e3 => format!("{us:.0} µs"),
        ..1e6 => format!("{} ms", (us / 1e2).round() / 10.0),
        _ => format!("{} s", (us / 1e5).round() / 10.0),
    }
}

pub(crate) fn seconds(seconds: u64) -> String {
    match seconds {
        0..120 => format!("{seconds} s"),
        120..7_200 => format!("{} min", seconds / 60),
        7_200..172_800 => format!("{} hours", seconds / 3_600),
        172_800..63_072_000 => format!("{} days", seconds / 86_400),
        _ => format!("{} years", count(seconds / 31_536_000)),
    }
}

fn share(part: u64, whole: &Value, show: fn(u64) -> String, bar: fn(u64, u64) -> Bar) -> Cell {
    let whole = whole.as_u64().filter(|&whole| whole > 0 || part > 0);
    Cell {
        text: show(part) + &whole.map_or_default(|whole| format!(" of {}", show(whole))),
        bar: whole.map(|whole| bar(part, whole)),
        ..Cell::default()
    }
}

pub(crate) fn cell(row: &Value, &(_, key, form): &Column) -> Cell {
    let value = row.pointer(&format!("/{key}")).unwrap_or(&Value::Null);
    let mut cell = Cell {
        text: plain(value),
        ..Cell::default()
    };
    match (form, value.as_u64()) {
        (Form::Count, Some(number)) => cell.text = count(number),
        (Form::Bytes, Some(bytes)) => cell.text = readable_size(bytes),
        (Form::Nanoseconds, Some(ns)) => cell.text = microseconds(ns as f64 / 1e3),
        (Form::Microseconds, Some(us)) => cell.text = microseconds(us as f64),
        (Form::Seconds, Some(number)) => cell.text = seconds(number),
        (Form::ShareOf(whole), Some(part)) => cell = share(part, &row[whole], readable_size, Bar::of_limit),
        (Form::CountOf(whole), Some(part)) => cell = share(part, &row[whole], count, Bar::of_limit),
        (Form::ProgressTo(whole), Some(part)) => cell = share(part, &row[whole], readable_size, Bar::of_progress),
        (Form::State, _) => cell.mood = mood(&cell.text),
        (Form::Members, _) => {
            let member = |it: &Value| format!("{} {}", plain(&it["name"]), plain(&it["state"]));
            cell.text = list(value).iter().map(member).collect::<Vec<_>>().join(", ");
        }
        (Form::Link(address), _) if value.is_string() => cell.link = Some(address.to_owned() + &in_address(&cell.text)),
        _ => {}
    }
    cell
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_nearly_full_has_a_warning_colour() {
        let moods = [(74, 100), (75, 100), (90, 100), (u64::MAX, 1), (0, 0)].map(|it| Bar::of_limit(it.0, it.1).mood);
        assert_eq!(moods, ["plain", "poor", "bad", "bad", "bad"]);
    }
}
