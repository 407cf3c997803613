//! Replaces the program of a running mount: the request of `dfs upgrade mount`, and the way of the
//! state to the new program.
//!
//! The process stays the same, so whatever supervises it notices nothing. The new program gets the
//! old one's arguments. Its standard input is a socket with the device and the state.

use std::fs::{self, File};
use std::io::{self, IoSlice, IoSliceMut, Seek, Write};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::UnixDatagram;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use dfs_fuse::{Handover, Mounted};
use rustix::net::{self, RecvAncillaryBuffer, RecvAncillaryMessage, SendAncillaryBuffer, SendAncillaryMessage};
use tokio::io::{AsyncReadExt, AsyncWriteExt, Interest};
use tokio::net::{UnixListener, UnixStream};
use tokio::time::timeout;

use super::guard::{Guard, IfKilled};
use super::start::Start;

/// Tells a `dfs mount` that it takes over, or that it must only show that it could.
const VARIABLE: &str = "DFS_HANDOVER";
const RESUME: &str = "resume";
const REHEARSE: &str = "rehearse";

/// What a program prints after a rehearsal. A state that needs another number cannot be passed on.
const ABLE: &str = "can take over with handover 1";

const REHEARSAL_DEADLINE: Duration = Duration::from_secs(20);
const REQUEST_DEADLINE: Duration = Duration::from_secs(2);
const TEXT_MAX_BYTES: u64 = 4096;

/// `None`: this process replaces no program.
pub(crate) fn start() -> anyhow::Result<Option<Start>> {
    match std::env::var(VARIABLE).as_deref() {
        Ok(REHEARSE) => Ok(Some(Start::Rehearsal)),
        Ok(RESUME) => Ok(Some(receive().context("the earlier program's state cannot be read")?)),
        _ => Ok(None),
    }
}

pub(crate) fn say_able() {
    dfs_command::output::line(ABLE);
}

fn address(pid: u32) -> String {
    format!("\0dfs-mount-{pid}-upgrade")
}

/// Returns when the mount with this pid has begun to run `program`.
pub async fn request(pid: u32, program: &Path) -> anyhow::Result<()> {
    let stream = UnixStream::connect(address(pid)).await;
    let mut stream = stream
        .ok()
        .context("its program cannot hand over; unmount it, and mount again")?;
    ensure!(
        stream.peer_cred()?.pid() == Some(pid.cast_signed()),
        "another process has taken its socket"
    );
    let mut refusal = String::new();
    let exchange = async {
        stream.write_all(program.as_os_str().as_bytes()).await?;
        stream.shutdown().await?;
        stream.take(TEXT_MAX_BYTES).read_to_string(&mut refusal).await
    };
    exchange
        .await
        .context("only root and the user who has mounted it may replace its program")?;
    ensure!(refusal.is_empty(), "{refusal}; the mount goes on as before");
    Ok(())
}

/// Serves requests for a replacement, one at a time. Never returns.
pub(crate) async fn serve(mounted: &Mounted, guard: &mut Option<Guard>) {
    let listener = loop {
        match UnixListener::bind(address(std::process::id())) {
            Ok(listener) => break listener,
            Err(_) => tokio::time::sleep(REQUEST_DEADLINE).await,
        }
    };
    loop {
        let Ok((mut stream, _)) = listener.accept().await else {
            tokio::time::sleep(REQUEST_DEADLINE).await;
            continue;
        };
        let own = rustix::process::geteuid().as_raw();
        let refusal = if stream.peer_cred().is_ok_and(|peer| [0, own].contains(&peer.uid())) {
            let Err(error) = replace(&mut stream, mounted, guard).await;
            tracing::warn!("the mount's program is not replaced: {error:#}");
            format!("{error:#}")
        } else {
            "only root and the user who has mounted it may replace its program".into()
        };
        let _ = timeout(REQUEST_DEADLINE, stream.write_all(refusal.as_bytes())).await;
    }
}

