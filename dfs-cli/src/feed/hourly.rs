//! Delivers events to one file for each hour, such as `2026-10-01T18.jsonl`.
//!
//! Invariant: the files, in the order of their names, have each event once and in order. After a
//! crash or an error, the newest file says where to go on.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use dfs_command::output;
use serde::Deserialize;

use super::line::{Line, joined};

/// Names the feed that writes here, and is locked while it runs.
const OWNER: &str = ".feed";
const SUFFIX: &str = ".jsonl";
const HOUR_BYTES: usize = "2026-10-01T18".len();

/// How much of a file's end is searched for its last line at a time.
const TAIL_BYTES: u64 = 64 << 10;

#[derive(Debug)]
pub(super) struct HourlyFiles {
    directory: PathBuf,
    _lock: File,
    /// `None`: it must be read from the files.
    end: Option<End>,
}

#[derive(Debug, Default)]
struct End {
    /// It stays open, because closing a file on a mount is itself an event.
    file: Option<File>,
    hour: String,
    last_id: Option<u64>,
}

#[derive(Deserialize)]
struct LineId {
    id: u64,
}

fn hour_of(line: &Line) -> String {
    output::utc(line.time).chars().take(HOUR_BYTES).collect()
}

fn open(directory: &Path, name: &str) -> std::io::Result<File> {
    File::options()
        .read(true)
        .append(true)
        .create(true)
        .open(directory.join(name))
}

/// The position after the last line break before `end`, or 0.
fn line_start(file: &File, mut end: u64) -> std::io::Result<u64> {
    while end > 0 {
        let start = end.saturating_sub(TAIL_BYTES);
        let mut tail = vec![0; (end - start) as usize];
        file.read_exact_at(&mut tail, start)?;
        if let Some(at) = tail.iter().rposition(|&byte| byte == b'\n') {
            return Ok(start + at as u64 + 1);
        }
        end = start;
    }
    Ok(0)
}

/// Cuts off a torn line, and returns the id in the last whole one.
fn mend(file: &File) -> anyhow::Result<Option<u64>> {
    let length = file.metadata()?.len();
    let end = line_start(file, length)?;
    if end < length {
        file.set_len(end)?;
    }
    // What is skipped as delivered must be durable.
    file.sync_data()?;
    if end == 0 {
        return Ok(None);
    }
    let start = line_start(file, end - 1)?;
    let mut line = vec![0; (end - start) as usize];
    file.read_exact_at(&mut line, start)?;
    Ok(Some(
        serde_json::from_slice::<LineId>(&line)
            .context("its last line is no event")?
            .id,
    ))
}

impl HourlyFiles {
    pub(super) fn open(directory: &Path, origin: &str) -> anyhow::Result<Self> {
        let named = || directory.display().to_string();
        ensure!(!directory.is_file(), "{} is not a directory", named());
        fs::create_dir_all(directory).with_context(named)?;
        let mut lock = open(directory, OWNER).with_context(named)?;
        ensure!(
            dfs_command::system::lock::take(&lock).is_ok(),
            "another dfs feed run writes to {}",
            named()
        );
        let mut owner = String::new();
        lock.read_to_string(&mut owner)?;
        if owner.is_empty() {
            lock.write_all(origin.as_bytes())
                .and_then(|()| lock.sync_all())
                .with_context(named)?;
        } else {
            ensure!(
                owner == origin,
                "{} has the files of another feed, {owner}; name another directory",
                named()
            );
        }
        let mut files = Self {
            directory: directory.to_owned(),
            _lock: lock,
            end: None,
        };
        files.end = Some(files.find_end().with_context(named)?);
        Ok(files)
    }

    fn find_end(&self) -> anyhow::Result<End> {
        let mut hours = Vec::new();
        for entry in fs::read_dir(&self.directory)? {
            let name = entry?.file_name();
            let hour = name.to_str().and_then(|name| name.strip_suffix(SUFFIX));
            let is_hour =
                |hour: &&str| hour.len() == HOUR_BYTES && hour.bytes().all(|byte| b"0123456789-T".contains(&byte));
            hours.extend(hour.filter(is_hour).map(str::to_owned));
        }
        hours.sort_unstable();
        while let Some(hour) = hours.pop() {
            let name = format!("{hour}{SUFFIX}");
            let file = open(&self.directory, &name)?;
            if let Some(id) = mend(&file).context(name)? {
                File::open(&self.directory)?.sync_all()?;
                return Ok(End {
                    file: Some(file),
                    hour,
                    last_id: Some(id),
                });
            }
        }
        Ok(End::default())
    }

