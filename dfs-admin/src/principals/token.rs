//! Gives, lists and revokes tokens for directories.

use std::path::PathBuf;

use clap::Args;
use dfs_command::args::seconds;
use dfs_command::{Outcome, output};
use dfs_common::wire::listing::Query;
use dfs_common::{Permissions, PrincipalName, TokenId, TokenInfo, TokenRequest};
use schemars::JsonSchema;
use serde::Serialize;

use crate::admin::Admin;
use crate::messages::{NewToken, Receipt};
use crate::paging::{PageRequest, viewed};
use crate::paths::place::{Cluster, Place, Use};
use crate::paths::target::Target;
use crate::report;

#[derive(Debug, Serialize, JsonSchema)]
pub struct TokenView {
    pub id: String,
    /// Who gave it.
    pub user: String,
    pub holder: String,
    pub path: String,
    pub permissions: String,
    pub until: String,
    /// The token that it narrows.
    pub within: Option<String>,
}

#[derive(Clone, Debug, Args)]
pub struct TokenIssue {
    /// A directory
    pub path: PathBuf,
    /// read, write, delete and share, separated by commas
    #[arg(long, value_name = "LIST")]
    pub permissions: Permissions,
    /// How long it is valid, such as 30m, 12h or 7d
    #[arg(long = "for", value_name = "TIME", value_parser = seconds)]
    pub seconds: u32,
    /// Who will use it [default: you, or the user of --as]
    #[arg(long, value_name = "USER")]
    pub to: Option<PrincipalName>,
    /// The user in whose name the token acts: required for administrators, refused for others
    #[arg(long = "as", value_name = "USER")]
    pub user: Option<PrincipalName>,
    /// The text of a token that this one narrows.
    #[arg(skip)]
    pub narrowed: Option<String>,
}

#[derive(Debug, Args)]
pub struct TokenRevocation {
    pub id: TokenId,
}

pub(crate) async fn issue(admin: &Admin, request: &TokenIssue) -> Outcome<NewToken> {
    let target = Target::new(admin, &request.path, Place::of_directory)?;
    let permissions = request.permissions;
    let wanted = TokenRequest {
        inode: target.inode().await?,
        permissions,
        seconds: request.seconds,
        holder: request.to.clone(),
        user: request.user.clone(),
    };
    let Cluster { client, token, .. } = target.connect(Use::Grant(permissions)).await?;
    let token = client.issue_token(wanted, request.narrowed.clone().or(token)).await?;
    let time = dfs_common::time::readable_seconds(request.seconds);
    report::note(&format!(
        "it grants {permissions} in {} for {time}",
        target.path.display()
    ));
    Ok(NewToken { token })
}

pub(crate) async fn list(admin: &Admin, page: &PageRequest) -> Outcome<Vec<TokenView>> {
    let client = admin.client().await?;
    let fetch = async |query: &Query<_, _>| Ok(viewed(client.token_page(query).await?, |it| Some(view(it))));
    page.collect(admin, (), fetch).await
}

pub(crate) async fn revoke(admin: &Admin, TokenRevocation { id }: &TokenRevocation) -> Outcome<Receipt> {
    admin.client().await?.revoke_token(*id).await?;
    Ok(Receipt::new(format!(
        "token {id} is revoked, and its mounts have ended"
    )))
}

fn view(info: TokenInfo) -> TokenView {
    TokenView {
        id: info.id.to_string(),
        user: info.user.to_string(),
        holder: info.holder.to_string(),
        path: info.path,
        permissions: info.token.permissions.to_string(),
        until: output::utc(info.token.until),
        within: info.token.within.map(|id| id.to_string()),
    }
}
