//! Arguments about users, access lists, tokens and volumes.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use dfs_common::{Permissions, PrincipalName, TokenId};

use super::members::LoginVerb;
use super::show::{ClusterArgs, ShowArgs, WhereArgs, seconds};

#[derive(Debug, Subcommand)]
pub(crate) enum UserVerb {
    /// Add a user and issue credentials
    Add {
        /// Lower-case letters, digits and -_.
        name: PrincipalName,
        /// Directory to make for the user's machine [default: none; the user will log in]
        #[arg(long, value_name = "DIR")]
        to: Option<PathBuf>,
        #[command(flatten)]
        is: UserArgs,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// List the users
    List(ShowArgs),
    /// Change roles, uid or groups
    Set {
        name: PrincipalName,
        #[command(flatten)]
        is: UserArgs,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// Refuse every request of a user, and end the user's mounts now
    Disable {
        name: PrincipalName,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// Allow a disabled user to mount again
    Enable {
        name: PrincipalName,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    #[command(flatten)]
    Login(LoginVerb),
    /// Issue new credentials for a user
    Credentials {
        name: PrincipalName,
        /// Directory to make for the user's machine
        #[arg(long, value_name = "DIR")]
        to: PathBuf,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
}

#[derive(Clone, Debug, Args)]
pub(crate) struct UserArgs {
    /// A role, such as engineer; may be given several times. A role has the permissions that
    /// access lists grant it; admin may do everything
    #[arg(long = "role", value_name = "NAME")]
    pub(crate) roles: Option<Vec<PrincipalName>>,
    /// Owner of what the user makes [default: the next free number from 100000 on]
    #[arg(long)]
    pub(crate) uid: Option<u32>,
    /// Group of what the user makes [default: the uid]
    #[arg(long)]
    pub(crate) gid: Option<u32>,
    /// Another group; may be given several times
    #[arg(long = "group", value_name = "GID")]
    pub(crate) groups: Option<Vec<u32>>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum AclVerb {
    /// Print the access list that governs a file or directory
    Get(WhereArgs),
    /// Set the access list of a file, or of a directory and everything in it
    Set {
        /// A file or directory on a mount
        path: PathBuf,
        /// Entries such as role:builder=read,write user:bob=none everyone=read. Permissions are
        /// read, write, delete and share, or none or all. They can be left out for the roles
        /// engineer (read,write), analyst (read), admin (all) and public (none)
        #[arg(required = true, value_name = "ENTRY")]
        entries: Vec<String>,
    },
    /// Remove the access list of a file or directory: the list of the directory above applies
    /// again, also to everything below
    Remove {
        /// A file or directory on a mount
        path: PathBuf,
    },
    /// Explain what a user may do with a file, and which rule decides
    Explain {
        /// Name of the user
        #[arg(long = "as", value_name = "USER")]
        user: PrincipalName,
        #[command(flatten)]
        of: WhereArgs,
    },
    /// Check whether an access list grants a user these permissions (exit code 1 if not)
    Check {
        /// Name of the user
        #[arg(long = "as", value_name = "USER")]
        user: PrincipalName,
        /// Such as read,write
        #[arg(long = "for", value_name = "PERMISSIONS", default_value = "read")]
        permissions: Permissions,
        #[command(flatten)]
        of: WhereArgs,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum TokenVerb {
    /// Give somebody a token for a directory, and print it
    Issue {
        /// A directory on a mount
        path: PathBuf,
        /// read, write, delete and share, separated by commas
        #[arg(long, value_name = "LIST")]
        permissions: Permissions,
        /// How long it is valid, such as 30m, 12h or 7d
        #[arg(long = "for", value_name = "TIME", value_parser = seconds)]
        seconds: u32,
        /// Who will use it [default: you, or the user of --as]
        #[arg(long, value_name = "USER")]
        to: Option<PrincipalName>,
        /// The user in whose name the token acts: required for administrators, refused for others
        #[arg(long = "as", value_name = "USER")]
        user: Option<PrincipalName>,
        /// File with a token of yours; the new one grants no more than that
        #[arg(long, value_name = "FILE")]
        within: Option<PathBuf>,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// List the tokens that are valid
    List(ShowArgs),
    /// End a token, those that narrow it, and their mounts
    Revoke {
        id: TokenId,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// Show what a token says, without checking it
    Inspect {
        /// File with the token, or - for standard input
        file: PathBuf,
    },
    /// Check a token, with the cluster or off-line with its public keys
    Verify {
        /// File with the token, or - for standard input
        file: PathBuf,
        /// File that `dfs token keys` has written; without it, the cluster is asked
        #[arg(long, value_name = "FILE")]
        keys: Option<PathBuf>,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// Print the public keys that verify tokens, as a JSON Web Key Set
    Keys {
        #[command(flatten)]
        cluster: ClusterArgs,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum VolumeVerb {
    /// Make a directory with limits of its own
    Create {
        /// A new directory on a mount, or an empty one
        path: PathBuf,
        #[command(flatten)]
        limits: LimitArgs,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
    /// List the volumes with what they contain
    List(ShowArgs),
    /// Change the limits of a volume
    Set {
        /// The volume's directory on a mount
        path: PathBuf,
        #[command(flatten)]
        limits: LimitArgs,
        #[command(flatten)]
        cluster: ClusterArgs,
    },
}

#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct LimitArgs {
    /// The length that all files may have together, such as 500M, 20G or 4T, or none
    #[arg(long, value_name = "SIZE", value_parser = size)]
    pub(crate) bytes: Option<Limit>,
    /// How many files and directories there may be, or none
    #[arg(long, value_name = "COUNT", value_parser = count)]
    pub(crate) inodes: Option<Limit>,
}

/// `None`: no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Limit(pub(crate) Option<u64>);

const SIZE_UNITS: [(char, u64); 4] = [('K', 1 << 10), ('M', 1 << 20), ('G', 1 << 30), ('T', 1 << 40)];

fn size(text: &str) -> Result<Limit, String> {
    if text == "none" {
        return Ok(Limit(None));
    }
    let number = text
        .strip_suffix("iB")
        .or_else(|| text.strip_suffix('B'))
        .unwrap_or(text);
    let mut units = SIZE_UNITS.iter();
    let found = units.find_map(|(unit, bytes)| Some((number.strip_suffix(*unit)?, *bytes)));
    let (number, unit) = found.unwrap_or((number, 1));
    let bytes = number.parse::<u64>().ok().and_then(|count| count.checked_mul(unit));
    bytes
        .map(|bytes| Limit(Some(bytes)))
        .ok_or_else(|| "neither a size such as 500M, 20G or 4T, nor none".to_owned())
}

fn count(text: &str) -> Result<Limit, String> {
    match text {
        "none" => Ok(Limit(None)),
        text => text
            .parse()
            .map(|count| Limit(Some(count)))
            .map_err(|_| "neither a number nor none".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_read_as_people_write_them() {
        for (text, bytes) in [
            ("1", 1),
            ("500M", 500 << 20),
            ("20G", 20 << 30),
            ("4TiB", 4 << 40),
            ("3KB", 3 << 10),
        ] {
            assert_eq!(size(text), Ok(Limit(Some(bytes))), "{text}");
        }
        assert_eq!(size("none"), Ok(Limit(None)));
        for bad in ["", "G", "-1G", "1.5G", "20X", "5GG", "99999999999T"] {
            assert!(size(bad).is_err(), "{bad}");
        }
    }
}
