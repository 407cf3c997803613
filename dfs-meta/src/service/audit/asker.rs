//! The sender of the request that a task answers, for the audit trail.

use dfs_common::NodeName;
use dfs_common::wire::meta::UpdateId;
use dfs_namespace::command::CommandKind;

tokio::task_local! {
    static ASKER: NodeName;
    static COPIES: Option<UpdateId>;
}

/// Runs `work`, which answers a request of `peer`.
pub(crate) async fn answering<T>(peer: NodeName, work: impl Future<Output = T>) -> T {
    ASKER.scope(peer, work).await
}

/// `None`: the task works for the group itself.
pub(crate) fn asker() -> Option<NodeName> {
    ASKER.try_with(|&peer| peer).ok()
}

/// Adds the sender of the request to a command whose audit record must name somebody.
pub(crate) fn signed(command: CommandKind) -> CommandKind {
    match asker() {
        Some(asker) if command.needs_asker() => CommandKind::By {
            asker,
            command: Box::new(command),
        },
        _ => command,
    }
}

/// Runs `work` for a request whose copies to all servers have this id.
pub(crate) fn among_copies<F: Future>(id: Option<UpdateId>, work: F) -> impl Future<Output = F::Output> {
    COPIES.scope(id, work)
}

/// An id for a request that has none in it. In Byzantine mode all servers get the same.
pub(crate) fn request_id() -> UpdateId {
    COPIES.try_with(|&id| id).ok().flatten().unwrap_or_else(UpdateId::fresh)
}
