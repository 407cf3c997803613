//! Reads sizes, counts and durations as people type them: in any case, with fractions, and with or
//! without a space before the unit.

/// Decimals that are read. The arithmetic is exact, so `1.5T` is the same on every machine.
const SCALE: u128 = 1_000_000_000;
const SECOND: u128 = 1_000_000_000;
const DAY: u128 = 86_400 * SECOND;

/// Names of units of time, and their nanoseconds. A year has 365.25 days.
const TIMES: [(&[&str], u128); 8] = [
    (&["ms", "msec", "millisecond", "milliseconds"], SECOND / 1_000),
    (&["s", "sec", "secs", "second", "seconds"], SECOND),
    (&["m", "min", "mins", "minute", "minutes"], 60 * SECOND),
    (&["h", "hr", "hrs", "hour", "hours"], 3_600 * SECOND),
    (&["d", "day", "days"], DAY),
    (&["w", "week", "weeks"], 7 * DAY),
    (&["mo", "month", "months"], 30 * DAY),
    (&["y", "year", "years"], 1_461 * DAY / 4),
];

/// Splits off the first number, times [`SCALE`], and the letters after it. A comma is refused: it
/// separates thousands for some people, and decimals for others.
fn term(text: &str) -> Option<(u128, &str, &str)> {
    let text = text.trim_start();
    let end = text.find(|c: char| !c.is_ascii_digit() && !"._".contains(c));
    let (number, rest) = text.split_at(end.unwrap_or(text.len()));
    let number = number.replace('_', "");
    let (whole, decimals) = number.split_once('.').unwrap_or((&number, ""));
    if whole.is_empty() && decimals.is_empty() || decimals.len() > 9 {
        return None;
    }
    let scaled = format!("{whole}{decimals:0<9}").parse().ok()?;
    let rest = rest.trim_start();
    let (unit, rest) = rest.split_at(rest.find(|c: char| !c.is_ascii_alphabetic()).unwrap_or(rest.len()));
    Some((scaled, unit, rest.trim_start()))
}

/// A number times the power of `base` that its prefix names, rounded down.
fn with_prefix(number: u128, prefix: &str, base: u128) -> Option<u64> {
    let power = ["", "k", "m", "g", "t", "p", "e"].iter().position(|it| *it == prefix)?;
    if power == 0 && !number.is_multiple_of(SCALE) {
        return None;
    }
    u64::try_from(number.checked_mul(base.pow(power as u32))? / SCALE).ok()
}

/// Reads bytes, such as `4096`, `10g`, `10 GiB` or `1.5T`. All units are powers of 1024, `GB` too.
#[must_use]
pub fn read_size(text: &str) -> Option<u64> {
    let (number, unit, "") = term(text)? else { return None };
    let unit = unit.to_ascii_lowercase();
    let unit = ["bytes", "byte", "b"]
        .iter()
        .find_map(|it| unit.strip_suffix(it))
        .unwrap_or(&unit);
    let prefix = unit.strip_suffix('i').filter(|prefix| !prefix.is_empty());
    with_prefix(number, prefix.unwrap_or(unit), 1_024)
}

/// Reads a count, such as `1500`, `10k` or `1.5M`, in powers of 1000.
#[must_use]
pub fn read_count(text: &str) -> Option<u64> {
    let (number, unit, "") = term(text)? else { return None };
    with_prefix(number, &unit.to_ascii_lowercase(), 1_000)
}

/// Reads a duration, such as `50ms`, `1h30m`, `1.5 days` or `1w`.
#[must_use]
pub fn read_duration(text: &str) -> Option<std::time::Duration> {
    let (mut rest, mut nanos) = (text, 0_u128);
    loop {
        let (number, unit, after) = term(rest)?;
        // On its own, that may be meant as months.
        if unit == "M" && rest == text && after.is_empty() {
            return None;
        }
        let is_it = |names: &[&str]| names.iter().any(|name| name.eq_ignore_ascii_case(unit));
        let (_, length) = TIMES.iter().find(|(names, _)| is_it(names))?;
        nanos = nanos.checked_add(number.checked_mul(*length)? / SCALE)?;
        rest = after;
        if rest.is_empty() {
            let seconds = u64::try_from(nanos / SECOND).ok()?;
            return Some(std::time::Duration::new(seconds, (nanos % SECOND) as u32));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_and_counts() {
        for text in [
            "10g",
            "10G",
            "10 GiB",
            "10gb",
            " 10Gi ",
            "10240M",
            "10_737_418_240",
            "10737418240 bytes",
        ] {
            assert_eq!(read_size(text), Some(10 << 30), "{text}");
        }
        assert_eq!(read_size("1.5T"), Some(3 << 39));
        assert_eq!(read_size(".5k"), Some(512));
        for text in [
            "", "G", "-1G", "1,5G", "1.5", "1.2.3G", "10 iB", "10X", "1G 2M", "16E", "1e3", ".",
        ] {
            assert_eq!(read_size(text), None, "{text}");
        }
        assert_eq!(
            ["777", "10k", "1.5M", "1.5"].map(read_count),
            [Some(777), Some(10_000), Some(1_500_000), None]
        );
    }

    #[test]
    fn durations() {
        let seconds = |text| read_duration(text).map(|it| it.as_secs_f64());
        for text in ["90m", "1h30m", "1H30M", "1h 30min", "1.5h", "5400 seconds"] {
            assert_eq!(seconds(text), Some(5_400.0), "{text}");
        }
        assert_eq!(
            ["1w", "250ms", "1y"].map(seconds),
            [604_800.0, 0.25, 31_557_600.0].map(Some)
        );
        for text in [
            "",
            "30",
            "h",
            "1h30",
            "6M",
            "-1h",
            "1,5h",
            "1 fortnight",
            &"9".repeat(50),
        ] {
            assert_eq!(seconds(text), None, "{text}");
        }
    }
}
