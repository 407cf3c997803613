//! The steps of a history, and their generator.

use dfs_common::Scheme;

/// Chooses among what exists when the step is taken.
pub type Pick = usize;

#[derive(Clone, Copy, Debug)]
pub enum Change {
    Mkdir(Pick, char),
    /// With a write at this offset.
    Create(Pick, char, u64),
    /// A transaction writes a file that is small enough to be inline.
    Put(Pick, char),
    Symlink(Pick, char),
    Fifo(Pick, char),
    Clone(Pick, Pick, char),
    Write(Pick, u64),
    /// By a mount that syncs it and dies before it reports it.
    WriteAndDie(Pick),
    Truncate(Pick, u64),
    Punch(Pick, u64),
    /// Gives a file enough bytes to be erasure-coded.
    Fill(Pick),
    Link(Pick, Pick, char),
    Rename(Pick, Pick, char),
    RenameDirectory(Pick, Pick, char),
    /// With everything below it, including volumes and their snapshots.
    Remove(Pick),
    /// A directory makes way for an empty one of the same name.
    Replace(Pick, Option<char>),
    Own(Pick, u32),
    Attribute(Pick, Option<u8>),
    Access(Pick, Option<&'static str>),
    Policy(Pick, &'static str, &'static str),
    Volume(Pick, char),
    Limits(Pick, Option<u64>),
    Quota(Pick, Option<u64>),
    Schedule(Pick, Option<u32>),
}

#[derive(Clone, Copy, Debug)]
pub enum Step {
    Change(Change),
    /// Then the standby follows, and it and a restore are compared with the primary.
    Backup,
    /// The program is killed after so many milliseconds.
    KilledBackup(u64),
    /// A backup, and a follower that is killed while it restores that.
    KilledFollower(u64),
    /// A backup that cannot read this file, and the standby's restore of it.
    IncompleteBackup(Pick),
    RemoveSnapshots,
    RemoveBackup(Pick),
    Prune,
    LosePack(Pick),
    /// A new cluster is restored from the repository, by a program that is killed once.
    Rebuild(u64),
    Promote,
    /// Somebody changes the standby, which must notice that.
    Tamper(Change),
    /// A file of the standby becomes unreadable on all its replicas.
    Damage(Pick),
    /// Of the volume of a directory.
    Snapshot(Pick),
    /// Compares `diff` with the trees, and restores the snapshot, with a program that is killed
    /// once.
    RollBack(u64),
    /// Every second file of the primary moves to a tier, beginning with this one.
    Move(Pick, Scheme),
    MoveStandby(Pick, Scheme),
}

struct Dice(blake3::OutputReader);

impl Dice {
    fn below(&mut self, end: u64) -> u64 {
        let mut bytes = [0; 8];
        self.0.fill(&mut bytes);
        u64::from_le_bytes(bytes) % end
    }

    fn one_of<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len() as u64) as usize]
    }

    fn change(&mut self) -> Change {
        let [one, other] = [(); 2].map(|()| self.below(1_000) as Pick);
        let (name, number) = (self.one_of(&['a', 'b', 'c', 'd']), self.below(3));
        let offset = self.one_of(&[0, 0, 0, 0, 0, 10, 5_000, 20_000, (1 << 20) - 50, (2 << 20) + 7]);
        let some = (number > 0).then_some(number);
        match self.below(36) {
            0..=3 => Change::Mkdir(one, name),
            4..=7 => Change::Create(one, name, offset),
            8 | 9 => Change::Put(one, name),
            10 => Change::Symlink(one, name),
            11 => self.one_of(&[Change::Fifo(one, name), Change::Clone(one, other, name)]),
            12 | 13 => Change::Write(one, offset),
            14 => Change::WriteAndDie(one),
            15 => Change::Truncate(one, offset),
            16 => Change::Punch(one, offset),
            17..=19 => Change::Link(one, other, name),
            20 | 21 => Change::Rename(one, other, name),
            22 | 23 => Change::RenameDirectory(one, other, name),
            24 => Change::Remove(one),
            25 | 26 => Change::Replace(one, some.map(|_| name)),
            27 => Change::Own(one, number as u32),
            28 => Change::Attribute(one, some.map(|it| it as u8)),
            29 | 30 => Change::Access(one, self.one_of(&[None, Some("everyone=read"), Some("everyone=all")])),
            31 => {
                let (name, value) = self.one_of(&[("trash", "1d"), ("trash", "off"), ("write_level", "ALL")]);
                Change::Policy(one, name, value)
            }
            32 | 33 => Change::Volume(one, name),
            34 => self.one_of(&[Change::Limits(one, some), Change::Quota(one, some)]),
            _ => Change::Schedule(one, some.map(|it| it as u32)),
        }
    }

    fn event(&mut self) -> Step {
        let (pick, ms) = (self.below(1_000) as Pick, self.below(120));
        match self.below(25) {
            0..=7 => Step::Backup,
            8 | 9 => Step::KilledBackup(ms),
            10..=12 => Step::KilledFollower(ms),
            13 => Step::IncompleteBackup(pick),
            14 => Step::RemoveSnapshots,
            15 => Step::RemoveBackup(pick % 2 * pick),
            16 => self.one_of(&[Step::Prune, Step::LosePack(pick)]),
            17 => Step::Rebuild(ms),
            18 => Step::Promote,
            19 => Step::Tamper(self.change()),
            20 | 21 => Step::Snapshot(pick),
            22 => Step::Damage(pick),
            _ => Step::RollBack(ms),
        }
    }
}

pub fn random(seed: u64) -> Vec<Step> {
    let mut dice = Dice(blake3::Hasher::new().update(&seed.to_le_bytes()).finalize_xof());
    let mut steps: Vec<Step> = (0..12).map(|_| Step::Change(dice.change())).collect();
    steps.push(dice.one_of(&[Step::Backup, Step::Backup, Step::Snapshot(0)]));
    for _ in 0..4 {
        for _ in 0..dice.below(6) {
            steps.push(Step::Change(dice.change()));
        }
        steps.push(dice.event());
    }
    steps.extend(
        [Step::RollBack(dice.below(60)), Step::Backup]
            .into_iter()
            .skip(dice.below(2) as usize),
    );
    if seed % 4 == 2 {
        add_moves(&mut dice, &mut steps);
    }
    steps
}

fn add_moves(dice: &mut Dice, steps: &mut Vec<Step>) {
    for at in (8..steps.len()).rev() {
        let (pick, scheme) = (
            dice.below(1_000) as Pick,
            dice.one_of(&[Scheme::Coded, Scheme::Coded, Scheme::Replicas]),
        );
        match dice.below(12) {
            0..=2 => steps.insert(at, Step::Move(pick, scheme)),
            3 => steps.insert(at, Step::MoveStandby(pick, scheme)),
            4 | 5 => steps.insert(at, Step::Change(Change::Fill(pick))),
            _ => {}
        }
    }
    steps.splice(8..8, [0, 1].map(|pick| Step::Change(Change::Fill(pick))));
}
