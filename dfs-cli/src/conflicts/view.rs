//! Formats conflicts for output. Pure.

use dfs_admin::cluster::conflicts::{ConflictView, VersionView};
use dfs_command::{Table, output};

pub(super) fn list_lines(views: &[ConflictView]) -> Vec<String> {
    if views.is_empty() {
        return vec!["no conflicts".into()];
    }
    let mut table = Table::new(&["ID", "FILE", "POLICY", "STATE", "FOUND", "DIFFERS"]);
    for view in views {
        table.row([
            view.id.to_string(),
            view.file(),
            view.policy.clone(),
            view.state_text(),
            view.found.clone(),
            output::bytes(view.differing_bytes),
        ]);
    }
    table.render()
}

pub(super) fn show_lines(view: &ConflictView) -> Vec<String> {
    let mut lines = vec![
        format!("conflict {}: {}", view.id, view.file()),
        format!(
            "  inode {}, chunk {}, on chain {}; policy {}",
            view.inode, view.chunk, view.chain, view.policy
        ),
        format!(
            "  found {}, when {} came back with the other version",
            view.found, view.node
        ),
    ];
    for (name, version) in [("current", &view.current), ("other", &view.other)] {
        let VersionView {
            vector,
            written,
            logical,
        } = version;
        lines.push(format!("  {name:<8} {vector}, last written {written} +{logical}"));
    }
    lines.push(format!(
        "  they differ in {} of the {}:",
        output::bytes(view.differing_bytes),
        view.ranges_of
    ));
    for range in &view.ranges {
        let last = (range.offset + range.length).saturating_sub(1);
        lines.push(format!("    bytes {} to {last}", range.offset));
    }
    lines.push(match &view.resolved {
        Some(resolved) => format!("  resolved {}, by {}: {}", resolved.at, resolved.by, resolved.how),
        None => format!("  {}", view.state),
    });
    lines.push(format!("next: {}", view.next));
    lines
}

#[cfg(test)]
mod tests {
    use dfs_common::ChunkVector;
    use dfs_common::ConflictPolicy;
    use dfs_common::ConflictState;
    use dfs_common::HybridClock;
    use dfs_common::Layout;
    use dfs_common::Resolution;
    use dfs_common::conflict::ConflictEntry;
    use dfs_common::*;

    use dfs_admin::cluster::conflicts::view;

    use super::*;

    fn entry(policy: ConflictPolicy, state: ConflictState) -> ConflictEntry {
        let version = |epoch, counter| ChunkVersion {
            epoch: Epoch(epoch),
            counter,
        };
        let at = |seconds, logical| HybridClock {
            wall: Timestamp::from_parts(seconds, 0),
            logical,
        };
        ConflictEntry {
            conflict: Conflict {
                id: ConflictId(71),
                inode: InodeId(44),
                found_at: Timestamp::from_parts(951_782_400, 0),
                policy,
                divergence: Divergence {
                    node: StorageId(2),
                    chain: ChainId(5),
                    chunk: ChunkId::new(dfs_common::DataId::numbered(44), ChunkIndex(1)),
                    theirs: ChunkVector::new(&[version(1, 5)], version(2, 9)),
                    chains: ChunkVector::new(&[version(1, 5)], version(3, 7)),
                    theirs_at: at(60, 1),
                    chains_at: at(120, 0),
                    blocks: vec![(BlockIndex(0), 1), (BlockIndex(3), 2)],
                },
                state,
            },
            path: Some(b"/logs/a\nb".to_vec()),
        }
    }

    fn resolved() -> ConflictState {
        ConflictState::Resolved {
            at: Timestamp::from_parts(0, 0),
            how: Resolution::Both,
            by: "mount host:/mnt".into(),
        }
    }

    #[test]
    fn a_list_is_a_table_or_says_that_there_is_nothing() {
        assert_eq!(list_lines(&[]), ["no conflicts"]);
        let mut nameless = entry(ConflictPolicy::LastWriteWins, resolved());
        nameless.path = None;
        let open = entry(ConflictPolicy::Application, ConflictState::Open);
        let views = [view(&open, None), view(&nameless, None)];
        assert_eq!(
            list_lines(&views),
            [
                "ID  FILE             POLICY  STATE      FOUND                 DIFFERS",
                "71  /logs/a\\nb       app     open       2000-02-29T00:00:00Z  12.0 KiB",
                "71  inode 44 (gone)  lww     both kept  2000-02-29T00:00:00Z  12.0 KiB",
            ]
        );
    }

    #[test]
    fn one_is_shown_with_both_histories_and_what_to_do() {
        let layout = Layout {
            chunk_size_bytes: 65_536,
            table: ChainTableId(1),
            seed: 0,
        };
        let open = view(&entry(ConflictPolicy::Application, ConflictState::Open), Some(&layout));
        assert_eq!(
            show_lines(&open),
            [
                "conflict 71: /logs/a\\nb",
                "  inode 44, chunk 1, on chain 5; policy app",
                "  found 2000-02-29T00:00:00Z, when storage-2 came back with the other version",
                "  current  [1:5 3:7], last written 1970-01-01T00:02:00Z +0",
                "  other    [1:5 2:9], last written 1970-01-01T00:01:00Z +1",
                "  they differ in 12.0 KiB of the file:",
                "    bytes 65536 to 69631",
                "    bytes 77824 to 86015",
                "  open",
                "next: merge them: dfs conflicts resolve 71 --run COMMAND; or choose: dfs conflicts resolve 71 --keep current|other|both",
            ]
        );
        let over = show_lines(&view(&entry(ConflictPolicy::KeepBoth, resolved()), None));
        assert!(over.contains(&"    bytes 0 to 4095".to_owned()), "{over:?}");
        assert!(over.contains(&"  resolved 1970-01-01T00:00:00Z, by mount host:/mnt: both kept".to_owned()));
        assert_eq!(over.last().unwrap(), "next: nothing: it is resolved");
    }
}
