//! Files by path, in the manner of `tokio::fs`.
//!
//! ```no_run
//! # async fn example() -> std::io::Result<()> {
//! let dfs = dfs_client::fs::FileSystem::connect("cluster.toml").await?;
//! dfs.create_dir_all("reports/2026").await?;
//! dfs.write("reports/draft", "hello").await?;
//! dfs.rename("reports/draft", "reports/2026/final").await?;
//! for entry in dfs.read_dir("reports/2026").await? {
//!     println!("{} has {} bytes", entry.name.display(), entry.attributes.length_bytes);
//! }
//! assert_eq!(dfs.read_to_string("reports/2026/final").await?, "hello");
//! dfs.close().await
//! # }
//! ```
//!
//! Every path begins at the root of the cluster, or at the directory of the token, with or without
//! a leading slash. Neither `..` nor a symlink leads above that.
//!
//! With a user's credentials, the cluster checks that user's permissions. With a host's, a program
//! may do all that the host may, because no kernel stands in between. New files then belong to the
//! effective user of the process. The umask is always 022.
//!
//! Errors have the usual [`io::ErrorKind`], name the path, and contain a [`dfs_common::Error`].

mod file;
mod transaction;
mod walk;

use std::ffi::OsString;
use std::io;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};

use dfs_common::wire::namespace::{Attributes, Caller, FileKind, RenameMode, SetAttributes};
use dfs_common::{ErrorCode, InodeId, Result, ValidName};
use dfs_crypto::{Credentials, Keyring};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

pub use self::file::{File, OpenOptions};
pub use self::transaction::Transaction;
use self::walk::{LastLink, NEW_DIRECTORY, at, walk};
use crate::client::Client;
use crate::config_file;
use crate::options::ClientOptions;

/// Entries of a directory that are asked for together.
const PAGE: u32 = 512;

/// One session with a cluster. Clones share it.
#[derive(Clone, Debug)]
pub struct FileSystem {
    client: Client,
    caller: Caller,
}

/// A name in a directory.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct DirEntry {
    pub name: OsString,
    /// For a symlink, those of the link itself.
    pub attributes: Attributes,
}

/// For a client with other options, such as a token.
impl From<Client> for FileSystem {
    fn from(client: Client) -> Self {
        let local = Caller {
            uid: nix::unistd::geteuid().as_raw(),
            gid: nix::unistd::getegid().as_raw(),
        };
        let caller = client.mapped_host().map_or(local, |host| local.on(&host));
        Self { client, caller }
    }
}

impl FileSystem {
    /// Connects with the `cluster.toml` that `dfs mount --cluster` would take.
    pub async fn connect(file: impl AsRef<Path>) -> io::Result<Self> {
        let (file, path) = (file.as_ref(), file.as_ref().to_owned());
        let options = dfs_tasks::spawn_blocking(move || load_options(&path)).await??;
        Ok(Client::connect(options).await.map_err(at(file))?.into())
    }

    /// The same session by inode number, with locks and extended attributes.
    #[must_use]
    pub const fn client(&self) -> &Client {
        &self.client
    }

    /// Opens a file for reading.
    pub async fn open(&self, path: impl AsRef<Path>) -> io::Result<File> {
        self.open_with(path, OpenOptions::new().read(true)).await
    }

    /// Opens a file for writing. It is created, or emptied if it exists.
    pub async fn create(&self, path: impl AsRef<Path>) -> io::Result<File> {
        let options = OpenOptions::new().write(true).create(true).truncate(true);
        self.open_with(path, options).await
    }

    pub async fn open_with(&self, path: impl AsRef<Path>, options: OpenOptions) -> io::Result<File> {
        let path = path.as_ref();
        File::open(&self.client, self.caller, path, options)
            .await
            .map_err(at(path))
    }

    pub async fn read(&self, path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
        let mut content = Vec::new();
        self.open(path).await?.read_to_end(&mut content).await?;
        Ok(content)
    }

