//! Which fault happens when, on which servers, and for how long. Pure: one seed, one schedule.
//!
//! Faults come in rounds. A round is one fault, or two at the same time if a majority survives
//! their kinds. After it, the cluster may get time to heal, or the next round follows at once.
//! Disks that lie or break affect one server at a time, because three copies do not promise to
//! survive more.

use std::fmt;

use super::draw::Draw;

/// Numbers of the servers: three of each role.
pub const META: [usize; 3] = [0, 1, 2];
pub const STORAGE: [usize; 3] = [3, 4, 5];
pub const KEYS: [usize; 3] = [6, 7, 8];
pub const SERVERS: usize = 9;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Kind {
    /// kill -9, and a new start after a while.
    Kill,
    /// SIGSTOP, then SIGCONT.
    Pause,
    /// kill -9 of all servers at once.
    KillAll,
    /// Nothing gets in or out.
    Cut,
    /// Two servers cannot reach each other. All others reach both.
    CutBetween,
    /// The server receives, but nothing that it sends arrives.
    CutOutgoing,
    /// What the server sends arrives, but it receives nothing.
    CutIncoming,
    /// 1 to 10 % of the incoming packets are lost.
    Loss,
    /// Power cut of one or two servers. Unsynced data is lost.
    Power,
    /// Power cut of all servers at once.
    PowerAll,
    /// fdatasync returns EIO once.
    SyncError,
    /// pread returns EIO for some time.
    ReadError,
    /// The disk provides no more space for some time.
    Full,
    /// fdatasync takes 50 to 400 ms longer.
    SlowDisk,
}

