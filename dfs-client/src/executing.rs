//! Nobody may write to a file while a program runs from it (`ETXTBSY`). Each kernel enforces this
//! on its own machine; the leader knows which programs run on the others.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::wire::meta::{MetaRequest, MetaResponse, Run, SESSION_LEASE_MS};
use dfs_common::wire::namespace::Attributes;
use dfs_common::{ErrorCode, InodeId, Result};
use tokio::time::Instant;

use crate::client::Client;
use crate::leader::unexpected;
use crate::mount::Mount;
use crate::mount::reason::Reason;

/// Any of these makes a file a program.
const EXECUTE_BITS: u32 = 0o111;

/// If the leader does not answer within this time, the program starts, or the file is opened for
/// writing, without its knowledge.
const PATIENCE: Duration = Duration::from_secs(1);

/// The leader must hear of a program's end, or nobody could write to the file. After this time, the
/// leader has ended the session of a mount that it cannot hear.
const END_PATIENCE: Duration = Duration::from_millis(SESSION_LEASE_MS);

/// The kernel reports a program's end in the background, so that may arrive after a request by the
/// program's parent. It is waited for this long, in these steps.
const LATE_END: Duration = Duration::from_millis(200);
const LATE_END_STEP: Duration = Duration::from_millis(2);

/// A program that is about to start. If this is dropped before [`ProgramStart::has_handle`], the
/// program does not start.
pub(crate) struct ProgramStart {
    mount: Arc<Mount>,
    inode: InodeId,
    has_handle: bool,
}

impl ProgramStart {
    /// From now on the release of the program's handle ends it.
    pub(crate) fn has_handle(mut self) {
        self.has_handle = true;
    }
}

impl Drop for ProgramStart {
    fn drop(&mut self) {
        if !self.has_handle {
            self.mount.program_ends(self.inode);
        }
    }
}

impl Client {
    /// Must be called before an open that truncates without asking for write access. The kernel
    /// makes its own check only after such an open, when the file is already empty.
    ///
    /// # Errors
    /// `TextBusy` if a program runs from the file on this machine.
    pub async fn check_not_running_here(&self, inode: InodeId) -> Result<()> {
        let until = Instant::now() + LATE_END;
        while self.mount().programs.lock().any_runs(inode) {
            if Instant::now() >= until {
                return Err(Reason::ProgramRuns(inode).into());
            }
            tokio::time::sleep(LATE_END_STEP).await;
        }
        Ok(())
    }
}

impl Mount {
    /// To be called before a program starts from this file. [`Mount::program_ends`] must follow.
    pub(crate) async fn program_starts(self: &Arc<Self>, inode: InodeId) -> ProgramStart {
        let starting = ProgramStart {
            mount: Arc::clone(self),
            inode,
            has_handle: false,
        };
        let run = self.programs.lock().start(inode);
        if let Some(run) = run {
            self.report_program(inode, run).await;
        }
        starting
    }

    pub(crate) fn program_ends(self: &Arc<Self>, inode: InodeId) {
        let run = self.programs.lock().end(inode);
        if let Some(run) = run {
            let mount = Arc::clone(self);
            dfs_tasks::spawn(async move {
                mount.report_program(inode, run).await;
                mount.programs.lock().ended(inode);
            });
        }
    }

    /// Tells a new leader of all programs that run here.
    pub(crate) fn report_programs(self: &Arc<Self>) {
        let all = self.programs.lock().all();
        if all.is_empty() {
            return;
        }
        let mount = Arc::clone(self);
        dfs_tasks::spawn(async move {
            for (inode, run) in all {
                mount.report_program(inode, run).await;
                if !mount.programs.lock().runs(inode, run) {
                    mount.report_program(inode, Run { is_over: true, ..run }).await;
                }
            }
        });
    }

    async fn report_program(&self, inode: InodeId, run: Run) {
        match self.ask_for_programs(inode, Some(run)).await {
            Err(error) if run.is_over && error.code != ErrorCode::SessionExpired => {
                tracing::warn!(
                    %error,
                    "the program of inode {inode} has ended, and the leader does not know: until this mount's session \
                     ends, other mounts cannot write to the file"
                );
            }
            Err(error) => {
                tracing::debug!(%error, "other mounts may write to inode {inode}, from which a program runs");
            }
            Ok(_) => {}
        }
    }

    /// Must be called before somebody gets the right to write to a file that existed before.
    ///
    /// # Errors
    /// `TextBusy` if a program runs from it on another machine.
    pub(crate) async fn check_not_running(&self, attributes: &Attributes) -> Result<()> {
        let inode = attributes.inode;
        // Nobody else can have started a program from a file that this mount holds.
        if attributes.mode & EXECUTE_BITS == 0 || self.session.is_holding(inode) {
            return Ok(());
        }
        let mut runs = self.ask_for_programs(inode, None).await;
        if matches!(runs, Ok(true)) {
            self.finish_closes_everywhere(inode).await;
            runs = self.ask_for_programs(inode, None).await;
        }
        match runs {
            Ok(true) => Err(Reason::ProgramRuns(inode).into()),
            Ok(false) => Ok(()),
            Err(error) => {
                tracing::debug!(%error, "programs may run from inode {inode}, which is about to be written to");
                Ok(())
            }
        }
    }

    /// Whether programs of other mounts run from this file.
    async fn ask_for_programs(&self, inode: InodeId, run: Option<Run>) -> Result<bool> {
        let request = MetaRequest::Running {
            session: self.session.id(),
            inode,
            run,
        };
        let what = || format!("programs that run from inode {inode}");
        let is_over = run.is_some_and(|run| run.is_over);
        let deadline = Instant::now() + if is_over { END_PATIENCE } else { PATIENCE };
        self.session.make_known(&[inode], deadline).await?;
        match self
            .session
            .ask_leader(&request, deadline, Duration::ZERO, &what)
            .await?
        {
            MetaResponse::Running(elsewhere) => Ok(elsewhere),
            _ => Err(unexpected("a request for running programs")),
        }
    }
}
