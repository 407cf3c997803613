//! Checks that changes computed by a mount have the same outcome at the metadata group. Both make
//! the same random changes.

mod filters;
mod names;
mod overlaps;
mod users;

use dfs_common::wire::hold::{HeldDirectory, InodeRequest};
use dfs_common::wire::meta::{ChangeRequest, Reservation, Shown};
use dfs_common::wire::namespace::{
    Attributes, Caller, FileKind, NamespaceAnswer, NamespaceChange, NamespaceOp, NamespaceRead, NewKey, RenameMode,
    SetAttributes, SetTime, StatFs, WrappedKey, WriteCommit, XattrMode,
};
use dfs_common::{
    ClusterId, CutEpoch, CutKind, Error, Incarnation, InodeId, SequenceNumber, SessionId, StorageId, StoreId,
    Timestamp, ValidName, VolumeId,
};
use dfs_namespace::command::{ClusterEvent, Command, CommandKind, Outcome as Done};
use dfs_namespace::state::State;
use dfs_namespace::store::MemoryStore;
use dfs_namespace::{NameHash, Obstacle};
use proptest::prelude::*;

use super::held::{Foreseen, Held, Outcome, Setting};
use super::opens::OpenSet;

const TOP: InodeId = InodeId::ROOT;

struct Hash;

impl NameHash for Hash {
    fn hash(&self, parent: InodeId, name: &[u8]) -> [u8; 16] {
        let mut hasher = blake3::Hasher::new();
        hasher.update(&parent.0.to_le_bytes()).update(name);
        let mut short = [0; 16];
        short.copy_from_slice(&hasher.finalize().as_bytes()[..16]);
        short
    }
}

/// The group, a mount that holds inodes, and another that does not.
struct World {
    state: State<MemoryStore>,
    clock: i64,
    held: Held,
    /// What the mount has open.
    opens: OpenSet,
    queue: Vec<(Caller, NamespaceOp, Foreseen)>,
    mount: SessionId,
    other: SessionId,
    sequence: u64,
    /// All inodes that ever had a name, to pick from, and the directories among them.
    inodes: Vec<InodeId>,
    directories: Vec<InodeId>,
    local: usize,
    /// Where the mount works.
    top: InodeId,
    volume: VolumeId,
}

impl World {
    fn new() -> Self {
        let state = State::open(MemoryStore::default(), Hash, ClusterId([7; 16])).unwrap();
        let mut world = Self {
            state,
            clock: 1_000,
            held: Held::default(),
            opens: OpenSet::new(),
            queue: Vec::new(),
            mount: SessionId(0),
            other: SessionId(0),
            sequence: 0,
            inodes: vec![TOP],
            directories: vec![TOP],
            local: 0,
            top: TOP,
            volume: VolumeId::DEFAULT,
        };
        let up = |node: u32| ClusterEvent::NodeUp {
            node: StorageId(node),
            incarnation: Incarnation(1),
            store: StoreId::default(),
            address: ([127, 0, 0, 1], 7_000 + node as u16).into(),
        };
        world.submit(CommandKind::Cluster(vec![up(1), up(2), up(3)]));
        world.mount = world.session();
        world.other = world.session();
        world.begin(100);
        world
    }

    fn submit(&mut self, kind: CommandKind) -> Done {
        self.clock += 1;
        let command = Command {
            time: Timestamp::from_nanos(self.clock),
            kind,
        };
        self.state.apply(&[command], &[1]).unwrap().remove(0)
    }

    fn session(&mut self) -> SessionId {
        match self.submit(CommandKind::OpenSession { label: String::new() }) {
            Done::SessionOpened(session) => session,
            other => panic!("{other:?}"),
        }
    }

    fn begin(&mut self, count: u64) {
        let (session, known) = (self.mount, self.held.known_end());
        match self.submit(CommandKind::Reserve { session, known, count }) {
            Done::Reserved(Ok(reservation)) => {
                self.held.begin(reservation);
                self.held.act_as(self.state.actor(session).unwrap());
            }
            other => panic!("{other:?}"),
        }
    }

