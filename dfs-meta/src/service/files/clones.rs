//! Keeps the data of a file for a clone. No mount is paused: like a copy, a clone may have some of
//! the writes that others make meanwhile.

use std::sync::Arc;
use std::time::Duration;

use dfs_common::clone::{BaseId, Layer};
use dfs_common::id::SnapshotId;
use dfs_common::ranges::ByteRanges;
use dfs_common::wire::clones::BaseRequest;
use dfs_common::wire::meta::MetaResponse;
use dfs_common::wire::namespace::{Attributes, NamespaceAnswer, NamespaceRead, WrappedKey};
use dfs_common::{ErrorCode, Result, Role};
use dfs_namespace::BaseRow;
use dfs_namespace::command::{CommandKind, NewBase, Outcome};
use tokio::time::Instant;

use super::namespace;
use crate::service::requester::Requester;
use crate::service::shared::{Shared, unexpected};

pub(crate) async fn keep_base(
    shared: &Arc<Shared>,
    by: Requester,
    request: BaseRequest,
    time: Duration,
) -> Result<MetaResponse> {
    let until = Instant::now() + time;
    let BaseRequest {
        source, target, age, ..
    } = request;
    shared.check_room()?;
    let reads = vec![NamespaceRead::GetAttributes { inode: source }];
    let MetaResponse::Read(mut answers) = namespace::read(shared, request.session, reads, time).await? else {
        return Err(ErrorCode::Internal.into());
    };
    let Some(NamespaceAnswer::Attributes(Attributes {
        file: Some(file),
        volume,
        length_bytes,
        ctime,
        ..
    })) = answers.pop().transpose()?
    else {
        return Err(ErrorCode::InvalidArgument.into());
    };
    // A base is kept by chains.
    if file.placement.is_in_metadata() {
        return Err(ErrorCode::NotSupported.into());
    }
    // A clone's key opens its source, so only administrators may carry it into another volume.
    let may_cross = by.name.role == Role::Admin && shared.state.protocol()? >= 37;
    let of_target = shared.state.volume_of(target)?;
    let volume = of_target
        .filter(|&other| other == volume || may_cross)
        .ok_or(ErrorCode::OtherVolume)?;
    let layer = Layer {
        base: BaseId {
            data: file.data,
            snapshot: SnapshotId(0),
        },
        layout: file.layout,
        length_bytes,
        holes: file.holes(),
        key: WrappedKey::default(),
        ranges: ByteRanges::default(),
    };
    let row = BaseRow {
        layer,
        stamp: (ctime, file.versions.sum(), file.cut),
        below: file.layers,
    };
    let command = CommandKind::KeepBase(Box::new(NewBase {
        source,
        target,
        volume,
        row,
        age,
    }));
    let (base, age) = match shared.propose(by.once(command), time).await? {
        Outcome::Base(kept) => kept?,
        other => return Err(unexpected(&other)),
    };
    // Also for an earlier base, whose request may have ended before this step.
    shared.tell_nodes(until).await?;
    Ok(MetaResponse::Base(base, age))
}
