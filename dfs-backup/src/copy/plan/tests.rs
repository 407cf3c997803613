//! Goes through every combination of what the planner is told.

use std::collections::BTreeMap;

use dfs_common::Timestamp;

use super::super::inode::Kind;
use super::*;

#[derive(Debug)]
struct Import {
    is_own: bool,
}

impl Provenance for Import {
    fn is_own(&self, _: &Inode, _: &Inode) -> bool {
        self.is_own
    }

    fn is_repeated(&self) -> bool {
        false
    }
}

fn inodes(number: u64) -> Vec<Inode> {
    let kinds = [
        Kind::File { length: 1 },
        Kind::File { length: 2 },
        Kind::Symlink(b"a".to_vec()),
        Kind::Directory,
    ];
    let inode = |kind: &Kind, names, nanos| Inode {
        id: FileId::in_cluster(InodeId(number)),
        names,
        kind: kind.clone(),
        change: None,
        owner: None,
        mode: 0o644,
        atime: Timestamp::default(),
        mtime: Timestamp::from_nanos(nanos),
        ctime: None,
        xattrs: BTreeMap::new(),
        policy: None,
        access: None,
        volume: None,
    };
    let variants = |kind| [(1, 1), (1, 2), (2, 1), (2, 2)].map(|(names, nanos)| inode(kind, names, nanos));
    kinds.iter().flat_map(variants).collect()
}

fn all_facts() -> Vec<Facts> {
    let facts = |bits: usize| Facts {
        is_related: bits & 1 != 0,
        is_claimed: bits & 2 != 0,
        has_other_access: bits & 4 != 0,
        anchor: (bits & 8 != 0).then_some(FileId::in_cluster(InodeId(9))),
        bytes: [Bytes::Unknown, Bytes::Same, Bytes::Different][bits >> 4],
    };
    (0..48).map(facts).collect()
}

fn each_case(existing: &Existing, check: impl Fn(&Inode, &Inode, Facts, Step)) {
    for wanted in inodes(2).iter().filter(|it| !it.is_directory()) {
        for present in &inodes(3) {
            for facts in all_facts() {
                check(wanted, present, facts, leaf(wanted, Some(present), facts, existing));
            }
        }
    }
}

fn is_equal(wanted: &Inode, present: &Inode, facts: Facts) -> bool {
    (&wanted.kind, wanted.mtime) == (&present.kind, present.mtime)
        && (wanted.is_symlink() || facts.bytes == Bytes::Same)
        && !facts.has_other_access
}

#[test]
fn only_an_equal_inode_is_kept_and_no_other_file_is_changed() {
    for existing in [Existing::Replace, Existing::Mirror] {
        each_case(&existing, |wanted, present, facts, step| {
            let is_free = !facts.is_claimed && facts.anchor.is_none();
            let is_right = match step {
                Step::Keep => is_free && is_equal(wanted, present, facts),
                Step::Adjust => is_free && wanted.kind == present.kind && (facts.is_related || present.names == 1),
                Step::Patch => is_free && facts.is_related && present.is_file(),
                Step::Compare => facts.bytes == Bytes::Unknown,
                Step::Make => true,
                Step::Refuse(_) => false,
            };
            assert!(is_right, "{step:?} for {wanted:?} over {present:?} with {facts:?}");
        });
    }
}

#[test]
fn an_import_loses_nothing_that_it_has_not_made() {
    let existing = Existing::Update(Arc::new(Import { is_own: false }));
    each_case(&existing, |wanted, present, facts, step| {
        let is_harmless = matches!(step, Step::Keep | Step::Compare | Step::Refuse(_));
        assert!(
            is_harmless || facts.is_related || is_equal(wanted, present, facts),
            "{step:?} for {wanted:?} over {present:?} with {facts:?}"
        );
    });
    each_case(
        &Existing::Update(Arc::new(Import { is_own: true })),
        |_, present, _, step| assert_eq!(matches!(step, Step::Refuse(_)), present.is_directory()),
    );
}

#[test]
fn without_overwrite_every_present_name_is_refused() {
    each_case(&Existing::Keep, |_, _, _, step| {
        assert_eq!(step, Step::Refuse(Refusal::Exists));
    });
}
