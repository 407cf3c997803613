//! The cluster for one call of the controller, on a thread that may block.

use std::path::Path;

use dfs_admin::report::Transcript;
use dfs_admin::table::OPERATIONS;
use dfs_admin::{Admin, Target};
use dfs_command::{Failure, Outcome, config, failure};
use dfs_common::InodeId;
use futures_util::future::LocalBoxFuture;

use crate::status::{Answer, Code, Status};

#[derive(Debug)]
pub(crate) struct Cluster(Admin);

impl From<Failure> for Status {
    fn from(failure: Failure) -> Self {
        let code = match failure.code {
            failure::Code::Usage => Code::InvalidArgument,
            failure::Code::Unreachable => Code::Unavailable,
            _ => Code::Internal,
        };
        code.because(failure.line())
    }
}

fn finish(work: LocalBoxFuture<'_, ()>) {
    tokio::runtime::Handle::current().block_on(Transcript::default().record(work));
}
pub(crate) fn wait<T>(work: impl Future<Output = Outcome<T>>) -> Answer<T> {
    let mut outcome = None;
    finish(Box::pin(async { outcome = Some(work.await) }));
    Ok(outcome.unwrap_or_else(|| unreachable!("the work has ended"))?)
}

impl Cluster {
    pub(crate) fn with<T>(file: &Path, work: impl FnOnce(&Self) -> Answer<T>) -> Answer<T> {
        let this = Self(Admin::for_service(config::read(file)?, Vec::new()));
        let answer = work(&this);
        wait(this.0.run(async { Ok(()) })).and(answer)
    }

    pub(crate) const fn admin(&self) -> &Admin {
        &self.0
    }

    pub(crate) fn at(&self, path: &Path) -> Target<'_> {
        Target {
            admin: &self.0,
            path: path.to_owned(),
            mount: None,
        }
    }

    pub(crate) fn exists(&self, path: &Path) -> Answer<bool> {
        Ok(wait(self.at(path).entry())?.is_some())
    }

    /// Runs an operation on a path. The parameters of a storage class are its options as text, each
    /// written `--name=value`.
    pub(crate) fn run(&self, verb: &str, path: &Path, options: &[String]) -> Answer<()> {
        let operation = OPERATIONS
            .iter()
            .find(|it| it.name == verb)
            .ok_or_else(|| Code::Internal.because(verb))?;
        let values = operation.parse(&[options, &[path.display().to_string()]].concat())?;
        wait((operation.call)(&self.0, &values)).map(drop)
    }

    pub(crate) fn rename(&self, from: &Path, to: &Path) -> Answer<()> {
        wait(async {
            let (client, from) = (self.0.files().await?, self.at(from));
            let ((parent, name), (new_parent, new_name)) = (from.name().await?, self.at(to).name().await?);
            let mode = dfs_common::wire::namespace::RenameMode::Replace;
            client
                .rename(from.caller(client), parent, &name, new_parent, &new_name, mode)
                .await
                .map_err(from.refused())?;
            Ok(client.sync_all().await?)
        })
    }

    pub(crate) fn free_bytes(&self) -> Answer<u64> {
        wait(async { Ok(self.0.files().await?.stat_fs(InodeId::ROOT).await?.free_bytes) })
    }
}
