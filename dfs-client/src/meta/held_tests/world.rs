//! The real state machine of the group, driven by a mount's table of held inodes.

use dfs_namespace::testing::{CLUSTER, TestHash, three_nodes};

use super::*;

/// The group, a mount that holds inodes, and another that does not.
pub(super) struct World {
    pub(super) state: State<MemoryStore>,
    pub(super) clock: i64,
    pub(super) held: HoldTable,
    /// What the mount has open.
    pub(super) opens: OpenSet,
    pub(super) queue: Vec<(Caller, NamespaceOp, Foreseen)>,
    pub(super) mount: SessionId,
    pub(super) other: SessionId,
    pub(super) sequence: u64,
    /// All inodes that ever had a name, to pick from, and the directories among them.
    pub(super) inodes: Vec<InodeId>,
    pub(super) directories: Vec<InodeId>,
    pub(super) local: usize,
    /// Where the mount works.
    pub(super) top: InodeId,
    pub(super) volume: VolumeId,
}

impl World {
    pub(super) fn new() -> Self {
        let state = State::open(MemoryStore::default(), TestHash, CLUSTER).unwrap();
        let mut world = Self {
            state,
            clock: 1_000,
            held: HoldTable::default(),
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
        world.submit(three_nodes());
        world.mount = world.session();
        world.other = world.session();
        world.begin(100);
        world
    }

    pub(super) fn submit(&mut self, kind: CommandKind) -> Done {
        self.clock += 1;
        let command = Command {
            time: Timestamp::from_nanos(self.clock),
            kind,
        };
        self.state.apply(&[command], &[1]).unwrap().remove(0)
    }

    pub(super) fn session(&mut self) -> SessionId {
        match self.submit(CommandKind::OpenSession { label: String::new() }) {
            Done::SessionOpened(session) => session,
            other => panic!("{other:?}"),
        }
    }

    pub(super) fn begin(&mut self, count: u64) {
        let (session, known) = (self.mount, self.held.known_end());
        match self.submit(CommandKind::Reserve { session, known, count }) {
            Done::Reserved(Ok(reservation)) => {
                self.held.begin(reservation);
                self.held.act_as(self.state.actor(session).unwrap());
            }
            other => panic!("{other:?}"),
        }
    }

    pub(super) fn request(
        &mut self,
        session: SessionId,
        caller: Caller,
        op: NamespaceOp,
        shown: Option<Shown>,
    ) -> ChangeRequest {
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
    pub(super) fn flush(&mut self) {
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

    pub(super) fn change(&mut self, caller: Caller, op: &NamespaceOp) -> Result<NamespaceChange, Error> {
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
                let ticket = self.held.now();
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
                if let (
                    Some(epoch),
                    Some(place),
                    Ok(NamespaceChange::Entry {
                        attributes, held: true, ..
                    }),
                ) = (epoch, op.names().next(), &answer)
                    && matches!(
                        op,
                        NamespaceOp::Create { .. } | NamespaceOp::Mkdir { .. } | NamespaceOp::Symlink { .. }
                    )
                {
                    let list = self.state.list_grant(self.mount, attributes.inode);
                    self.held.hold_created((epoch, ticket), place, attributes, list);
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
    pub(super) fn allow(&mut self, directory: InodeId, (volume, owner): (VolumeId, dfs_common::Owner)) -> bool {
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

    pub(super) fn release(&mut self) {
        self.flush();
        if let Some(epoch) = self.held.epoch() {
            self.held.clear();
            let session = self.mount;
            self.submit(CommandKind::ReleaseReported(dfs_common::Hold { session, epoch }));
        }
    }

    /// What the group says of the inodes that a change affected.
    pub(super) fn present(&self, op: &NamespaceOp) -> Vec<Attributes> {
        let affected = op.parents().chain(op.subject());
        let answers = affected.filter_map(|inode| self.ask(self.mount, NamespaceRead::GetAttributes { inode }).ok());
        let attributes = answers.filter_map(|answer| match answer {
            Ok(NamespaceAnswer::Attributes(attributes)) => Some(attributes),
            _ => None,
        });
        attributes.collect()
    }

    /// Makes a change, and remembers the inode that it created.
    pub(super) fn step(&mut self, caller: Caller, op: &NamespaceOp) {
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
    pub(super) fn begin_tree(&mut self) {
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
    pub(super) fn pick(&self, picked: u8, is_directory: bool, anywhere: bool) -> InodeId {
        let all = if is_directory { &self.directories } else { &self.inodes };
        let fit = |inode: &&InodeId| anywhere || self.held.attributes(**inode).is_some();
        let newest: Vec<_> = all.iter().rev().filter(fit).take(6).collect();
        newest
            .get(usize::from(picked) % newest.len().max(1))
            .map_or(self.top, |inode| **inode)
    }

    /// The next name in the directory that exists, if the mount knows one.
    pub(super) fn taken(&self, parent: InodeId, number: u8) -> u8 {
        let exists = |number: &u8| {
            let name = name(*number);
            matches!(self.held.read(&NamespaceRead::Lookup { parent, name }), Some(Ok(_)))
        };
        let mut numbers = (0..NAMES).map(|more| number.wrapping_add(more));
        numbers.find(exists).unwrap_or(number)
    }

    /// Opens a file by its number, even if it has no name any more.
    pub(super) fn open(&mut self, inode: InodeId) {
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

    pub(super) fn close(&mut self, inode: InodeId) {
        self.opens.close(inode);
        if !self.opens.is_open(inode) {
            self.held.closed(inode);
        }
    }

    /// The group purges the unlinked files that this mount does not have open, whatever is still
    /// queued.
    pub(super) fn purge(&mut self) {
        let orphans = self.state.orphans(None, 1_000).unwrap();
        let closed = orphans.iter().map(|orphan| orphan.inode);
        let inodes = closed.filter(|&inode| !self.opens.is_open(inode)).collect();
        self.submit(CommandKind::Purged { inodes });
    }

    /// The mount asks for what it would have to hold to make a change. Some directories count as
    /// large, so that it does not get all their names.
    pub(super) fn hold_for(&mut self, op: &NamespaceOp) {
        let (Some(missing), Some(epoch)) = (self.held.missing(op, None), self.held.epoch()) else {
            return;
        };
        let directory = missing.directory;
        let is_about = |(_, op, foreseen): &(_, _, Foreseen)| foreseen.concerned(op).any(|inode| inode == directory);
        if self.queue.iter().any(is_about) {
            self.flush();
        }
        let ticket = self.held.now();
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
        if let Some(found) = found {
            self.held.hold_existing((epoch, ticket), found);
        }
    }

    /// The mount asks where a name leads to, if it does not know.
    pub(super) fn look_up(&mut self, parent: InodeId, name: ValidName) {
        let read = NamespaceRead::Lookup { parent, name };
        if self.held.read(&read).is_none() {
            if !self.held.is_unknown(&read) {
                self.flush();
            }
            let asked = self.held.now();
            if let Ok(answer) = self.ask(self.mount, read.clone()) {
                self.held.learn(asked, &read, &answer);
            }
        }
    }

    /// The mount asks for all names of a directory, and makes a change before the answer arrives.
    pub(super) fn list(&mut self, directory: InodeId, meanwhile: Option<&NamespaceOp>) {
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
    pub(super) fn compare(&mut self) {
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

    pub(super) fn compare_details(&self, inode: InodeId) {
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

    pub(super) fn ask(
        &self,
        session: SessionId,
        read: NamespaceRead,
    ) -> Result<Result<NamespaceAnswer, Error>, Obstacle> {
        let mut answers = self.state.read(session, &[read], StatFs::default())?;
        Ok(answers.remove(0))
    }

    /// Removes an obstacle as the leader does.
    pub(super) fn clear(&mut self, obstacle: Obstacle) {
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

    pub(super) fn ask_past_obstacles(
        &mut self,
        session: SessionId,
        read: &NamespaceRead,
    ) -> Result<NamespaceAnswer, Error> {
        loop {
            match self.ask(session, read.clone()) {
                Ok(answer) => return answer,
                Err(obstacle) => self.clear(obstacle),
            }
        }
    }

    pub(super) fn send_past_obstacles(&mut self, request: &ChangeRequest) -> Result<NamespaceChange, Error> {
        loop {
            match self.submit(CommandKind::CheckedChange(request.clone())) {
                Done::Change(answer) => return answer,
                Done::Obstructed(obstacle) => self.clear(obstacle),
                other => panic!("{other:?} to {request:?}"),
            }
        }
    }

    /// The other mount reads or changes an inode. It must see everything that this one has shown.
    pub(super) fn interfere(&mut self, inode: InodeId, op: Option<NamespaceOp>) {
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
