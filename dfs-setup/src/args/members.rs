//! Arguments about credentials and log-ins.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use dfs_command::args::seconds;
use dfs_common::PrincipalName;

#[derive(Debug, Subcommand)]
pub enum CredentialsVerb {
    /// Issue new certificates, for the named members or for all
    Renew {
        /// The directory that `dfs init` made
        directory: PathBuf,
        /// Names of the members, such as admin-1, client-1 or storage-2 [default: all]
        #[arg(conflicts_with = "new_authority")]
        names: Vec<String>,
        /// Use a new certificate authority, because the old one is lost or known to others
        #[arg(long)]
        new_authority: bool,
        /// How long they are valid, such as 30d [default: 180d; until 2046 without key servers]
        #[arg(long = "for", value_name = "TIME", value_parser = seconds)]
        seconds: Option<u32>,
        /// After a revocation: the issue that servers name in their refusal [default: as before]
        #[arg(long, value_name = "NUMBER", requires = "names")]
        issue: Option<u32>,
    },
}

#[derive(Debug, Args)]
pub struct LoginArgs {
    /// The cluster's address, as `dfs cert status` prints it [default: that of the last log-in]
    pub address: Option<String>,
    /// Log in with this user's passphrase [default: at the cluster's identity provider]
    #[arg(long, value_name = "NAME")]
    pub user: Option<PrincipalName>,
    #[command(flatten)]
    pub home: HomeArgs,
}

#[derive(Debug, Args)]
pub struct HomeArgs {
    /// Where the credentials of a log-in are kept [default: ~/.config/dfs]
    #[arg(long, value_name = "DIR")]
    pub home: Option<PathBuf>,
}
