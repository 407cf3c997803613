//! `dfs`: the servers, the mount, the development cluster and every administrative command in one
//! binary.
//!
//! A command validates its arguments before it changes anything, reports an error in one line on
//! stderr, and ends with one of the exit codes of [`Code`].

mod args;
mod audit;
mod backup;
mod bench;
mod bundle;
mod calling;
mod cluster;
mod columns;
mod conflicts;
mod csi;
mod feed;
mod help;
mod import;
#[cfg(test)]
mod interface;
mod keys;
mod machine;
mod members;
mod namespace;
mod observe;
mod own_mount;
mod planner;
mod principals;
mod profile;
mod program;
#[cfg(test)]
mod reference;
mod sla;
mod snapshot;
mod tiering;
mod txn;
mod upgrade;
mod web;

use dfs_admin::{Admin, Place};
use dfs_command::{Code, Failure, Outcome, files, output, system};
use dfs_daemon::mounting::{self, guard};
use dfs_daemon::server::serve;
use dfs_setup::init;
use dfs_setup::members::credentials;

use crate::args::compliance::ComplianceVerb;
use crate::args::members::ClientVerb;
use crate::args::observe::DebugVerb;
use crate::args::principals::UserVerb;
use crate::args::sla::SlaVerb;
use crate::args::{Cli, Verb};
use crate::cluster::{chain, chunks, health, node, resync, scrub, session, tables, verify};
use crate::namespace::{access, du, lease, lock, policy, quota, trash, volume};
use crate::principals::{token, users};

fn main() -> std::process::ExitCode {
    dfs_allocator::configure();
    // Only the owner may read data, logs and credentials, whatever the shell's umask is.
    system::process::restrict_umask();
    // With huge pages of 2 MiB, a process needs two to four times the memory, and is no faster.
    let _ = nix::sys::prctl::set_thp_disable(true);
    program::run(std::env::args_os(), command)
}

