//! What protects against each class of failures, and the command that does it here.

use dfs_admin::planner::advice::Advice;
use dfs_command::Table;

use crate::planner::text::{WIDTH, add_row, names};

/// Width of the column with the nodes.
const NODES: usize = 22;

pub(crate) fn print(all: &[Advice]) {
    let mut table = Table::new(&["FAILURE", "NODES", "WHAT PROTECTS AGAINST IT"]);
    for advice in all {
        let what = format!("{} {}", advice.what, advice.command);
        add_row(
            &mut table,
            &[
                (&advice.failure.to_string(), 9),
                (&names(&advice.nodes), NODES),
                (&what, WIDTH - 9 - NODES - 4),
            ],
        );
    }
    table.print();
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use dfs_admin::planner::advice::advice;
    use dfs_planner::FailureClass;

    #[test]
    fn the_commands_exist() {
        for failure in FailureClass::ALL {
            let command = advice(failure).1;
            let parsed = crate::args::Cli::try_parse_from(command.split(' '));
            assert!(parsed.is_ok(), "{command}: {parsed:?}");
        }
    }
}
