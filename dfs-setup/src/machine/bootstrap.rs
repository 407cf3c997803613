//! `dfs bootstrap`: founds a cluster on this machine.
//!
//! Groups have three members from the first day, so that none ever changes its size. This machine
//! runs stand-ins for the second and the third, which the next two machines replace.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};

use dfs_admin::Admin;
use dfs_admin::machine::tokens;
use dfs_command::files::{self, CLUSTER_FILE};
use dfs_command::{Code, Failure, Outcome, block_on, config, output};
use dfs_common::Role;
use dfs_common::wire::machines::Seat;

use super::home::Home;
use super::services;
use super::setup::{Attempt, Setup};
use crate::args::machines::BootstrapArgs;
use crate::description::{Description, Server, numbered};
use crate::writer;

const GROUP_SIZE: u16 = 3;
const TOKEN_SECONDS: u32 = 24 * 60 * 60;

/// For the first elections.
const PATIENCE: Duration = Duration::from_secs(30);

/// This address is reserved for examples, so the way to it is the default route.
const ANYWHERE: (Ipv4Addr, u16) = (Ipv4Addr::new(192, 0, 2, 1), 9);

/// Exists from the first file of a new cluster until its token is printed.
const UNFINISHED: &str = "bootstrap-unfinished";

pub fn bootstrap(arguments: &BootstrapArgs) -> Outcome {
    let home = Home::create(arguments.directory.as_deref())?;
    let (file, unfinished) = (home.directory.join(CLUSTER_FILE), home.directory.join(UNFINISHED));
    let attempt = if unfinished.exists() {
        Attempt::Repeated
    } else {
        Attempt::First
    };
    let is_used = [CLUSTER_FILE, "ca", "credentials"]
        .iter()
        .any(|name| home.directory.join(name).exists());
    if attempt == Attempt::First && (is_used || !home.servers()?.is_empty()) {
        return Err(Failure::new(format!(
            "{} belongs to a cluster already; for another token: dfs machine add",
            home.directory.display()
        )));
    }
    // No server starts before that file exists, so until then there is nothing to keep.
    if !file.exists() {
        let setup = Setup::new(&arguments.machine, &home, SocketAddr::from(ANYWHERE), attempt)?;
        if let Some(store) = setup.stores.first() {
            return Err(Failure::usage(format!(
                "a disk has the store of storage-{} of cluster {}; name another --disk. To bring this machine back \
                 into that cluster, see: dfs machine replace --help",
                store.node, store.cluster
            )));
        }
        let cluster = describe(&setup, arguments)?;
        files::replace(&unfinished, "")?;
        writer::create_with(&home.directory, &cluster, &|name, at| setup.node(&home, name, at))?;
    }
    services::start(&home)?;
    // A machine that joins gets the servers of which the leader knows that they share this one.
    block_on(services::wait_for_servers(&home))?;
    let loaded = config::read(&file)?;
    let seats = vec![
        Seat {
            spreads_groups: true,
            ..Seat::default()
        };
        usize::from(arguments.count)
    ];
    let token = block_on(async {
        let (began, admin) = (Instant::now(), Admin::for_service(loaded.clone(), Vec::new()));
        loop {
            match tokens::issue(&admin, seats.clone(), TOKEN_SECONDS).await {
                Err(_) if began.elapsed() < PATIENCE => tokio::time::sleep(Duration::from_millis(200)).await,
                issued => return issued.map(|it| it.token),
            }
        }
    })?;
    if let Some(name) = home.servers()?.into_iter().find_map(|(_, node)| node.machine) {
        block_on(async {
            let client = loaded.connect_admin().await?;
            client.note_founder(name).await?;
            client.close().await;
            Ok(())
        })?;
    }
    output::line(&token);
    output::complain(&format!(
        "within a day, {} more machines can join with that token. On each: dfs join TOKEN --disk DIR",
        arguments.count
    ));
    output::complain("no file can be read without the key servers' data. Back it up: dfs keys backup --automatic DIR");
    std::fs::remove_file(unfinished)?;
    Ok(Code::Ok)
}

fn describe(setup: &Setup, arguments: &BootstrapArgs) -> Outcome<Description> {
    let at = |port| setup.address.with_port(port);
    let group = |role| -> Outcome<Vec<Server>> {
        let size = GROUP_SIZE + u16::from(role == Role::Meta && arguments.byzantine);
        let ports = setup.port(role)..setup.port(role) + size;
        ports.clone().try_for_each(|port| setup.check_port(port))?;
        Ok(numbered(role, ports.map(at)))
    };
    let storage = numbered(Role::Storage, setup.disks.keys().copied().map(at));
    Ok(Description {
        servers: [group(Role::Meta)?, storage, group(Role::Keys)?].concat(),
        is_byzantine: arguments.byzantine,
        follows_moves: true,
    })
}