    fn request(&mut self, session: SessionId, caller: Caller, op: NamespaceOp, shown: Option<Shown>) -> ChangeRequest {
        self.sequence += 1;
        let holds = session == self.mount;
        ChangeRequest {
            session,
            sequence: SequenceNumber(self.sequence),
            answered_below: SequenceNumber(self.sequence),
            caller,
            op,
            hold: self.held.epoch().filter(|_| holds),
            shown,
        }
    }

    /// Reports all local changes. Each must have the outcome that was shown.
    fn flush(&mut self) {
        let queue = std::mem::take(&mut self.queue);
        for (caller, op, foreseen) in queue {
            let request = self.request(self.mount, caller, op.clone(), Some(foreseen.shown));
            match self.submit(CommandKind::HeldChanges(vec![request.into()])) {
                Done::Changes(answers) if matches!(&answers[..], [Err(error)] if foreseen.is_moot(error)) => {
                    let is_open = foreseen.subject.map(|inode| self.opens.is_open(inode));
                    assert_eq!(is_open, Some(false), "{op:?}");
                }
                Done::Changes(answers) => assert_eq!(answers, [Ok(foreseen.change)], "{op:?}"),
                other => panic!("{other:?} to {op:?}"),
            }
        }
    }

    fn change(&mut self, caller: Caller, op: &NamespaceOp) -> Result<NamespaceChange, Error> {
        if self.held.numbers_left() == 0 {
            self.flush();
            self.begin(50);
        }
        let mut op = op.clone();
        if let Some((_, key)) = op.new_key() {
            key.volume = self.volume;
        }
        let op = &op;
        // The mount's clock differs from the group's.
        let setting = Setting {
            session: self.mount,
            now: Timestamp::from_nanos(self.clock + 500),
            table: self.state.routing().default_table,
            opens: &self.opens,
        };
        match self.held.change(setting, caller, op) {
            Outcome::NoAllowance(directory, volume, owner) if self.allow(directory, (volume, owner)) => {
                self.change(caller, op)
            }
            Outcome::Foreseen(foreseen) => {
                let change = foreseen.change.clone();
                self.queue.push((caller, op.clone(), *foreseen));
                self.local += 1;
                Ok(change)
            }
            Outcome::Refused(code) => {
                // The group must refuse it too.
                self.flush();
                let request = self.request(self.mount, caller, op.clone(), None);
                match self.submit(CommandKind::CheckedChange(request)) {
                    Done::Change(Err(error)) => assert_eq!(error.code, code, "{op:?}"),
                    other => panic!("{other:?} to {op:?}"),
                }
                Err(code.into())
            }
            Outcome::NoNumbers => panic!("numbers were asked for"),
            Outcome::NotHere | Outcome::NoAllowance(..) => {
                let left = self.held.leave(op, &[]);
                self.flush();
                let epoch = self.held.epoch();
                let ticket = epoch.map(|_| self.held.sending()).unwrap_or_default();
                let request = self.request(self.mount, caller, op.clone(), None);
                let answer = self.send_past_obstacles(&request);
                if let Ok(
                    NamespaceChange::Removed { inode, .. }
                    | NamespaceChange::Renamed {
                        replaced: Some((inode, _)),
                    },
                ) = &answer
                {
                    self.held.gone(*inode);
                }
                match &answer {
                    Ok(change) => {
                        let present = self.present(op);
                        self.held.back(&left, op, change, &present);
                    }
                    Err(_) => self.held.lost(&left),
                }
                if let Some(epoch) = epoch {
                    let created = match (op, &answer) {
                        (
                            NamespaceOp::Create { parent, name, .. }
                            | NamespaceOp::Mkdir { parent, name, .. }
                            | NamespaceOp::Symlink { parent, name, .. },
                            Ok(NamespaceChange::Entry {
                                attributes, held: true, ..
                            }),
                        ) => Some((
                            (*parent, name),
                            attributes,
                            self.state.list_grant(self.mount, attributes.inode),
                        )),
                        _ => None,
                    };
                    self.held.answered((epoch, ticket), created);
                }
                if matches!(&answer, Ok(NamespaceChange::Entry { attributes, .. }) if attributes.kind == FileKind::Directory && attributes.rights.is_some_and(|may| !may.execute))
                {
                    self.release();
                }
                answer
            }
        }
    }

