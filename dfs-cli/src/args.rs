//! The command line. The doc comments of these types are the text of `--help`.

pub(crate) mod access;
pub(crate) mod audit;
pub(crate) mod backup;
pub(crate) mod compliance;
pub(crate) mod conflicts;
pub(crate) mod csi;
pub(crate) mod feed;
pub(crate) mod gateway;
pub(crate) mod health;
pub(crate) mod import;
pub(crate) mod keys;
pub(crate) mod machines;
pub(crate) mod members;
pub(crate) mod observe;
pub(crate) mod planner;
pub(crate) mod principals;
pub(crate) mod scrub;
pub(crate) mod servers;
pub(crate) mod sla;
pub(crate) mod snapshot;
pub(crate) mod tiering;
pub(crate) mod traces;
pub(crate) mod txn;
pub(crate) mod upgrade;
pub(crate) mod volumes;
pub(crate) mod web;

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand};
use dfs_admin::PathRequest;
use dfs_admin::cluster::chain::{ChainRequest, ChainVerification};
use dfs_admin::cluster::health::EventsRequest;
use dfs_admin::cluster::session::SessionRequest;
use dfs_admin::keys::retire::ShredRequest;
use dfs_admin::namespace::policy::{FloorRequest, PolicyRequest};
use dfs_admin::namespace::trash::restore::TrashRestore;
use dfs_admin::observe::history::HistoryRequest;
use dfs_admin::observe::why::WhyRequest;
use dfs_admin::principals::manage::{HostRequest, PrincipalRequest};
use dfs_command::{ClusterArgs, ShowArgs};
use dfs_daemon::args::{GatewayArgs, GuardArgs, LogArgs, MountArgs, ServeArgs, TraceArgs, UmountArgs};
use dfs_setup::args::dev::DevVerb;
use dfs_setup::args::machines::{BootstrapArgs, InitArgs, JoinArgs, RecoverArgs};
use dfs_setup::args::members::{CredentialsVerb, HomeArgs, LoginArgs};

use crate::args::access::{AclVerb, TokenVerb};
use crate::args::audit::AuditVerb;
use crate::args::backup::BackupVerb;
use crate::args::compliance::ComplianceVerb;
use crate::args::conflicts::ConflictsVerb;
use crate::args::csi::CsiVerb;
use crate::args::feed::{DuArgs, FeedVerb, WatchArgs};
use crate::args::gateway::{S3Verb, WarmArgs};
use crate::args::health::HealthArgs;
use crate::args::import::{ImportArgs, TiedArgs};
use crate::args::keys::KeysArgs;
use crate::args::machines::MachineVerb;
use crate::args::members::{CertVerb, ClientVerb};
use crate::args::observe::{BenchArgs, DebugVerb, ProfileArgs};
use crate::args::planner::{PlanArgs, RiskArgs};
use crate::args::principals::{GroupVerb, PrincipalVerb, RoleVerb, UserVerb};
use crate::args::scrub::ScrubVerb;
use crate::args::servers::{MetaArgs, NodeVerb};
use crate::args::sla::SlaVerb;
use crate::args::snapshot::{CloneArgs, InventoryArgs, SnapshotVerb};
use crate::args::traces::{LogsArgs, TopArgs, TraceVerb};
use crate::args::txn::TxnVerb;
use crate::args::upgrade::UpgradeVerb;
use crate::args::volumes::{QuotaVerb, VolumeVerb};
use crate::args::web::{ApiArgs, ConsoleArgs};
use crate::calling::{Action, Query};

const EXIT_CODES: &str =
    "Exit codes: 0 done (health: ok), 1 failed (chain verify: replicas differ), 2 called wrongly, \
    3 the cluster is not healthy, 4 no metadata server answers.

A cluster is found by --cluster FILE, else DFS_CLUSTER, else the last development cluster, else that of dfs login, else /etc/dfs/cluster.toml.

A PATH is on a mount, or in the cluster if it is written like dfs:/projects.";

