//! `dfs s3`: access keys, bearer tokens and rate limits.

use dfs_admin::Admin;
use dfs_admin::principals::s3::KeyView;
use dfs_command::{Outcome, output};

use crate::args::gateway::{S3KeyVerb, S3LimitVerb, S3Verb};
use crate::calling;
use crate::columns::Columns;

pub(crate) fn manage(verb: &S3Verb) -> Outcome {
    match verb {
        S3Verb::Token(it) => it.token(Admin::s3_token),
        S3Verb::Key(S3KeyVerb::Add(it)) => it.print(Admin::s3_key_add, |key| {
            output::fields([
                ("access_key", key.access_key.clone()),
                ("secret_key", key.secret_key.clone()),
            ]);
            output::complain("keep the secret key now: no command shows it again");
        }),
        S3Verb::Key(S3KeyVerb::List(it)) => it.print(Admin::s3_key_list, |all| print_keys(all)),
        S3Verb::Key(S3KeyVerb::Revoke(it)) => it.send(Admin::s3_key_revoke),
        S3Verb::Limit(S3LimitVerb::Set(it)) => it.send(Admin::s3_limit_set),
        S3Verb::Limit(S3LimitVerb::Unset(it)) => it.send(Admin::s3_limit_unset),
        S3Verb::Limit(S3LimitVerb::List(show)) => calling::list(show, Admin::s3_limit_list, |all| {
            output::table(["FOR", "REQUESTS"], all, |it| it.cells.clone());
        }),
    }
}

fn print_keys(views: &[KeyView]) {
    Columns::of(views)
        .if_empty("no valid access key found; make one: dfs s3 key add USER")
        .column("ACCESS KEY", |it| &it.access_key)
        .column("USER", |it| &it.user)
        .column("PERMISSIONS", |it| &it.permissions)
        .column("ISSUED", |it| &it.issued)
        .optional("UNTIL", |it| it.until.as_ref())
        .print();
}
