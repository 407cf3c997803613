//! The right to run programs from a file. It is never recalled: it makes writes of other sessions
//! fail. Mounts claim it again from a new leader.

use dfs_common::wire::meta::Run;
use dfs_common::{InodeId, SessionId};

use super::LeaseTable;

/// Further files can be written to while programs run from them.
const FILES_MAX: usize = 1 << 16;

impl LeaseTable {
    pub fn hear_run(&mut self, session: SessionId, inode: InodeId, run: Run) {
        if self.programs.len() >= FILES_MAX {
            self.programs.retain(|_, runs| runs.values().any(|run| !run.is_over));
        }
        if self.programs.len() < FILES_MAX {
            let known = self.programs.entry(inode).or_default().entry(session).or_insert(run);
            // A late copy of an earlier message changes nothing.
            if (run.number, run.is_over) > (known.number, known.is_over) {
                *known = run;
            }
        }
    }

    /// The sessions that run programs from this file.
    pub fn runners(&self, inode: InodeId) -> impl Iterator<Item = SessionId> {
        let runs = self.programs.get(&inode).into_iter().flatten();
        runs.filter(|(_, run)| !run.is_over).map(|(&session, _)| session)
    }

    pub fn end_programs(&mut self, session: SessionId) {
        self.programs.retain(|_, runs| {
            runs.remove(&session);
            !runs.is_empty()
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_runs_until_its_session_says_otherwise() {
        let (file, session) = (InodeId(5), SessionId(1));
        let mut table = LeaseTable::new(1, 0, []);
        let mut runs_after = |number, is_over| {
            table.hear_run(session, file, Run { number, is_over });
            table.runners(file).eq([session])
        };
        assert!(runs_after(1, false));
        assert!(!runs_after(1, true));
        assert!(!runs_after(1, false), "a late copy");
        assert!(runs_after(2, false));
        table.ended(0, session);
        assert_eq!(table.runners(file).count(), 0);
    }
}