    /// Returns whether the mount may create inodes now.
    fn allow(&mut self, directory: InodeId, (volume, owner): (VolumeId, dfs_common::Owner)) -> bool {
        self.flush();
        let (session, epoch) = (self.mount, self.held.epoch().unwrap());
        let hold = dfs_common::Hold { session, epoch };
        let Done::Allowed(Ok(inodes)) = self.submit(CommandKind::AllowInodes(InodeRequest { hold, directory, owner }))
        else {
            panic!("no answer to a request for inodes");
        };
        self.held.allow((volume, owner), inodes);
        inodes > 0
    }

    fn release(&mut self) {
        self.flush();
        if let Some(epoch) = self.held.epoch() {
            self.held.clear();
            let session = self.mount;
            self.submit(CommandKind::ReleaseReported(dfs_common::Hold { session, epoch }));
        }
    }

    /// What the group says of the inodes that a change affected.
    fn present(&self, op: &NamespaceOp) -> Vec<Attributes> {
        let affected = op.parents().chain(op.subject());
        let answers = affected.filter_map(|inode| self.ask(self.mount, NamespaceRead::GetAttributes { inode }).ok());
        let attributes = answers.filter_map(|answer| match answer {
            Ok(NamespaceAnswer::Attributes(attributes)) => Some(attributes),
            _ => None,
        });
        attributes.collect()
    }

    /// Makes a change, and remembers the inode that it created.
    fn step(&mut self, caller: Caller, op: &NamespaceOp) {
        if let Ok(NamespaceChange::Entry {
            attributes,
            created: true,
            ..
        }) = self.change(caller, op)
        {
            self.inodes.push(attributes.inode);
            if attributes.kind == FileKind::Directory {
                self.directories.push(attributes.inode);
            }
        }
    }

    /// Makes sure that a directory is held, so that more than the first steps are made here.
    fn begin_tree(&mut self) {
        let is_held = |inode: &InodeId| self.held.attributes(*inode).is_some();
        if !self.directories.iter().any(is_held) {
            let name = ValidName::new(format!("tree-{}", self.directories.len())).unwrap();
            let mode = 0o755.into();
            self.step(
                ROOT,
                &NamespaceOp::Mkdir {
                    parent: self.top,
                    name,
                    mode,
                },
            );
        }
    }

    /// Picks one of the newest inodes or directories. They are held, unless it may be `anywhere`.
    fn pick(&self, picked: u8, is_directory: bool, anywhere: bool) -> InodeId {
        let all = if is_directory { &self.directories } else { &self.inodes };
        let fit = |inode: &&InodeId| anywhere || self.held.attributes(**inode).is_some();
        let newest: Vec<_> = all.iter().rev().filter(fit).take(6).collect();
        newest
            .get(usize::from(picked) % newest.len().max(1))
            .map_or(self.top, |inode| **inode)
    }

    /// The next name in the directory that exists, if the mount knows one.
    fn taken(&self, parent: InodeId, number: u8) -> u8 {
        let exists = |number: &u8| {
            let name = name(*number);
            matches!(self.held.read(&NamespaceRead::Lookup { parent, name }), Some(Ok(_)))
        };
        let mut numbers = (0..NAMES).map(|more| number.wrapping_add(more));
        numbers.find(exists).unwrap_or(number)
    }

    /// Opens a file by its number, even if it has no name any more.
    fn open(&mut self, inode: InodeId) {
        self.opens.open(inode);
        let read = NamespaceRead::GetAttributes { inode };
        let known = self.held.read(&read);
        let answer = known.unwrap_or_else(|| {
            self.flush();
            self.ask_past_obstacles(self.mount, &read)
        });
        if !matches!(answer, Ok(NamespaceAnswer::Attributes(found)) if found.kind == FileKind::Regular) {
            self.close(inode);
        }
    }

    fn close(&mut self, inode: InodeId) {
        self.opens.close(inode);
        if !self.opens.is_open(inode) {
            self.held.closed(inode);
        }
    }

    /// The group purges the unlinked files that this mount does not have open, whatever is still
    /// queued.
    fn purge(&mut self) {
        let orphans = self.state.orphans(None, 1_000).unwrap();
        let closed = orphans.iter().map(|orphan| orphan.inode);
        let inodes = closed.filter(|&inode| !self.opens.is_open(inode)).collect();
        self.submit(CommandKind::Purged { inodes });
    }

