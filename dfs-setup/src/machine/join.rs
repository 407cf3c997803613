//! `dfs join` with a machine's token.
//!
//! The machine's private keys are saved before it asks, and the key service knows it by them. So a
//! join that was interrupted anywhere goes on when it is repeated.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context;
use dfs_admin::members::entrance::Entrance;
use dfs_command::files::{self, CLUSTER_FILE};
use dfs_command::{Code, Failure, Outcome, block_on, config, output};
use dfs_common::Role;
use dfs_common::config::{ClusterConfig, HostPort};
use dfs_common::wire::machines::{Candidate, KeyFile, MachineAdmission, MachineApplication};
use dfs_common::wire::members::{Confidential, GuestRequest, GuestResponse};
use dfs_crypto::certificate::{Applicant, Fingerprint, read_certificate};
use dfs_crypto::{Credentials, Recipient, envelope};

use super::home::Home;
use super::setup::{Attempt, Setup};
use super::{departed, services};
use crate::args::machines::JoinArgs;
use crate::{description, writer};

const ROLES: [Role; 5] = [Role::Meta, Role::Keys, Role::Storage, Role::Client, Role::Admin];

/// In the directory of a join, from the key service's answer on, and from its last file on.
const ADMITTED: &str = "admitted";
const INSTALLED: &str = "installed";

pub fn join(entrance: &Entrance, secret: Confidential, arguments: &JoinArgs) -> Outcome {
    if arguments.data.is_some() {
        return Err(Failure::usage("a machine names its disks with --disk, not --data"));
    }
    let home = Home::create(arguments.directory.as_deref())?;
    check_cluster(&home, entrance)?;
    let pending = home
        .directory
        .join("joins")
        .join(&blake3::hash(secret.0.as_bytes()).to_hex()[..16]);
    if pending.join(INSTALLED).exists() {
        let said = "this machine has joined with that token already; for more disks, get another: dfs machine add";
        forget_keys(&pending)?;
        departed::start_the_rest(&home)?;
        let servers = home.servers()?;
        let is_used = |disk: &Path| {
            servers
                .iter()
                .any(|(_, node)| node.data.parent() == disk.canonicalize().ok().as_deref())
        };
        if let Some(disk) = arguments.machine.disks.iter().find(|disk| !is_used(disk)) {
            return Err(Failure::usage(format!("{} is not added: {said}", disk.display())));
        }
        output::complain(said);
    } else {
        apply(&home, entrance, secret, arguments, &pending)?;
        forget_keys(&pending)?;
        services::start(&home)?;
    }
    block_on(services::wait_for_servers(&home))?;
    Ok(Code::Ok)
}

fn key_file(pending: &Path, role: Role) -> PathBuf {
    pending.join(format!("{role}.pem"))
}

fn forget_keys(pending: &Path) -> std::io::Result<()> {
    let files = ROLES.into_iter().map(|role| key_file(pending, role));
    files.filter(|file| file.exists()).try_for_each(fs::remove_file)
}

fn check_cluster(home: &Home, entrance: &Entrance) -> Outcome<()> {
    let servers = home.servers()?.into_iter().map(|(name, _)| home.of(name));
    let authorities = servers
        .chain([home.directory.clone()])
        .map(|it| it.join("credentials/ca.pem"));
    match authorities
        .filter_map(|path| read_certificate(&path).ok())
        .find(|it| Fingerprint::of(it) != entrance.authority)
    {
        Some(_) => Err(Failure::usage(format!(
            "{} belongs to another cluster than the token; name a new directory: dfs join TOKEN DIR",
            home.directory.display()
        ))),
        None => Ok(()),
    }
}