#[allow(clippy::too_many_lines, reason = "one line for each verb")]
fn command(cli: &Cli) -> Outcome {
    match &cli.verb {
        Verb::Dev(verb) => dfs_setup::dev::run(verb),
        Verb::Mount(it) => mounting::mount(it, &cli.log, &cli.tracing).inspect(|_| {
            if it.temporary {
                own_mount::clear_away(&it.mount_point);
            }
        }),
        Verb::Umount(arguments) => mounting::umount(arguments),
        Verb::GuardMount(arguments) => guard::run(arguments),
        Verb::Import(arguments) => import::run(arguments),
        Verb::RunTied(arguments) => import::run_tied(arguments),
        Verb::Bootstrap(arguments) => dfs_setup::machine::bootstrap::bootstrap(arguments),
        Verb::Machine(verb) => machine::run(verb),
        Verb::Recover(arguments) => dfs_setup::machine::recover::recover(arguments),
        Verb::Init(arguments) => init::run(arguments),
        Verb::Serve(arguments) => serve::any(arguments, &cli.tracing),
        Verb::Meta(arguments) => match (&arguments.verb, &arguments.serve) {
            (Some(verb), _) => dfs_setup::servers::byzantine::run(verb),
            (None, Some(serve)) => serve::meta(serve, &cli.tracing),
            (None, None) => Err(needs_config("meta")),
        },
        Verb::Keys(arguments) => match (&arguments.verb, &arguments.serve) {
            (Some(verb), _) => keys::run(verb),
            (None, Some(serve)) => serve::keys(serve, &cli.tracing),
            (None, None) => Err(needs_config("keys")),
        },
        Verb::Shred(arguments) => arguments.print(Admin::shred, keys::show::print),
        Verb::Storage(arguments) => serve::storage(arguments, &cli.tracing),
        Verb::Status(arguments) => calling::list(arguments, Admin::status, tables::print_status),
        Verb::Health(arguments) => health::run(arguments),
        Verb::Events(arguments) => arguments.print(Admin::events, |all| health::print_events(all)),
        Verb::Risk(arguments) => planner::risk::run(arguments),
        Verb::Plan(arguments) => planner::plan::run(arguments),
        Verb::Chain(verb) => chain::run(verb),
        Verb::Scrub(verb) => scrub::run(verb),
        Verb::Node(verb) => node::run(verb),
        Verb::Credentials(verb) => credentials::run(verb),
        Verb::Join(arguments) => dfs_setup::members::join::run(arguments),
        Verb::Client(ClientVerb::Token(it)) => it.token(Admin::client_token),
        Verb::Login(arguments) => dfs_setup::members::login::login(arguments),
        Verb::Logout(arguments) => dfs_setup::members::login::logout(arguments),
        Verb::Whoami(cluster) => dfs_setup::members::login::whoami(cluster),
        Verb::Cert(verb) => members::cert::run(verb),
        Verb::Resync(verb) => resync::run(verb),
        Verb::Session(verb) => session::run(verb),
        Verb::Upgrade(verb) => upgrade::run(verb),
        Verb::Removal(verb) => volume::removal(verb),
        Verb::Class(verb) => tiering::class(verb),
        Verb::Tier(verb) => tiering::tier(verb),
        Verb::Trash(verb) => trash::run(verb),
        Verb::Lease(verb) => lease::run(verb),
        Verb::Lock(verb) => lock::run(verb),
        Verb::Clone(arguments) => namespace::clone::run(arguments),
        Verb::Txn(verb) => txn::run(verb),
        Verb::Warm(arguments) => namespace::warm::run(arguments),
        Verb::Gateway(arguments) => dfs_daemon::gateway::serve(arguments, &cli.tracing),
        Verb::S3(verb) => principals::s3::manage(verb),
        Verb::Du(arguments) => du::run(arguments),
        Verb::Watch(arguments) => feed::watch(arguments),
        Verb::Feed(verb) => feed::run(verb),
        Verb::Snapshot(verb) => snapshot::run(verb),
        Verb::Backup(verb) => backup::run(verb),
        Verb::Inventory(arguments) => snapshot::listing::inventory(arguments),
        Verb::Where(arguments) => arguments.print(Admin::locate, chunks::print),
        Verb::Verify(arguments) => verify::run(arguments),
        Verb::Policy(verb) => policy::run(verb),
        Verb::User(UserVerb::Any(verb)) => users::run(verb, &users::USERS),
        Verb::User(UserVerb::Import(arguments)) => principals::import::run(arguments),
        Verb::User(UserVerb::Login(verb)) => members::ways::set(verb),
        Verb::Service(verb) => users::run(verb, &users::SERVICES),
        Verb::Host(verb) => users::run(verb, &users::HOSTS),
        Verb::Role(verb) => principals::roster::role(verb),
        Verb::Group(verb) => principals::roster::group(verb),
        Verb::Quota(verb) => quota::run(verb),
        Verb::Token(verb) => token::run(verb),
        Verb::Volume(verb) => volume::run(verb),
        Verb::Acl(verb) => access::run(verb),
        Verb::Audit(verb) => audit::run(verb),
        Verb::Compliance(ComplianceVerb::Report(it)) => it.print(Admin::compliance_report, |report| {
            output::document(report.to_string().trim_end());
        }),
        Verb::Sync(args) => files::make_durable(&Place::of_directory(&args.path)?.mount.mount_point).map(|()| Code::Ok),
        Verb::Conflicts(verb) => conflicts::run(verb),
        Verb::Why(arguments) => observe::why::run(arguments),
        Verb::Top(arguments) => observe::top::run(arguments),
        Verb::Logs(arguments) => observe::logs::run(arguments),
        Verb::Trace(verb) => observe::traces::run(verb),
        Verb::Sla(SlaVerb::Record(arguments)) => sla::record::run(arguments),
        Verb::Sla(SlaVerb::Report(arguments)) => sla::report::run(arguments),
        Verb::Console(arguments) => web::console(arguments),
        Verb::History(arguments) => arguments.print(Admin::history, observe::history::print),
        Verb::Csi(verb) => csi::run(verb, &cli.log),
        Verb::Api(arguments) => web::api(arguments),
        Verb::Profile(arguments) => profile::run(arguments),
        Verb::Bench(arguments) => bench::run(arguments),
        Verb::Debug(DebugVerb::Bundle(arguments)) => bundle::run(arguments),
        Verb::Version => Ok(version()),
        Verb::Help { verbs } => help::print(verbs),
        Verb::Completions { shell } => Ok(help::completions(*shell)),
        Verb::Manpages { directory } => help::manpages(directory),
    }
}

fn needs_config(role: &str) -> Failure {
    Failure::usage(format!("dfs {role} needs --config FILE, or a verb: dfs {role} --help"))
}

fn version() -> Code {
    let program = dfs_tasks::program();
    output::line(&format!("dfs {} (protocol {})", program.version, program.protocol));
    Code::Ok
}
