//! The command line. The doc comments of these types are the text of `--help`.

mod access;
mod audit;
mod backup;
mod compliance;
mod conflicts;
mod csi;
mod dev;
mod feed;
mod gateway;
mod health;
mod import;
mod keys;
mod machines;
mod members;
mod observe;
mod planner;
mod principals;
mod scrub;
mod servers;
mod show;
mod sla;
mod snapshot;
mod traces;
mod txn;
mod upgrade;
mod volumes;

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::{Args, Parser, Subcommand};
use dfs_common::{ConflictPolicy, Level, Profile, TrashTime};

pub(crate) use access::{AclVerb, TokenVerb};
pub(crate) use audit::{AuditVerb, WitnessTo};
pub(crate) use backup::{BackupCreateArgs, BackupRestoreArgs, BackupVerb, ChoiceArgs, DrillArgs, RepositoryArgs};
pub(crate) use compliance::{ComplianceVerb, Framework, ReportArgs};
pub(crate) use conflicts::{ConflictsVerb, ResolveArgs};
pub(crate) use csi::{CsiArgs, CsiVerb};
pub(crate) use dev::{DataArgs, DevVerb};
pub(crate) use feed::{DuArgs, FeedRunArgs, FeedVerb, WatchArgs};
pub(crate) use gateway::{GatewayArgs, NearArgs, S3KeyVerb, S3LimitVerb, S3Verb, WarmArgs, cache_size, domain_name};
pub(crate) use health::{EventsArgs, HealthArgs, HealthVerb};
pub(crate) use import::{ImportArgs, TiedArgs};
pub(crate) use keys::{BackupArgs, CustodiansVerb, KeysArgs, KeysVerb, RestoreArgs, ShredArgs};
pub(crate) use machines::{BootstrapArgs, DomainArgs, EmptyingArgs, JoinArgs, MachineArgs, MachineVerb, RecoverArgs};
pub(crate) use members::{CertVerb, ClientVerb, CredentialsVerb, HomeArgs, JoinTokenArgs, LoginArgs, LoginVerb};
pub(crate) use observe::{BenchArgs, BundleArgs, DebugVerb, ProfileArgs};
pub(crate) use planner::{GoalArgs, PlanArgs, PlanVerb, RiskArgs};
pub(crate) use principals::{
    GroupVerb, MapArgs, NameArgs, NameShowArgs, Named, NoMapArgs, PrincipalVerb, RoleVerb, RosterVerb, UserArgs,
    UserVerb,
};
pub(crate) use scrub::{ScrubArgs, ScrubVerb};
pub(crate) use servers::{ConvertArgs, EvidenceArgs, MetaArgs, MetaVerb, NodeVerb, ServeArgs, ServerVerb};
pub(crate) use show::{ClusterArgs, Format, ShowArgs, WhereArgs, seconds};
pub(crate) use sla::{RecordArgs, SlaArgs, SlaVerb};
pub(crate) use snapshot::{CloneArgs, InventoryArgs, NamedArgs, PatienceArgs, SnapshotVerb};
pub(crate) use traces::{
    ConsoleArgs, Dimension, HistoryArgs, Level as LogLevel, LogsArgs, Order, PeriodArg, TopArgs, TraceArgs, TraceVerb,
    WhyArgs,
};
pub(crate) use txn::{TxnRunArgs, TxnVerb};
pub(crate) use upgrade::UpgradeVerb;
pub(crate) use volumes::{LimitArgs, QuotaVerb, VolumeArgs, VolumeVerb};

const EXIT_CODES: &str =
    "Exit codes: 0 done (health: ok), 1 failed (chain verify: replicas differ), 2 called wrongly, \
    3 the cluster is not healthy, 4 no metadata server answers.

A cluster is found by --cluster FILE, else DFS_CLUSTER, else the last development cluster, else that of dfs login, else /etc/dfs/cluster.toml.";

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

