//! `dfs join` with a machine's token.
//!
//! The machine's private keys are saved before it asks, and the key service knows it by them. So a
//! join that was interrupted anywhere goes on when it is repeated.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use anyhow::Context;
use dfs_common::Role;
use dfs_common::config::ClusterConfig;
use dfs_common::wire::machines::{Candidate, KeyFile, MachineAdmission, MachineApplication};
use dfs_common::wire::members::{Confidential, GuestRequest, GuestResponse};
use dfs_crypto::certificate::{Applicant, Fingerprint, read_certificate};
use dfs_crypto::{Credentials, Recipient, envelope};

use super::home::Home;
use super::services;
use super::setup::{Attempt, Setup};
use crate::args::JoinArgs;
use crate::config::{self, ADMIN_CREDENTIALS};
use crate::failure::{Code, Failure, Outcome};
use crate::files::{self, CLUSTER_FILE};
use crate::members::entrance::Entrance;
use crate::system::runtime::block_on;
use crate::{init, output};

const ROLES: [Role; 5] = [Role::Meta, Role::Keys, Role::Storage, Role::Client, Role::Admin];

/// In the directory of a join, from the key service's answer on, and from its last file on.
const ADMITTED: &str = "admitted";
const INSTALLED: &str = "installed";

pub(crate) fn join(entrance: &Entrance, secret: Confidential, arguments: &JoinArgs) -> Outcome {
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
        output::complain(
            "this machine has joined with that token already; for more disks, get another: dfs machine add",
        );
    } else {
        apply(&home, entrance, secret, arguments, &pending)?;
    }
    services::start(&home)?;
    block_on(services::wait_for_servers(&home))?;
    Ok(Code::Ok)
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
    let setup = Setup::new(&arguments.machine, home, toward, attempt)?;
    init::make_private(pending)?;
    let key_file = |role: Role| pending.join(format!("{role}.pem"));
    let (mut applicants, mut keys) = (BTreeMap::new(), BTreeMap::new());
    for role in ROLES {
        let applicant = Applicant::kept_at(&key_file(role))?;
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
    let request = GuestRequest::JoinMachine(Box::new(MachineApplication {
        secret,
        candidate,
        to: recipient.public_key(),
    }));
    let GuestResponse::MachineAdmitted(admission) = block_on(entrance.ask(&request))? else {
        return Err(Failure::new("the key server has given an unexpected answer"));
    };
    let installer = Installer {
        home,
        setup: &setup,
        admission: &admission,
        recipient,
    };
    let installed = files::replace(&pending.join(ADMITTED), "")
        .and_then(|()| installer.install(&applicants))
        .and_then(|()| files::replace(&pending.join(INSTALLED), ""));
    installed.context("the join is not complete; remove the cause and repeat the command")?;
    ROLES.into_iter().try_for_each(|role| fs::remove_file(key_file(role)))?;
    Ok(())
}

struct Installer<'a> {
    home: &'a Home,
    setup: &'a Setup,
    admission: &'a MachineAdmission,
    recipient: Recipient,
}

impl Installer<'_> {
    fn install(&self, applicants: &BTreeMap<Role, Applicant>) -> anyhow::Result<()> {
        let mut storage_ports = self.setup.disks.keys().copied();
        for (name, certificate) in &self.admission.members {
            let applicant = applicants.get(&name.role).context("a role is unknown")?;
            let credentials = applicant.admitted(self.admission.authority.clone(), certificate.clone())?;
            let mut cluster = ClusterConfig::new(credentials.cluster(), self.admission.servers.clone());
            (cluster.follow_moves, cluster.byzantine) = (true, self.admission.byzantine);
            let port = match name.role {
                Role::Admin | Role::Client => {
                    self.install_tools(&credentials, &cluster)?;
                    continue;
                }
                Role::Storage => storage_ports.next().context("there are more nodes than disks")?,
                Role::Meta | Role::Keys => self.setup.port(name.role),
            };
            cluster.set_address(*name, self.setup.address.with_port(port));
            self.install_server(&credentials, &cluster, port)?;
        }
        Ok(())
    }

    fn install_tools(&self, credentials: &Credentials, cluster: &ClusterConfig) -> anyhow::Result<()> {
        let is_admin = credentials.name().role == Role::Admin;
        let directory = self
            .home
            .directory
            .join(if is_admin { ADMIN_CREDENTIALS } else { "credentials" });
        init::make_private(&directory)?;
        credentials.save(&directory)?;
        config::write(&self.home.directory.join(CLUSTER_FILE), cluster)
    }

    fn install_server(&self, credentials: &Credentials, cluster: &ClusterConfig, port: u16) -> anyhow::Result<()> {
        let name = credentials.name();
        let (directory, file) = (self.home.of(name), self.home.file_of(name));
        let secrets = directory.join("credentials");
        // This machine had the place before. What it knew then must not vote again.
        if let Some(before) = Credentials::load(&secrets)
            .ok()
            .filter(|it| it.issue() != credentials.issue())
        {
            services::stop_one(self.home, name)?;
            fs::rename(
                &directory,
                directory.with_extension(format!("replaced-{}", before.issue())),
            )?;
        } else if file.exists() {
            return Ok(());
        }
        init::make_private(&secrets)?;
        credentials.save(&secrets)?;
        let is_own = |key: KeyFile| {
            name.role
                == if key == KeyFile::Metadata {
                    Role::Meta
                } else {
                    Role::Keys
                }
        };
        for (key, sealed) in self.admission.keys.iter().filter(|(key, _)| is_own(*key)) {
            envelope::save_file(&self.recipient, &secrets, *key, sealed)?;
        }
        config::write(&file, &self.setup.node_file(self.home, cluster, name, port)?)
    }
}
