//! Where a witness keeps signed checkpoints: a file, or a system log.

use std::fs::OpenOptions;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::os::unix::net::UnixDatagram;
use std::path::Path;

use anyhow::Context;
use dfs_audit::export::{Header, TITLE};
use dfs_audit::{Checkpoint, witness};
use dfs_command::{Failure, Outcome, output};
use dfs_common::Timestamp;
use dfs_net::machine::host_name;

use crate::args::audit::WitnessTo;

/// The socket of this machine's system log.
const SYSTEM_LOG: &str = "/dev/log";

/// RFC 5424: facility 13 (log audit), severity 5 (notice).
const PRIORITY: u8 = 13 * 8 + 5;

/// About two years of a checkpoint a minute.
const KEPT_MAX_BYTES: u64 = 512 << 20;

/// Reads a file with checkpoints. A system log may have bytes that are not text.
pub(super) fn read_kept(path: &Path) -> io::Result<String> {
    let mut bytes = Vec::new();
    dfs_crypto::file::open(path, KEPT_MAX_BYTES)?
        .take(KEPT_MAX_BYTES)
        .read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes)
        .trim_start_matches('\u{feff}')
        .replace("\r\n", "\n"))
}

/// Finds the checkpoint that was kept last. `None`: the file is new. System logs cannot be read
/// from here, so there it is always `None`.
///
/// # Errors
/// Also if the file belongs to something else.
pub(super) fn resume(to: &WitnessTo, origin: &str) -> Outcome<Option<Checkpoint>> {
    let WitnessTo::File(path) = to else { return Ok(None) };
    let text = match read_kept(path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(Failure::new(format!("{}: {error}", path.display()))),
    };
    // Reports and exported trails have a checkpoint too, but nothing may be appended to them.
    let is_witness = text.starts_with(&format!("{origin}\n")) && !text.contains(TITLE);
    if !text.is_empty() && !is_witness {
        return Err(Failure::usage(format!(
            "{} has other content than checkpoints of {origin}; name a new file",
            path.display()
        )));
    }
    if !text.is_empty() && !text.ends_with("\n\n") {
        // A crash has cut off the last one. What follows must not be taken for a part of it.
        append(path, "\n\n")?;
    }
    Ok(witness::checkpoints(&text).pop())
}

pub(super) fn keep(to: &WitnessTo, signed: &Header, now: Timestamp) -> anyhow::Result<()> {
    let message = || message(signed, now, &host_name(), std::process::id());
    match to {
        WitnessTo::File(path) => append(path, &format!("{}\n", signed.note)),
        WitnessTo::SystemLog => UnixDatagram::unbound()
            .and_then(|socket| socket.send_to(local_message(signed, std::process::id()).as_bytes(), SYSTEM_LOG))
            .map(drop)
            .context(SYSTEM_LOG),
        WitnessTo::LogServer(address) => {
            let local: SocketAddr = match address {
                SocketAddr::V4(_) => (Ipv4Addr::UNSPECIFIED, 0).into(),
                SocketAddr::V6(_) => (Ipv6Addr::UNSPECIFIED, 0).into(),
            };
            UdpSocket::bind(local)
                .and_then(|socket| socket.send_to(message().as_bytes(), address))
                .map(drop)
                .with_context(|| address.to_string())
        }
    }
}

/// Opens the file each time, so that it can be renamed to begin a new one.
fn append(path: &Path, text: &str) -> anyhow::Result<()> {
    let write = || {
        let mut file = OpenOptions::new().create(true).append(true).open(path)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()
    };
    write().with_context(|| path.display().to_string())
}

/// A message for a system log, as RFC 5424 defines it.
fn message(signed: &Header, now: Timestamp, host: &str, process: u32) -> String {
    let host = if host.is_empty() { "-" } else { host };
    format!(
        "<{PRIORITY}>1 {} {host} dfs {process} checkpoint - {}",
        output::utc(now),
        text(signed)
    )
}

/// A message as syslog(3) writes it. journald does not parse the header of RFC 5424.
fn local_message(signed: &Header, process: u32) -> String {
    format!("<{PRIORITY}>dfs[{process}]: {}", text(signed))
}

fn text(signed: &Header) -> String {
    format!(
        "{} records of {}, {}",
        signed.checkpoint.records,
        signed.checkpoint.origin,
        witness::log_line(&signed.note)
    )
}

#[cfg(test)]
mod tests {
    use dfs_audit::{Head, Note, Signature};
    use dfs_common::ClusterId;

    use std::fs;

    use super::*;

    fn signed(records: u64) -> Header {
        let mut head = Head::default();
        (0..records).for_each(|_| head.push("record"));
        let checkpoint = Checkpoint::new(ClusterId([7; 16]), &head);
        let signature = |server: u8| Signature {
            signer: format!("meta-{server}"),
            key: [server; 4],
            bytes: vec![server; 64],
        };
        Header {
            note: Note {
                text: checkpoint.to_string(),
                signatures: vec![signature(1), signature(2)],
            },
            checkpoint,
            servers: 3,
            authority: Vec::new(),
            certificates: Vec::new(),
            start: Head::default(),
        }
    }

    #[test]
    fn a_log_server_gets_what_can_be_read_again() {
        let server = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let (signed, now) = (signed(9), Timestamp::from_parts(1_795_658_154, 0));
        keep(&WitnessTo::LogServer(server.local_addr().unwrap()), &signed, now).unwrap();
        let mut buffer = [0; 2_048];
        let length = server.recv(&mut buffer).unwrap();
        let text = std::str::from_utf8(&buffer[..length]).unwrap();
        assert!(text.starts_with("<109>1 2026-11-26T01:55:54Z "), "{text}");
        assert!(text.contains(" checkpoint - 9 records of dfs/"), "{text}");
        assert_eq!(witness::checkpoints(text), [signed.checkpoint]);
    }

    #[test]
    fn a_file_continues_after_a_crash_and_only_if_it_is_a_witness() {
        let scratch = tempfile::tempdir().unwrap();
        let path = scratch.path().join("witness");
        let to = WitnessTo::File(path.clone());
        let (first, second) = (signed(1), signed(2));
        let origin = first.checkpoint.origin.as_str();
        assert_eq!(resume(&to, origin).unwrap(), None);
        keep(&to, &first, Timestamp::default()).unwrap();
        append(&path, &second.note.to_string()[..70]).unwrap();
        assert_eq!(resume(&to, origin).unwrap().as_ref(), Some(&first.checkpoint));
        keep(&to, &second, Timestamp::default()).unwrap();
        assert_eq!(resume(&to, origin).unwrap().as_ref(), Some(&second.checkpoint));
        assert!(resume(&to, "dfs/other/audit").is_err());
        for other in [
            "a diary".to_owned(),
            format!("# A report\n\n{}", second.note),
            second.to_string(),
        ] {
            fs::write(&path, other).unwrap();
            assert!(resume(&to, origin).is_err());
        }
    }
}
