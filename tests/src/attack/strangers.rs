//! Strangers who have no credentials but can reach the servers' TCP ports.

use std::io::Write;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::bail;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Resource, getrlimit, setrlimit};

use super::{Stop, Target};
use crate::process::dfs;

/// A killed node must serve again within this time.
const BACK_WITHIN: Duration = Duration::from_secs(20);

/// Holds `each` connections to every server. Replaces those that a server closes.
pub(super) fn hold_connections(target: &Target, each: usize, stop: &Stop) -> anyhow::Result<String> {
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    setrlimit(Resource::Nofile, limit)?;
    let mut servers = target.servers("meta")?;
    servers.extend(target.servers("storage")?);
    let made = thread::scope(|scope| {
        let each_server = servers
            .iter()
            .map(|&(_, address)| scope.spawn(move || occupy(address, each, stop)))
            .collect::<Vec<_>>();
        each_server
            .into_iter()
            .map(|server| server.join().unwrap_or_default())
            .sum::<usize>()
    });
    Ok(format!("{made} connections, up to {each} at a time at each server"))
}

fn occupy(address: SocketAddr, count: usize, stop: &Stop) -> usize {
    super::compute_elsewhere();
    let mut held: Vec<TcpStream> = Vec::new();
    let mut made = 0;
    while !stop.is_now() {
        let mut polled: Vec<_> = held
            .iter()
            .map(|stream| PollFd::new(stream, PollFlags::RDHUP))
            .collect();
        let _ = poll(&mut polled, Some(&Timespec::default()));
        let are_open: Vec<_> = polled.iter().map(|stream| stream.revents().is_empty()).collect();
        let mut are_open = are_open.into_iter();
        held.retain(|_| are_open.next() == Some(true));
        while held.len() < count && !stop.is_now() {
            let Ok(stream) = TcpStream::connect_timeout(&address, Duration::from_millis(200)) else {
                break;
            };
            held.push(stream);
            made += 1;
        }
        thread::sleep(Duration::from_millis(50));
    }
    made
}

/// Kills a storage node and takes its TCP port before it starts again. The attack succeeds if the
/// others then still consider the node dead.
pub(super) fn take_port(target: &Target, stop: &Stop) -> anyhow::Result<String> {
    let servers = target.servers("storage")?;
    let Some((name, address)) = servers.first() else {
        bail!("there is no storage node");
    };
    let verb = |verb: &str| dfs(["dev", verb, name, "--data", target.text()]);
    let _ = verb("kill").expect_ok("dev kill");
    let listener = TcpListener::bind(address)?;
    listener.set_nonblocking(true)?;
    let _ = verb("start").expect_ok("dev start");
    super::compute_elsewhere();
    let started = Instant::now();
    let (mut back, mut named, mut forged) = (None, false, 0_u64);
    while !stop.is_now() || (back.is_none() && started.elapsed() < BACK_WITHIN) {
        while let Ok((mut stream, _)) = listener.accept() {
            forged += 1;
            let _ = stream.write_all(&forged.to_le_bytes().repeat(2));
        }
        if back.is_none() || !named {
            let status = target.status()?;
            let serves = |chain: &serde_json::Value| {
                let members = chain["members"].as_array().into_iter().flatten();
                members.into_iter().all(|member| member["state"] == "serving")
            };
            let chains = status["chains"]
                .as_array()
                .is_some_and(|chains| chains.iter().all(serves));
            if chains && back.is_none() {
                back = Some(started.elapsed());
            }
            let findings = status["findings"].to_string();
            named = findings.contains(&format!("port {} for TCP", address.port()));
        }
        thread::sleep(Duration::from_millis(20));
    }
    match back {
        None => bail!("{name} has not come back in {} s", BACK_WITHIN.as_secs()),
        Some(_) if !named => bail!("dfs health says nothing of the port"),
        Some(back) => Ok(format!(
            "{name} served again after {:.1} s; {forged} questions answered in its place",
            back.as_secs_f64()
        )),
    }
}
