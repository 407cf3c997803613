//! Attributes of an inode: times, lengths, extended attributes, policies and privileges.

use super::*;

#[test]
fn attributes_are_set_and_ctime_moves() {
    let mut bench = Bench::new();
    let file = bench.create(TOP, "a").unwrap();
    let (old, change) = (Timestamp::from_nanos(-5), file.change);
    let set = SetAttributes {
        mode: Some(0o100_6755),
        atime: Some(SetTime::To(old)),
        mtime: Some(SetTime::Now),
        ..SetAttributes::default()
    };
    let now = bench.set(file.inode, set).unwrap();
    assert_eq!((now.mode, now.atime), (0o6755, old));
    assert_eq!([now.mtime, now.ctime], [bench.now(); 2]);
    assert!(now.change > change);
    assert_eq!(bench.set(GONE, set), Err(ErrorCode::StaleInode));
    // chown clears the setuid and setgid bits, whoever calls it.
    let owner = SetAttributes {
        uid: Some(1000),
        gid: Some(100),
        ..SetAttributes::default()
    };
    assert_eq!(bench.set(file.inode, owner).unwrap().mode, 0o755);
    bench.caller = USER;
    bench.chmod(file.inode, 0o6755);
    assert_eq!(bench.set(file.inode, owner).unwrap().mode, 0o755);
    bench.chmod(file.inode, 0o6745);
    assert_eq!(
        bench.set(file.inode, owner).unwrap().mode,
        0o2745,
        "setgid without group execute is none"
    );
    let directory = bench.mkdir(TOP, "d").unwrap().inode;
    bench.chmod(directory, 0o6755);
    assert_eq!(bench.set(directory, owner).unwrap().mode, 0o6755);
}

#[test]
fn a_commit_comes_before_the_attributes_it_travels_with() {
    let mut bench = Bench::new();
    let inode = bench.create(TOP, "a").unwrap().inode;
    let old = Timestamp::from_nanos(1);
    let set = SetAttributes {
        mtime: Some(SetTime::To(old)),
        ..SetAttributes::default()
    };
    let commit = Some(WriteCommit {
        sparse: false,
        extend_to_bytes: Some(100),
        mtime: None,
        clear_suid: false,
        growing: false,
        cut: CutEpoch::NONE,
        closes: false,
    });
    let now = bench.entry(NamespaceOp::SetAttributes { inode, set, commit }).unwrap();
    assert_eq!((now.length_bytes, now.mtime, now.ctime), (100, old, bench.now()));
}

/// The ctime is the same before the write is reported and afterwards.
#[test]
fn a_write_that_is_told_later_changes_the_file_when_it_was_made() {
    let mut bench = Bench::new();
    let inode = bench.create(TOP, "a").unwrap().inode;
    let commit = |bench: &mut Bench, mtime| {
        let commit = WriteCommit {
            sparse: false,
            extend_to_bytes: Some(5),
            mtime: Some(mtime),
            clear_suid: false,
            growing: false,
            cut: CutEpoch::NONE,
            closes: false,
        };
        bench.entry(NamespaceOp::CommitWrite { inode, commit }).unwrap()
    };
    bench.create(TOP, "b").unwrap();
    let made = bench.now();
    bench.create(TOP, "c").unwrap();
    let now = commit(&mut bench, made);
    assert_eq!((now.mtime, now.ctime), (made, made));
    // utimes set this time, so the ctime is the present time.
    let old = Timestamp::from_nanos(1);
    let now = commit(&mut bench, old);
    assert_eq!((now.mtime, now.ctime), (old, bench.now()));
    // This time comes from a clock that is ahead.
    let ahead = Timestamp::from_nanos(1 << 60);
    let now = commit(&mut bench, ahead);
    assert_eq!((now.mtime, now.ctime), (ahead, bench.now()));
}