async fn replace(
    stream: &mut UnixStream,
    mounted: &Mounted,
    guard: &mut Option<Guard>,
) -> anyhow::Result<std::convert::Infallible> {
    let mut path = Vec::new();
    timeout(REQUEST_DEADLINE, stream.take(TEXT_MAX_BYTES).read_to_end(&mut path)).await??;
    let program = PathBuf::from(std::ffi::OsString::from_vec(path));
    let checks = async {
        check_place(program.clone(), mounted.mount_point().to_owned()).await?;
        rehearse(&program).await
    };
    let checked = timeout(REHEARSAL_DEADLINE, checks).await;
    checked.context("the cluster has not answered in time")??;
    let connection = stream.ready(Interest::WRITABLE).await?;
    ensure!(!connection.is_write_closed(), "the command was interrupted");
    tracing::info!(program = %program.display(), "replacing the mount's program");
    let mut execute = |handover: &Handover, device: BorrowedFd<'_>| {
        let input = match send(handover, device) {
            Ok(input) => input,
            Err(error) => return error,
        };
        // It would take the end of this program's threads for the end of the mount.
        *guard = None;
        let error = command(&program, RESUME).stdin(input).exec();
        *guard = Guard::start(mounted.mount_point(), IfKilled::Abort).unwrap_or_default();
        close_input().err().unwrap_or(error)
    };
    bail!(mounted.hand_over(&mut execute).await)
}

/// The kernel would ask the resting mount for the program's pages.
async fn check_place(program: PathBuf, mount_point: PathBuf) -> anyhow::Result<()> {
    let check = move || {
        let found = fs::metadata(&program).with_context(|| program.display().to_string())?;
        ensure!(
            found.dev() != fs::metadata(mount_point)?.dev(),
            "the program lies on the mount itself"
        );
        Ok(())
    };
    dfs_tasks::spawn_blocking(check).await?
}

fn command(program: &Path, step: &str) -> Command {
    let (mut command, mut arguments) = (Command::new(program), std::env::args_os());
    command.arg0(arguments.next().unwrap_or_default());
    command.args(arguments).env(VARIABLE, step);
    command
}

/// There is no way back after the replacement. So the new program first shows that it runs here,
/// accepts the arguments and the configuration, and is accepted by the cluster.
async fn rehearse(program: &Path) -> anyhow::Result<()> {
    let run = async |command: Command| {
        let mut command = tokio::process::Command::from(command);
        let ended = command.stdin(Stdio::null()).kill_on_drop(true).output().await;
        ended.with_context(|| format!("{} cannot be started", program.display()))
    };
    // An earlier release would take the rehearsal for a second mount.
    let mut question = Command::new(program);
    question.args(["upgrade", "--help"]);
    let knows_upgrades = run(question).await?.status.success();
    ensure!(knows_upgrades, "{} cannot take over: it is too old", program.display());
    let ended = run(command(program, REHEARSE)).await?;
    let complaint = String::from_utf8_lossy(&ended.stderr);
    let complaint = complaint.lines().next_back().unwrap_or("it is no dfs that can");
    let is_able = ended.status.success() && String::from_utf8_lossy(&ended.stdout).trim() == ABLE;
    ensure!(is_able, "{} cannot take over: {complaint}", program.display());
    Ok(())
}

fn send(handover: &Handover, device: BorrowedFd<'_>) -> io::Result<OwnedFd> {
    let mut state = File::from(rustix::fs::memfd_create("handover", rustix::fs::MemfdFlags::CLOEXEC)?);
    state.write_all(&serde_json::to_vec(handover)?)?;
    state.rewind()?;
    let (sender, receiver) = UnixDatagram::pair()?;
    let (descriptors, mut space) = (
        [device, state.as_fd()],
        [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(2))],
    );
    let mut control = SendAncillaryBuffer::new(&mut space);
    control.push(SendAncillaryMessage::ScmRights(&descriptors));
    net::sendmsg(sender, &[IoSlice::new(b"1")], &mut control, net::SendFlags::empty())?;
    Ok(receiver.into())
}

fn receive() -> anyhow::Result<Start> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(2))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    let flags = net::RecvFlags::CMSG_CLOEXEC | net::RecvFlags::DONTWAIT;
    net::recvmsg(io::stdin(), &mut [IoSliceMut::new(&mut [0])], &mut control, flags)?;
    let Some(RecvAncillaryMessage::ScmRights(mut descriptors)) = control.drain().next() else {
        bail!("it has sent no descriptors");
    };
    let (device, state) = descriptors
        .next()
        .zip(descriptors.next())
        .context("a descriptor is missing")?;
    close_input()?;
    let handover = serde_json::from_str(&io::read_to_string(File::from(state))?)?;
    Ok(Start::Resumed(handover, device))
}

/// The kernel must see the device closed when this process ends.
fn close_input() -> io::Result<()> {
    Ok(rustix::stdio::dup2_stdin(File::open("/dev/null")?)?)
}
