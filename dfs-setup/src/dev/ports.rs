//! Chooses ports for a new cluster on this machine.
//!
//! The ports are outside the range that the kernel assigns to connections. Otherwise a connection
//! could take a server's port while that server is down or has not started yet.

use std::fs;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::ops::Range;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{self, UnixDatagram};

/// Ports below this may belong to well-known services.
const FIRST: u16 = 10_240;

/// A range with fewer ports than this is too crowded.
const ENOUGH: u16 = 1_024;

const ATTEMPTS: usize = 10_000;

/// Finds `count` different loopback addresses whose ports are free for both UDP and TCP. They are
/// none of `others`, which processes that have not started yet are going to use. No other `dfs`
/// chooses them until this process ends.
///
/// # Errors
/// There are not enough free ports.
pub fn free(count: usize, others: &[SocketAddr]) -> io::Result<Vec<SocketAddr>> {
    let setting = fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range").unwrap_or_default();
    let range = outside(&setting);
    let mut held = Vec::new();
    for _ in 0..ATTEMPTS {
        if held.len() == count {
            break;
        }
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, any_of(&range)?));
        if !others.contains(&address)
            && let Ok(reservation) = reserve(address.port())
            && UdpSocket::bind(address).is_ok()
            && TcpListener::bind(address).is_ok()
        {
            // The kernel releases it when this process ends. By then the port's server has started.
            std::mem::forget(reservation);
            held.push(address);
        }
    }
    if held.len() < count {
        return Err(io::Error::new(
            io::ErrorKind::AddrInUse,
            format!("ports {} to {} are in use", range.start, range.end - 1),
        ));
    }
    Ok(held)
}

/// Keeps clusters that start at the same time from choosing the same port. The name of an
/// abstract socket is unique in a network namespace, as a port is, and leaves no file behind.
fn reserve(port: u16) -> io::Result<UnixDatagram> {
    UnixDatagram::bind_addr(&net::SocketAddr::from_abstract_name(format!("dfs-port-{port}"))?)
}

/// A range of ports outside the one that the kernel assigns from, which `setting` holds.
fn outside(setting: &str) -> Range<u16> {
    let mut bounds = setting.split_whitespace().map_while(|bound| bound.parse::<u16>().ok());
    let (Some(low), Some(high)) = (bounds.next(), bounds.next()) else {
        return FIRST..32_768;
    };
    if low >= FIRST + ENOUGH {
        FIRST..low
    } else if high <= u16::MAX - ENOUGH {
        high + 1..u16::MAX
    } else {
        FIRST..u16::MAX
    }
}

fn any_of(range: &Range<u16>) -> io::Result<u16> {
    let random = getrandom::u32().map_err(|error| io::Error::other(format!("no randomness: {error}")))?;
    let width = u32::from(range.end - range.start);
    Ok(range.start + u16::try_from(random % width).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_is_not_chosen_again_before_its_server_has_started() {
        let chosen = (0..100).flat_map(|_| free(6, &[]).unwrap());
        let different: std::collections::BTreeSet<_> = chosen.collect();
        assert_eq!(different.len(), 600);
    }

    #[test]
    fn ports_are_free_and_not_those_that_the_kernel_gives_away() {
        assert_eq!(outside("32768\t60999\n"), 10_240..32_768);
        assert_eq!(outside("1024 60999"), 61_000..65_535);
        assert_eq!(outside("1024 65535"), 10_240..65_535);
        for broken in ["", "x y", "32768"] {
            assert_eq!(outside(broken), 10_240..32_768);
        }
        let at = |port| SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        let even: Vec<_> = (0..u16::MAX).step_by(2).map(at).collect();
        assert!(free(20, &even).unwrap().iter().all(|address| address.port() % 2 == 1));
        let ports = free(6, &[]).unwrap();
        let mut numbers: Vec<u16> = ports.iter().map(SocketAddr::port).collect();
        numbers.sort_unstable();
        numbers.dedup();
        assert_eq!(numbers.len(), 6);
        for address in ports {
            // A child process that another test starts has copies of all sockets until it executes
            // its program.
            let is_free = || UdpSocket::bind(address).is_ok();
            let waits = || std::thread::sleep(std::time::Duration::from_millis(10));
            assert!(
                (0..200).any(|_| is_free() || {
                    waits();
                    false
                }),
                "{address} is held"
            );
        }
    }
}
