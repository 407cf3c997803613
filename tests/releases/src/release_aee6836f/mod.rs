//! Programs for release aee6836f, as people write them. `items` names everything that it offers.

#[rustfmt::skip]
mod items;

use std::io;
use std::time::Duration;

use dfs_client::fs::FileSystem;
use dfs_client::{Client, ClientOptions, IfExists, OpenMode, SyncScope};
use dfs_common::config::ClusterConfig;
use dfs_common::wire::namespace::Caller;
use dfs_common::{Error, ErrorCode, InodeId, Level, ValidName};
use dfs_crypto::{Credentials, Keyring};

fn every_option(config: ClusterConfig, credentials: Credentials, keyring: Keyring) -> ClientOptions {
    ClientOptions {
        config,
        credentials,
        keyring,
        label: "billing".into(),
        token: None,
        listen: "127.0.0.1:0".parse().ok(),
        deadline: Duration::from_secs(5),
        in_flight_bytes: 32 << 20,
        file_in_flight_bytes: 16 << 20,
        dirty_bytes: dfs_client::options::DEFAULT_DIRTY_BYTES,
        file_dirty_bytes: 32 << 20,
        read_ahead_bytes: 0,
        kept_bytes: 128 << 20,
        read_level: Some(Level::Quorum),
        write_level: None,
        keeps_both: false,
        syncs_names: true,
    }
}

async fn by_inode(config: ClusterConfig) -> Result<(), Box<dyn std::error::Error>> {
    let (credentials, keyring) = (Credentials::load(&config.credentials)?, Keyring::of_member(&config)?);
    let mut options = ClientOptions {
        write_level: Some(Level::All),
        ..ClientOptions::new(config, credentials, keyring, "billing")
    };
    options.deadline *= 2;
    let client = Client::connect(options).await?;
    let (me, name) = (Caller { uid: 0, gid: 0 }, ValidName::new("records")?);
    let (file, handle) = match client.create(me, InodeId::ROOT, &name, 0o644, IfExists::Fail).await {
        Err(Error {
            code: ErrorCode::Exists,
            detail,
        }) => return Err(detail.into()),
        created => created?,
    };
    client.write(handle, 0, "hello".into()).await?;
    client.fsync(handle, SyncScope::Data).await?;
    let mode = OpenMode {
        read: true,
        write: false,
        append: false,
        truncate: false,
        direct: true,
        execute: false,
    };
    let (_, handle, _) = client.open(file.inode, mode).await?;
    tokio::spawn(async move { client.read(handle, 0, 5).await }).await??;
    Ok(())
}

async fn by_path() -> io::Result<()> {
    let dfs = FileSystem::connect("cluster.toml").await?;
    dfs.create_dir_all("reports/2026").await?;
    dfs.write("reports/draft", "hello").await?;
    dfs.rename("reports/draft", String::from("reports/2026/final")).await?;
    for entry in dfs.read_dir("reports/2026").await? {
        dfs.write(&entry.name, entry.attributes.length_bytes.to_string())
            .await?;
    }
    dfs.transaction("swap", async |tx| {
        tx.lock(&["blue", "green"]).await?;
        let (blue, green) = (tx.read("blue").await?, tx.read("green").await?);
        tx.write("blue", green).await?;
        tx.write("green", blue).await
    })
    .await?;
    dfs.close().await
}

fn in_a_task() {
    tokio::spawn(by_path());
}
