//! `dfs txn list`.

use dfs_admin::namespace::transactions::TransactionView;
use dfs_command::output;

use crate::columns::Columns;

/// Locks of one transaction in a table. JSON has all.
const SHOWN: usize = 3;

pub(super) fn print(views: &[TransactionView]) {
    Columns::of(views)
        .if_empty("no transaction is running")
        .column("ID", |it| &it.id)
        .column("AGE", |it| output::duration(it.age_ms as f64 * 1e3))
        .column("LABEL", |it| &it.label)
        .column("HOLDS", |it| {
            let mut holds: Vec<_> = it.holds.iter().take(SHOWN).cloned().collect();
            holds.extend((it.holds.len() > SHOWN).then(|| format!("{} more", it.holds.len() - SHOWN)));
            output::or_dash(&holds)
        })
        .optional("WAITS FOR", |it| {
            Some(format!("{}, held by {}", it.waits_for.as_ref()?, it.held_by.as_ref()?))
        })
        .print();
}
