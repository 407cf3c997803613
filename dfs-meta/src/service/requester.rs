//! Makes the command of a request take effect once.

use dfs_common::NodeName;
use dfs_common::wire::meta::UpdateId;
use dfs_namespace::command::CommandKind;

/// The sender of a request, and the id that all its copies have.
#[derive(Clone, Copy, Debug)]
pub(super) struct Requester {
    pub(super) name: NodeName,
    pub(super) id: UpdateId,
}

impl Requester {
    pub(super) fn once(self, command: CommandKind) -> CommandKind {
        CommandKind::Once {
            id: self.id,
            asker: self.name,
            command: Box::new(command),
        }
    }
}