    /// The mount asks for what it would have to hold to make a change. Some directories count as
    /// large, so that it does not get all their names.
    fn hold_for(&mut self, op: &NamespaceOp) {
        let (Some(missing), Some(epoch)) = (self.held.missing(op, None), self.held.epoch()) else {
            return;
        };
        let directory = missing.directory;
        let is_about = |(_, op, foreseen): &(_, _, Foreseen)| foreseen.concerned(op).any(|inode| inode == directory);
        if self.queue.iter().any(is_about) {
            self.flush();
        }
        let ticket = self.held.sending();
        let files = missing.file.as_ref().map_or_else(Vec::new, |name| {
            self.state
                .names(directory, Some(name), if self.clock % 2 == 0 { 64 } else { 1 })
                .unwrap()
        });
        let session = self.mount;
        let command = CommandKind::Hold {
            hold: dfs_common::Hold { session, epoch },
            directory,
            files: files.iter().map(|(_, inode)| *inode).collect(),
        };
        let Done::Held(mut held) = self.submit(command) else {
            panic!("no answer to a request for a hold");
        };
        let found = (!held.is_empty()).then(|| {
            let attributes = held.remove(0);
            let is_complete = self.clock % 3 != 0;
            let names = self.state.names(directory, None, 100).unwrap();
            let Ok(Ok(NamespaceAnswer::Parent(parent))) = self.ask(session, NamespaceRead::Parent { inode: directory })
            else {
                panic!("a held directory has no parent");
            };
            HeldDirectory {
                directory: attributes,
                parent,
                names: if is_complete { names } else { files },
                is_complete,
                files: held,
                list: self.state.list_grant(session, directory),
            }
        });
        match found {
            Some(found) => {
                self.held.hold_existing((epoch, ticket), found);
            }
            None => self.held.answered((epoch, ticket), None),
        }
    }

    /// The mount asks where a name leads to, if it does not know.
    fn look_up(&mut self, parent: InodeId, name: ValidName) {
        let read = NamespaceRead::Lookup { parent, name };
        if self.held.read(&read).is_none() {
            if !self.held.is_unknown(&read) {
                self.flush();
            }
            let asked = self.held.asking();
            if let Ok(answer) = self.ask(self.mount, read.clone()) {
                self.held.learn(asked, &read, &answer);
            }
        }
    }

    /// The mount asks for all names of a directory, and makes a change before the answer arrives.
    fn list(&mut self, directory: InodeId, meanwhile: Option<&NamespaceOp>) {
        let Some(unlisted) = self.held.begin_listing(directory) else {
            return;
        };
        self.flush();
        let names = self.state.names(directory, None, 100).unwrap();
        if let Some(op) = meanwhile {
            self.step(ROOT, op);
        }
        self.held.listed(unlisted, &names);
    }

    /// Everything in the mount's table must equal the group's answer to this mount.
    fn compare(&mut self) {
        self.flush();
        self.purge();
        assert_eq!(self.held.size().1, self.held.count_names());
        for &inode in &self.inodes {
            let is_nameless = self.held.attributes(inode).is_some_and(|known| known.nlink == 0);
            assert!(!is_nameless || self.opens.is_open(inode), "{inode} is closed");
            let read = NamespaceRead::GetAttributes { inode };
            if let Some(known) = self.held.read(&read) {
                assert_eq!(known, self.ask(self.mount, read).unwrap());
            }
            self.compare_details(inode);
            for number in 0..NAMES {
                let read = NamespaceRead::Lookup {
                    parent: inode,
                    name: name(number),
                };
                if let Some(known) = self.held.read(&read) {
                    let known = known.map_err(|error| error.code);
                    let said = self.ask(self.mount, read.clone()).unwrap();
                    assert_eq!(known, said.map_err(|error| error.code), "{read:?}");
                }
            }
        }
    }

    fn compare_details(&self, inode: InodeId) {
        for read in [NamespaceRead::Parent { inode }, NamespaceRead::ReadLink { inode }] {
            if let Some(known) = self.held.read(&read) {
                assert_eq!(known, self.ask(self.mount, read).unwrap());
            }
        }
        if let Some(known) = self.held.entries(inode) {
            let read = NamespaceRead::ReadDirectory {
                inode,
                cookie: 0,
                limit: 100,
            };
            let Ok(NamespaceAnswer::Directory { mut entries, end: true }) = self.ask(self.mount, read).unwrap() else {
                panic!("{inode} is no short directory");
            };
            entries.sort_by(|one, other| one.name.cmp(&other.name));
            let entries: Vec<_> = entries.iter().map(|entry| (&entry.name, &entry.attributes)).collect();
            assert_eq!(known, entries);
        }
    }

