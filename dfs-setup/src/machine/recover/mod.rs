//! `dfs recover`: makes a cluster from what one machine has (docs/internals/metadata.md).
//!
//! The result is like that of `dfs bootstrap`: this machine runs both groups, with stand-ins that
//! the next machines replace. One file, the record, decides the recovery. Before it exists nothing
//! has changed, and afterwards a repeated command goes on.

pub(crate) mod affected;
pub(crate) mod founding;
pub(crate) mod plan;
pub(crate) mod record;
pub(crate) mod sources;

use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use dfs_client::AdminClient;
use dfs_command::files::CLUSTER_FILE;
use dfs_command::prompt::Consent;
use dfs_command::{Code, Failure, Outcome, block_on, config, output};
use dfs_common::Role;
use dfs_meta::service::Salvage;

use self::plan::Plan;
use self::record::Record;
use self::sources::{Keys, Survivor};
use super::home::Home;
use super::{departed, disks, services};
use crate::args::machines::RecoverArgs;
use crate::writer::change_files;

/// For elections, and for storage nodes to read their indexes.
const PATIENCE: Duration = Duration::from_mins(2);

/// Exists from the start of the new servers until the affected files are listed.
fn open_record(home: &Home) -> PathBuf {
    home.servers.join("recovery.json")
}

pub fn recover(arguments: &RecoverArgs) -> Outcome {
    let home = Home::existing(arguments.local.directory.as_deref())?;
    let is_begun =
        home.staged_record().exists() || (open_record(&home).exists() && Survivor::find(&home)?.has_majority()?);
    if is_begun {
        output::line("An earlier recovery is not finished.");
    } else {
        let decided = decide(&home, arguments);
        if !home.staged_record().exists() {
            let _ = fs::remove_dir_all(home.staging());
        }
        decided?;
    }
    if arguments.dry_run {
        return Ok(Code::Ok);
    }
    finish(home).map_err(|failure| Failure {
        error: failure
            .error
            .context("the recovery is not finished; remove the cause and repeat dfs recover"),
        ..failure
    })
}

fn decide(home: &Home, arguments: &RecoverArgs) -> Outcome<()> {
    let mut survivor = Survivor::find(home)?;
    if survivor.has_majority()? {
        return Err(sources::needless());
    }
    if home.staging().exists() {
        fs::remove_dir_all(home.staging())?;
    }
    let scratch = home.staging().join("scratch");
    dfs_command::files::make_private(&scratch)?;
    let own = (dfs_common::MetaId(survivor.name.number), survivor.node.data.as_path());
    let salvage = Salvage::open(&survivor.loaded.config, own, &scratch).map_err(Failure::plain)?;
    survivor.forget_departed(home, &salvage.issues()?)?;
    let keys = Keys::find(home, &survivor, arguments)?;
    let plan = Plan::make(&survivor, &salvage)?;
    plan.show(&survivor, &salvage, &keys);
    if arguments.dry_run {
        return Ok(());
    } else if !arguments.yes {
        Consent::Ask.obtain()?;
        if Plan::make(&survivor, &salvage)? != plan {
            return Err(Failure::new(
                "other servers answer now than before, so nothing is changed; run this again",
            ));
        }
    }
    services::stop(home)?;
    let record = founding::stage(home, (&survivor, &keys), &plan, salvage).inspect_err(|_| {
        output::complain("this machine's servers are stopped, and unchanged; repeat this, or run: dfs machine start");
    })?;
    rustix::fs::syncfs(fs::File::open(home.staging())?).map_err(std::io::Error::from)?;
    record.write(&home.staged_record())
}

/// Puts the new servers in the place of the old ones.
fn switch(home: &Home) -> Outcome<()> {
    // A boot may have started them again.
    services::stop(home)?;
    for entry in fs::read_dir(home.staging())? {
        let entry = entry?;
        if let Some(name) = config::server_in(&entry.path()) {
            if home.of(name).exists() {
                departed::put_aside(home, name)?;
            }
            fs::rename(entry.path(), home.of(name))?;
        }
    }
    for (name, at) in Survivor::find(home)?.loaded.config.servers() {
        change_files(&home.directory.join(CLUSTER_FILE), name, &at)?;
    }
    fs::File::open(&home.servers)?.sync_all()?;
    Ok(fs::rename(home.staged_record(), open_record(home))?)
}

fn finish(home: Home) -> Outcome {
    if home.staged_record().exists() {
        switch(&home)?;
    }
    if home.staging().exists() {
        fs::remove_dir_all(home.staging())?;
    }
    let (record_file, list) = (open_record(&home), home.directory.join("recovered-files.txt"));
    let (record, loaded) = (
        Record::read(&record_file)?,
        config::read(&home.directory.join(CLUSTER_FILE))?,
    );
    disks::follow_mount_points(&home)?;
    let (nodes, groups): (Vec<_>, Vec<_>) = home
        .servers()?
        .into_iter()
        .partition(|(name, _)| name.role == Role::Storage);
    services::start_these(&home, &groups)?;
    // One bad disk must not keep the others from serving.
    if let Err(failure) = services::start_these(&home, &nodes) {
        output::complain(&failure.line());
    }
    // Reading all files takes long, and other commands must work meanwhile.
    drop(home);
    let counts = block_on(async {
        let client = loaded.connect_admin().await?;
        wait_for_cluster(&client, &record).await?;
        for machine in record.lost_machines.iter().filter(|_| !loaded.config.keys.is_empty()) {
            if client.dismiss_machine(machine.clone(), record.time).await?.is_empty() {
                output::complain(&format!(
                    "no administrator or host of {machine} is on record; if it had them, run: dfs cert revoke NAME \
                     (the first machine has admin-1 and client-1)"
                ));
            }
        }
        output::paragraph("The cluster runs, and files can be read. Writes wait until a chain has two copies.");
        output::line(&format!(
            "Let machines join now: dfs machine add --count {}. Meanwhile every file is checked.",
            loaded.config.meta.len() - 1
        ));
        let counts = affected::list(&client, &loaded.config, &record, &list).await;
        client.close().await;
        counts
    })?;
    if counts.unreadable == 0 {
        fs::remove_file(record_file)?;
    } else {
        output::line("dfs health detail says what their chains wait for. Then repeat dfs recover, to check them.");
    }
    Ok(if counts.damaged + counts.unreadable == 0 {
        Code::Ok
    } else {
        Code::Degraded
    })
}

/// Waits for both groups, and for a while for the storage nodes that should be there.
async fn wait_for_cluster(client: &AdminClient, record: &Record) -> Outcome<()> {
    let began = Instant::now();
    loop {
        let is_late = began.elapsed() > PATIENCE;
        let missing = match client.status().await {
            Ok(status) => {
                let mut reports = status.key_servers.iter().filter_map(|(_, it)| it.as_ref());
                let has_keys = status.key_addresses.is_empty() || reports.any(|it| it.serves);
                let mut nodes = status.routing.nodes.values();
                let has_nodes = nodes.all(|it| it.alive || !record.awaited_nodes.contains(&it.id));
                if has_keys && (has_nodes || is_late) {
                    return Ok(());
                }
                "no key server hands out keys".to_owned()
            }
            Err(error) => error.detail,
        };
        if is_late {
            return Err(Failure::new(format!("{missing}; see: dfs health detail")));
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}