#[test]
fn writes_extend_and_lengths_are_exact() {
    let mut bench = Bench::new();
    let inode = bench.create(TOP, "a").unwrap().inode;
    bench.chmod(inode, 0o6755);
    let commit = |bench: &mut Bench, to, clear_suid| {
        let cut = bench.stat(inode)?.file.unwrap().cut;
        let commit = WriteCommit {
            sparse: false,
            extend_to_bytes: to,
            mtime: None,
            clear_suid,
            growing: false,
            cut,
            closes: false,
        };
        bench.entry(NamespaceOp::CommitWrite { inode, commit })
    };
    let length = |bench: &mut Bench, inode, length_bytes| {
        let cut = bench.begin_cut(inode, length_bytes)?;
        bench.set_length(inode, length_bytes, cut)
    };
    assert_eq!(commit(&mut bench, Some(10), false).unwrap().length_bytes, 10);
    assert_eq!(commit(&mut bench, Some(5), false).unwrap().mode, 0o6755);
    let now = commit(&mut bench, None, true).unwrap();
    assert_eq!((now.length_bytes, now.mode, now.mtime), (10, 0o755, bench.now()));
    assert_eq!(now.file.unwrap().versions.get(ActorId(bench.session.0)), 3);
    let now = length(&mut bench, inode, 3).unwrap();
    assert_eq!((now.length_bytes, now.mtime, now.ctime), (3, bench.now(), bench.now()));
    assert_eq!(length(&mut bench, inode, u64::MAX), Err(ErrorCode::FileTooBig));
    assert_eq!(length(&mut bench, inode, 3).unwrap().length_bytes, 3);
    assert_eq!(commit(&mut bench, Some(1 << 60), false), Err(ErrorCode::FileTooBig));
    assert_eq!(bench.stat(inode).unwrap().length_bytes, 3);
    assert_eq!(length(&mut bench, TOP, 0), Err(ErrorCode::IsDirectory));
    let fifo = bench.fifo(TOP, "f").unwrap().inode;
    assert_eq!(length(&mut bench, fifo, 0), Err(ErrorCode::InvalidArgument));
}

#[test]
fn a_file_grows_only_by_what_was_written_since_its_last_cut() {
    let mut bench = Bench::new();
    let inode = bench.create(TOP, "a").unwrap().inode;
    let commit = |bench: &mut Bench, to, cut| {
        let commit = WriteCommit {
            sparse: false,
            extend_to_bytes: Some(to),
            mtime: None,
            clear_suid: false,
            growing: false,
            cut: CutEpoch(cut),
            closes: false,
        };
        bench.entry(NamespaceOp::CommitWrite { inode, commit })
    };
    assert_eq!(commit(&mut bench, 100, 0).unwrap().length_bytes, 100);
    let first = bench.begin_cut(inode, 10).unwrap();
    assert_eq!(first, CutEpoch(1));
    let short = bench.stat(inode).unwrap();
    assert_eq!(short.length_bytes, 10, "it is short at once");
    let since = |cuts: &dfs_common::LastCuts| {
        cuts.since(CutEpoch::NONE)
            .map(|cuts| (cuts.left_bytes, cuts.truncated_to))
    };
    assert_eq!(since(&short.file.unwrap().cuts), Some((10, Some(10))));
    let longer = bench.begin_cut(inode, 11);
    assert_eq!(longer, Err(ErrorCode::StaleCut), "it would make the file longer");
    let late = bench.begin_cut_in(inode, u64::MAX, Some(CutEpoch::NONE));
    assert_eq!(late, Err(ErrorCode::StaleCut), "somebody has cut the file since");
    assert_eq!(
        commit(&mut bench, 50, 0),
        Err(ErrorCode::StaleCut),
        "written before the cut"
    );
    assert_eq!(
        commit(&mut bench, 50, 1),
        Err(ErrorCode::StaleCut),
        "the cut is under way"
    );
    assert_eq!(
        commit(&mut bench, 7, 0),
        Err(ErrorCode::StaleCut),
        "what it wrote there may be cut"
    );
    // Another session begins a cut, so the first one can no longer end.
    let second = bench.begin_cut(inode, u64::MAX).unwrap();
    assert_eq!(second, CutEpoch(3));
    let cut = bench.stat(inode).unwrap().file.unwrap();
    let left = cut.cuts.since(first).unwrap();
    assert_eq!(
        (left.left_bytes, left.truncated_to),
        (10, None),
        "what lies beyond the end is no part of the file"
    );
    assert_eq!(bench.set_length(inode, 80, first), Err(ErrorCode::StaleCut));
    assert_eq!(
        bench.set_length(inode, 9, second),
        Err(ErrorCode::StaleCut),
        "it never shortens"
    );
    let ended = bench.set_length(inode, 80, second).unwrap();
    assert_eq!((ended.length_bytes, ended.file.unwrap().cut), (80, CutEpoch(4)));
    assert_eq!(
        bench.set_length(inode, 90, second),
        Err(ErrorCode::StaleCut),
        "it has ended"
    );
    assert_eq!(commit(&mut bench, 100, 4).unwrap().length_bytes, 100);
    let held = NamespaceOp::SetLength {
        inode,
        length_bytes: 200,
        mtime: None,
        cut: None,
    };
    assert_eq!(bench.entry(held), Err(ErrorCode::StaleCut), "nobody holds it");
}

