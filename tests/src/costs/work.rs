//! The small operations whose costs are counted. One user performs them in a volume with a limit.

use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result};
use dfs_client::fs::{FileSystem, OpenOptions};
use dfs_common::InodeId;
use serde::Deserialize;
use tokio::io::AsyncWriteExt;

use crate::cluster::DevCluster;
use crate::meters::Process;
use crate::process::run;

const OBJECT_BYTES: usize = 1 << 10;
const FILE_BYTES: usize = 16 << 10;
const ACCOUNTS: [&str; 2] = ["accounts/1", "accounts/2"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Work {
    Put,
    Get,
    ColdRead,
    Create,
    Payment,
}

impl Work {
    /// GET reads what PUT has written. Payments come last, because purges follow them.
    pub const ALL: [Self; 5] = [Self::Put, Self::Get, Self::ColdRead, Self::Create, Self::Payment];

    pub const fn name(self) -> &'static str {
        match self {
            Self::Put => "PUT of 1 KiB",
            Self::Get => "GET of 1 KiB",
            Self::ColdRead => "cold read of 16 KiB",
            Self::Create => "create 16 KiB, fsync",
            Self::Payment => "payment",
        }
    }
}

#[derive(Debug, Deserialize)]
struct Key {
    access_key: String,
    secret_key: String,
}

#[derive(Debug)]
pub(super) struct User {
    dfs: FileSystem,
    volume: InodeId,
    gateway: String,
    key: Key,
    object: PathBuf,
}

impl User {
    /// Prepares the operations with numbers below `count`.
    pub(super) async fn prepare(cluster: &DevCluster, processes: &[Process], count: u32) -> Result<Self> {
        let config = cluster.add_user("alice", &["--role", "engineer"]).join("cluster.toml");
        let admin = |line: &str| {
            cluster
                .admin(&line.split(' ').collect::<Vec<_>>())
                .expect_ok(line)
                .stdout
        };
        admin("volume create dfs:/work --bytes 100G --owner alice");
        admin("s3 limit set unlimited");
        let key = serde_json::from_str(&admin("s3 key add alice -o json"))?;
        let object = cluster.local().join("object");
        std::fs::write(&object, vec![1_u8; OBJECT_BYTES])?;
        Box::pin(fill(FileSystem::connect(&config).await?, count)).await?;

        let dfs = FileSystem::connect(&config).await?;
        dfs.create_dir("work/new").await?;
        dfs.sync().await?;
        for number in 0..count {
            dfs.metadata(format!("work/cold/{number}")).await?;
        }
        let volume = dfs.metadata("work").await?.inode;
        let gateway = processes.iter().find(|process| process.role == "gateway");
        let gateway = gateway.context("the cluster has no gateway")?.address.clone();
        Ok(Self {
            dfs,
            volume,
            gateway,
            key,
            object,
        })
    }

    /// Performs one operation for each number, in turn and within the current trace.
    pub(super) async fn perform(&self, work: Work, numbers: Range<u32>) -> io::Result<()> {
        match work {
            Work::Put => drop(run(self.curl(numbers).arg("-T").arg(&self.object)).expect_ok("PUT")),
            Work::Get => drop(run(&mut self.curl(numbers)).expect_ok("GET")),
            Work::ColdRead => {
                for number in numbers {
                    self.dfs.read(format!("work/cold/{number}/file")).await?;
                }
            }
            Work::Create => {
                for number in numbers {
                    Box::pin(self.create(number)).await?;
                }
            }
            Work::Payment => {
                for number in numbers {
                    Box::pin(self.pay(number)).await?;
                }
            }
        }
        Ok(())
    }

    fn curl(&self, numbers: Range<u32>) -> Command {
        let mut curl = Command::new("curl");
        curl.args(["-fsS", "--fail-early", "--noproxy", "*", "--retry", "3"])
            .args(["-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"])
            .args(["--aws-sigv4", "aws:amz:us-east-1:s3", "--user"])
            .arg(format!("{}:{}", self.key.access_key, self.key.secret_key))
            .arg(format!(
                "http://{}/work/objects/[{}-{}]",
                self.gateway,
                numbers.start,
                numbers.end - 1
            ));
        if let Some(trace) = dfs_tasks::trace::current() {
            curl.arg("-H").arg(format!("traceparent: {trace}"));
        }
        curl
    }

    async fn create(&self, number: u32) -> io::Result<()> {
        let new = OpenOptions::new().write(true).create_new(true);
        let mut file = self.dfs.open_with(format!("work/new/{number}"), new).await?;
        file.write_all(&vec![1; FILE_BYTES]).await?;
        file.sync_all().await?;
        file.close().await
    }

    /// Makes the same calls as the ledger of `examples/payments`.
    async fn pay(&self, number: u32) -> io::Result<()> {
        let receipt = format!("receipts/1/{number}");
        let paths = [ACCOUNTS[0], ACCOUNTS[1], receipt.as_str()];
        let mut tx = self.dfs.begin_at(self.volume, "payment");
        tx.lock(&paths).await?;
        tx.try_exists(&receipt).await?;
        for account in ACCOUNTS {
            tx.read(account).await?;
        }
        for path in paths {
            tx.write(path, number.to_string()).await?;
        }
        tx.commit().await
    }
}

/// Uses a session of its own, so that the measured one has cached nothing.
async fn fill(dfs: FileSystem, count: u32) -> io::Result<()> {
    for directory in ["accounts", "receipts/1", "objects", "cold"] {
        dfs.create_dir_all(format!("work/{directory}")).await?;
    }
    for account in ACCOUNTS {
        dfs.write(format!("work/{account}"), "0").await?;
    }
    // A client would prefetch files that share a directory.
    for number in 0..count {
        dfs.create_dir(format!("work/cold/{number}")).await?;
        dfs.write(format!("work/cold/{number}/file"), vec![1_u8; FILE_BYTES])
            .await?;
    }
    dfs.sync().await?;
    dfs.close().await
}
