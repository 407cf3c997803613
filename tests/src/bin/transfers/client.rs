//! One client: makes transfers and reads all accounts, and prints what was acknowledged.

use std::hash::{BuildHasher, RandomState};
use std::io;
use std::path::Path;
use std::time::SystemTime;

use dfs_client::fs::{FileSystem, Transaction};
use serde::{Deserialize, Serialize};

use crate::bank::VOLUME;
use crate::checker::{ACCOUNTS, Transfer, Version};

/// A mistake that amounts to a broken transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Bug {
    /// The commit does not depend on what was read.
    Unguarded,
    /// Debit and credit are two commits.
    Torn,
    /// A reader does not confirm what it has read.
    Unvalidated,
    /// A transfer is acknowledged before its commit.
    EarlyAck,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Note {
    Acknowledged(u64),
    /// The client was told that nothing was changed.
    Refused(u64),
    Read(Vec<Version>),
}

fn note(note: &Note) -> io::Result<()> {
    // In one write, because all clients append to one file.
    io::Write::write_all(&mut io::stdout(), (serde_json::to_string(note)? + "\n").as_bytes())
}

fn random() -> u64 {
    RandomState::new().hash_one(0)
}

fn path(account: usize) -> String {
    format!("{VOLUME}/accounts/{account}")
}

/// Every third one is too long for the metadata, so that commits mix both kinds of files.
fn content(value: &impl serde::Serialize) -> io::Result<Vec<u8>> {
    let mut bytes = serde_json::to_vec(value)?;
    if random().is_multiple_of(3) {
        bytes.resize(bytes.len() + 2_000, b' ');
    }
    Ok(bytes)
}

async fn read(tx: &mut Transaction, account: usize) -> io::Result<Version> {
    Ok(serde_json::from_slice(&tx.read(path(account)).await?)?)
}

pub(crate) async fn run(cluster: &Path, bug: Option<Bug>) -> anyhow::Result<()> {
    let dfs = FileSystem::connect(cluster).await?;
    loop {
        let second = SystemTime::UNIX_EPOCH.elapsed()?.as_secs() % 8;
        let (mut tx, id) = (dfs.begin("transfer"), random());
        let from = random() as usize % ACCOUNTS;
        let pair = [from, (from + 1 + random() as usize % (ACCOUNTS - 1)) % ACCOUNTS];
        let work = async {
            // The clients take turns with locks in order, in any order, and none.
            match (second, bug) {
                (0..2, None) | (_, Some(Bug::Unvalidated)) if id.is_multiple_of(30) => return audit(tx, bug).await,
                (0..4, None) => tx.lock(&pair.map(path)).await?,
                (4..6, None) => {
                    tx.lock(&[path(pair[0])]).await?;
                    tx.lock(&[path(pair[1])]).await?;
                }
                _ => {}
            }
            transfer(&dfs, tx, id, pair, bug).await
        };
        match work.await {
            Err(error) if Transaction::is_conflict(&error) => note(&Note::Refused(id))?,
            done => done?,
        }
    }
}

async fn audit(mut tx: Transaction, bug: Option<Bug>) -> io::Result<()> {
    tx.lock(&(0..ACCOUNTS).map(path).collect::<Vec<_>>()).await?;
    let mut all = Vec::new();
    for account in 0..ACCOUNTS {
        all.push(read(&mut tx, account).await?);
    }
    if bug != Some(Bug::Unvalidated) {
        tx.commit().await?;
    }
    note(&Note::Read(all))
}

async fn transfer(
    dfs: &FileSystem,
    mut tx: Transaction,
    id: u64,
    accounts: [usize; 2],
    bug: Option<Bug>,
) -> io::Result<()> {
    let before = [read(&mut tx, accounts[0]).await?, read(&mut tx, accounts[1]).await?];
    let transfer = Transfer {
        accounts,
        before,
        amount: (id % 50).cast_signed() + 1,
    };
    if bug == Some(Bug::Unguarded) {
        tx = dfs.begin("transfer");
    }
    let [debit, credit] = transfer.after(id);
    tx.write(format!("{VOLUME}/receipts/{id}"), content(&transfer)?).await?;
    tx.write(path(accounts[0]), content(&debit)?).await?;
    if bug == Some(Bug::Torn) {
        std::mem::replace(&mut tx, dfs.begin("transfer")).commit().await?;
    }
    tx.write(path(accounts[1]), content(&credit)?).await?;
    if bug == Some(Bug::EarlyAck) {
        note(&Note::Acknowledged(id))?;
    }
    tx.commit().await?;
    note(&Note::Acknowledged(id))
}
