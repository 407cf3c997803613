//! Gets the mount of a volume credentials for that volume alone.

use std::fs;
use std::os::unix::ffi::OsStrExt;

use dfs_command::{Failure, files};
use dfs_common::ErrorCode;
use dfs_common::confined::ConfinedHost;
use dfs_common::wire::members::Delegation;
use dfs_crypto::certificate::{Applicant, Credentials};

use super::Mounter;
use crate::layout::Name;
use crate::status::{Answer, failed, no_volume};

/// Servers of earlier protocols know no confined hosts.
const FIRST_PROTOCOL: u32 = 37;

/// Whether the volume has a certificate from other credentials than this mounter's, as after a
/// revocation of those.
pub(super) fn are_inherited(mounter: &Mounter, name: &Name) -> bool {
    let stored = Credentials::load(&mounter.options.directory.credentials(name));
    let both = stored.ok().zip(mounter.loaded.credentials().ok());
    both.is_some_and(|(stored, own)| (stored.name().member(), stored.issue()) != (own.name(), own.issue()))
}

/// Makes the volume's directory on this machine, for a new mount. It has no credentials if the
/// cluster cannot give any, and the mount then uses those of the host.
pub(super) async fn prepare(mounter: &Mounter, name: &Name) -> Answer<()> {
    let (client, options) = (&mounter.client, &mounter.options);
    let find = async |path: std::path::PathBuf| match client.resolve(path.as_os_str().as_bytes()).await {
        Err(error) if matches!(error.code, ErrorCode::NotFound | ErrorCode::NotDirectory) => Err(no_volume(name)),
        found => Ok(found?),
    };
    let directory = find(options.layout.volume(name)).await?;
    find(options.layout.data(name)).await?;
    let is_volume = client
        .volume(directory.volume)
        .await?
        .is_some_and(|it| it.root == directory.inode);
    let has_service =
        !mounter.loaded.config.keys.is_empty() && client.upgrade_status().await?.protocol >= FIRST_PROTOCOL;
    let own = mounter.loaded.credentials()?;
    let confined = ConfinedHost::new(own.name(), directory.volume).filter(|_| is_volume && has_service);
    let mut credentials = None;
    if let Some(confined) = confined {
        let applicant = Applicant::generate().map_err(Failure::from)?;
        let wanted = Delegation {
            name: confined.id().into(),
            issue: own.issue(),
            key: applicant.key().map_err(Failure::from)?,
        };
        let certificate = client.delegate(wanted).await?;
        let authority = files::read_text(&mounter.loaded.config.credentials.join("ca.pem")).map_err(Failure::from)?;
        credentials = Some(applicant.admitted(authority, certificate).map_err(Failure::from)?);
    } else {
        tracing::warn!(
            volume = %name,
            "the mount has the credentials of its host; its own need a volume, key servers and a finalized upgrade"
        );
    }
    let (mount_point, place) = (options.directory.mount_point(name), options.directory.credentials(name));
    // A mount that is there may not answer.
    if !dfs_fuse::mounts::mounted_on(&mount_point).is_ok_and(|it| it.is_some()) {
        fs::create_dir_all(&mount_point).map_err(failed("create", &mount_point))?;
    }
    if place.exists() {
        fs::remove_dir_all(&place).map_err(failed("remove", &place))?;
    }
    credentials.map_or(Ok(()), |it| it.save(&place).map_err(failed("write", &place)))
}
