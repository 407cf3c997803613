//! `dfs keys custodians`. Their key exists only in this process, and as shares.

use std::path::{Path, PathBuf};

use dfs_admin::keys::snapshot::Snapshot;
use dfs_command::{ClusterArgs, Code, Failure, Outcome, block_on, config, files, output};
use dfs_crypto::custodians::{self, Share};
use dfs_crypto::{MasterKey, Recipient};

use crate::args::keys::CustodiansVerb;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Recovery {
    Rehearsed,
    Real,
}

pub fn run(verb: &CustodiansVerb) -> Outcome {
    match verb {
        CustodiansVerb::Init { to, cluster } => block_on(begin(to, cluster)),
        CustodiansVerb::Split { shares, to } => {
            write_shares(&combine(shares)?, to)?;
            output::line(&format!(
                "{} has three new shares. Any two of the old ones still work; to end that: dfs keys custodians init",
                to.display()
            ));
            Ok(Code::Ok)
        }
        CustodiansVerb::Recover {
            shares,
            rehearse,
            cluster,
        } => {
            let recovery = if *rehearse { Recovery::Rehearsed } else { Recovery::Real };
            block_on(recover(&combine(shares)?, recovery, cluster))
        }
    }
}

pub(crate) fn combine(paths: &[PathBuf]) -> Outcome<Recipient> {
    let [first, second] = paths else {
        return Err(Failure::usage("name two shares"));
    };
    Ok(custodians::combine(&Share::load(first)?, &Share::load(second)?)?)
}

fn write_shares(key: &Recipient, to: &Path) -> Outcome<()> {
    if files::is_empty(to).is_ok_and(|empty| !empty) {
        return Err(Failure::usage(format!(
            "{} is not empty; name a new directory",
            to.display()
        )));
    }
    dfs_command::files::make_private(to)?;
    for (number, share) in (1..).zip(custodians::split(key)?) {
        share.save(&to.join(format!("share-{number}")))?;
    }
    Ok(())
}

/// The shares are on the disk before their key counts.
async fn begin(to: &Path, cluster: &ClusterArgs) -> Outcome {
    let client = config::find(cluster)?.connect_admin().await?;
    Snapshot::take(&client).await?.newest()?;
    let key = Recipient::generate()?;
    write_shares(&key, to)?;
    client.set_custodians(key.public_key()).await.map_err(|error| {
        let doubt = format!("keep the old shares too, since those in {} may not count", to.display());
        Failure::plain(error.context(doubt))
    })?;
    client.close().await;
    output::line(&format!(
        "{} has three shares. Give one to each custodian, and keep no copy.",
        to.display()
    ));
    output::line("Any two restore the master key; try it: dfs keys custodians recover --rehearse SHARE SHARE");
    Ok(Code::Ok)
}

async fn recover(custodians: &Recipient, recovery: Recovery, cluster: &ClusterArgs) -> Outcome {
    let client = config::find(cluster)?.connect_admin().await?;
    let snapshot = Snapshot::take(&client).await?;
    let master = snapshot.newest()?.master;
    let master = master.ok_or_else(|| Failure::new("the key servers know no master key yet; a majority must run"))?;
    if master.custodians != Some(custodians.public_key()) {
        return Err(Failure::new(
            "these shares are not those of the cluster's present custodians",
        ));
    }
    let mut copies = snapshot
        .answers()
        .filter_map(|(_, status)| status.for_custodians.as_ref());
    let key = copies.find_map(|copy| MasterKey::receive(custodians, master.id, copy).ok());
    let key =
        key.ok_or_else(|| Failure::new("no key server that answers has a copy for the custodians; start the others"))?;
    output::line(&format!(
        "These shares restore the master key of generation {}.",
        master.id.generation
    ));
    if recovery == Recovery::Real {
        for (id, status) in snapshot.answers().filter(|(_, status)| status.master == Some(master)) {
            client
                .provide_master((id, status.recipient), master, &key)
                .await
                .map_err(Failure::plain)?;
            output::line(&format!("keys-{id} has it"));
        }
        output::line("A server without a working wrapper keeps it only until it stops; see: dfs keys status");
    }
    client.close().await;
    Ok(Code::Ok)
}
