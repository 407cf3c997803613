//! Messages with file descriptors between the processes of one machine, on a Unix stream.
//!
//! A message is a byte that carries the descriptors, a length of four bytes, and JSON. Programs of
//! two releases exchange them, so a field is never renamed, and a new one needs a default.

use std::io::{self, IoSlice, IoSliceMut, Read, Write};
use std::mem::MaybeUninit;
use std::os::fd::{BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;

use rustix::net::{self, RecvAncillaryBuffer, RecvAncillaryMessage, SendAncillaryBuffer, SendAncillaryMessage};
use serde::Serialize;
use serde::de::DeserializeOwned;

const DESCRIPTORS_MAX: usize = 2;

/// The state of a mount with as many open files as it may have takes some tens of MiB.
const MAX_BYTES: u32 = 1 << 30;

pub fn send(stream: &UnixStream, message: &impl Serialize, descriptors: &[BorrowedFd<'_>]) -> io::Result<()> {
    send_bytes(stream, &serde_json::to_vec(message)?, descriptors)
}

fn send_bytes(mut stream: &UnixStream, json: &[u8], descriptors: &[BorrowedFd<'_>]) -> io::Result<()> {
    let length = u32::try_from(json.len()).map_err(io::Error::other)?;
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(DESCRIPTORS_MAX))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    if !descriptors.is_empty() && !control.push(SendAncillaryMessage::ScmRights(descriptors)) {
        return Err(io::ErrorKind::InvalidInput.into());
    }
    rustix::io::retry_on_intr(|| net::sendmsg(stream, &[IoSlice::new(&[1])], &mut control, net::SendFlags::NOSIGNAL))?;
    stream.write_all(&length.to_le_bytes())?;
    stream.write_all(json)
}

pub fn receive<T: DeserializeOwned>(stream: &UnixStream) -> io::Result<(T, Vec<OwnedFd>)> {
    let (json, descriptors) = receive_bytes(stream)?;
    Ok((serde_json::from_slice(&json)?, descriptors))
}

fn receive_bytes(mut stream: &UnixStream) -> io::Result<(Vec<u8>, Vec<OwnedFd>)> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(DESCRIPTORS_MAX))];
    let (mut control, flags) = (RecvAncillaryBuffer::new(&mut space), net::RecvFlags::CMSG_CLOEXEC);
    rustix::io::retry_on_intr(|| net::recvmsg(stream, &mut [IoSliceMut::new(&mut [0])], &mut control, flags))?;
    let descriptors = match control.drain().next() {
        Some(RecvAncillaryMessage::ScmRights(descriptors)) => descriptors.collect(),
        _ => Vec::new(),
    };
    let mut length = [0; 4];
    stream.read_exact(&mut length)?;
    let length = Some(u32::from_le_bytes(length)).filter(|&length| length <= MAX_BYTES);
    let mut json = Vec::new();
    stream
        .take(length.ok_or(io::ErrorKind::InvalidData)?.into())
        .read_to_end(&mut json)?;
    Ok((json, descriptors))
}

#[cfg(test)]
mod tests {
    use std::os::fd::AsFd;

    use super::*;

    #[test]
    fn descriptors_arrive_with_their_message_and_a_cut_one_is_an_error() {
        let ((one, other), (mut near, far)) = (UnixStream::pair().unwrap(), UnixStream::pair().unwrap());
        send(&one, &"first", &[]).unwrap();
        send(&one, &"second", &[far.as_fd()]).unwrap();
        (&one).write_all(&[1, 9, 0, 0, 0, b'"']).unwrap();
        drop((one, far));
        let (text, descriptors) = receive::<String>(&other).unwrap();
        assert_eq!((text.as_str(), descriptors.len()), ("first", 0));
        let (text, mut descriptors) = receive::<String>(&other).unwrap();
        assert_eq!((text.as_str(), descriptors.len()), ("second", 1));
        near.write_all(b"x").unwrap();
        assert_eq!(UnixStream::from(descriptors.remove(0)).read(&mut [0]).unwrap(), 1);
        assert!(receive::<String>(&other).is_err() && receive::<String>(&other).is_err());
    }
}
