//! Panics on request, to test how dfs handles them.

use std::path::PathBuf;
use std::sync::LazyLock;

/// Names a directory. If it contains a file with the name of a task, that task removes the file and
/// panics. This is no security risk: a user who can set a variable of this process can also kill
/// it.
const VARIABLE: &str = "DFS_TEST_PANICS";

static DIRECTORY: LazyLock<Option<PathBuf>> = LazyLock::new(|| std::env::var_os(VARIABLE).map(PathBuf::from));

/// Costs nothing unless the variable is set.
#[expect(clippy::panic, reason = "panicking is its purpose")]
pub fn panic_if_requested(task: &str) {
    if let Some(directory) = &*DIRECTORY
        && std::fs::remove_file(directory.join(task)).is_ok()
    {
        panic!("the task {task:?} was told to panic");
    }
}
