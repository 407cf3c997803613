//! `dfs token`: gives, lists, checks and revokes tokens.

use dfs_admin::Admin;
use dfs_admin::principals::token::TokenView;
use dfs_command::{ClusterArgs, Code, Failure, Outcome, block_on, config, files, output};
use dfs_common::TokenId;
use dfs_common::wire::listing::Query;
use dfs_common::{ClusterId, UserId};
use dfs_crypto::token::{self, Claims};

use crate::args::access::TokenVerb;
use crate::calling;
use crate::columns::Columns;

pub(crate) fn run(verb: &TokenVerb) -> Outcome {
    match verb {
        TokenVerb::Issue { wanted, within } => {
            let mut request = wanted.request.clone();
            request.narrowed = within.as_deref().map(files::read_text).transpose()?;
            output::line(&calling::call(&wanted.cluster, Admin::token_issue, &request)?.token);
            Ok(Code::Ok)
        }
        TokenVerb::List(it) => it.print(Admin::token_list, |all| print(all)),
        TokenVerb::Revoke(it) => it.send(Admin::token_revoke),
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
    let now_s = dfs_command::now().to_parts().0.cast_unsigned();
    Ok(token::verify(text, keys, cluster, now_s).map_err(dfs_common::Error::from)?)
}

/// Also asks the cluster whether the token was revoked.
fn verify_with_cluster(text: &str, cluster: &ClusterArgs) -> Outcome<Claims> {
    let (known, id) = block_on(keys(cluster))?;
    let claims = verify(text, &known, id)?;
    let id: TokenId = claims.jti.parse()?;
    let before = u128::from_be_bytes(id.0).checked_sub(1);
    let query = Query {
        after: before.map(|it| TokenId(it.to_be_bytes())),
        limit: 1,
        ..Query::of(())
    };
    let mut is_listed = false;
    calling::with_admin(cluster, async |admin| {
        let page = admin.client().await?.token_page(&query).await?;
        is_listed = page.entries.iter().any(|token| token.id == id);
        Ok(Code::Ok)
    })?;
    if is_listed {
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

fn print(views: &[TokenView]) {
    Columns::of(views)
        .if_empty("no valid token found")
        .column("ID", |it| &it.id)
        .column("FROM", |it| &it.user)
        .column("TO", |it| &it.holder)
        .column("PERMISSIONS", |it| &it.permissions)
        .column("UNTIL", |it| &it.until)
        .column("PATH", |it| &it.path)
        .print();
}
