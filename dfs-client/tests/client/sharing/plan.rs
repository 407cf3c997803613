//! The calls and faults of one seed.

use crate::harness::dice::Dice;

/// Files with cells, cells in each, and names in the shared directory.
pub const FILES: usize = 2;
pub const CELLS: usize = 2;
pub const NAMES: usize = 2;

/// Calls and faults begin within this time.
const STORM_MS: u64 = 4_000;

/// Something that mounts change and look at.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Object {
    /// Some bytes of a file. All cells of a file are in one block.
    Cell { file: usize, cell: usize },
    /// The owner of a file.
    Owner { file: usize },
    /// What a name leads to. A change replaces it by a rename.
    Name(usize),
    /// A file to which all mounts append.
    Log,
}

impl Object {
    pub fn all() -> Vec<Self> {
        let cells = (0..FILES).flat_map(|file| (0..CELLS).map(move |cell| Self::Cell { file, cell }));
        let owners = (0..FILES).map(|file| Self::Owner { file });
        let names = (0..NAMES).map(Self::Name);
        cells.chain(owners).chain(names).chain([Self::Log]).collect()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Read,
    Write,
    /// A write, and then an fsync.
    WriteDurably,
    /// Only of names.
    Remove,
    /// Only of names: reads whether the directory lists it.
    List,
    /// Only of the log: reports the errors of earlier appends.
    Sync,
}

#[derive(Clone, Copy, Debug)]
pub struct Call {
    /// The pause before it.
    pub after_ms: u64,
    pub action: Action,
    pub object: Object,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultKind {
    /// SIGSTOP: nothing runs, and then all its timers are due at once.
    Pause,
    /// A pause, during which an administrator ends the session.
    Evict,
    /// Its messages are lost, in both directions.
    Cut,
    /// Only those that it exchanges with the metadata group are.
    CutFromGroup,
    /// Each of its messages takes up to this long, so that they overtake each other.
    Delay {
        most_ms: u64,
    },
    Kill,
    /// The leader dies, and another one is elected.
    Election,
}

#[derive(Clone, Copy, Debug)]
pub struct Fault {
    pub kind: FaultKind,
    pub mount: usize,
    pub at_ms: u64,
    pub lasts_ms: u64,
    /// It waits for a moment at which its mount has just written, for a second at most.
    pub follows_write: bool,
}

#[derive(Clone, Debug)]
pub struct MountPlan {
    /// How fast its clock runs.
    pub rate_percent: u64,
    pub processes: Vec<Vec<Call>>,
}

#[derive(Clone, Debug)]
pub struct Plan {
    pub seed: u64,
    pub mounts: Vec<MountPlan>,
    pub faults: Vec<Fault>,
    /// The pause before each snapshot.
    pub snapshots: Vec<u64>,
}

impl Plan {
    pub fn draw(seed: u64) -> Self {
        let dice = &mut Dice::new(seed ^ 0x0073_6861_7269_6e67);
        // Appends have the most ways to go wrong.
        let all = [Object::all(), vec![Object::Log; 2]].concat();
        // Mounts meet more often on few objects.
        let objects: Vec<Object> = (0..dice.between(1, 4)).map(|_| *dice.pick(&all)).collect();
        let count = *dice.pick(&[2, 2, 2, 3, 3, 4, 6]);
        let mounts = (0..count).map(|_| mount(dice, &objects)).collect();
        let mut faults: Vec<Fault> = (0..dice.below(4)).map(|_| fault(dice, count)).collect();
        if let [first, second, ..] = faults.as_mut_slice()
            && dice.one_in(2)
        {
            // One mount has both, the second while it still suffers from the first.
            (second.mount, second.at_ms) = (first.mount, first.at_ms + dice.below(first.lasts_ms));
        }
        Self {
            seed,
            mounts,
            faults,
            snapshots: Vec::new(),
        }
    }

    pub fn with_snapshots(seed: u64) -> Self {
        let dice = &mut Dice::new(!seed);
        Self {
            snapshots: (0..6).map(|_| dice.below(STORM_MS / 4)).collect(),
            ..Self::draw(seed)
        }
    }

    /// All mounts use the log, and the first one has this fault right after a write.
    pub fn of_appenders(seed: u64, kind: FaultKind) -> Self {
        let dice = &mut Dice::new(seed);
        let mounts = (0..2).map(|_| mount(dice, &[Object::Log])).collect();
        let fault = Fault {
            kind,
            mount: 0,
            at_ms: dice.below(STORM_MS / 2),
            lasts_ms: dice.between(1_500, 2_000),
            follows_write: true,
        };
        let faults = vec![fault];
        Self {
            seed,
            mounts,
            faults,
            snapshots: Vec::new(),
        }
    }

