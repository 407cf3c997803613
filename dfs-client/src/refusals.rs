//! What the mount of a user refuses by itself, because it knows what the user may do. It tells the
//! leader of that, for the audit trail.

use std::time::Duration;

use dfs_common::Result;
use dfs_common::wire::audit::AuditRequest;
use dfs_common::wire::meta::MetaRequest;
use dfs_common::wire::namespace::Attributes;
use tokio::time::Instant;

use crate::mount::Mount;
use crate::mount::reason::Reason;
use crate::options::OpenMode;

/// A program gets its error after this time even if the leader does not answer.
const PATIENCE: Duration = Duration::from_secs(1);

impl Mount {
    /// # Errors
    /// `AccessDenied` if this mount is a user's who may not open the file like that.
    pub(crate) async fn check_rights(&self, attributes: &Attributes, mode: OpenMode) -> Result<()> {
        let Some(rights) = attributes.rights else { return Ok(()) };
        let (inode, writes) = (attributes.inode, mode.write || mode.truncate);
        if (!mode.read || rights.read) && (!writes || rights.write) && (!mode.execute || rights.execute) {
            return Ok(());
        }
        let request = MetaRequest::Audit(AuditRequest::Refused { inode, writes });
        let what = || format!("the refusal to open inode {inode}");
        let deadline = Instant::now() + PATIENCE;
        if let Err(error) = self.session.ask_leader(&request, deadline, Duration::ZERO, &what).await {
            tracing::debug!(%error, "the audit trail lacks a refusal");
        }
        Err(Reason::NotInThisMode(inode).into())
    }
}
