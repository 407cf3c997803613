//! `dfs txn run`: runs a command in a private view, and commits what it has changed there.
//!
//! The kernel does not say what the command has read. So the commit depends on the whole tree.

use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::time::{Duration, SystemTime};

use anyhow::Context;
use dfs_admin::{Place, Use};
use dfs_client::Client;
use dfs_client::fs::{FileSystem, Transaction};
use dfs_command::system::process::{self, Process};
use dfs_command::{Code, Failure, Outcome, block_on, output};
use dfs_common::{InodeId, UserId};
use rustix::process::Signal;
use tokio_util::sync::CancellationToken;

use super::changes::{Author, Changes};
use super::input::Input;
use super::overlay::{self, Overlay};
use crate::args::txn::TxnRunArgs;
use crate::own_mount::OwnMount;

/// The kernel's times of files lag behind its clock.
const CLOCK_TICK: Duration = Duration::from_millis(20);

struct Job<'a> {
    arguments: &'a TxnRunArgs,
    directory: PathBuf,
    inode: InodeId,
    /// Where the command starts.
    start: PathBuf,
    program: PathBuf,
    label: String,
    author: Author,
}

pub(super) fn run(arguments: &TxnRunArgs) -> Outcome {
    let program = Path::new(arguments.command.first().context("no command")?);
    let status = OwnMount::with(&arguments.cluster, [&arguments.directory], |[directory], _| {
        transact(arguments, program, &directory)
    })?;
    if status.success() {
        return Ok(Code::Ok);
    }
    output::complain(&format!(
        "{} has failed ({status}); nothing is changed",
        program.display()
    ));
    // As a shell reports it.
    std::process::exit(status.code().unwrap_or_else(|| 128 + status.signal().unwrap_or(0)))
}

fn transact(arguments: &TxnRunArgs, program: &Path, directory: &Path) -> Outcome<ExitStatus> {
    let place = Place::of_directory(directory)?;
    if !place.path.is_dir() {
        return Err(Failure::usage(format!(
            "{} is not a directory",
            arguments.directory.display()
        )));
    }
    let (loaded, token) = block_on(async {
        let cluster = place.connect(&arguments.cluster, Use::Change).await?;
        cluster.client.close().await;
        Ok((cluster.loaded, cluster.token))
    })?;
    let mut options = dfs_command::client_options::client_options(&loaded, "dfs txn run")?;
    options.token = token;
    let is_root = rustix::process::geteuid().is_root() && UserId::of(loaded.credentials()?.name()).is_none();
    let name = || program.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let job = Job {
        arguments,
        inode: place.inode()?,
        start: std::env::current_dir()
            .ok()
            .filter(|here| here.starts_with(&place.path))
            .unwrap_or_else(|| place.path.clone()),
        program: locate(program),
        label: arguments.label.clone().unwrap_or_else(name),
        author: if is_root { Author::Root } else { Author::User },
        directory: place.path,
    };
    let input = Input::note();
    overlay::enter_namespace()?;
    block_on(async {
        let dfs = FileSystem::from(Client::connect(options).await?);
        let stop = dfs_command::system::signals::on_signal()?;
        let status = job.until_committed(&dfs, &input, &stop).await;
        let _ = dfs.close().await;
        status
    })
}

/// `./script` means the caller's directory if it is there, as it does in a shell.
fn locate(program: &Path) -> PathBuf {
    let is_here = program.as_os_str().as_bytes().contains(&b'/') && program.exists();
    is_here
        .then(|| std::path::absolute(program).ok())
        .flatten()
        .unwrap_or_else(|| program.to_owned())
}

fn interrupted() -> io::Error {
    io::Error::new(io::ErrorKind::Interrupted, "interrupted; nothing is changed")
}

impl Job<'_> {
    async fn until_committed(&self, dfs: &FileSystem, input: &Input, stop: &CancellationToken) -> Outcome<ExitStatus> {
        let named = self.arguments.directory.display();
        for attempt in 0..=self.arguments.retries {
            if attempt > 0 && !input.rewind() {
                return Err(Failure::new(format!(
                    "{named} was changed meanwhile, and the command cannot read its input again; nothing is committed. Use --lock, or give it a file"
                )));
            }
            if attempt > 0 {
                output::complain(&format!("{named} was changed meanwhile, so the command runs again"));
            }
            match self.attempt(dfs.begin_at(self.inode, &self.label), attempt, stop).await {
                Err(error) if Transaction::is_conflict(&error) => tokio::time::sleep(Transaction::pause(attempt)).await,
                done => return Ok(done?),
            }
        }
        Err(Failure::new(format!(
            "{named} was changed during each attempt; nothing is committed. See --retries"
        )))
    }

    async fn attempt(
        &self,
        mut transaction: Transaction,
        attempt: u32,
        stop: &CancellationToken,
    ) -> io::Result<ExitStatus> {
        if self.arguments.lock || attempt > 0 {
            stop.run_until_cancelled(transaction.lock(&[""]))
                .await
                .ok_or_else(interrupted)??;
        }
        transaction.watch_tree("").await?;
        let overlay = Overlay::cover(&self.directory, self.arguments.scratch.as_deref());
        let mut overlay = overlay.map_err(|error| io::Error::other(format!("{error:#}")))?;
        let begun = SystemTime::now() - CLOCK_TICK;
        let status = self.command(stop).await?;
        overlay.uncover()?;
        if !status.success() {
            // It may have failed only because it saw half of somebody's changes.
            return transaction.validate().await.map(|()| status);
        }
        let mut changes = Changes {
            transaction: &mut transaction,
            upper: &overlay.upper(),
            lower: &self.directory,
            author: self.author,
            ran: begun..=SystemTime::now(),
            origins: super::moves::Origins::new(),
        };
        match stop.run_until_cancelled(changes.plan()).await.ok_or_else(interrupted)? {
            Ok(()) => transaction.commit().await.map(|()| status),
            Err(error) => transaction.validate().await.and(Err(error)),
        }
    }

    async fn command(&self, stop: &CancellationToken) -> io::Result<ExitStatus> {
        let mut command = Command::new(&self.program);
        command
            .args(&self.arguments.command[1..])
            .current_dir(&self.start)
            .env("PWD", &self.start);
        let cannot =
            |error: io::Error| io::Error::new(error.kind(), format!("cannot run {}: {error}", self.program.display()));
        let mut child = process::spawn_for_caller(&mut command).map_err(cannot)?;
        let process = Process::of(child.id());
        let ended = dfs_tasks::spawn_blocking(move || child.wait());
        if let Some(status) = stop.run_until_cancelled(ended).await {
            return status?;
        }
        if let Some(process) =
            process.filter(|process| process.signal(Signal::TERM) && !process.wait_gone(Duration::from_secs(5)))
        {
            process.signal(Signal::KILL);
        }
        Err(interrupted())
    }
}
