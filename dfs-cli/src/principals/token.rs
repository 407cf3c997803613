//! `dfs token`: gives, lists, checks and revokes tokens.

use std::time::{SystemTime, UNIX_EPOCH};

use dfs_common::{ClusterId, TokenInfo, TokenRequest, UserId};
use dfs_crypto::token::{self, Claims};
use serde::Serialize;

use crate::args::{ClusterArgs, TokenVerb};
use crate::failure::{Code, Failure, Outcome};
use crate::namespace::place::{Place, Use};
use crate::output::{self, Table};
use crate::system::runtime::block_on;
use crate::{config, files};

#[derive(Debug, Serialize)]
struct View {
    id: String,
    /// Who gave it.
    user: String,
    holder: String,
    path: String,
    permissions: String,
    until: String,
    /// The token that it narrows.
    within: Option<String>,
}

pub(crate) fn run(verb: &TokenVerb) -> Outcome {
    match verb {
        TokenVerb::Issue {
            path,
            permissions,
            seconds,
            to,
            user,
            within,
            cluster,
        } => {
            let place = Place::of_directory(path)?;
            let request = TokenRequest {
                inode: place.inode()?,
                permissions: *permissions,
                seconds: *seconds,
                holder: to.clone(),
                user: user.clone(),
            };
            let within = within.as_deref().map(files::read_text).transpose()?;
            let issued = block_on(async {
                let cluster = place.connect(cluster, Use::Grant(*permissions)).await?;
                let issued = cluster.client.issue_token(request, within.or(cluster.token)).await?;
                cluster.client.close().await;
                Outcome::Ok(issued)
            })?;
            output::line(&issued);
            let time = dfs_common::time::readable_seconds(*seconds);
            output::complain(&format!(
                "it grants {permissions} in {} for {time}",
                place.path.display()
            ));
            Ok(Code::Ok)
        }
        TokenVerb::List(show) => block_on(async {
            let client = config::find(&show.cluster)?.connect_admin().await?;
            let tokens = client.tokens().await?;
            client.close().await;
            let views: Vec<_> = tokens.into_iter().map(view).collect();
            output::print(show.output, &views, || print(&views))
        }),
        TokenVerb::Revoke { id, cluster } => block_on(async {
            let client = config::find(cluster)?.connect_admin().await?;
            client.revoke_token(*id).await?;
            client.close().await;
            output::line(&format!("token {id} is revoked, and its mounts have ended"));
            Ok(Code::Ok)
        }),
        TokenVerb::Inspect { file } => {
            let claims = token::inspect(&files::read_text(file)?).map_err(dfs_common::Error::from)?;
            output::json(&claims)?;
            output::complain("none of this was checked; see: dfs token verify --help");
            Ok(Code::Ok)
        }
        TokenVerb::Verify { file, keys, cluster } => {
            let text = files::read_text(file)?;
            let claims = match keys {
                Some(keys) => verify(&text, &files::read_text(keys)?, cluster_in(&text)?)?,
                None => verify_with_cluster(&text, cluster)?,
            };
            output::json(&claims)?;
            Ok(Code::Ok)
        }
        TokenVerb::Keys { cluster } => {
            let (keys, _) = block_on(keys(cluster))?;
            output::document(&keys);
            Ok(Code::Ok)
        }
    }
}

async fn keys(cluster: &ClusterArgs) -> Outcome<(String, ClusterId)> {
    let loaded = config::find(cluster)?;
    let client = loaded.connect_admin().await?;
    let keys = client.token_keys().await?;
    client.close().await;
    Ok((keys, loaded.config.cluster_id()?))
}

/// The cluster that the token itself names. Without a connection nothing else names one, and only
/// the keys prove anything.
fn cluster_in(text: &str) -> Outcome<ClusterId> {
    let claims = token::inspect(text).map_err(dfs_common::Error::from)?;
    let cluster = claims.iss.strip_prefix("dfs:").and_then(|id| id.parse().ok());
    cluster.ok_or_else(|| Failure::new(format!("the token's issuer, {}, is no cluster of dfs", claims.iss)))
}

fn verify(text: &str, keys: &str, cluster: ClusterId) -> Outcome<Claims> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Ok(token::verify(text, keys, cluster, now.as_secs()).map_err(dfs_common::Error::from)?)
}

/// Also asks the cluster whether the token was revoked.
fn verify_with_cluster(text: &str, cluster: &ClusterArgs) -> Outcome<Claims> {
    let (known, id) = block_on(keys(cluster))?;
    let claims = verify(text, &known, id)?;
    let tokens = block_on(async {
        let client = config::find(cluster)?.connect_admin().await?;
        let tokens = client.tokens().await?;
        client.close().await;
        Outcome::Ok(tokens)
    })?;
    if tokens.iter().any(|token| token.id.to_string() == claims.jti) {
        return Ok(claims);
    }
    let asks = config::find(cluster)?.strongest_credentials()?.name();
    Err(Failure::new(if UserId::of(asks).is_some() {
        // The cluster lists only some tokens to users.
        format!(
            "token {} is not one that you gave or hold; an administrator can see whether it was revoked",
            claims.jti
        )
    } else {
        format!("token {} was revoked", claims.jti)
    }))
}

fn view(info: TokenInfo) -> View {
    View {
        id: info.id.to_string(),
        user: info.user.to_string(),
        holder: info.holder.to_string(),
        path: info.path,
        permissions: info.token.permissions.to_string(),
        until: output::utc(info.token.until),
        within: info.token.within.map(|id| id.to_string()),
    }
}

fn print(views: &[View]) {
    if views.is_empty() {
        output::line("no token is valid");
        return;
    }
    let mut table = Table::new(&["ID", "FROM", "TO", "PERMISSIONS", "UNTIL", "PATH"]);
    for view in views {
        let cells = [
            &view.id,
            &view.user,
            &view.holder,
            &view.permissions,
            &view.until,
            &view.path,
        ];
        table.row(cells.map(Clone::clone));
    }
    table.print();
}