    /// The first mount has created the log, and syncs each append to it. It is paused for so long
    /// that the second one, which only reads, takes its hold.
    pub fn of_standstill(seed: u64) -> Self {
        let dice = &mut Dice::new(seed);
        // The length is reported with the first two syncs, and then once a second.
        let at_ms = *dice.pick(&[50, 1_000]) + dice.below(150);
        let lasts_ms = dice.between(1_400, 2_200);
        let mount = |action, pauses: Vec<u64>| {
            let object = Object::Log;
            let call = |after_ms| Call {
                after_ms,
                action,
                object,
            };
            MountPlan {
                rate_percent: 100,
                processes: vec![pauses.into_iter().map(call).collect()],
            }
        };
        let reads = [
            at_ms + dice.below(100),
            dice.below(600),
            dice.below(20),
            dice.below(200),
        ];
        let mounts = vec![
            mount(Action::WriteDurably, vec![10; 80]),
            mount(Action::Read, reads.into()),
        ];
        let fault = |kind, at_ms, lasts_ms| Fault {
            kind,
            mount: 0,
            at_ms,
            lasts_ms,
            follows_write: false,
        };
        let most_ms = *dice.pick(&[3, 10, 30, 100]);
        let faults = vec![
            fault(FaultKind::Pause, at_ms, lasts_ms),
            fault(FaultKind::Delay { most_ms }, at_ms - 50, 4_000),
        ];
        Self {
            seed,
            mounts,
            faults,
            snapshots: Vec::new(),
        }
    }

    /// The first mount has created the log and appends to it until an election, in which its hold
    /// expires. The second one appends for the first time during the election.
    pub fn of_expired_hold(seed: u64) -> Self {
        let dice = &mut Dice::new(seed);
        let at_ms = dice.between(200, 600);
        let appending = |pauses: Vec<u64>| {
            let append = |after_ms| Call {
                after_ms,
                action: Action::Write,
                object: Object::Log,
            };
            MountPlan {
                rate_percent: 100,
                processes: vec![pauses.into_iter().map(append).collect()],
            }
        };
        let mounts = vec![appending(vec![20; 60]), appending(vec![at_ms + dice.between(100, 900)])];
        let fault = Fault {
            kind: FaultKind::Election,
            mount: 0,
            at_ms,
            lasts_ms: dice.between(400, 2_500),
            follows_write: false,
        };
        let faults = vec![fault];
        Self {
            seed,
            mounts,
            faults,
            snapshots: Vec::new(),
        }
    }
}

fn mount(dice: &mut Dice, objects: &[Object]) -> MountPlan {
    MountPlan {
        rate_percent: dice.between(97, 103),
        processes: (0..dice.between(1, 2)).map(|_| process(dice, objects)).collect(),
    }
}

/// Calls come in bursts. Leases are granted again only after a pause of half a second.
fn process(dice: &mut Dice, objects: &[Object]) -> Vec<Call> {
    let writes_percent = *dice.pick(&[0, 10, 30, 70]);
    let (mut calls, mut at_ms) = (Vec::new(), 0);
    while at_ms < STORM_MS {
        let longest_ms = *dice.pick(&[1, 10, 40, 300, 1_200]);
        let after_ms = dice.below(longest_ms);
        let object = *dice.pick(objects);
        let is_name = matches!(object, Object::Name(_));
        let action = match (dice.below(100) < writes_percent, dice.below(4)) {
            (true, 0) => Action::WriteDurably,
            (true, 1) if is_name => Action::Remove,
            (true, _) => Action::Write,
            (false, 0) if is_name => Action::List,
            (false, _) => Action::Read,
        };
        calls.push(Call {
            after_ms,
            action,
            object,
        });
        at_ms += after_ms;
    }
    calls
}

fn fault(dice: &mut Dice, mounts: u64) -> Fault {
    let (kind, lasts_ms) = match dice.below(9) {
        0 | 1 => (FaultKind::Pause, dice.between(200, 3_000)),
        2 => (FaultKind::Evict, dice.between(1_500, 3_000)),
        3 => (FaultKind::Cut, dice.between(200, 3_000)),
        4 => (FaultKind::CutFromGroup, dice.between(200, 3_000)),
        5 => {
            let most_ms = *dice.pick(&[30, 200, 700]);
            (FaultKind::Delay { most_ms }, dice.between(1_000, 3_000))
        }
        6 => (FaultKind::Kill, 0),
        _ => (FaultKind::Election, dice.between(20, 700)),
    };
    Fault {
        kind,
        mount: dice.below(mounts) as usize,
        at_ms: dice.below(STORM_MS),
        lasts_ms,
        follows_write: dice.one_in(2),
    }
}
