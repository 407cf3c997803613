//! Why a command about sessions or users is refused.

use dfs_common::wire::meta::MAX_CHANGES_IN_FLIGHT;
use dfs_common::{PrincipalName, SequenceNumber, SessionId, UserId};

#[derive(Debug, thiserror::Error)]
pub(super) enum Refusal<'a> {
    // Sessions and their changes.
    #[error("session {0} is not open (it was closed, or not renewed in time); mount again")]
    SessionExpired(SessionId),
    #[error("this mount lost its hold before it reported this change; others may have changed the inode since")]
    HoldLost,
    #[error("change {sequence} says that all changes below {below} have been answered, including itself")]
    AnswersItself {
        sequence: SequenceNumber,
        below: SequenceNumber,
    },
    #[error("change {sequence} has been answered already: the session has confirmed all answers below {below}")]
    Answered {
        sequence: SequenceNumber,
        below: SequenceNumber,
    },
    #[error("change {sequence} is too far ahead of {below}: at most {MAX_CHANGES_IN_FLIGHT} may be unanswered")]
    TooFarAhead {
        sequence: SequenceNumber,
        below: SequenceNumber,
    },

    // Users.
    #[error("there is no user {0}; see: dfs user list")]
    NoUser(&'a PrincipalName),
    #[error("there is no user {0} with the number {number}", number = .1.0)]
    NotOfNumber(&'a PrincipalName, UserId),
    #[error("this certificate is for user number {}, who does not exist", .0.0)]
    NoNumber(UserId),
    #[error("this certificate is for volume {0}, which has been removed")]
    VolumeRemoved(dfs_common::VolumeId),
    #[error("user {0} exists already; names are never used again")]
    UserExists(&'a PrincipalName),
    #[error("user {0} is disabled; an administrator can enable it: dfs user enable {0}")]
    Disabled(&'a PrincipalName),
    #[error("{0} has been removed for good; ask an administrator for other credentials")]
    Removed(&'a PrincipalName),
    #[error("only sessions of users need capabilities")]
    Host,
}

dfs_common::error_code!(Refusal<'_> {
    SessionExpired => SessionExpired,
    HoldLost => HoldLost,
    AnswersItself | Answered => BadMessage,
    TooFarAhead => Overloaded,
    NoUser | NotOfNumber => NotFound,
    NoNumber | VolumeRemoved | Disabled | Removed => Unauthorized,
    UserExists => Exists,
    Host => InvalidArgument,
});
