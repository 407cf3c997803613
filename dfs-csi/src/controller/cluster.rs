//! The cluster for one call of the controller, on a thread that may block.

use std::collections::BTreeMap;
use std::path::Path;

use dfs_admin::report::Transcript;
use dfs_admin::table::OPERATIONS;
use dfs_admin::{Admin, Target};
use dfs_client::AdminClient;
use dfs_command::{Outcome, config};
use dfs_common::wire::namespace::{Attributes, RenameMode};
use dfs_common::{ErrorCode, VolumeInfo};
use futures_util::future::LocalBoxFuture;

use crate::layout::{Layout, Name};
use crate::status::{Answer, Code, no_volume};

#[derive(Debug)]
pub(super) struct Cluster<'a> {
    pub(super) admin: Admin,
    pub(super) layout: &'a Layout,
}

fn finish(work: LocalBoxFuture<'_, ()>) {
    tokio::runtime::Handle::current().block_on(Transcript::default().record(work));
}

/// For a caller that looks at the cause of a failure.
pub(super) fn attempt<T>(work: impl Future<Output = Outcome<T>>) -> Outcome<T> {
    let mut outcome = None;
    finish(Box::pin(async { outcome = Some(work.await) }));
    outcome.unwrap_or_else(|| unreachable!("the work has ended"))
}

pub(super) fn wait<T>(work: impl Future<Output = Outcome<T>>) -> Answer<T> {
    Ok(attempt(work)?)
}

/// `None` if what it has asked for is not there.
pub(super) fn if_present<T>(outcome: Outcome<T>) -> Answer<Option<T>> {
    use ErrorCode::{NoAttribute, NotFound, StaleInode};
    match outcome {
        Err(failure) if matches!(failure.cause, Some(NotFound | NoAttribute | StaleInode)) => Ok(None),
        outcome => Ok(Some(outcome?)),
    }
}

impl<'a> Cluster<'a> {
    pub(super) fn with<T>(file: &Path, layout: &'a Layout, work: impl FnOnce(&Self) -> Answer<T>) -> Answer<T> {
        let admin = Admin::for_service(config::read(file)?, Vec::new());
        let this = Self { admin, layout };
        let answer = work(&this);
        wait(this.admin.run(async { Ok(()) })).and(answer)
    }

    pub(super) fn ask<T>(&self, question: impl AsyncFnOnce(AdminClient) -> dfs_common::Result<T>) -> Outcome<T> {
        attempt(async { Ok(question(self.admin.client().await?).await?) })
    }

    pub(super) fn at(&self, path: &Path) -> Target<'_> {
        Target {
            admin: &self.admin,
            path: path.to_owned(),
            mount: None,
        }
    }

    pub(super) fn find(&self, path: &Path) -> Answer<Option<Attributes>> {
        if_present(self.ask(async |client| client.resolve(self.at(path).bytes()).await))
    }

    pub(super) fn exists(&self, path: &Path) -> Answer<bool> {
        Ok(self.find(path)?.is_some())
    }

    pub(super) fn xattr(&self, path: &Path, name: &str) -> Answer<Option<Vec<u8>>> {
        if_present(attempt(self.at(path).xattr(name)))
    }

    pub(super) fn set_xattr(&self, path: &Path, name: &str, value: &[u8]) -> Answer<()> {
        wait(self.at(path).set_xattr(name, value, &|_| None))
    }

    /// Also an unfinished or a deleted one. `None`: its directory is missing, or is no volume yet.
    pub(super) fn volume(&self, name: &Name) -> Answer<Option<VolumeInfo>> {
        let Some(directory) = self.find(&self.layout.volume(name))? else {
            return Ok(None);
        };
        let volume = self.ask(async |client| client.volume(directory.volume).await)?;
        Ok(volume.filter(|it| it.root == directory.inode))
    }

    /// One that exists for Kubernetes.
    pub(super) fn existing(&self, id: &str) -> Answer<(Name, VolumeInfo)> {
        if let Some(name) = Name::parse(id)
            && self.exists(&self.layout.data(&name))?
            && let Some(volume) = self.volume(&name)?
        {
            return Ok((name, volume));
        }
        Err(no_volume(id))
    }

    /// All below the root, also unfinished and deleted ones.
    pub(super) fn volumes(&self) -> Answer<BTreeMap<Name, VolumeInfo>> {
        let all = self.ask(async |client| client.volumes().await)?.into_iter();
        let own = all.filter_map(|it| Some((self.layout.name_of(it.path.as_ref())?, it)));
        Ok(own.collect())
    }

    /// Runs an operation on a path. The parameters of a storage class are its options as text, each
    /// written `--name=value`.
    pub(super) fn run(&self, verb: &str, path: &Path, options: &[String]) -> Answer<()> {
        let operation = OPERATIONS.iter().find(|it| it.name == verb);
        let operation = operation.ok_or_else(|| Code::Internal.because(verb))?;
        let values = operation.parse(&[options, &[path.display().to_string()]].concat())?;
        wait((operation.call)(&self.admin, &values)).map(drop)
    }

    pub(super) fn rename(&self, from: &Path, to: &Path) -> Answer<()> {
        wait(async {
            let (client, from) = (self.admin.files().await?, self.at(from));
            let ((parent, name), (new_parent, new_name)) = (from.name().await?, self.at(to).name().await?);
            client
                .rename(
                    from.caller(client),
                    parent,
                    &name,
                    new_parent,
                    &new_name,
                    RenameMode::Replace,
                )
                .await
                .map_err(from.refused())?;
            Ok(client.sync_all().await?)
        })
    }
}