    fn ask(&self, session: SessionId, read: NamespaceRead) -> Result<Result<NamespaceAnswer, Error>, Obstacle> {
        let mut answers = self.state.read(session, &[read], StatFs::default())?;
        Ok(answers.remove(0))
    }

    /// Removes an obstacle as the leader does.
    fn clear(&mut self, obstacle: Obstacle) {
        match obstacle {
            Obstacle::Held { inode, hold } => {
                assert_eq!(hold.session, self.mount);
                self.flush();
                let departed = self.held.give_back(&[inode].into());
                let (epoch, inodes) = (hold.epoch, vec![inode]);
                let request = self.request(self.mount, ROOT, NamespaceOp::ReturnHolds { epoch, inodes }, None);
                self.submit(CommandKind::CheckedChange(request));
                self.held.lost(&departed);
                // A growing file cannot be returned alone.
                if self.clock % 8 == 0 || !self.state.held_among(hold, &[inode]).unwrap().is_empty() {
                    self.release();
                }
            }
            Obstacle::Allowance(_) => self.release(),
            // There is no data in any chunk.
            Obstacle::Growing(growing) => {
                self.submit(CommandKind::FoundLength(growing));
            }
            Obstacle::Locks { .. } => panic!("nobody locks here"),
        }
    }

    fn ask_past_obstacles(&mut self, session: SessionId, read: &NamespaceRead) -> Result<NamespaceAnswer, Error> {
        loop {
            match self.ask(session, read.clone()) {
                Ok(answer) => return answer,
                Err(obstacle) => self.clear(obstacle),
            }
        }
    }

    fn send_past_obstacles(&mut self, request: &ChangeRequest) -> Result<NamespaceChange, Error> {
        loop {
            match self.submit(CommandKind::CheckedChange(request.clone())) {
                Done::Change(answer) => return answer,
                Done::Obstructed(obstacle) => self.clear(obstacle),
                other => panic!("{other:?} to {request:?}"),
            }
        }
    }

    /// The other mount reads or changes an inode. It must see everything that this one has shown.
    fn interfere(&mut self, inode: InodeId, op: Option<NamespaceOp>) {
        let is_secret = |(_, _, foreseen): &(_, _, Foreseen)| foreseen.shown.inode == Some(inode);
        if self.queue.iter().any(is_secret) {
            // No other mount can know this inode number yet: the name is still queued, and any
            // further name is sent after the queue.
            return;
        }
        let shown = self.held.attributes(inode).cloned();
        let read = NamespaceRead::GetAttributes { inode };
        let seen = self.ask_past_obstacles(self.other, &read);
        if let Some(shown) = shown {
            assert_eq!(
                seen,
                Ok(NamespaceAnswer::Attributes(Attributes { rights: None, ..shown }))
            );
        }
        if let Some(op) = op {
            // The leader recalls a user's holds before the directories above them change.
            if self.volume != VolumeId::DEFAULT
                && matches!(op, NamespaceOp::SetAttributes { .. } | NamespaceOp::Rename { .. })
            {
                self.release();
            }
            let request = self.request(self.other, ROOT, op, None);
            let _ = self.send_past_obstacles(&request);
        }
        if self.held.epoch().is_none() {
            self.begin(40);
        }
    }
}

const ROOT: Caller = Caller { uid: 0, gid: 0 };
const NAMES: u8 = 5;

/// Kinds of changes that [`op`] makes.
const KINDS: u8 = 20;

fn name(number: u8) -> ValidName {
    ValidName::new(vec![b'a' + number % NAMES]).unwrap()
}

/// Whether [`op`] of this kind takes a directory as `at`.
const fn is_in_directory(kind: u8) -> bool {
    matches!(kind % KINDS, 0..=4 | 9 | 10 | 13..=16)
}

