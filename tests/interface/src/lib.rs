//! Compares what the program offers with `tests/releases/interface.txt`, the list of everything
//! that users' programs may rely on. A line is a section, a colon, and an item.

use std::collections::BTreeSet;
use std::fs::{self, File};

const LIST: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../releases/interface.txt");

/// With this variable, the checks add new items to the list. They never remove one.
const UPDATE: &str = "UPDATE_INTERFACE";

/// The items of a section.
#[must_use]
pub fn listed(section: &str) -> BTreeSet<String> {
    let (list, prefix) = (fs::read_to_string(LIST).expect(LIST), format!("{section}: "));
    list.lines()
        .filter_map(|line| line.strip_prefix(&prefix))
        .map(str::to_owned)
        .collect()
}

/// Panics unless the section lists exactly what the program offers.
#[track_caller]
pub fn check(section: &str, offered: &BTreeSet<String>) {
    check_kept(section, offered);
    let listed = listed(section);
    let new: Vec<_> = offered.difference(&listed).collect();
    assert!(
        new.is_empty(),
        "{section}: run this test with {UPDATE}=1 to promise {new:#?}"
    );
}

/// Panics if the program lacks an item of the section. This is for output, which may have more in
/// one run than in another.
#[track_caller]
pub fn check_kept(section: &str, offered: &BTreeSet<String>) {
    if std::env::var_os(UPDATE).is_some() {
        add(section, offered);
    }
    let listed = listed(section);
    assert!(
        !listed.is_empty(),
        "{section} is not listed: run this test with {UPDATE}=1"
    );
    let lost: Vec<_> = listed.difference(offered).collect();
    assert!(
        lost.is_empty(),
        "{section}: programs rely on these, so keep them beside their new names: {lost:#?}"
    );
}

fn add(section: &str, items: &BTreeSet<String>) {
    // Tests run at the same time. The lock is on another file, since the list is replaced.
    let lock = File::open(env!("CARGO_MANIFEST_DIR")).expect("the crate's directory");
    lock.lock().expect("a lock");
    let list = fs::read_to_string(LIST).expect(LIST);
    let mut lines: BTreeSet<String> = list.lines().map(str::to_owned).collect();
    lines.extend(items.iter().map(|item| format!("{section}: {item}")));
    let new = format!("{LIST}.new");
    fs::write(&new, Vec::from_iter(lines).join("\n") + "\n").expect("a writable directory");
    fs::rename(new, LIST).expect("a writable directory");
}
