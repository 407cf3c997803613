//! Arguments about whole machines.

use clap::Subcommand;
use dfs_admin::machine::list::DomainArgs;
use dfs_admin::machine::manage::{EmptyingRequest, MachineMaintenance};
use dfs_admin::machine::tokens::{JoinRevocation, MachineAddition, MachineReplacement};
use dfs_command::ShowArgs;
use dfs_setup::args::machines::LocalArgs;

use crate::calling::{Action, Query};

#[derive(Debug, Subcommand)]
pub(crate) enum MachineVerb {
    /// List the machines with their servers, state and space
    List(ShowArgs),
    /// Print a token with which machines join, or bring more disks
    Add(Action<MachineAddition>),
    /// Print a token with which a new machine takes over all roles of this one, dead or alive
    Replace(Action<MachineReplacement>),
    /// List the join tokens that can still be used, also those of hosts and storage nodes
    Tokens(ShowArgs),
    /// Revoke a join token
    Revoke(Action<JoinRevocation>),
    /// Move all data of machines to others
    Drain(Action<EmptyingRequest>),
    /// Cancel a drain or a removal
    Undrain(Action<DomainArgs>),
    /// Drain machines, revoke their certificates and forget them
    Remove(Action<EmptyingRequest>),
    /// Keep the place of machines while they are down: no data is copied to others
    Maintenance(Action<MachineMaintenance>),
    /// Check whether these machines could be stopped now, all together (exit code 3 if not)
    OkToStop(Query<DomainArgs>),
    /// Start the servers of this machine; it finds disks that have other mount points now
    Start(LocalArgs),
    /// Stop the servers of this machine
    Stop(LocalArgs),
}