    pub async fn read_to_string(&self, path: impl AsRef<Path>) -> io::Result<String> {
        let path = path.as_ref();
        String::from_utf8(self.read(path).await?)
            .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, format!("{}: {error}", path.display())))
    }

    /// Replaces the content of a file. Every mount sees it; [`FileSystem::sync`] makes it durable.
    pub async fn write(&self, path: impl AsRef<Path>, content: impl AsRef<[u8]>) -> io::Result<()> {
        let mut file = self.create(path).await?;
        file.write_all(content.as_ref()).await?;
        file.close().await
    }

    /// The attributes of what the path leads to.
    pub async fn metadata(&self, path: impl AsRef<Path>) -> io::Result<Attributes> {
        let path = path.as_ref();
        self.find(path, LastLink::Follow).await.map_err(at(path))
    }

    /// The same, without following a symlink at the end of the path.
    pub async fn symlink_metadata(&self, path: impl AsRef<Path>) -> io::Result<Attributes> {
        let path = path.as_ref();
        self.find(path, LastLink::Keep).await.map_err(at(path))
    }

    pub async fn try_exists(&self, path: impl AsRef<Path>) -> io::Result<bool> {
        match self.metadata(path).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            found => found.map(|_| true),
        }
    }

    /// All entries of a directory except `.` and `..`, in no particular order.
    pub async fn read_dir(&self, path: impl AsRef<Path>) -> io::Result<Vec<DirEntry>> {
        let path = path.as_ref();
        let directory = self.metadata(path).await?.inode;
        let (mut all, mut cookie) = (Vec::new(), 0);
        loop {
            let page = self.client.read_directory(directory, cookie, PAGE).await;
            let (entries, is_last) = page.map_err(at(path))?;
            cookie = entries.last().map_or(cookie, |entry| entry.cookie);
            all.extend(entries.into_iter().map(|entry| DirEntry {
                name: OsString::from_vec(entry.name.into()),
                attributes: entry.attributes,
            }));
            if is_last {
                return Ok(all);
            }
        }
    }

    pub async fn create_dir(&self, path: impl AsRef<Path>) -> io::Result<()> {
        let path = path.as_ref();
        let (parent, name) = self.place(path, ErrorCode::Exists).await.map_err(at(path))?;
        let made = self.client.mkdir(self.caller, parent, &name, NEW_DIRECTORY);
        made.await.map(drop).map_err(at(path))
    }

    /// Creates a directory and all that are missing above it. Others may do so at the same time.
    pub async fn create_dir_all(&self, path: impl AsRef<Path>) -> io::Result<()> {
        let mut directory = PathBuf::new();
        for part in path.as_ref().components() {
            directory.push(part);
            let is_there = async || {
                let found = self.find(&directory, LastLink::Follow).await;
                found.is_ok_and(|found| found.kind == FileKind::Directory)
            };
            if !is_there().await
                && let Err(error) = self.create_dir(&directory).await
                && !is_there().await
            {
                return Err(error);
            }
        }
        Ok(())
    }

    pub async fn remove_file(&self, path: impl AsRef<Path>) -> io::Result<()> {
        let path = path.as_ref();
        let (parent, name) = self.place(path, ErrorCode::IsDirectory).await.map_err(at(path))?;
        let removed = self.client.unlink(self.caller, parent, &name);
        removed.await.map_err(at(path))
    }

    /// Removes an empty directory.
    pub async fn remove_dir(&self, path: impl AsRef<Path>) -> io::Result<()> {
        let path = path.as_ref();
        let (parent, name) = self.place(path, ErrorCode::InvalidArgument).await.map_err(at(path))?;
        let removed = self.client.rmdir(self.caller, parent, &name);
        removed.await.map_err(at(path))
    }

    /// Removes a directory with everything in it. Symlinks are removed, not followed.
    pub async fn remove_dir_all(&self, path: impl AsRef<Path>) -> io::Result<()> {
        let path = path.as_ref();
        self.remove_tree(path).await.map_err(at(path))
    }

    async fn remove_tree(&self, path: &Path) -> Result<()> {
        let client = &self.client;
        let (parent, name) = self.place(path, ErrorCode::InvalidArgument).await?;
        let top = client.lookup(parent, &name).await?;
        if top.kind == FileKind::Symlink {
            return client.unlink(self.caller, parent, &name).await;
        }
        let mut left = vec![(parent, name, top.inode)];
        while let Some(&(_, _, directory)) = left.last() {
            let (names, _) = client.read_names(directory, 0, PAGE).await?;
            if let Some((parent, name, _)) = left.pop_if(|_| names.is_empty()) {
                client.rmdir(self.caller, parent, &name).await?;
            }
            for entry in names {
                if entry.kind == FileKind::Directory {
                    left.push((directory, entry.name, entry.inode));
                } else {
                    client.unlink(self.caller, directory, &entry.name).await?;
                }
            }
        }
        Ok(())
    }

    /// Moves a name atomically, and replaces what is at `to`. Both must be in one volume.
    pub async fn rename(&self, from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<()> {
        let (from, to) = (from.as_ref(), to.as_ref());
        let (parent, name) = self.place(from, ErrorCode::Busy).await.map_err(at(from))?;
        let (new_parent, new_name) = self.place(to, ErrorCode::Busy).await.map_err(at(to))?;
        let renamed = self
            .client
            .rename(self.caller, parent, &name, new_parent, &new_name, RenameMode::Replace);
        renamed
            .await
            .map_err(|error| at(from)(error.context(format_args!("to {}", to.display()))))
    }

    /// Creates a symlink at `link`.
    pub async fn symlink(&self, target: impl AsRef<Path>, link: impl AsRef<Path>) -> io::Result<()> {
        let (target, link) = (target.as_ref().as_os_str().as_bytes(), link.as_ref());
        let (parent, name) = self.place(link, ErrorCode::Exists).await.map_err(at(link))?;
        let made = self.client.symlink(self.caller, parent, &name, target);
        made.await.map(drop).map_err(at(link))
    }

    pub async fn read_link(&self, path: impl AsRef<Path>) -> io::Result<PathBuf> {
        let path = path.as_ref();
        let link = self.symlink_metadata(path).await?.inode;
        let target = self.client.readlink(link).await.map_err(at(path))?;
        Ok(OsString::from_vec(target).into())
    }

    /// Sets the permission bits, as chmod(2) does.
    pub async fn set_mode(&self, path: impl AsRef<Path>, mode: u32) -> io::Result<()> {
        let path = path.as_ref();
        let set = SetAttributes {
            mode: Some(mode & 0o7777),
            ..SetAttributes::default()
        };
        let inode = self.metadata(path).await?.inode;
        let changed = self.client.set_attributes(self.caller, inode, set, None, None).await;
        changed.map(drop).map_err(at(path))
    }

    /// Makes all names and data durable that were changed through this session so far.
    pub async fn sync(&self) -> io::Result<()> {
        self.client.sync_all().await.map_err(at(Path::new("/")))
    }

    /// Sends everything that is unsent, and ends the session. Without it, the last changes may be
    /// lost when the program exits.
    pub async fn close(&self) -> io::Result<()> {
        self.client.close().await.map_err(at(Path::new("/")))
    }

    /// The directory and the last name of a path, or this error if it does not end with a name.
    async fn place(&self, path: &Path, otherwise: ErrorCode) -> Result<(InodeId, ValidName)> {
        walk(&self.client, path, LastLink::Keep).await?.place(otherwise)
    }

    async fn find(&self, path: &Path, last: LastLink) -> Result<Attributes> {
        walk(&self.client, path, last).await?.attributes(&self.client).await
    }

    /// Begins a transaction. `label` names it in the audit trail and in `dfs txn list`.
    #[must_use]
    pub fn begin(&self, label: &str) -> Transaction {
        self.begin_at(self.client.root(), label)
    }

    /// The same with paths that begin at this directory.
    #[must_use]
    pub fn begin_at(&self, directory: InodeId, label: &str) -> Transaction {
        Transaction::new(self.client.clone(), self.caller, directory, label)
    }

    /// Runs `work` in a transaction and commits that. After a conflict or a deadlock it runs `work`
    /// again, until the client's deadline. An error of `work` is returned only if what it has read
    /// was consistent.
    ///
    /// ```no_run
    /// # async fn example(dfs: dfs_client::fs::FileSystem) -> std::io::Result<()> {
    /// dfs.transaction("swap", async |tx| {
    ///     let (blue, green) = (tx.read("blue").await?, tx.read("green").await?);
    ///     tx.write("blue", green).await?;
    ///     tx.write("green", blue).await
    /// })
    /// .await
    /// # }
    /// ```
    pub async fn transaction<T>(
        &self,
        label: &str,
        mut work: impl AsyncFnMut(&mut Transaction) -> io::Result<T>,
    ) -> io::Result<T> {
        let deadline = self.client.mount().deadline();
        for attempt in 0.. {
            let mut transaction = self.begin(label);
            let outcome = match work(&mut transaction).await {
                Ok(value) => transaction.commit().await.map(|()| value),
                Err(error) if Transaction::is_conflict(&error) => Err(error),
                Err(error) => match transaction.validate().await {
                    Err(conflict) if Transaction::is_conflict(&conflict) => Err(conflict),
                    _ => Err(error),
                },
            };
            if !outcome.as_ref().is_err_and(Transaction::is_conflict) || tokio::time::Instant::now() >= deadline {
                return outcome;
            }
            tokio::time::sleep(Transaction::pause(attempt)).await;
        }
        Err(io::ErrorKind::WouldBlock.into())
    }
}

/// The options with which [`FileSystem::connect`] connects.
pub fn load_options(path: &Path) -> io::Result<ClientOptions> {
    let config = config_file::read(path)?;
    let failed = |error| io::Error::other(format!("credentials in {}: {error}", config.credentials.display()));
    let credentials = Credentials::load(&config.credentials).map_err(failed)?;
    let keyring = Keyring::of_member(&config).map_err(failed)?;
    let program = PathBuf::from(std::env::args_os().next().unwrap_or_default());
    let program = program.file_name().unwrap_or_default().display();
    let label = format!("{}:{program}", dfs_net::machine::host_name());
    Ok(ClientOptions::new(config, credentials, keyring, label))
}
