//! Small operations take few requests, commands and syncs. `bench/costs --small` prints them.

use dfs_tests::DevCluster;
use dfs_tests::costs::{Bench, Counts, Work};

/// Requests, round trips in a row, commands, syncs, and refusals for lack of a capability.
const BUDGETS: [(Work, [usize; 5]); 5] = [
    (Work::Put, [1, 1, 1, 3, 0]),
    (Work::Get, [1, 1, 0, 0, 0]),
    (Work::ColdRead, [3, 3, 0, 0, 0]),
    (Work::Create, [6, 4, 3, 15, 0]),
    (Work::Payment, [2, 2, 1, 3, 0]),
];

#[test]
fn small_operations_stay_within_their_budgets() {
    let cluster = DevCluster::up_with(&["--gateway"]);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let bench = runtime.block_on(Bench::prepare(&cluster, 0)).unwrap();
    let rows = BUDGETS.map(|(work, budget)| (work, runtime.block_on(bench.count(work)).unwrap(), budget));
    let lines = rows.map(|(work, counts, budget)| format!("{:22}{counts}  {budget:?}", work.name()));
    let table = format!("{:22}{}  budget\n{}", "", Counts::HEADER, lines.join("\n"));
    for (work, counts, budget) in rows {
        let fits = counts
            .columns()
            .into_iter()
            .zip(budget)
            .all(|(count, most)| count <= most);
        assert!(fits, "{work:?} exceeds its budget:\n{table}");
        // Only the gateway's cache can answer without a server.
        assert!(
            work == Work::Get || counts.round_trips > 0,
            "{work:?} is not traced:\n{table}"
        );
    }
    let repeated = runtime.block_on(bench.count(Work::Get)).unwrap();
    assert_eq!(repeated.columns()[0], 0, "a repeated GET asks a server");
}
