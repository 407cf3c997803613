//! `dfs du`: the size of a tree, without walking it through a mount.

use std::path::Path;

use dfs_common::wire::namespace::FileKind;
use dfs_common::wire::usage::TreeUsage;
use serde::Serialize;

use crate::args::{ClusterArgs, DuArgs};
use crate::failure::{Code, Outcome};
use crate::namespace::place::{Place, Use};
use crate::output::{self, Table};
use crate::system::runtime::block_on;

#[derive(Debug, Serialize)]
struct View {
    path: String,
    #[serde(flatten)]
    usage: TreeUsage,
}

pub(crate) fn run(arguments: &DuArgs) -> Outcome {
    let (mut views, mut code) = (Vec::new(), Code::Ok);
    for path in &arguments.paths {
        match block_on(measure(path, &arguments.show.cluster)) {
            Ok(usage) => {
                let path = path.to_string_lossy().into_owned();
                if usage.unreadable > 0 {
                    output::complain(&format!(
                        "{path}: directories that you may not list are left out: {}",
                        usage.unreadable
                    ));
                    code = Code::Failed;
                }
                views.push(View { path, usage });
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

async fn measure(path: &Path, cluster: &ClusterArgs) -> Outcome<TreeUsage> {
    let place = Place::of(path)?;
    let cluster = place.connect(cluster, Use::Read).await?;
    let mut usage = TreeUsage::default();
    if std::fs::symlink_metadata(&place.path)?.is_dir() {
        usage = cluster.client.usage_below(place.inode()?).await?;
    } else {
        let file = cluster.attributes(&place).await?;
        usage.add_file(if file.kind == FileKind::Regular {
            file.length_bytes
        } else {
            0
        });
    }
    cluster.client.close().await;
    Ok(usage)
}

fn print(views: &[View]) {
    let mut table = Table::new(&["SIZE", "FILES", "DIRECTORIES", "PATH"]);
    for View { path, usage } in views {
        table.row([
            output::bytes(usage.bytes),
            usage.files.to_string(),
            usage.directories.to_string(),
            path.clone(),
        ]);
    }
    table.print();
}
