//! The volume with the accounts and receipts, and the users who change them.

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::Duration;

use anyhow::Result;
use dfs_tests::Finished;

use crate::checker::{ACCOUNTS, History, Version};
use crate::client::Note;

pub(crate) const VOLUME: &str = "bank";
const USERS: usize = 4;

pub(crate) struct Bank {
    accounts: PathBuf,
    receipts: PathBuf,
    /// One for each user.
    configs: Vec<PathBuf>,
}

impl Bank {
    /// Keeps the users' credentials in `scratch`. `admin` runs a command as an administrator.
    pub(crate) fn open(mount: &Path, scratch: &Path, admin: impl Fn(&[&str]) -> Finished) -> Result<Self> {
        let run = |arguments: &[&str]| drop(admin(arguments).expect_ok(&arguments.join(" ")));
        let volume = format!("dfs:/{VOLUME}");
        run(&["volume", "create", &volume, "--bytes", "100G"]);
        run(&["acl", "set", &volume, "role:engineer=read,write,delete"]);

        let mut configs = Vec::new();
        for number in 0..USERS {
            let name = format!("teller{number}");
            let to = scratch.join(&name);
            run(&["user", "add", &name, "--role=engineer", "--to", &to.to_string_lossy()]);
            configs.push(to.join("cluster.toml"));
        }

        let root = mount.join(VOLUME);
        let [accounts, receipts] = ["accounts", "receipts"].map(|name| root.join(name));
        for directory in [&root, &accounts, &receipts] {
            fs::create_dir_all(directory)?;
            fs::set_permissions(directory, Permissions::from_mode(0o777))?;
        }
        for account in 0..ACCOUNTS {
            let path = accounts.join(account.to_string());
            fs::write(&path, serde_json::to_vec(&Version::FIRST)?)?;
            fs::set_permissions(&path, Permissions::from_mode(0o666))?;
            File::open(path)?.sync_all()?;
        }
        Ok(Self {
            accounts,
            receipts,
            configs,
        })
    }

    /// The configuration of the user as whom this client acts.
    pub(crate) fn config_of(&self, client: usize) -> &Path {
        &self.configs[client % USERS]
    }

    /// What is stored, with the clients' notes from `log`.
    pub(crate) fn history(&self, log: &Path) -> Result<History> {
        // A commit that a killed client has sent may still arrive.
        let mut last = stored(&self.accounts, &self.receipts)?;
        loop {
            sleep(Duration::from_millis(500));
            let now = stored(&self.accounts, &self.receipts)?;
            if now == std::mem::replace(&mut last, now.clone()) {
                break;
            }
        }
        let notes = fs::read_to_string(log)?
            .lines()
            .map(serde_json::from_str::<Note>)
            .collect::<Result<_, _>>()?;
        Ok(History { notes, ..last })
    }
}

fn stored(accounts: &Path, receipts: &Path) -> Result<History> {
    let mut transfers = BTreeMap::new();
    for entry in fs::read_dir(receipts)? {
        let entry = entry?;
        transfers.insert(
            entry.file_name().to_string_lossy().parse()?,
            serde_json::from_slice(&fs::read(entry.path())?)?,
        );
    }
    let read = |account: usize| Ok(serde_json::from_slice(&fs::read(accounts.join(account.to_string()))?)?);
    Ok(History {
        transfers,
        accounts: (0..ACCOUNTS).map(read).collect::<Result<_>>()?,
        notes: Vec::new(),
    })
}