#[test]
fn extended_attributes() {
    let mut bench = Bench::new();
    let file = bench.create(TOP, "a").unwrap().inode;
    let remove = |bench: &mut Bench, text: &str| {
        let name = text.as_bytes().to_vec();
        bench.change(NamespaceOp::RemoveXattr { inode: file, name }).map(|_| ())
    };
    assert_eq!(bench.get_xattr(file, "user.k"), Err(ErrorCode::NoAttribute));
    assert_eq!(
        bench.set_xattr(file, "user.k", b"", XattrMode::Replace),
        Err(ErrorCode::NoAttribute)
    );
    bench.set_xattr(file, "user.k", b"1", XattrMode::Create).unwrap();
    assert_eq!(bench.stat(file).unwrap().ctime, bench.now());
    assert_eq!(
        bench.set_xattr(file, "user.k", b"2", XattrMode::Create),
        Err(ErrorCode::Exists)
    );
    bench.set_xattr(file, "user.k", b"3", XattrMode::Replace).unwrap();
    bench.set_xattr(file, "user.empty", b"", XattrMode::Either).unwrap();
    assert_eq!(bench.get_xattr(file, "user.k"), Ok(b"3".to_vec()));
    assert_eq!(bench.get_xattr(file, "user.x"), Err(ErrorCode::NoAttribute));
    assert_eq!(
        bench.read(NamespaceRead::ListXattr { inode: file }),
        Ok(NamespaceAnswer::XattrNames(vec![
            b"user.empty".to_vec(),
            b"user.k".to_vec()
        ]))
    );
    assert_eq!(remove(&mut bench, "user.x"), Err(ErrorCode::NoAttribute));
    remove(&mut bench, "user.k").unwrap();
    remove(&mut bench, "user.empty").unwrap();
    assert_eq!(
        bench.read(NamespaceRead::ListXattr { inode: file }),
        Ok(NamespaceAnswer::XattrNames(vec![]))
    );

    let either = XattrMode::Either;
    let long = format!("user.{}", "x".repeat(251));
    assert_eq!(bench.set_xattr(file, &long, b"", either), Err(ErrorCode::RangeTooSmall));
    assert_eq!(
        bench.set_xattr(file, "user.", b"", either),
        Err(ErrorCode::NotSupported)
    );
    assert_eq!(
        bench.set_xattr(file, "system.nfs4_acl", b"", either),
        Err(ErrorCode::NotSupported)
    );
    let huge = vec![0; XATTR_VALUE_MAX_BYTES + 1];
    assert_eq!(
        bench.set_xattr(file, "user.k", &huge, either),
        Err(ErrorCode::ArgumentTooBig)
    );
    bench.set_xattr(file, "user.k", &huge[1..], either).unwrap();
    let big = &huge[..40_000];
    bench.set_xattr(file, "user.k", big, either).unwrap();
    bench.set_xattr(file, "user.k", big, either).unwrap();
    assert_eq!(bench.set_xattr(file, "user.l", big, either), Err(ErrorCode::NoSpace));
    assert_eq!(bench.set_xattr(GONE, "user.l", b"", either), Err(ErrorCode::StaleInode));
}

#[test]
fn policy_is_inherited() {
    let mut bench = Bench::new();
    let d = bench.mkdir(TOP, "d").unwrap().inode;
    let change = PolicyChange {
        write: Some(Level::All),
        ..PolicyChange::default()
    };
    bench.change(NamespaceOp::SetPolicy { inode: d, change }).unwrap();
    let policy = Policy::default().with(change);
    let below = bench.mkdir(d, "e").unwrap().inode;
    assert_eq!(bench.create(below, "f").unwrap().policy, policy);
    assert_eq!(bench.create(TOP, "f").unwrap().policy, Policy::default());
}