fn op(kind: u8, at: InodeId, other: InodeId, number: u8, value: u32) -> NamespaceOp {
    let (parent, name) = (at, name(number));
    let inode = at;
    let time = Timestamp::from_nanos(i64::from(value));
    match kind % KINDS {
        0 | 1 | 3 => NamespaceOp::Create {
            parent,
            name,
            mode: value.into(),
            exclusive: !value.is_multiple_of(3),
            key: NewKey {
                wrapped: WrappedKey {
                    kek_version: 1,
                    bytes: vec![number; 60],
                },
                ..NewKey::default()
            },
        },
        2 => NamespaceOp::Mkdir {
            parent,
            name,
            mode: value.into(),
        },
        4 => NamespaceOp::Symlink {
            parent,
            name,
            target: vec![b'x'; (value % 9) as usize],
        },
        5 | 6 => NamespaceOp::SetAttributes {
            inode,
            set: SetAttributes {
                mode: value.is_multiple_of(2).then_some(value),
                uid: value.is_multiple_of(3).then_some(value % 7),
                gid: value.is_multiple_of(5).then_some(value % 7),
                atime: value.is_multiple_of(7).then_some(SetTime::Now),
                mtime: value.is_multiple_of(11).then_some(SetTime::To(time)),
                ctime: value.is_multiple_of(13).then_some(time),
            },
            commit: value.is_multiple_of(17).then_some(WriteCommit {
                sparse: value.is_multiple_of(3),
                extend_to_bytes: Some(u64::from(value)),
                mtime: None,
                clear_suid: true,
                growing: value.is_multiple_of(2),
                cut: CutEpoch::NONE,
            }),
        },
        7 => NamespaceOp::CommitWrite {
            inode,
            commit: WriteCommit {
                sparse: value.is_multiple_of(3),
                extend_to_bytes: value.is_multiple_of(2).then_some(u64::from(value)),
                mtime: value.is_multiple_of(3).then_some(time),
                clear_suid: value.is_multiple_of(5),
                growing: value.is_multiple_of(4),
                cut: CutEpoch::NONE,
            },
        },
        8 => NamespaceOp::SetLength {
            inode,
            length_bytes: if value.is_multiple_of(19) {
                u64::MAX
            } else {
                u64::from(value)
            },
            mtime: None,
            cut: None,
        },
        9 | 13 => NamespaceOp::Unlink { parent, name },
        10 | 14 | 15 => NamespaceOp::Rename {
            parent,
            name,
            new_parent: if kind % KINDS == 10 { other } else { parent },
            new_name: self::name(number.wrapping_add(value as u8)),
            mode: match value % 16 {
                0..=2 => RenameMode::NoReplace,
                3 => RenameMode::Exchange,
                4 => RenameMode::Whiteout,
                _ => RenameMode::Replace,
            },
        },
        16 => NamespaceOp::Rmdir { parent, name },
        17 => NamespaceOp::BeginCut {
            inode,
            kind: match value % 4 {
                0 => CutKind::Garbage,
                1 => CutKind::Hole { start: 1, end: 9 },
                _ => CutKind::Truncation {
                    length_bytes: u64::from(value % 100),
                },
            },
            mtime: value.is_multiple_of(3).then_some(time),
            only_in: None,
        },
        18 | 19 => NamespaceOp::SetLength {
            inode,
            length_bytes: u64::from(value),
            mtime: None,
            cut: Some(CutEpoch(u64::from(value % 3) * 2 + 1)),
        },
        11 => NamespaceOp::Link {
            inode,
            parent: other,
            name,
        },
        _ => NamespaceOp::SetXattr {
            inode,
            name: b"user.a".to_vec(),
            value: vec![1],
            mode: XattrMode::Either,
        },
    }
}

type Step = (u8, u8, u8, u8, u32, u8);

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let byte = any::<u8>;
    prop::collection::vec((byte(), byte(), byte(), byte(), 0_u32..0o10000, byte()), 1..120)
}

