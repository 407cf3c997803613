//! `dfs verify`: reads every block of the files on every replica and opens it with the files' keys.

use std::path::Path;

use dfs_admin::cluster::verify::FileView;
use dfs_admin::{Admin, PathRequest, Place, Target};
use dfs_command::{Code, Outcome, output};
use itertools::Itertools;

use crate::calling::Query;

/// How many lines a table has about one replica of a file; JSON has all.
const SHOWN: usize = 10;

pub(crate) fn run(arguments: &Query<PathRequest>) -> Outcome {
    let admin = Admin::for_command(&arguments.show.cluster);
    let named = Target::new(&admin, &arguments.request.path, Place::of)?.path;
    let views = arguments.answer(Admin::verify, |all| print(&named, all))?;
    Ok(if views.iter().any(|view| !view.sound) {
        Code::Failed
    } else if views.iter().any(|view| !view.missing.is_empty()) {
        Code::Degraded
    } else {
        Code::Ok
    })
}

/// Of a tree, it prints only what is wrong.
fn print(named: &Path, views: &[FileView]) {
    let is_named = |view: &FileView| Path::new(&view.path) == named;
    for view in views
        .iter()
        .filter(|view| is_named(view) || !view.sound || !view.missing.is_empty())
    {
        if let Some(error) = &view.error {
            output::line(&format!("{}: cannot be read: {error}", view.path));
            continue;
        }
        let opened = view
            .replicas
            .iter()
            .chain(&view.inline)
            .map(|it| format!("{} {} blocks", it.name, it.blocks))
            .join(", ");
        let verdict = match (view.sound, view.missing.is_empty()) {
            (false, _) => "damaged",
            (true, false) => "no damage found, but not everything was checked",
            (true, true) => "sound",
        };
        let opened = if opened.is_empty() { "no data" } else { &opened };
        output::line(&format!("{}: {verdict}: {opened}", view.path));
        for replica in view.replicas.iter().chain(&view.inline) {
            for line in replica.bad.iter().take(SHOWN) {
                output::line(&format!("  {}: {line}", replica.name));
            }
            if replica.bad.len() > SHOWN {
                output::line(&format!("  {}: and {} more", replica.name, replica.bad.len() - SHOWN));
            }
        }
        for line in view.missing.iter().take(SHOWN) {
            output::line(&format!("  {line}"));
        }
    }
    if views.is_empty() {
        output::line("no regular file there");
    } else if !views.iter().any(is_named) {
        let bad = views.iter().filter(|view| !view.sound).count();
        let partly = views
            .iter()
            .filter(|view| view.sound && !view.missing.is_empty())
            .count();
        let blocks: u64 = views
            .iter()
            .flat_map(|view| &view.replicas)
            .map(|replica| replica.blocks)
            .sum();
        let inline = match views.iter().filter(|view| view.inline.is_some()).count() {
            0 => String::new(),
            count => format!(" and {count} in the metadata"),
        };
        let good = views.len() - bad - partly;
        let rest = [(bad, "damaged or unreadable"), (partly, "not checked on every replica")];
        let rest = rest.iter().filter(|(count, _)| *count > 0);
        let rest = rest.map(|(count, what)| format!(", {count} {what}")).join("");
        output::line(&format!(
            "{} files with {blocks} blocks on all replicas{inline}: {good} sound{rest}",
            views.len()
        ));
    }
}
