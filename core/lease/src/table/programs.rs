//! The right to run programs from a file. It is never recalled: it makes writes of other sessions
//! fail. Mounts claim it again from a new leader.

use dfs_common::wire::meta::Run;
use dfs_common::{InodeId, SessionId};

use super::LeaseTable;

/// Further files can be written to while a session runs programs from them. Each session has its
/// own count, so none ends the protection of another's programs.
const FILES_MAX: usize = 2_048;

impl LeaseTable {
    pub fn hear_run(&mut self, session: SessionId, inode: InodeId, run: Run) {
        if self
            .programs_of
            .get(&session)
            .is_some_and(|own| own.len() >= FILES_MAX && !own.contains(&inode))
        {
            self.forget_runs(session, |run| run.is_over);
        }
        let own = self.programs_of.entry(session).or_default();
        if own.len() < FILES_MAX || own.contains(&inode) {
            own.insert(inode);
            let known = self.programs.entry(inode).or_default().entry(session).or_insert(run);
            // A late copy of an earlier message changes nothing.
            if (run.number, run.is_over) > (known.number, known.is_over) {
                *known = run;
            }
        }
    }

    fn forget_runs(&mut self, session: SessionId, goes: impl Fn(&Run) -> bool) {
        let Some(own) = self.programs_of.get_mut(&session) else {
            return;
        };
        own.retain(|inode| {
            let Some(runs) = self.programs.get_mut(inode) else {
                return false;
            };
            if !runs.get(&session).is_none_or(&goes) {
                return true;
            }
            runs.remove(&session);
            if runs.is_empty() {
                self.programs.remove(inode);
            }
            false
        });
    }

    /// The sessions that run programs from this file.
    pub fn runners(&self, inode: InodeId) -> impl Iterator<Item = SessionId> {
        let runs = self.programs.get(&inode).into_iter().flatten();
        runs.filter(|(_, run)| !run.is_over).map(|(&session, _)| session)
    }

    pub fn end_programs(&mut self, session: SessionId) {
        self.forget_runs(session, |_| true);
        self.programs_of.remove(&session);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_with_too_many_programs_loses_only_its_own_protection() {
        let mut table = LeaseTable::new(1, 0, []);
        let mut hear = |session, inode, is_over| {
            table.hear_run(SessionId(session), InodeId(inode), Run { number: 1, is_over });
            table.runners(InodeId(inode)).count()
        };
        let last = FILES_MAX as u64;
        assert!((0..last).all(|inode| hear(1, inode, false) == 1));
        assert_eq!([hear(1, last, false), hear(2, last, false)], [0, 1]);
        assert_eq!([hear(1, 0, true), hear(1, last, false)], [0, 2]);
    }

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
