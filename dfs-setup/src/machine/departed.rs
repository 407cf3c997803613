//! Servers that the cluster has replaced or removed, and whose directories are still here.

use std::fs;

use dfs_command::{Code, Failure, Outcome, block_on, config, moves, output};
use dfs_common::wire::machines::ServerAddresses;
use dfs_common::{NodeName, Role};

use super::home::Home;
use super::{disks, services};

/// What the metadata servers on other machines say about the servers of this one.
#[derive(Debug, Default)]
pub(crate) struct Verdict {
    ended: Vec<NodeName>,
    /// Too few of them are where these servers look for them.
    unheard: Vec<NodeName>,
}

fn ask(home: &Home) -> Outcome<Verdict> {
    let servers = home.servers()?;
    let is_here = |id| servers.iter().any(|(name, _)| *name == NodeName::new(Role::Meta, id));
    block_on(async {
        let (mut asked, mut verdict) = (Vec::new(), Verdict::default());
        // A stand-in runs once more to remove itself.
        for (name, _) in servers.iter().filter(|(_, node)| !node.stand_in) {
            let mut loaded = config::read(&home.file_of(*name))?;
            loaded.config.meta.retain(|server| !is_here(server.id));
            let liars = usize::from(loaded.config.byzantine);
            if loaded.config.meta.len() > liars {
                asked.push((
                    *name,
                    liars,
                    dfs_tasks::spawn(async move { moves::greet_group(&loaded).await }),
                ));
            }
        }
        for (name, liars, roll) in asked {
            match roll.await {
                Ok(Ok(roll)) if roll.is_expelled => verdict.ended.push(name),
                Ok(Ok(roll)) if roll.answered.len() > liars => {}
                _ => verdict.unheard.push(name),
            }
        }
        Ok(verdict)
    })
}

/// `dfs machine start`.
pub fn start_the_rest(home: &Home) -> Outcome {
    disks::follow_mount_points(home)?;
    let (ended, mut kept) = (ask(home)?.ended, home.servers()?);
    kept.retain(|(name, _)| !ended.contains(name));
    if !ended.is_empty() {
        let names: Vec<_> = ended.iter().map(ToString::to_string).collect();
        let said = format!(
            "the cluster has replaced or removed {}, which stay stopped",
            names.join(", ")
        );
        let (directory, servers) = (home.directory.display(), home.servers.display());
        if kept.is_empty() {
            return Err(Failure::new(format!(
                "{said}. No server is left here. Once dfs health is ok on another machine, erase {directory}, \
                 {servers} and the disks: they still have keys"
            )));
        }
        output::complain(&format!(
            "{said}. Delete only their directories in {servers}: the other servers are in use"
        ));
    }
    services::start_these(home, &kept).map(|()| Code::Ok)
}

/// Stops a server, and renames its directory so that it never starts again.
pub(crate) fn put_aside(home: &Home, name: NodeName) -> anyhow::Result<()> {
    services::stop_one(home, name)?;
    let directory = home.of(name);
    let mut names = (0..u32::MAX).map(|number| directory.with_extension(format!("replaced-{number}")));
    let aside = names.find(|it| !it.exists()).unwrap_or_default();
    fs::rename(&directory, &aside)?;
    if aside.join("node.toml").exists() {
        output::complain(&format!(
            "the old {name} is in {}; delete that once dfs health is ok",
            aside.display()
        ));
    }
    Ok(())
}

/// Makes room for the servers that a join brings, which may get the ports of departed ones.
pub(crate) fn clear_away(home: &Home) -> Outcome<Verdict> {
    let verdict = ask(home)?;
    verdict.ended.iter().try_for_each(|&name| put_aside(home, name))?;
    Ok(verdict)
}

impl Verdict {
    /// Gives the present addresses to servers that have lost their cluster, and asks again.
    pub(crate) fn revise(&self, home: &Home, addresses: &ServerAddresses) -> Outcome<()> {
        for &name in &self.unheard {
            let mut has_changed = false;
            for (&server, to) in addresses.iter().filter(|(server, _)| **server != name) {
                has_changed |= config::move_server(&home.file_of(name), server, to)?;
            }
            if has_changed {
                services::stop_one(home, name)?;
            }
        }
        if !self.unheard.is_empty() {
            clear_away(home)?;
        }
        Ok(())
    }
}
