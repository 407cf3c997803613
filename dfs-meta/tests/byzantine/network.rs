//! Who reaches whom, and the dice that decide it.

/// Until then there are faults. Afterwards only the faulty server is left.
pub(crate) const HEALS_MS: u64 = 4_000;
/// Servers and the twin.
const SERVERS: usize = 5;
pub(crate) const CALLERS: usize = 4;

/// SplitMix64.
pub(crate) struct Dice(pub(crate) u64);

impl Dice {
    pub(crate) fn below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ self.0 >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ mixed >> 31) % bound
    }

    pub(crate) fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len() as u64) as usize]
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Host {
    Server(usize),
    Caller(usize),
}

pub(crate) struct Network {
    pub(crate) dice: Dice,
    sides: [u64; SERVERS],
    /// The servers that each caller does not reach.
    cut: [[bool; SERVERS]; CALLERS],
    loss_percent: u64,
    delay_ms: u64,
}

impl Network {
    pub(crate) fn new(dice: Dice) -> Self {
        Self {
            dice,
            sides: [0; SERVERS],
            cut: Default::default(),
            loss_percent: 0,
            delay_ms: 2,
        }
    }

    pub(crate) fn change(&mut self) {
        let dice = &mut self.dice;
        let parts = 1 + dice.below(2);
        self.sides = std::array::from_fn(|_| dice.below(parts));
        self.cut = std::array::from_fn(|_| {
            let quarters = dice.pick(&[0, 0, 1, 2, 4]);
            std::array::from_fn(|_| dice.below(4) < quarters)
        });
        (self.loss_percent, self.delay_ms) = (dice.pick(&[0, 0, 5, 30]), dice.pick(&[2, 2, 20, 200]));
    }

    pub(crate) fn delay_ms(&mut self, now_ms: u64) -> u64 {
        1 + self.dice.below(if now_ms < HEALS_MS { self.delay_ms } else { 3 })
    }

    /// Whether one message between these two arrives.
    pub(crate) fn carries(&mut self, now_ms: u64, host: Host, server: usize) -> bool {
        let is_cut = match host {
            Host::Server(at) => self.sides[at] != self.sides[server],
            Host::Caller(at) => self.cut[at][server],
        };
        now_ms >= HEALS_MS || !(is_cut || self.dice.below(100) < self.loss_percent)
    }
}
