//! Adds the flags of the command line to a request, runs its operation, and prints the answer.

use clap::Args;
use dfs_admin::{Admin, Empty, Method, NewToken, Receipt};
use dfs_command::{ClusterArgs, Code, Outcome, ShowArgs, block_on, output};
use dfs_daemon::running::local_mounts;
use futures_util::future::LocalBoxFuture;
use serde::Serialize;

/// The arguments of a verb that prints a table or JSON.
#[derive(Debug, Args)]
pub(crate) struct Query<R: Args> {
    #[command(flatten)]
    pub(crate) request: R,
    #[command(flatten)]
    pub(crate) show: ShowArgs,
}

/// The arguments of a verb that prints one line.
#[derive(Debug, Args)]
pub(crate) struct Action<R: Args> {
    #[command(flatten)]
    pub(crate) request: R,
    #[command(flatten)]
    pub(crate) cluster: ClusterArgs,
}

/// Lets operations ask the mounts of this machine for their traces and logs.
pub(crate) fn observer(cluster: &ClusterArgs) -> Admin {
    Admin::for_command(cluster).with_local_mounts(local_mounts(cluster))
}

pub(crate) fn call<R, A>(cluster: &ClusterArgs, method: Method<R, A>, request: &R) -> Outcome<A> {
    call_as(&Admin::for_command(cluster), method, request)
}
pub(crate) fn call_as<R, A>(admin: &Admin, method: Method<R, A>, request: &R) -> Outcome<A> {
    let mut answer = None;
    finish(
        admin,
        Box::pin(async {
            answer = Some(method(admin, request).await?);
            Ok(Code::Ok)
        }),
    )?;
    Ok(answer.unwrap_or_else(|| unreachable!("the work has succeeded")))
}

/// Not generic, so that it is compiled once.
fn finish(admin: &Admin, work: LocalBoxFuture<'_, Outcome>) -> Outcome {
    block_on(admin.run(work))
}

/// For a verb that is more than one operation.
pub(crate) fn with_admin(cluster: &ClusterArgs, work: impl AsyncFnOnce(&Admin) -> Outcome) -> Outcome {
    let admin = Admin::for_command(cluster);
    finish(&admin, Box::pin(work(&admin)))
}
pub(crate) fn send<R>(cluster: &ClusterArgs, method: Method<R, Receipt>, request: &R) -> Outcome {
    let Receipt { message } = call(cluster, method, request)?;
    if !message.is_empty() {
        output::line(&message);
    }
    Ok(Code::Ok)
}

/// For an operation without arguments.
pub(crate) fn list<A: Serialize>(show: &ShowArgs, method: Method<Empty, A>, print: impl FnOnce(&A)) -> Outcome {
    let answer = call(&show.cluster, method, &Empty {})?;
    output::print(show.output, &answer, || print(&answer))
}

impl<R: Args> Query<R> {
    /// Prints the answer, and returns it for the choice of the exit code.
    pub(crate) fn answer<A: Serialize>(&self, method: Method<R, A>, print: impl FnOnce(&A)) -> Outcome<A> {
        let answer = call(&self.show.cluster, method, &self.request)?;
        output::print(self.show.output, &answer, || print(&answer))?;
        Ok(answer)
    }

    pub(crate) fn print<A: Serialize>(&self, method: Method<R, A>, print: impl FnOnce(&A)) -> Outcome {
        self.answer(method, print).map(|_| Code::Ok)
    }
}

impl<R: Args> Action<R> {
    pub(crate) fn send(&self, method: Method<R, Receipt>) -> Outcome {
        send(&self.cluster, method, &self.request)
    }

    pub(crate) fn token(&self, method: Method<R, NewToken>) -> Outcome {
        output::line(&call(&self.cluster, method, &self.request)?.token);
        Ok(Code::Ok)
    }
}