impl Kind {
    pub const ALL: [Self; 14] = [
        Self::Kill,
        Self::Pause,
        Self::KillAll,
        Self::Cut,
        Self::CutBetween,
        Self::CutOutgoing,
        Self::CutIncoming,
        Self::Loss,
        Self::Power,
        Self::PowerAll,
        Self::SyncError,
        Self::ReadError,
        Self::Full,
        Self::SlowDisk,
    ];

    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Kill => "kill",
            Self::Pause => "pause",
            Self::KillAll => "kill-all",
            Self::Cut => "cut",
            Self::CutBetween => "cut-between",
            Self::CutOutgoing => "cut-outgoing",
            Self::CutIncoming => "cut-incoming",
            Self::Loss => "loss",
            Self::Power => "power",
            Self::PowerAll => "power-all",
            Self::SyncError => "sync-error",
            Self::ReadError => "read-error",
            Self::Full => "full",
            Self::SlowDisk => "slow-disk",
        }
    }

    /// # Errors
    /// There is no such fault. The error lists the known names.
    pub fn parse(name: &str) -> Result<Self, String> {
        let known = Self::ALL.into_iter().find(|kind| kind.name() == name);
        known.ok_or_else(|| {
            let names: Vec<_> = Self::ALL.iter().map(|kind| kind.name()).collect();
            format!("there is no fault {name:?}; there are {}", names.join(", "))
        })
    }

    /// Whether it may happen together with another fault.
    fn is_mild(self) -> bool {
        matches!(
            self,
            Self::Kill
                | Self::Pause
                | Self::Cut
                | Self::CutBetween
                | Self::CutOutgoing
                | Self::CutIncoming
                | Self::Loss
                | Self::SlowDisk
        )
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    pub kind: Kind,
    /// Numbers of the servers; two for a cut between them.
    pub victims: Vec<usize>,
    /// Counted from the beginning of the round.
    pub after_ms: u64,
    pub lasts_ms: u64,
    /// Percentage of packets lost, or delay in milliseconds.
    pub amount: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Round {
    pub faults: Vec<Fault>,
    /// Whether to wait until the cluster is healthy before the next round.
    pub heals: bool,
    /// Quiet time after the round.
    pub rest_ms: u64,
}

impl Round {
    #[must_use]
    pub fn draw(draw: &mut Draw, kinds: &[Kind]) -> Self {
        let first = fault(draw, kinds);
        let mild: Vec<Kind> = kinds.iter().copied().filter(|kind| kind.is_mild()).collect();
        let mut faults = vec![first];
        if faults[0].kind.is_mild() && draw.percent(30) {
            let second = fault(draw, &mild);
            // A host has one set of rules, and a process one tracer.
            if second.victims.iter().all(|victim| !faults[0].victims.contains(victim)) {
                faults.push(second);
            }
        }
        Self {
            faults,
            heals: draw.percent(60),
            rest_ms: draw.between(100, 1500),
        }
    }
}

fn fault(draw: &mut Draw, kinds: &[Kind]) -> Fault {
    let kind = draw.pick(kinds);
    let any = |draw: &mut Draw| draw.below(SERVERS as u64) as usize;
    let victims = match kind {
        Kind::KillAll | Kind::PowerAll => (0..SERVERS).collect(),
        Kind::CutBetween => {
            let group = draw.pick(&[META, STORAGE, KEYS]);
            let first = draw.below(3) as usize;
            // Sometimes the link to a metadata server, or from one to a storage node, is cut.
            let mixed = draw.percent(30);
            let second = (first + draw.between(1, 2) as usize) % 3;
            vec![
                group[first],
                match (mixed, group) {
                    (false, _) => group[second],
                    (true, META) => STORAGE[second],
                    (true, _) => META[second],
                },
            ]
        }
        Kind::Power if draw.percent(30) => {
            let first = any(draw);
            vec![first, (first + draw.between(1, 8) as usize) % SERVERS]
        }
        Kind::ReadError | Kind::Full => vec![draw.pick(&[STORAGE, STORAGE, KEYS].concat())],
        _ => vec![any(draw)],
    };
    Fault {
        kind,
        victims,
        after_ms: draw.below(500),
        lasts_ms: match kind {
            Kind::Kill | Kind::KillAll | Kind::Power | Kind::PowerAll => draw.between(50, 4000),
            _ => draw.between(200, 5000),
        },
        amount: match kind {
            Kind::Loss => draw.between(1, 10),
            Kind::SlowDisk => draw.between(50, 400),
            _ => 0,
        },
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = |victim: &usize| format!("{}-{}", ["meta", "storage", "keys"][victim / 3], victim % 3 + 1);
        let names: Vec<_> = self.victims.iter().map(name).collect();
        write!(
            f,
            "{} of {} for {} ms",
            self.kind.name(),
            names.join(" and "),
            self.lasts_ms
        )?;
        match self.kind {
            Kind::Loss => write!(f, ", {} %", self.amount),
            Kind::SlowDisk => write!(f, ", {} ms", self.amount),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn one_seed_one_schedule_and_every_kind_comes() {
        let rounds = |seed| -> Vec<Round> {
            let mut draw = Draw::new(seed);
            (0..200).map(|_| Round::draw(&mut draw, &Kind::ALL)).collect()
        };
        assert_eq!(rounds(7), rounds(7));
        assert_ne!(rounds(7), rounds(8));
        let kinds: BTreeSet<Kind> = rounds(7)
            .iter()
            .flat_map(|round| &round.faults)
            .map(|fault| fault.kind)
            .collect();
        assert_eq!(kinds.len(), Kind::ALL.len());
    }

    #[test]
    fn victims_are_distinct_servers_and_nobody_suffers_twice_at_a_time() {
        let mut draw = Draw::new(1);
        for _ in 0..5000 {
            let round = Round::draw(&mut draw, &Kind::ALL);
            let victims: Vec<usize> = round.faults.iter().flat_map(|fault| fault.victims.clone()).collect();
            let distinct: BTreeSet<usize> = victims.iter().copied().collect();
            assert_eq!(distinct.len(), victims.len(), "{round:?}");
            assert!(victims.iter().all(|victim| *victim < SERVERS), "{round:?}");
        }
    }

    #[test]
    fn kinds_have_names() {
        for kind in Kind::ALL {
            assert_eq!(Kind::parse(kind.name()), Ok(kind));
        }
        assert!(Kind::parse("flood").unwrap_err().contains("power-all"));
    }
}