fn play(world: &mut World, eager: bool, steps: Vec<Step>) {
    for (kind, at, other, number, value, act) in steps {
        let anywhere = value % 16 == 7;
        world.begin_tree();
        let at = world.pick(at, is_in_directory(kind), anywhere);
        let other = world.pick(other, true, anywhere);
        let number = if kind % KINDS >= 9 && !anywhere {
            world.taken(at, number)
        } else {
            number
        };
        let op = op(kind, at, other, number, value);
        match act {
            0..=3 => world.interfere(at, Some(op)),
            4..=7 => world.interfere(at, None),
            16..=23 => world.compare(),
            24..=31 => world.flush(),
            32..=39 => world.purge(),
            100..=119 => {
                let directory = world.pick(act, true, true);
                let kind = [0, 9, 14, 16][usize::from(number) % 4];
                world.hold_for(&self::op(kind, directory, other, number, value));
            }
            120..=139 => world.look_up(at, name(number)),
            140..=149 => world.list(at, (act < 145).then_some(&op)),
            40..=79 => world.open(world.pick(number, false, anywhere)),
            80..=99 => world.close(world.pick(number, false, anywhere)),
            _ => {
                let caller = if value % 4 == 0 {
                    Caller { uid: 5, gid: 6 }
                } else {
                    ROOT
                };
                world.step(caller, &op);
            }
        }
        if eager {
            world.compare();
        }
    }
    world.compare();
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2_000, ..ProptestConfig::default() })]
    #[test]
    fn what_is_foreseen_comes_to_pass(
        // Whether the queue is sent and everything is compared after every step.
        eager in prop::bool::weighted(0.3),
        steps in steps()
    ) {
        let mut world = World::new();
        play(&mut world, eager, steps);
}
}

#[test]
fn most_of_an_unpacked_tree_is_done_here() {
    let mut world = World::new();
    world.change(ROOT, &op(2, TOP, TOP, 0, 0o755)).unwrap();
    let mut parent = TOP;
    for _ in 0..10 {
        let Ok(NamespaceChange::Entry { attributes, .. }) = world.change(ROOT, &op(2, parent, TOP, 0, 0o755)) else {
            // The first directory exists already.
            let read = NamespaceRead::Lookup { parent, name: name(0) };
            let Some(Ok(NamespaceAnswer::Attributes(found))) = world.ask(world.mount, read).ok() else {
                panic!("the directory is gone");
            };
            parent = found.inode;
            continue;
        };
        parent = attributes.inode;
        for number in 1..NAMES {
            let created = world.change(ROOT, &op(0, parent, TOP, number, 0o644 | 1)).unwrap();
            let NamespaceChange::Entry { attributes, .. } = created else {
                panic!("{created:?}");
            };
            world.change(ROOT, &op(5, attributes.inode, TOP, 0, 0o600)).unwrap();
        }
    }
    assert!(world.local > 80, "{}", world.local);
    world.compare();
}

#[test]
fn what_a_sent_change_concerned_is_held_again_after_its_answer() {
    let mut world = World::new();
    let made = |answer: Result<NamespaceChange, Error>| match answer {
        Ok(NamespaceChange::Entry { attributes, .. }) => attributes.inode,
        other => panic!("{other:?}"),
    };
    let parent = made(world.change(ROOT, &op(2, TOP, TOP, 0, 0o755)));
    let file = made(world.change(ROOT, &op(0, parent, TOP, 1, 1)));
    let other = made(world.change(ROOT, &op(0, parent, TOP, 2, 1)));
    let is_held = |world: &World, inode| world.held.attributes(inode).is_some();
    // A truncation is sent.
    let begin = NamespaceOp::BeginCut {
        inode: file,
        kind: CutKind::Truncation { length_bytes: 0 },
        mtime: None,
        only_in: None,
    };
    world.change(ROOT, &begin).unwrap();
    assert!(is_held(&world, file));
    // Extended attributes are not known here, and so neither is how to unlink such a file.
    world.change(ROOT, &op(12, other, TOP, 0, 0)).unwrap();
    assert!(!is_held(&world, other));
    world.change(ROOT, &op(9, parent, TOP, 2, 0)).unwrap();
    assert!(is_held(&world, parent) && world.held.lacks(parent, &name(2)));
    world.compare();

    // Two changes at once: nobody knows which answer is the later one.
    let chmod = op(12, parent, TOP, 0, 0);
    let first = world.held.leave(&chmod, &[]);
    let second = world.held.leave(&chmod, &[]);
    let present = world.present(&chmod);
    world.held.back(&first, &chmod, &NamespaceChange::Done, &present);
    world.held.back(&second, &chmod, &NamespaceChange::Done, &present);
    assert!(!is_held(&world, parent));
}
