//! Compares the codec with the messages that releases have recorded in `tests/releases/messages`.
//!
//! A line there has the bytes of a value in hexadecimal, and its `Debug` text. The bytes alone
//! would still decode after two variants or two fields of the same shape were swapped.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::fs;
use std::io::Write;
use std::path::Path;

use dfs_common::codec;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::fuzzer::Fuzzer;

const RELEASES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../releases/messages");

/// Names the release whose source this is, to record its messages.
const RECORD: &str = "RECORD_MESSAGES";

/// Recording ends after this many values in a row that show nothing new.
const FRUITLESS_MAX: u32 = 10_000;

/// Longer lines only repeat the elements of their lists.
const LINE_MAX_BYTES: usize = 8_000;

/// Panics unless every recorded message of this name decodes to the same value as in its release,
/// and encodes to the same bytes.
pub fn golden<T: Serialize + DeserializeOwned + Debug>(name: &str) {
    let file = format!("{name}.txt");
    if let Some(release) = std::env::var_os(RECORD) {
        let mut fuzzer = Fuzzer::new(0);
        record(&Path::new(RELEASES).join(release).join(&file), &mut || {
            // Through the codec, which leaves out what is not sent.
            line_of::<T>(&codec::encode(&fuzzer.make::<T>()).ok()?).ok()
        });
    }
    let releases = fs::read_dir(RELEASES).expect(RELEASES);
    let files = releases.map(|release| release.expect(RELEASES).path().join(&file));
    let mut checked = 0;
    for file in files.filter(|file| file.exists()) {
        for line in fs::read_to_string(&file).expect("a text").lines() {
            if let Err(found) = check::<T>(line) {
                panic!("{} has\n{line}\nbut this program makes of it\n{found}", file.display());
            }
            checked += 1;
        }
    }
    assert!(checked > 0, "no release has recorded {name}");
}

fn line_of<T: Serialize + DeserializeOwned + Debug>(bytes: &[u8]) -> dfs_common::Result<String> {
    let value: T = codec::decode(bytes)?;
    Ok(format!("{} {value:?}", hex::encode(codec::encode(&value)?)))
}

fn check<T: Serialize + DeserializeOwned + Debug>(line: &str) -> Result<(), String> {
    let (bytes, _) = line.split_once(' ').expect("bytes and a text");
    let found = line_of::<T>(&hex::decode(bytes).expect("hexadecimal")).map_err(|error| error.to_string())?;
    if found == line { Ok(()) } else { Err(found) }
}

/// The names of types and variants in a line, each with the field or variant that contains it.
fn shapes(line: &str) -> BTreeSet<String> {
    let words = line.split([' ', '(', '[', '{']).skip(1).filter(|word| !word.is_empty());
    let (mut shapes, mut parent) = (BTreeSet::new(), "");
    for word in words {
        let name = word.trim_end_matches([',', ')', ']', '}', ':']);
        let is_name = name.len() > 1
            && name
                .bytes()
                .all(|byte| byte.is_ascii_alphabetic() || byte == b'_' || byte == b'3');
        if is_name && name.starts_with(char::is_uppercase) {
            shapes.insert(format!("{parent} {name}"));
        }
        parent = if is_name && !word.ends_with([',', ')', ']', '}']) {
            name
        } else {
            ""
        };
    }
    shapes
}

/// Keeps the shortest line for each shape.
fn record(file: &Path, draw: &mut dyn FnMut() -> Option<String>) {
    let (mut shortest, mut fruitless) = (std::collections::BTreeMap::<String, String>::new(), 0);
    while fruitless < FRUITLESS_MAX {
        fruitless += 1;
        let Some(line) = draw().filter(|line| line.len() <= LINE_MAX_BYTES) else {
            continue;
        };
        for shape in shapes(&line) {
            let kept = shortest.entry(shape).or_insert_with(|| {
                fruitless = 0;
                line.clone()
            });
            if line.len() < kept.len() {
                kept.clone_from(&line);
            }
        }
    }
    fs::create_dir_all(file.with_file_name("")).expect(RELEASES);
    let mut file = fs::File::create_new(file).expect("a release is recorded once");
    for line in shortest.into_values().collect::<BTreeSet<_>>() {
        writeln!(file, "{line}").expect("room on the disk");
    }
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::*;

    #[test]
    fn only_an_appended_variant_passes() {
        macro_rules! passes {
            ($($variants:tt)*) => {{
                #[derive(Debug, Serialize, Deserialize)]
                enum Message { $($variants)* }
                check::<Message>("000000000102 Move { from: 1, to: 2 }").is_ok()
            }};
        }
        assert!(passes!(Move { from: u8, to: u8 }, Later));
        assert!(!passes!(Link { from: u8, to: u8 }, Move { from: u8, to: u8 }));
        assert!(!passes!(Move { to: u8, from: u8 }));
        assert!(!passes!(Move { from: u8, to: u16 }));
        assert!(!passes!(Move {
            from: u8,
            to: u8,
            more: u8
        }));
    }
}
