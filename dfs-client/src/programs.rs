//! Files from which programs run on this machine. Pure.

use std::collections::BTreeMap;

use dfs_common::InodeId;
use dfs_common::wire::meta::Run;

/// Programs that run from one file.
#[derive(Debug)]
struct RunningPrograms {
    handles: usize,
    number: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Programs {
    files: BTreeMap<InodeId, RunningPrograms>,
    /// Number of the last start that the leader had to be told of.
    last: u64,
    /// Files whose last program has ended, while the leader has not confirmed that.
    ending: Vec<InodeId>,
}

impl Programs {
    /// For a session that has numbered this many starts.
    pub(crate) fn after(last: u64) -> Self {
        Self {
            last,
            ..Self::default()
        }
    }

    pub(crate) const fn last(&self) -> u64 {
        self.last
    }

    /// A program starts. Returns what to tell the leader, if it does not know yet.
    pub(crate) fn start(&mut self, inode: InodeId) -> Option<Run> {
        if let Some(running) = self.files.get_mut(&inode) {
            running.handles += 1;
            return None;
        }
        self.last += 1;
        let number = self.last;
        self.files.insert(inode, RunningPrograms { handles: 1, number });
        Some(Run { number, is_over: false })
    }

    /// A program has ended. Returns what to tell the leader if it was the last one.
    pub(crate) fn end(&mut self, inode: InodeId) -> Option<Run> {
        let running = self.files.get_mut(&inode)?;
        running.handles -= 1;
        let number = running.number;
        if running.handles > 0 {
            return None;
        }
        self.files.remove(&inode);
        self.ending.push(inode);
        Some(Run { number, is_over: true })
    }

    /// The leader has heard what [`Programs::end`] returned, or never will.
    pub(crate) fn ended(&mut self, inode: InodeId) {
        if let Some(at) = self.ending.iter().position(|&other| other == inode) {
            self.ending.swap_remove(at);
        }
    }

    pub(crate) fn is_ending(&self, inode: InodeId) -> bool {
        self.ending.contains(&inode)
    }

    pub(crate) fn any_runs(&self, inode: InodeId) -> bool {
        self.files.contains_key(&inode)
    }

    pub(crate) fn runs(&self, inode: InodeId, run: Run) -> bool {
        self.files
            .get(&inode)
            .is_some_and(|running| running.number == run.number)
    }

    /// What a new leader has to know.
    pub(crate) fn all(&self) -> Vec<(InodeId, Run)> {
        let run = |(&inode, running): (&InodeId, &RunningPrograms)| {
            let number = running.number;
            (inode, Run { number, is_over: false })
        };
        self.files.iter().map(run).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_leader_hears_of_the_first_start_and_the_last_end() {
        let mut programs = Programs::default();
        let (one, other) = (InodeId(1), InodeId(2));
        let run = |number, is_over| Some(Run { number, is_over });
        assert_eq!(programs.start(one), run(1, false));
        assert_eq!(programs.start(one), None);
        assert_eq!(programs.start(other), run(2, false));
        assert_eq!(programs.end(one), None);
        assert_eq!(programs.end(one), run(1, true));
        assert_eq!(programs.end(one), None);
        assert_eq!(programs.all(), [(other, run(2, false).unwrap())]);
        assert_eq!(programs.start(one), run(3, false));
    }
}