#[test]
fn a_write_without_privileges_takes_a_capability_away() {
    let mut bench = Bench::new();
    let inode = bench.create(TOP, "program").unwrap().inode;
    for name in ["security.capability", "user.colour"] {
        bench.set_xattr(inode, name, b"value", XattrMode::Either).unwrap();
    }
    let commit = WriteCommit {
        extend_to_bytes: Some(5),
        mtime: None,
        clear_suid: true,
        growing: false,
        cut: CutEpoch::NONE,
        sparse: false,
        closes: false,
    };
    bench.change(NamespaceOp::CommitWrite { inode, commit }).unwrap();
    let left = bench.read(NamespaceRead::ListXattr { inode });
    assert_eq!(left, Ok(NamespaceAnswer::XattrNames(vec![b"user.colour".to_vec()])));
    bench
        .change(NamespaceOp::RemoveXattr {
            inode,
            name: b"user.colour".to_vec(),
        })
        .unwrap();
    assert!(!bench.stat(inode).unwrap().has_xattrs, "no byte is left over");
}

#[test]
fn a_cut_by_another_user_than_root_takes_privileges_away() {
    let hole = CutKind::Hole { start: 0, end: 1 };
    for kind in [CutKind::Truncation { length_bytes: 0 }, hole, CutKind::Garbage] {
        for caller in [ROOT, USER] {
            let mut bench = Bench::new();
            let inode = bench.create(TOP, "program").unwrap().inode;
            let grant = |bench: &mut Bench| {
                bench.caller = ROOT;
                bench.chmod(inode, 0o6777);
                let name = "security.capability";
                bench.set_xattr(inode, name, b"value", XattrMode::Either).unwrap();
                bench.caller = caller;
            };
            let privileges = |it: &Attributes| (it.mode, it.has_xattrs);
            let kept = (0o6777, true);
            let after = if caller == ROOT { kept } else { (0o777, false) };

            grant(&mut bench);
            let begin = NamespaceOp::BeginCut {
                inode,
                kind,
                mtime: None,
                only_in: None,
            };
            bench.change(begin).unwrap();
            let begun = bench.stat(inode).unwrap();
            let expected = if kind == CutKind::Garbage { kept } else { after };
            assert_eq!(privileges(&begun), expected, "{kind:?} by {caller:?}");

            grant(&mut bench);
            let ended = bench.set_length(inode, 0, begun.file.unwrap().cut).unwrap();
            assert_eq!(privileges(&ended), after, "{kind:?} by {caller:?}");
        }
    }
}

#[test]
fn only_the_owner_and_root_link_to_a_privileged_program() {
    let mut bench = Bench::new();
    let roots = bench.create(TOP, "root's").unwrap().inode;
    for (mode, expected) in [
        (0o4777, Err(ErrorCode::NotPermitted)),
        (0o2777, Err(ErrorCode::NotPermitted)),
        (0o2767, Ok(2)),
    ] {
        bench.caller = ROOT;
        bench.chmod(roots, mode);
        bench.caller = USER;
        assert_eq!(bench.link(roots, TOP, "kept").map(|it| it.nlink), expected, "{mode:o}");
    }
    let mine = bench.create(TOP, "mine").unwrap().inode;
    bench.chmod(mine, 0o6755);
    assert!(bench.link(mine, TOP, "by the owner").is_ok());
    bench.caller = ROOT;
    assert!(bench.link(mine, TOP, "by root").is_ok());
}

#[test]
fn only_the_owner_and_root_make_a_program_privileged() {
    let mut bench = Bench::new();
    let roots = bench.create(TOP, "root's").unwrap().inode;
    bench.caller = USER;
    for mode in [0o4755, 0o2755] {
        let set = SetAttributes {
            mode: Some(mode),
            ..SetAttributes::default()
        };
        assert_eq!(bench.set(roots, set), Err(ErrorCode::NotPermitted), "{mode:o}");
    }
}

#[test]
fn only_the_owner_changes_a_policy() {
    let mut bench = Bench::new();
    let inode = bench.create(TOP, "file").unwrap().inode;
    let change = PolicyChange {
        write: Some(Level::One),
        ..PolicyChange::default()
    };
    bench.caller = USER;
    let op = NamespaceOp::SetPolicy { inode, change };
    assert_eq!(bench.change(op.clone()), Err(ErrorCode::NotPermitted));
    let mine = bench.create(TOP, "mine").unwrap().inode;
    assert!(bench.change(NamespaceOp::SetPolicy { inode: mine, change }).is_ok());
    bench.caller = ROOT;
    assert!(bench.change(op).is_ok());
}