fn apply(home: &Home, entrance: &Entrance, secret: Confidential, arguments: &JoinArgs, pending: &Path) -> Outcome<()> {
    let attempt = if pending.join(ADMITTED).exists() {
        Attempt::Repeated
    } else {
        Attempt::First
    };
    let toward = entrance
        .addresses()?
        .into_values()
        .next()
        .context("the token names no server")?;
    let verdict = departed::clear_away(home)?;
    let setup = Setup::new(&arguments.machine, home, toward, attempt)?;
    files::make_private(pending)?;
    let (mut applicants, mut keys) = (BTreeMap::new(), BTreeMap::new());
    for role in ROLES {
        let applicant = Applicant::kept_at(&key_file(pending, role))?;
        keys.insert(role, applicant.key()?);
        applicants.insert(role, applicant);
    }
    let recipient = Recipient::generate()?;
    let candidate = Candidate {
        keys,
        name: setup.name.clone(),
        address: setup.address.address.ip(),
        meta_port: setup.port(Role::Meta),
        keys_port: setup.port(Role::Keys),
        storage_ports: setup.disks.keys().copied().collect(),
    };
    let application = Box::new(MachineApplication {
        secret,
        candidate,
        to: recipient.public_key(),
    });
    let request = match &setup.stores[..] {
        [] => GuestRequest::JoinMachine(application),
        stores => GuestRequest::JoinWithStores(application, stores.to_vec()),
    };
    let GuestResponse::MachineAdmitted(admission) = block_on(entrance.ask(&request))? else {
        return Err(Failure::new("the key server has given an unexpected answer"));
    };
    let installer = Installer {
        home,
        setup: &setup,
        admission: &admission,
        recipient,
    };
    let complete = || -> Outcome<()> {
        files::replace(&pending.join(ADMITTED), "")?;
        verdict.revise(home, &admission.servers)?;
        installer.install(&applicants)?;
        Ok(files::replace(&pending.join(INSTALLED), "")?)
    };
    let installed = complete().map_err(|failure| failure.error);
    installed.context("the join is not complete; remove the cause and repeat the command")?;
    Ok(())
}

struct Installer<'a> {
    home: &'a Home,
    setup: &'a Setup,
    admission: &'a MachineAdmission,
    recipient: Recipient,
}

impl Installer<'_> {
    fn install(&self, applicants: &BTreeMap<Role, Applicant>) -> Outcome<()> {
        let mut storage_ports = self.setup.disks.keys().copied();
        for (name, certificate) in &self.admission.members {
            let applicant = applicants.get(&name.role).context("a role is unknown")?;
            let credentials = applicant.admitted(self.admission.authority.clone(), certificate.clone())?;
            let mut cluster = ClusterConfig::new(credentials.cluster(), self.admission.servers.clone());
            (cluster.follow_moves, cluster.byzantine) = (true, self.admission.byzantine);
            let port = match name.role {
                Role::Admin | Role::Client => {
                    writer::save_credentials(&writer::credentials_of(&self.home.directory, name.role), &credentials)?;
                    config::write(&self.home.directory.join(CLUSTER_FILE), &cluster)?;
                    continue;
                }
                Role::Storage => storage_ports.next().context("there are more nodes than disks")?,
                Role::Meta | Role::Keys => self.setup.port(name.role),
            };
            let at = self.setup.address.with_port(port);
            cluster.set_address(*name, at.clone());
            self.install_server(&credentials, &cluster, &at)?;
        }
        Ok(())
    }

    fn install_server(&self, credentials: &Credentials, cluster: &ClusterConfig, at: &HostPort) -> Outcome<()> {
        let name = credentials.name();
        let (directory, file) = (self.home.of(name), self.home.file_of(name));
        // This machine had the place before. What it knew then must not vote again.
        if Credentials::load(&directory.join("credentials")).is_ok_and(|it| it.issue() != credentials.issue()) {
            departed::put_aside(self.home, name)?;
        } else if file.exists() {
            return Ok(());
        }
        let is_own = |key: KeyFile| match key {
            KeyFile::Metadata => name.role == Role::Meta,
            KeyFile::Authority | KeyFile::Files => name.role == Role::Keys,
        };
        writer::write_server(&directory, |secrets| {
            writer::save_credentials(secrets, credentials)?;
            for (key, sealed) in self.admission.keys.iter().filter(|(key, _)| is_own(*key)) {
                envelope::save_file(&self.recipient, secrets, *key, sealed)?;
            }
            Ok(description::node_file(cluster, self.setup.node(self.home, name, at)?))
        })
    }
}