/// dfs, a distributed file system
#[derive(Debug, Parser)]
#[command(name = "dfs", version, about, after_help = EXIT_CODES, propagate_version = false, disable_help_subcommand = true)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) log: LogArgs,
    #[command(flatten)]
    pub(crate) tracing: TraceArgs,
    #[command(subcommand)]
    pub(crate) verb: Verb,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Run a whole cluster on this machine: start, inspect, break, repair, stop
    #[command(subcommand)]
    Dev(DevVerb),
    /// Mount a cluster on a directory
    Mount(MountArgs),
    /// Unmount a cluster, and wait until the last changes are sent
    Umount(UmountArgs),
    /// Ends the requests of a mount after its process was killed
    #[command(hide = true)]
    GuardMount(GuardArgs),
    /// Copy a tree from any file system, or a cluster of an old release, into a mount
    Import(ImportArgs),
    /// Runs a program that ends with the process that started it
    #[command(hide = true)]
    RunTied(TiedArgs),
    /// Found a cluster on this machine, start it, and print the token for other machines
    Bootstrap(BootstrapArgs),
    /// Machines with all their servers: list, add, drain, replace, remove
    #[command(subcommand)]
    Machine(MachineVerb),
    /// Make a cluster from what is left on this machine, when most metadata servers are lost
    Recover(RecoverArgs),
    /// Write keys, certificates and configurations for a cluster that you distribute yourself
    Init(InitArgs),
    /// Run the server that a configuration describes, whatever its role
    Serve(ServeArgs),
    /// Run a metadata server, or move one to another address or machine
    Meta(MetaArgs),
    /// Run a storage node
    Storage(ServeArgs),
    /// Run a key server, or manage keys: status, rotation, backup, custodians
    Keys(KeysArgs),
    /// Destroy the key of a file or volume, so that no copy of its data can be read again
    Shred(Query<ShredRequest>),
    /// Show the leader, members, nodes, capacity and chains
    Status(ShowArgs),
    /// Check whether everything is well (exit code 0 only if it is)
    Health(HealthArgs),
    /// Rank the nodes by the risk that they bring the system down, and list what stops with them
    Risk(RiskArgs),
    /// Plan how many replicas an availability needs, and compare that with the cluster
    Plan(PlanArgs),
    /// List when findings of `dfs health` were raised and cleared
    Events(Query<EventsRequest>),
    /// Replication chains: list, show, watch, verify
    #[command(subcommand)]
    Chain(ChainVerb),
    /// Check all stored data against its checksums: start a round, follow it, list the damage
    #[command(subcommand)]
    Scrub(ScrubVerb),
    /// Storage nodes: list, add, drain, maintain, remove
    #[command(subcommand)]
    Node(NodeVerb),
    /// Join a cluster with a token, as a machine with servers or as a client
    Join(JoinArgs),
    /// Machines that mount: let one join
    #[command(subcommand)]
    Client(ClientVerb),
    /// Log in as a user, with a passphrase or at an identity provider
    Login(LoginArgs),
    /// Remove the credentials of a log-in
    Logout(HomeArgs),
    /// Show whose credentials commands use here
    Whoami(ClusterArgs),
    /// Certificates: show when they expire, renew them, revoke them
    #[command(subcommand)]
    Cert(CertVerb),
    /// Issue certificates where `dfs init` ran; the cluster need not run
    #[command(subcommand)]
    Credentials(CredentialsVerb),
    /// Copying to replicas that are out of sync: status, pause, resume
    #[command(subcommand)]
    Resync(ResyncVerb),
    /// Upgrade without an outage: see who runs what, restart in turn, replace mounts, finalize
    #[command(subcommand)]
    Upgrade(UpgradeVerb),
    /// Sessions of mounts: list them, end one that is stuck
    #[command(subcommand)]
    Session(SessionVerb),
    /// List and restore what was removed from directories with a trash (see: dfs policy set
    /// --trash)
    #[command(subcommand)]
    Trash(TrashVerb),
    /// Removals of whole trees by the cluster: start, list, cancel
    #[command(subcommand)]
    Removal(volumes::RemovalVerb),
    /// Storage classes of disks, such as ssd and hdd: list, assign, release
    #[command(subcommand)]
    Class(tiering::ClassVerb),
    /// Move files between classes, and erasure-code them: by rules, or at once
    #[command(subcommand)]
    Tier(tiering::TierVerb),
    /// Leases on a file or directory: list the mounts that may use it without asking
    #[command(subcommand)]
    Lease(LeaseVerb),
    /// Locks of a file: list them, break them
    #[command(subcommand)]
    Lock(LockVerb),
    /// Make a file that shares the data of another, in an instant
    Clone(CloneArgs),
    /// Transactions: change several files at one instant, or none of them
    #[command(subcommand)]
    Txn(TxnVerb),
    /// Read files into the disk cache of their mount
    Warm(WarmArgs),
    /// Serve directories as S3 buckets
    Gateway(GatewayArgs),
    /// Access keys, bearer tokens and rate limits for gateways
    #[command(subcommand)]
    S3(S3Verb),
    /// Show the size of a tree, which the metadata group adds up
    Du(DuArgs),
    /// Print creations, finished writes, renames and removals from all mounts as JSON lines
    Watch(WatchArgs),
    /// Feeds of changes: deliver them to NATS, files or a command, from a stored position
    #[command(subcommand)]
    Feed(FeedVerb),
    /// Snapshots of volumes: make, list, compare, restore and remove them
    #[command(subcommand)]
    Snapshot(SnapshotVerb),
    /// Backups to a directory or to S3, restores, and standby clusters
    #[command(subcommand)]
    Backup(BackupVerb),
    /// Print the files of a snapshot as JSON lines, with owners, sizes and times
    Inventory(InventoryArgs),
    /// Show where the chunks of a file are stored
    Where(Query<PathRequest>),
    /// Read and decrypt every block of a file, or of all below a directory, on every replica
    Verify(Query<PathRequest>),
    /// Read and write levels and the conflict policy, of a file or of new files in a directory
    #[command(subcommand)]
    Policy(PolicyVerb),
    /// Users of the cluster: add, list, disable them, issue their credentials
    #[command(subcommand)]
    User(UserVerb),
    /// Services: users for programs, which have lasting credentials and do not log in
    #[command(subcommand)]
    Service(PrincipalVerb<PrincipalRequest>),
    /// Mapped hosts: machines that speak for some uids only, and whose root is squashed
    #[command(subcommand)]
    Host(PrincipalVerb<HostRequest>),
    /// Roles, which access lists grant permissions to
    #[command(subcommand)]
    Role(RoleVerb),
    /// Groups, which permission bits and quotas apply to
    #[command(subcommand)]
    Group(GroupVerb),
    /// Quotas of users and groups in a volume
    #[command(subcommand)]
    Quota(QuotaVerb),
    /// Volumes: directories with limits of their own
    #[command(subcommand)]
    Volume(VolumeVerb),
    /// Tokens: let somebody use a directory for a limited time, with limited permissions
    #[command(subcommand)]
    Token(TokenVerb),
    /// Access lists: who may do what with a file, or with everything in a directory
    #[command(subcommand)]
    Acl(AclVerb),
    /// The audit trail: who did what, and what was refused; export it, and check an exported one
    #[command(subcommand)]
    Audit(AuditVerb),
    /// Evidence for auditors: what the cluster did for the controls of GDPR, SOC 2 and ISO 27001
    #[command(subcommand)]
    Compliance(ComplianceVerb),
    /// Make everything that was written through a mount durable now, as sync(1) does on a local
    /// disk
    Sync(SyncArgs),
    /// Conflicting versions of a file that were written independently: list, show, resolve
    #[command(subcommand)]
    Conflicts(ConflictsVerb),
    /// Explain a request that failed or was slow: its cause, the next step, and each hop
    Why(Query<WhyRequest>),
    /// Show who works and who waits, by user, mount, directory, operation, chain or node
    Top(TopArgs),
    /// Print the recent log lines of all servers and mounts
    Logs(LogsArgs),
    /// Traces: list slow and failed requests, follow a command, show who calls whom
    #[command(subcommand)]
    Trace(TraceVerb),
    /// Measure availability, latency and throughput, and report them against objectives
    #[command(subcommand)]
    Sla(SlaVerb),
    /// Show the work of all mounts and the capacity over the last hour, day or month
    History(Query<HistoryRequest>),
    /// Run the CSI driver, with which Kubernetes makes and mounts volumes
    #[command(subcommand)]
    Csi(CsiVerb),
    /// Serve administration over HTTPS, or print a token for that
    Api(ApiArgs),
    /// Serve a web console: health, charts, users, volumes and more
    Console(ConsoleArgs),
    /// Show what programs ask of a mount, and how long it takes
    Profile(ProfileArgs),
    /// Measure a directory with a short workload of small and large files
    Bench(BenchArgs),
    /// Collect what somebody needs to help you with a problem
    #[command(subcommand)]
    Debug(DebugVerb),
    /// Print the version
    Version,
    /// Print the help of a verb, such as: dfs help keys backup
    Help {
        #[arg(value_name = "VERB")]
        verbs: Vec<String>,
    },
    /// Print the script with which a shell completes verbs and options
    Completions { shell: clap_complete::Shell },
    /// Write the manual pages of all verbs
    Manpages {
        /// Such as /usr/local/share/man/man1
        #[arg(value_name = "DIR")]
        directory: PathBuf,
    },
}

