//! Describes what stops when nodes fail.

use std::collections::BTreeMap;

use dfs_command::{Table, output};
use dfs_planner::{Impact, Loss, Part, STORAGE, Stop};

use super::text::{WIDTH, add_row, names};

/// Most failures that a table lists; JSON has all.
const SHOWN: usize = 20;

/// Width of the column with the failed nodes.
const WHO: usize = 36;

/// `chains`: how many the system has.
pub(crate) fn print(losses: &[Loss], rack: &str, chains: usize) {
    if losses.is_empty() {
        output::line("No single failure stops anything, nor do two at once.");
        return;
    }
    let mut table = Table::new(&["IF THIS FAILS", "THIS STOPS"]);
    for loss in losses.iter().take(SHOWN) {
        let who = match &loss.rack {
            Some(name) => format!("{rack} {name}: {}", names(&loss.nodes)),
            None => loss.nodes.join(" and "),
        };
        add_row(
            &mut table,
            &[(&who, WHO), (&describe(&loss.stops, chains), WIDTH - WHO - 2)],
        );
    }
    table.print();
    if losses.len() > SHOWN {
        output::line(&format!(
            "and {} more failures: -o json lists them",
            losses.len() - SHOWN
        ));
    }
}

/// `writes on 4 of 6 chains; A; B, which needs A`.
pub(crate) fn describe(stops: &[Stop], chains: usize) -> String {
    let mut by_effect: BTreeMap<Impact, usize> = BTreeMap::new();
    let mut parts = Vec::new();
    let metadata_halts = stops.iter().any(|stop| stop.part == Part::Metadata);
    if metadata_halts {
        parts.push("the metadata group, and with it all reads and writes".to_owned());
    }
    for stop in stops {
        match (&stop.part, &stop.because_of) {
            (Part::Chain(_), _) => *by_effect.entry(stop.effect).or_default() += 1,
            (Part::Service(name), None) => parts.push(name.clone()),
            // The first part says so already.
            (Part::Service(name), Some(_)) if name == STORAGE => {}
            (Part::Service(name), Some(needed)) => parts.push(format!("{name}, which needs {needed}")),
            (Part::Metadata, _) => {}
        }
    }
    if !metadata_halts {
        let of_chains = by_effect.iter().rev().map(|(effect, count)| {
            let what = match effect {
                Impact::WritesWait if by_effect.len() > 1 => "only writes",
                Impact::WritesWait => "writes",
                Impact::Unreadable | Impact::Halts => "reads and writes",
            };
            format!("{what} on {count} of {chains} chains")
        });
        parts.splice(0..0, of_chains);
    }
    parts.join("; ")
}

#[cfg(test)]
mod tests {
    use dfs_common::ChainId;

    use super::*;

    #[test]
    fn what_stops_is_summed_up() {
        let stop = |part, effect, because_of: Option<&str>| Stop {
            part,
            effect,
            because_of: because_of.map(str::to_owned),
        };
        let service = |name: &str| Part::Service(name.to_owned());
        let mut stops = vec![
            stop(Part::Chain(ChainId(1)), Impact::WritesWait, None),
            stop(Part::Chain(ChainId(2)), Impact::Unreadable, None),
            stop(Part::Chain(ChainId(4)), Impact::WritesWait, None),
            stop(service("Mail"), Impact::Halts, None),
            stop(service("Shop"), Impact::Unreadable, Some(STORAGE)),
        ];
        assert_eq!(
            describe(&stops, 6),
            "reads and writes on 1 of 6 chains; only writes on 2 of 6 chains; Mail; Shop, which needs dfs-storage"
        );
        stops.push(stop(Part::Metadata, Impact::Halts, None));
        stops.push(stop(service(STORAGE), Impact::Halts, Some("dfs-meta")));
        let all = "the metadata group, and with it all reads and writes; Mail; Shop, which needs dfs-storage";
        assert_eq!(describe(&stops, 6), all);
    }
}
