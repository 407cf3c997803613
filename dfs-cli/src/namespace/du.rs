//! `dfs du`: the size of a tree, without walking it through a mount.

use dfs_admin::namespace::du::UsageView;
use dfs_admin::{Admin, PathRequest};
use dfs_command::{Code, Outcome, output};

use crate::args::feed::DuArgs;
use crate::calling;
use crate::columns::Columns;

pub(crate) fn run(arguments: &DuArgs) -> Outcome {
    let (mut views, mut code) = (Vec::new(), Code::Ok);
    for path in &arguments.paths {
        match calling::call(&arguments.show.cluster, Admin::du, &PathRequest { path: path.clone() }) {
            Ok(UsageView { path, usage }) => {
                if usage.unreadable > 0 {
                    output::complain(&format!(
                        "{path}: directories that you may not list are left out: {}",
                        usage.unreadable
                    ));
                    code = Code::Failed;
                }
                views.push(UsageView { path, usage });
            }
            Err(failure) if arguments.paths.len() == 1 => return Err(failure),
            Err(failure) => {
                output::complain(&failure.line());
                code = failure.code;
            }
        }
    }
    output::print(arguments.show.output, &views, || print(&views))?;
    Ok(code)
}

fn print(views: &[UsageView]) {
    Columns::of(views)
        .column("SIZE", |it| output::bytes(it.usage.bytes))
        .column("FILES", |it| it.usage.files)
        .column("DIRECTORIES", |it| it.usage.directories)
        .column("PATH", |it| &it.path)
        .print();
}
