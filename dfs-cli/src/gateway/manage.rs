//! `dfs s3`: access keys, bearer tokens and rate limits.

use dfs_client::AdminClient;
use dfs_common::wire::gateway::{Identity, Limited, Rate};
use serde::Serialize;

use crate::args::{ClusterArgs, S3KeyVerb, S3LimitVerb, S3Verb};
use crate::config;
use crate::failure::{Code, Failure, Outcome};
use crate::output::{self, Table};
use crate::system::runtime::block_on;

#[derive(Debug, Serialize)]
struct NewKey {
    user: String,
    access_key: String,
    secret_key: String,
}

#[derive(Debug, Serialize)]
struct KeyView {
    user: String,
    access_key: String,
    permissions: String,
    issued: String,
    until: Option<String>,
}

#[derive(Debug, Serialize)]
struct LimitView {
    /// `default`, `role` or `user`.
    kind: &'static str,
    name: Option<String>,
    /// `None`: unlimited.
    per_second: Option<u32>,
    burst: Option<u32>,
}

fn ask<T>(cluster: &ClusterArgs, call: impl AsyncFnOnce(&AdminClient) -> dfs_common::Result<T>) -> Outcome<T> {
    block_on(async {
        let client = config::find(cluster)?.connect_admin().await?;
        let answer = call(&client).await;
        client.close().await;
        Ok(answer?)
    })
}

pub(crate) fn manage(verb: &S3Verb) -> Outcome {
    match verb {
        S3Verb::Key(verb) => key(verb),
        S3Verb::Limit(verb) => limit(verb),
        S3Verb::Token {
            user,
            seconds,
            permissions,
            cluster,
        } => {
            output::line(&ask(cluster, async |client| {
                client.issue_bearer_token(user.clone(), *permissions, *seconds).await
            })?);
            Ok(Code::Ok)
        }
    }
}

fn key(verb: &S3KeyVerb) -> Outcome {
    match verb {
        S3KeyVerb::Add {
            user,
            seconds,
            permissions,
            show,
        } => {
            let (id, secret_key) = ask(&show.cluster, async |client| {
                client.add_s3_key(user.clone(), *permissions, *seconds).await
            })?;
            let key = NewKey {
                user: user.to_string(),
                access_key: id.to_string(),
                secret_key,
            };
            output::print(show.output, &key, || {
                output::fields([
                    ("access_key", key.access_key.clone()),
                    ("secret_key", key.secret_key.clone()),
                ]);
                output::complain("keep the secret key now: no command shows it again");
            })
        }
        S3KeyVerb::List { user, show } => {
            let keys = ask(&show.cluster, AdminClient::s3_keys)?.into_iter();
            let views: Vec<_> = keys
                .filter(|key| user.as_ref().is_none_or(|user| *user == key.name))
                .map(|key| key_view(&key))
                .collect();
            output::print(show.output, &views, || print_keys(&views))
        }
        S3KeyVerb::Revoke { access_key, cluster } => {
            ask(cluster, async |client| client.revoke_token(*access_key).await)?;
            output::line(&format!("key {access_key} is revoked"));
            Ok(Code::Ok)
        }
    }
}

fn key_view(key: &Identity) -> KeyView {
    KeyView {
        user: key.name.to_string(),
        access_key: key.token.to_string(),
        permissions: key.permissions.to_string(),
        issued: output::utc(key.issued),
        until: key.until.map(output::utc),
    }
}

fn print_keys(views: &[KeyView]) {
    if views.is_empty() {
        return output::line("no access key is valid; make one: dfs s3 key add USER");
    }
    let mut table = Table::new(&["ACCESS KEY", "USER", "PERMISSIONS", "ISSUED", "UNTIL"]);
    for view in views {
        let cells = [&view.access_key, &view.user, &view.permissions, &view.issued].map(Clone::clone);
        table.row(cells.into_iter().chain([output::or_dash(view.until.as_slice())]));
    }
    table.print();
}

fn limit(verb: &S3LimitVerb) -> Outcome {
    match verb {
        S3LimitVerb::Set {
            rate,
            burst,
            whose,
            cluster,
        } => {
            let rate = match (*rate, *burst) {
                (rate, None) => rate,
                (Rate::Limited { per_second, .. }, Some(burst)) => Rate::Limited { per_second, burst },
                (Rate::Unlimited, Some(_)) => return Err(Failure::usage("an unlimited rate has no --burst")),
            };
            ask(cluster, async |client| {
                client.set_rate(whose.limited(), Some(rate)).await
            })?;
            output::line(&format!("{}: {rate}", whose.limited()));
            Ok(Code::Ok)
        }
        S3LimitVerb::Unset { whose, cluster } => {
            ask(cluster, async |client| client.set_rate(whose.limited(), None).await).map(|()| Code::Ok)
        }
        S3LimitVerb::List(show) => {
            let mut limits = ask(&show.cluster, AdminClient::rate_limits)?.0;
            limits.entry(Limited::Everybody).or_default();
            let views: Vec<_> = limits.iter().map(|(whose, &rate)| limit_view(whose, rate)).collect();
            output::print(show.output, &views, || {
                let mut table = Table::new(&["FOR", "REQUESTS"]);
                for (whose, rate) in &limits {
                    table.row([whose.to_string(), rate.to_string()]);
                }
                table.print();
            })
        }
    }
}

fn limit_view(whose: &Limited, rate: Rate) -> LimitView {
    let (kind, name) = match whose {
        Limited::Everybody => ("default", None),
        Limited::Role(name) => ("role", Some(name.to_string())),
        Limited::User(name) => ("user", Some(name.to_string())),
    };
    let (per_second, burst) = match rate {
        Rate::Limited { per_second, burst } => (Some(per_second), Some(burst)),
        Rate::Unlimited => (None, None),
    };
    LimitView {
        kind,
        name,
        per_second,
        burst,
    }
}