#[derive(Debug, Args)]
pub(crate) struct SyncArgs {
    /// Any path on the mount
    #[arg(value_name = "PATH")]
    pub(crate) path: PathBuf,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ChainVerb {
    /// List every chain with its epoch and members
    List(ShowArgs),
    /// Show one chain
    Show(Query<ChainRequest>),
    /// Print chains and resyncs as they change, until interrupted
    Watch {
        /// Print once and exit
        #[arg(long)]
        once: bool,
        /// Exit when the cluster is healthy
        #[arg(long)]
        until_healthy: bool,
        /// Seconds between two updates
        #[arg(long, default_value_t = 1.0, value_name = "SECONDS", value_parser = dfs_command::args::fractional_seconds)]
        interval: f64,
        #[command(flatten)]
        show: ShowArgs,
    },
    /// Compare all replicas by version and digest
    Verify(Query<ChainVerification>),
}

#[derive(Debug, Subcommand)]
pub(crate) enum ResyncVerb {
    /// Show the progress, the speed and the time left
    Status(ShowArgs),
    /// Stop copying until `dfs resync resume`
    Pause(ClusterArgs),
    /// Continue copying
    Resume(ClusterArgs),
}

#[derive(Debug, Subcommand)]
pub(crate) enum SessionVerb {
    /// List the mounts, with their open files and the time since they were last heard from
    List(ShowArgs),
    /// Show one session, with its locks and leases
    Show(Query<SessionRequest>),
    /// End a session: others get its locks at once, and what its mount had not sent is lost
    Evict(Action<SessionRequest>),
}

#[derive(Debug, Subcommand)]
pub(crate) enum LeaseVerb {
    /// List the mounts that cache a file or directory, buffer writes to it, hold it, or run a
    /// program from it
    List(Query<PathRequest>),
}

#[derive(Debug, Subcommand)]
pub(crate) enum LockVerb {
    /// List the locks of a file, with the mounts and processes that have them
    List(Query<PathRequest>),
    /// End the sessions of all mounts that have locks of the file: what they had not sent is lost
    Break(Action<PathRequest>),
}

#[derive(Debug, Subcommand)]
pub(crate) enum TrashVerb {
    /// List what was removed below a directory, which may be gone too
    List(Query<PathRequest>),
    /// Give a removed file or directory its name again, with everything that was removed from the
    /// directory
    Restore(Action<TrashRestore>),
    /// Remove for good what was removed below a directory
    Empty(Action<PathRequest>),
}

#[derive(Debug, Subcommand)]
pub(crate) enum PolicyVerb {
    /// Print the policy
    Get(Query<PathRequest>),
    /// Change the policy: of a file, for programs that open it from now on; of a directory, for
    /// files created in it from now on
    Set(Action<PolicyRequest>),
    /// Print or change the lowest level at which any write is acknowledged, whatever a file's
    /// policy or a mount's options say
    Floor(Query<FloorRequest>),
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn the_command_line_is_sound() {
        Cli::command().debug_assert();
    }

    #[test]
    fn every_verb_has_help() {
        fn check(command: &clap::Command) {
            assert!(command.get_about().is_some(), "{}", command.get_name());
            command.get_subcommands().for_each(check);
        }
        check(&Cli::command());
    }
}