    /// The lines are durable when this returns.
    pub(super) fn append(&mut self, lines: &[Line]) -> anyhow::Result<()> {
        let end = self.end.take().map_or_else(|| self.find_end(), Ok);
        let end = end.and_then(|end| self.append_at(end, lines));
        self.end = Some(end.with_context(|| self.directory.display().to_string())?);
        Ok(())
    }

    fn begin(&self, hour: &str) -> std::io::Result<File> {
        let file = open(&self.directory, &format!("{hour}{SUFFIX}"))?;
        File::open(&self.directory)?.sync_all()?;
        Ok(file)
    }

    fn append_at(&self, mut end: End, lines: &[Line]) -> anyhow::Result<End> {
        let mut left = &lines[lines.partition_point(|line| Some(line.id) <= end.last_id)..];
        while let Some(first) = left.first() {
            // An event whose time steps back stays in the newest file.
            let hour = hour_of(first).max(end.hour.clone());
            let mut file = end
                .file
                .filter(|_| hour == end.hour)
                .map_or_else(|| self.begin(&hour), Ok)?;
            let now;
            (now, left) = left.split_at(left.iter().take_while(|line| hour_of(line) <= hour).count());
            file.write_all(joined(now).as_bytes())?;
            file.sync_data()?;
            let named = fs::metadata(self.directory.join(format!("{hour}{SUFFIX}")));
            ensure!(named?.ino() == file.metadata()?.ino(), "its newest file was replaced");
            end = End {
                file: Some(file),
                hour,
                last_id: now.last().map(|line| line.id),
            };
        }
        Ok(end)
    }
}

#[cfg(test)]
mod tests {
    use dfs_common::Timestamp;

    use super::*;

    fn line(id: u64, minutes: i64) -> Line {
        Line {
            id,
            time: Timestamp::from_parts(minutes * 60, 0),
            json: format!(r#"{{"id":{id}}}"#),
        }
    }

    #[test]
    fn a_crash_at_any_byte_loses_and_repeats_nothing() {
        let lines = [line(1, 10), line(3, 59), line(4, 61), line(5, 58), line(9, 62)];
        let (first, second) = (joined(&lines[..2]), joined(&lines[2..]));
        for kept in 0..=second.len() {
            let directory = tempfile::tempdir().unwrap();
            let path = |hour| directory.path().join(format!("1970-01-01T0{hour}.jsonl"));
            HourlyFiles::open(directory.path(), "a")
                .unwrap()
                .append(&lines)
                .unwrap();
            fs::write(path(1), &second[..kept]).unwrap();
            HourlyFiles::open(directory.path(), "a")
                .unwrap()
                .append(&lines)
                .unwrap();
            assert_eq!(
                [0, 1].map(|hour| fs::read_to_string(path(hour)).unwrap()),
                [first.clone(), second.clone()]
            );
        }
    }

    #[test]
    fn a_removed_file_confirms_nothing() {
        let directory = tempfile::tempdir().unwrap();
        let (mut files, path) = (
            HourlyFiles::open(directory.path(), "a").unwrap(),
            directory.path().join("1970-01-01T00.jsonl"),
        );
        files.append(&[line(1, 0)]).unwrap();
        fs::remove_file(&path).unwrap();
        files.append(&[line(2, 0)]).unwrap_err();
        files.append(&[line(2, 0)]).unwrap();
        assert_eq!(fs::read_to_string(path).unwrap(), joined(&[line(2, 0)]));
    }

    #[test]
    fn a_directory_belongs_to_one_feed_and_one_process() {
        let directory = tempfile::tempdir().unwrap();
        let refusal = |origin| HourlyFiles::open(directory.path(), origin).unwrap_err().to_string();
        let running = HourlyFiles::open(directory.path(), "a").unwrap();
        assert!(refusal("a").contains("another dfs feed run"));
        drop(running);
        assert!(refusal("b").contains("another feed, a"));
    }
}
