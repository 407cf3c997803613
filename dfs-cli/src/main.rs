//! `dfs`: the servers, the mount, the development cluster and every administrative command in one
//! binary.
//!
//! A command validates its arguments before it changes anything, reports an error in one line on
//! stderr, and ends with one of the exit codes of [`failure::Code`].
#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "rules for the product"))]

mod addresses;
mod args;
mod audit;
mod backup;
mod bench;
mod bundle;
mod cluster;
mod compliance;
mod config;
mod conflicts;
mod csi;
mod dev;
mod failure;
mod feed;
mod files;
mod gateway;
mod help;
mod import;
mod init;
#[cfg(test)]
mod interface;
mod keys;
mod logging;
mod machine;
mod members;
mod moment;
mod mount_work;
mod mounting;
mod names;
mod namespace;
mod observe;
mod output;
mod planner;
mod principals;
mod profile;
mod program;
#[cfg(test)]
mod reference;
mod server;
mod sla;
mod snapshot;
mod system;
mod txn;
mod upgrade;

use dfs_allocator as _;

use crate::args::{Cli, DebugVerb, Verb};
use crate::cluster::{chain, chunks, health, node, resync, scrub, session, tables, verify};
use crate::failure::{Code, Failure, Outcome};
use crate::members::credentials;
use crate::mounting::guard;
use crate::namespace::{access, du, lease, lock, policy, quota, sync, trash, volume};
use crate::observe::console;
use crate::principals::token;
use crate::server::serve;

fn main() -> std::process::ExitCode {
    // Only the owner may read data, logs and credentials, whatever the shell's umask is.
    system::process::restrict_umask();
    // With huge pages of 2 MiB, a process needs two to four times the memory, and is no faster.
    let _ = nix::sys::prctl::set_thp_disable(true);
    program::run(std::env::args_os(), command)
}

#[allow(clippy::too_many_lines, reason = "one line for each verb")]
fn command(cli: &Cli) -> Outcome {
    match &cli.verb {
        Verb::Dev(verb) => dev::run(verb),
        Verb::Mount(arguments) => mounting::mount(arguments, &cli.log, &cli.tracing),
        Verb::Umount(arguments) => mounting::umount(arguments),
        Verb::GuardMount(arguments) => guard::run(arguments),
        Verb::Import(arguments) => import::run(arguments),
        Verb::RunTied(arguments) => import::run_tied(arguments),
        Verb::Bootstrap(arguments) => machine::bootstrap(arguments),
        Verb::Machine(verb) => machine::run(verb),
        Verb::Recover(arguments) => machine::recover(arguments),
        Verb::Init(arguments) => init::run(arguments),
        Verb::Serve(arguments) => serve::any(arguments, &cli.tracing),
        Verb::Meta(arguments) => match (&arguments.verb, &arguments.serve) {
            (Some(verb), _) => cluster::byzantine::run(verb),
            (None, Some(serve)) => serve::meta(serve, &cli.tracing),
            (None, None) => Err(needs_config("meta")),
        },
        Verb::Keys(arguments) => match (&arguments.verb, &arguments.serve) {
            (Some(verb), _) => keys::run(verb),
            (None, Some(serve)) => serve::keys(serve, &cli.tracing),
            (None, None) => Err(needs_config("keys")),
        },
        Verb::Shred(arguments) => keys::shred(arguments),
        Verb::Storage(arguments) => serve::storage(arguments, &cli.tracing),
        Verb::Status(arguments) => tables::show(arguments),
        Verb::Health(arguments) => health::run(arguments),
        Verb::Events(arguments) => health::events(arguments),
        Verb::Risk(arguments) => planner::risk::run(arguments),
        Verb::Plan(arguments) => planner::plan::run(arguments),
        Verb::Chain(verb) => chain::run(verb),
        Verb::Scrub(verb) => scrub::run(verb),
        Verb::Node(verb) => node::run(verb),
        Verb::Credentials(verb) => credentials::run(verb),
        Verb::Join(arguments) => members::join::run(arguments),
        Verb::Client(verb) => members::join::client(verb),
        Verb::Login(arguments) => members::login::login(arguments),
        Verb::Logout(arguments) => members::login::logout(arguments),
        Verb::Whoami(cluster) => members::login::whoami(cluster),
        Verb::Cert(verb) => members::cert::run(verb),
        Verb::Resync(verb) => resync::run(verb),
        Verb::Session(verb) => session::run(verb),
        Verb::Upgrade(verb) => upgrade::run(verb),
        Verb::Trash(verb) => trash::run(verb),
        Verb::Lease(verb) => lease::run(verb),
        Verb::Lock(verb) => lock::run(verb),
        Verb::Clone(arguments) => namespace::clone::run(arguments),
        Verb::Txn(verb) => txn::run(verb),
        Verb::Warm(arguments) => namespace::warm::run(arguments),
        Verb::Gateway(arguments) => gateway::serve(arguments, &cli.tracing),
        Verb::S3(verb) => gateway::manage(verb),
        Verb::Du(arguments) => du::run(arguments),
        Verb::Watch(arguments) => feed::watch(arguments),
        Verb::Feed(verb) => feed::run(verb),
        Verb::Snapshot(verb) => snapshot::run(verb),
        Verb::Backup(verb) => backup::run(verb),
        Verb::Inventory(arguments) => snapshot::inventory(arguments),
        Verb::Where(arguments) => chunks::show(arguments),
        Verb::Verify(arguments) => verify::run(arguments),
        Verb::Policy(verb) => policy::run(verb),
        Verb::User(verb) => principals::user(verb),
        Verb::Service(verb) => principals::service(verb),
        Verb::Host(verb) => principals::host(verb),
        Verb::Role(verb) => principals::role(verb),
        Verb::Group(verb) => principals::group(verb),
        Verb::Quota(verb) => quota::run(verb),
        Verb::Token(verb) => token::run(verb),
        Verb::Volume(verb) => volume::run(verb),
        Verb::Acl(verb) => access::run(verb),
        Verb::Audit(verb) => audit::run(verb),
        Verb::Compliance(verb) => compliance::run(verb),
        Verb::Sync(args) => sync::run(args),
        Verb::Conflicts(verb) => conflicts::run(verb),
        Verb::Why(arguments) => observe::why(arguments),
        Verb::Top(arguments) => observe::top(arguments),
        Verb::Logs(arguments) => observe::logs(arguments),
        Verb::Trace(verb) => observe::trace(verb),
        Verb::Sla(verb) => sla::run(verb),
        Verb::Console(arguments) => console::run(arguments),
        Verb::History(arguments) => observe::history(arguments),
        Verb::Csi(verb) => csi::run(verb),
        Verb::PrivateMount(cluster) => mounting::private::run(cluster),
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
