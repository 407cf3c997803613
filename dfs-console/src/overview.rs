//! The three answers at the top of the first page: is it healthy, how full is it, and how busy.

use dfs_common::units::readable_size;
use serde_json::Value;

use crate::cells::{Bar, count, list, microseconds, mood, plain, seconds};
use crate::pages::grouped;

#[derive(Debug, Default)]
pub(crate) struct Card {
    pub(crate) title: &'static str,
    pub(crate) link: &'static str,
    pub(crate) figure: String,
    pub(crate) mood: &'static str,
    pub(crate) bar: Option<Bar>,
    pub(crate) lines: Vec<String>,
}

/// A cluster that will be full within this time gets a warning colour.
const SOON_S: u64 = 14 * 24 * 60 * 60;

pub(crate) fn cards(status: &Value, history: &Value) -> Vec<Card> {
    vec![health(status), capacity(&history["capacity"]), load(status, history)]
}

fn health(status: &Value) -> Card {
    let (word, findings) = (plain(&status["health"]), grouped(list(&status["findings"]).to_vec()));
    let servers = [&status["meta"]["members"], &status["keys"], &status["storage"]]
        .map(list)
        .concat();
    let up = servers.iter().filter(|it| mood(&plain(&it["state"])) == "good").count();
    let is_whole = |chain: &&Value| list(&chain["members"]).iter().all(|it| it["state"] == "serving");
    let chains = list(&status["chains"]);
    let worst = findings.first().filter(|it| it["severity"] != "notice");
    let worst = worst.and_then(|worst| list(&status["findings"]).iter().find(|it| it["code"] == worst["code"]));
    let whole = chains.iter().filter(is_whole).count();
    Card {
        title: "Health",
        link: "/health",
        mood: mood(&word),
        figure: match word.as_str() {
            "ok" => "Healthy".into(),
            "degraded" => "Degraded".into(),
            other => other.to_uppercase(),
        },
        bar: None,
        lines: vec![
            format!(
                "{up} of {} servers up, {whole} of {} chains in sync",
                servers.len(),
                chains.len()
            ),
            worst.map_or_else(|| "Nothing needs attention now".into(), |it| plain(&it["detail"])),
        ],
    }
}

fn capacity(capacity: &Value) -> Card {
    let card = Card {
        title: "Capacity",
        link: "/nodes",
        figure: "Unknown".into(),
        ..Card::default()
    };
    let Some((used, total)) = capacity["used_bytes"].as_u64().zip(capacity["total_bytes"].as_u64()) else {
        return card;
    };
    let (bar, full_in_s) = (Bar::of_limit(used, total), capacity["full_in_seconds"].as_u64());
    let basis = capacity["trend_seconds"].as_u64().map(seconds);
    let forecast = match (full_in_s, basis) {
        (Some(left), Some(basis)) => format!("Full in {}, at the rate of the last {basis}", seconds(left)),
        (None, Some(basis)) => format!("It has not grown in the last {basis}"),
        (_, None) => "Too little history for a forecast".into(),
    };
    let is_soon = bar.mood == "plain" && full_in_s.is_some_and(|left| left < SOON_S);
    Card {
        figure: format!("{} % full", bar.percent),
        mood: if is_soon { "poor" } else { bar.mood },
        bar: Some(bar),
        lines: vec![
            format!(
                "{} of {}, each replica counted once",
                readable_size(used),
                readable_size(total)
            ),
            forecast,
        ],
        ..card
    }
}

#[expect(clippy::cast_sign_loss, reason = "no figure is negative")]
fn load(status: &Value, history: &Value) -> Card {
    let now = &history["now"];
    let rate = |key: &str| now[key].as_f64().unwrap_or(0.0).round() as u64;
    let (read, written) = (rate("read_bytes_per_second"), rate("written_bytes_per_second"));
    let latency = now["p99_us"].as_f64().map(microseconds);
    let latency = latency.map_or_default(|it| format!(", 99 % of requests within {it}"));
    let sessions = status["sessions"].as_u64().unwrap_or(0);
    Card {
        title: "Load",
        link: "/levels",
        figure: if now.is_null() {
            "Unknown".into()
        } else {
            format!("{} requests/s", count(rate("requests_per_second")))
        },
        mood: if now["failed_per_second"].as_f64() > Some(0.0) {
            "bad"
        } else {
            "plain"
        },
        bar: None,
        lines: vec![
            format!("{}/s read, {}/s written", readable_size(read), readable_size(written)),
            format!(
                "{} session{}{latency}",
                count(sessions),
                if sessions == 1 { "" } else { "s" }
            ),
        ],
    }
}
