//! S3's ACLs. Modes and the access lists of dfs decide who may do what, so the only one is
//! `private`.

use dfs_common::ValidName;
use dfs_common::wire::namespace::{Attributes, SetAttributes};
use dfs_common::wire::transaction::{Action, Guard};
use s3s::dto::{AccessControlPolicy, GetBucketAclOutput, Grant, Grantee, Permission, Type};
use s3s::{S3Result, s3_error};

use super::bucket::{Bucket, step};
use super::error::OrS3;

/// It names only the owner.
pub(super) fn of_owner(bucket: &Bucket, uid: u32) -> GetBucketAclOutput {
    let owner = bucket.owner(uid);
    let grantee = Grantee {
        display_name: owner.display_name.clone(),
        email_address: None,
        id: owner.id.clone(),
        type_: Type::from_static("CanonicalUser"),
        uri: None,
    };
    let grant = Grant {
        grantee: Some(grantee),
        permission: Some(Permission::from_static("FULL_CONTROL")),
    };
    GetBucketAclOutput {
        grants: Some(vec![grant]),
        owner: Some(owner),
    }
}

/// Takes all rights from the group and from others. An empty path is the bucket.
pub(super) async fn set(
    bucket: &Bucket,
    (path, found): (&[ValidName], &Attributes),
    canned: Option<&str>,
    listed: Option<&AccessControlPolicy>,
) -> S3Result<()> {
    let owner = bucket.owner(found.uid).id;
    let is_of_owner = |grant: &Grant| {
        grant.grantee.as_ref().is_some_and(|it| it.id == owner)
            && grant
                .permission
                .as_ref()
                .is_some_and(|it| it.as_str() == "FULL_CONTROL")
    };
    match (canned, listed.map(|it| it.grants.as_deref())) {
        (Some("private"), None) => {}
        (None, Some(Some([grant]))) if is_of_owner(grant) => {}
        (None, None) => return Err(s3_error!(InvalidRequest, "The request has no ACL")),
        _ => {
            return Err(s3_error!(
                NotImplemented,
                "The only ACL is private; use the access lists of dfs"
            ));
        }
    }
    // A bucket changes with each of its objects.
    let guard = (!path.is_empty()).then(|| Guard::Unchanged(found.into()));
    let change = SetAttributes {
        mode: Some(found.mode & 0o7700),
        ..SetAttributes::default()
    };
    bucket
        .commit(Vec::from_iter(guard), vec![step(path, Action::SetAttributes(change))])
        .await
        .or_s3()
}