/// Where and what to log.
#[derive(Debug, Args)]
pub(crate) struct LogArgs {
    /// What to log: error, warn, info, debug, or a filter as in RUST_LOG [default: info for servers
    /// and mounts, off for other commands]
    #[arg(id = "log", long, global = true, value_name = "FILTER", help_heading = "Logging")]
    pub(crate) filter: Option<String>,
    /// Log as JSON, one object per line
    #[arg(id = "log-json", long, global = true, help_heading = "Logging")]
    pub(crate) json: bool,
    /// Log to this file. At 16 MiB it is renamed to FILE.1, and three earlier files are kept
    /// [default: stderr; for a mount in the background, ~/.local/state/dfs/mount-PATH.log]
    #[arg(id = "log-file", long, global = true, value_name = "FILE", help_heading = "Logging")]
    pub(crate) file: Option<PathBuf>,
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
    Shred(ShredArgs),
    /// Show the leader, members, nodes, capacity and chains
    Status(ShowArgs),
    /// Check whether everything is well (exit code 0 only if it is)
    Health(HealthArgs),
    /// Rank the nodes by the risk that they bring the system down, and list what stops with them
    Risk(RiskArgs),
    /// Plan how many replicas an availability needs, and compare that with the cluster
    Plan(PlanArgs),
    /// List when findings of `dfs health` were raised and cleared
    Events(EventsArgs),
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
    Where(WhereArgs),
    /// Read and decrypt every block of a file on every replica
    Verify(VerifyArgs),
    /// Read and write levels and the conflict policy, of a file or of new files in a directory
    #[command(subcommand)]
    Policy(PolicyVerb),
    /// Users of the cluster: add, list, disable them, issue their credentials
    #[command(subcommand)]
    User(UserVerb),
    /// Services: users for programs, which have lasting credentials and do not log in
    #[command(subcommand)]
    Service(PrincipalVerb<NoMapArgs>),
    /// Mapped hosts: machines that speak for some uids only, and whose root is squashed
    #[command(subcommand)]
    Host(PrincipalVerb<MapArgs>),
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
    Why(WhyArgs),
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
    History(HistoryArgs),
    /// Run the CSI driver, with which Kubernetes makes and mounts volumes
    #[command(subcommand)]
    Csi(CsiVerb),
    /// Mount in a temporary directory, until standard input is closed
    #[command(hide = true)]
    PrivateMount(ClusterArgs),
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
    Show {
        /// Number of the chain
        id: u32,
        #[command(flatten)]
        show: ShowArgs,
    },
    /// Print chains and resyncs as they change, until interrupted
    Watch {
        /// Print once and exit
        #[arg(long)]
        once: bool,
        /// Exit when the cluster is healthy
        #[arg(long)]
        until_healthy: bool,
        /// Seconds between two updates
        #[arg(long, default_value_t = 1.0, value_name = "SECONDS", value_parser = show::fractional_seconds)]
        interval: f64,
        #[command(flatten)]
        show: ShowArgs,
    },
    /// Compare all replicas by version and digest
    Verify {
        /// Chains to compare [default: all]
        ids: Vec<u32>,
        /// Also read and hash the stored data, not only compare what is recorded about it
        #[arg(long)]
        deep: bool,
        #[command(flatten)]
        show: ShowArgs,
    },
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
    Show {
        /// Number from `dfs session list`
        session: u64,
        #[command(flatten)]
        show: ShowArgs,
    },
    /// End a session: others get its locks at once, and what its mount had not sent is lost
    Evict {
        /// Number from `dfs session list`
        session: u64,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum LeaseVerb {
    /// List the mounts that cache a file or directory, buffer writes to it, hold it, or run a
    /// program from it
    List(WhereArgs),
}

#[derive(Debug, Subcommand)]
pub(crate) enum LockVerb {
    /// List the locks of a file, with the mounts and processes that have them
    List(WhereArgs),
    /// End the sessions of all mounts that have locks of the file: what they had not sent is lost
    Break {
        /// A file on a mount
        path: PathBuf,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
}

#[derive(Debug, Args)]
pub(crate) struct VerifyArgs {
    /// A file on a mount, or a directory to verify every regular file below it
    pub(crate) path: PathBuf,
    #[command(flatten)]
    pub(crate) show: ShowArgs,
}

#[derive(Debug, Subcommand)]
pub(crate) enum TrashVerb {
    /// List what was removed below a directory
    List {
        /// A directory on a mount, or a path where one was
        path: PathBuf,
        #[command(flatten)]
        show: ShowArgs,
    },
    /// Give a removed file or directory its name again, with everything that was removed from the
    /// directory
    Restore {
        /// Where it was; or a directory that still exists, for all that was removed below it
        path: PathBuf,
        /// Which one, if several were removed there; otherwise the last
        #[arg(long)]
        id: Option<u64>,
        /// Another place on the same mount
        #[arg(long, value_name = "PATH")]
        to: Option<PathBuf>,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// Remove for good what was removed below a directory
    Empty {
        /// A directory on a mount, or a path where one was
        path: PathBuf,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum PolicyVerb {
    /// Print the policy
    Get {
        /// A file or directory on a mount
        path: PathBuf,
        /// Output format
        #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
        output: Format,
    },
    /// Change the policy: of a file, for programs that open it from now on; of a directory, for
    /// files created in it from now on
    #[command(group = clap::ArgGroup::new("what").args(["read", "write", "profile", "conflict", "trash"]).required(true).multiple(true))]
    Set {
        /// A file or directory on a mount
        path: PathBuf,
        /// What a read must see: ONE (one replica), QUORUM (everything written at QUORUM or ALL),
        /// ALL
        #[arg(long, value_name = "LEVEL")]
        read: Option<Level>,
        /// How many replicas must have a write before it is acknowledged: ONE, QUORUM, ALL
        #[arg(long, value_name = "LEVEL")]
        write: Option<Level>,
        /// Set both levels: billing (QUORUM, QUORUM), call-records (read ONE, write QUORUM),
        /// analytics (ONE, ONE)
        #[arg(long, value_name = "NAME", conflicts_with_all = ["read", "write"])]
        profile: Option<Profile>,
        /// What to do with two versions that were written independently: lww (the last write wins),
        /// keep-both, app (a program merges them)
        #[arg(long, value_name = "POLICY")]
        conflict: Option<ConflictPolicy>,
        /// How long removed files and directories can be restored: a time such as 30m, 12h or 7d,
        /// or off (the default). New directories in it inherit this
        #[arg(long, value_name = "TIME")]
        trash: Option<TrashTime>,
        /// Also change everything below the directory
        #[arg(long, short = 'R')]
        recursive: bool,
    },
    /// Print or change the lowest level at which any write is acknowledged, whatever a file's
    /// policy or a mount's options say
    Floor {
        /// ONE (no floor), QUORUM, ALL (nothing can be written while a replica is away)
        #[arg(long, value_name = "LEVEL")]
        write: Option<Level>,
        #[command(flatten)]
        show: ShowArgs,
    },
}

#[derive(Debug, Args)]
pub(crate) struct InitArgs {
    /// Directory to create; must not exist, or be empty
    pub(crate) directory: PathBuf,
    /// A metadata server and the address where the others reach it; repeat for each (usually three)
    #[arg(long, value_name = "ID=HOST:PORT", required = true)]
    pub(crate) meta: Vec<String>,
    /// A storage node and the address where the others reach it; repeat for each (at least three).
    /// With key servers, they can join later instead
    #[arg(long, value_name = "ID=HOST:PORT", required_unless_present = "keys")]
    pub(crate) storage: Vec<String>,
    /// A key server and the address where the others reach it; repeat for each (usually three).
    /// Without any, all clients share one key, which can be neither rotated nor destroyed
    #[arg(long, value_name = "ID=HOST:PORT")]
    pub(crate) keys: Vec<String>,
    /// Data directory of every node; `{}` becomes the node's name [default: data beside its
    /// node.toml]
    #[arg(long, value_name = "DIR")]
    pub(crate) data: Option<String>,
    /// Byzantine mode: exactly four metadata servers, of which one may lie
    #[arg(long)]
    pub(crate) byzantine: bool,
}

#[derive(Debug, Args)]
pub(crate) struct MountArgs {
    /// An empty directory
    pub(crate) mount_point: PathBuf,
    #[command(flatten)]
    pub(crate) cluster: ClusterArgs,
    /// Stay in the foreground
    #[arg(long, short)]
    pub(crate) foreground: bool,
    /// ro, rw, nodev (default), dev, nosuid (default), suid, exec, noexec, noatime (default),
    /// relatime, sync, dirsync, noacl, allow_other, noallow_other; read=LEVEL, write=LEVEL (ONE,
    /// QUORUM, ALL) or profile=NAME override every file's policy; token=FILE; cache=DIR and
    /// cache_size=SIZE for a disk cache; rack=NAME and site=NAME to prefer replicas there;
    /// wait=TIME for a cluster that does not answer yet (80s with _netdev or nofail); remount;
    /// SELinux contexts (comma-separated). In fstab, write allow_dev and allow_suid for dev and
    /// suid
    #[arg(short = 'o', value_name = "OPTIONS")]
    pub(crate) options: Vec<String>,
    /// Export metrics for Prometheus at this address, as with -o metrics=ADDRESS:PORT
    #[arg(long, value_name = "ADDRESS:PORT")]
    pub(crate) metrics: Option<SocketAddr>,
    /// Mount only the directory of this token, with its permissions (see: dfs token --help)
    #[arg(long, value_name = "FILE")]
    pub(crate) token: Option<PathBuf>,
    /// Checks everything but mounts nothing, as mount(8) asks with -f
    #[arg(long, hide = true)]
    pub(crate) fake: bool,
    #[arg(long, hide = true)]
    pub(crate) own_session: bool,
}

#[derive(Debug, Args)]
pub(crate) struct GuardArgs {
    pub(crate) mount_point: PathBuf,
    /// The process that serves the mount
    pub(crate) process: u32,
}

#[derive(Debug, Args)]
pub(crate) struct UmountArgs {
    /// The mount point
    pub(crate) mount_point: PathBuf,
    /// Unmount even if it is busy or its cluster is dead: abort operations in progress and detach
    #[arg(long, short)]
    pub(crate) force: bool,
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
