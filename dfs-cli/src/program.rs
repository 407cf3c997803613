//! Parses the arguments, runs the command, and turns its outcome into an exit code.

use std::ffi::OsString;
use std::io::IsTerminal;
use std::path::Path;
use std::process::ExitCode;

use anyhow::Context;
use clap::FromArgMatches;
use clap::error::ErrorKind;
use dfs_command::{Code, Failure, Outcome, output};
use dfs_daemon::logging::bound::{BoundedFormat, Lines};
use dfs_daemon::logging::file::LogFile;
use dfs_daemon::mounting;
use rustix::process::DumpableBehavior;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::writer::BoxMakeWriter;

use crate::args::{Cli, Verb};
use crate::help;

pub(crate) fn run(arguments: impl Iterator<Item = OsString>, command: fn(&Cli) -> Outcome) -> ExitCode {
    let arguments: Vec<_> = arguments.collect();
    let as_mount_helper = arguments.first().is_some_and(|name| {
        Path::new(name)
            .file_name()
            .is_some_and(|name| name == "mount.dfs" || name == "mount.fuse.dfs")
    });
    let parsed = if as_mount_helper {
        mounting::helper_arguments(&arguments)
            .and_then(|arguments| parse(arguments).map_err(|error| Failure::usage(error.to_string())))
    } else {
        match parse(&arguments) {
            Ok(cli) => Ok(cli),
            Err(error) => {
                let code = match error.kind() {
                    ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => Code::Ok,
                    _ => Code::Usage,
                };
                let _ = error.print();
                return code.into();
            }
        }
    };
    match parsed.and_then(|cli| start(&cli, command)) {
        Ok(code) => code.into(),
        Err(failure) => {
            output::complain(&failure.line());
            failure.code.into()
        }
    }
}

fn parse(arguments: impl IntoIterator<Item = impl Into<OsString> + Clone>) -> Result<Cli, clap::Error> {
    Cli::from_arg_matches(&help::command().try_get_matches_from(arguments)?)
}

fn start(cli: &Cli, command: fn(&Cli) -> Outcome) -> Outcome {
    start_log(cli)?;
    // Nearly every command loads keys. A core dump would contain them, and that of a mount also
    // file data.
    let set = rustix::process::set_dumpable_behavior(DumpableBehavior::NotDumpable);
    set.context("cannot switch off core dumps")?;
    command(cli)
}

/// openraft logs every step of every election, and an error for each message that did not arrive.
/// The servers themselves log what matters.
const SERVER_LOG: &str = "info,openraft=off";

/// When a process is killed, the kernel stops waiting for the answer to its request, and fuser logs
/// that as an error.
const MOUNT_LOG: &str = "info,fuser::reply=off";

/// s3s logs an error for each request that it refuses, and at lower levels whole requests.
const GATEWAY_LOG: &str = "info,s3s=off";

fn start_log(cli: &Cli) -> Outcome<()> {
    // A command prints its error as one line itself. Details appear only on request.
    let default = match cli.verb {
        Verb::Meta(ref arguments) if arguments.verb.is_none() => SERVER_LOG,
        Verb::Keys(ref arguments) if arguments.verb.is_none() => SERVER_LOG,
        Verb::Api(ref arguments) if arguments.verb.is_none() => SERVER_LOG,
        Verb::Storage(_) | Verb::Serve(_) | Verb::Csi(_) | Verb::Console(_) => SERVER_LOG,
        Verb::Mount(ref mount) if mount.foreground => MOUNT_LOG,
        Verb::Gateway(_) => GATEWAY_LOG,
        _ => "off",
    };
    let log = &cli.log;
    let filter = log
        .filter
        .clone()
        .or_else(|| std::env::var("RUST_LOG").ok().filter(|text| !text.is_empty()));
    let filter = filter.unwrap_or_else(|| default.to_owned());
    let filter = EnvFilter::try_new(&filter)
        .map_err(|error| Failure::usage(format!("log filter {filter:?} is not valid: {error}")))?;
    let (writer, is_terminal) = match &log.file {
        Some(path) => {
            let log = LogFile::open(path).with_context(|| format!("log file {}", path.display()))?;
            (BoxMakeWriter::new(log), false)
        }
        None => (BoxMakeWriter::new(std::io::stderr), std::io::stderr().is_terminal()),
    };
    let builder = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(writer)
        .with_ansi(is_terminal);
    let lines = if log.json { Lines::JsonObjects } else { Lines::Text };
    let format = tracing_subscriber::fmt::format().with_ansi(is_terminal);
    let set = builder.event_format(BoundedFormat::new(format, lines)).try_init();
    set.map_err(|error| Failure::new(format!("cannot set up logging: {error}")))
}
