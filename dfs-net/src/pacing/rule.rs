//! Decides how long a client's next request must wait. Pure.
//!
//! Time passes in windows. After each of them, one limit is adjusted that applies to all clients
//! alike, so it delays only those that take the most (max-min fairness). The limit falls while the
//! server is busy and a light client uses it, rises while the server has time to spare, and ends
//! when no light client is left.
#![deny(clippy::disallowed_types)]

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

pub(super) const WINDOW: Duration = Duration::from_millis(100);

/// The limit ends this long after the last request of a light client.
const LINGER: Duration = Duration::from_millis(500);

/// The lowest limit, in percent of the time of the server's threads.
const FLOOR_PERCENT: u32 = 5;

/// A client is light if another one takes this many times as much.
const LIGHT_DIVISOR: u32 = 2;

/// A client's average cost follows about this many windows. A stall makes equal clients look
/// unequal for a window or two, and pacing them would prolong it.
const AVERAGE_WINDOWS: u32 = 8;

/// The lightest client may take this many times the limit. The limit follows what it took in the
/// last window, and its demand varies too much from one window to the next.
const LIGHT_HEADROOM: u32 = 4;

/// The most that a client can owe. This bounds its wait after very expensive requests.
const DEBT_MAX: Duration = Duration::from_millis(100);

/// After a pause this long, several requests pass together, and share packets and wake-ups.
const PAUSE_MIN: Duration = Duration::from_millis(10);

/// A kind of request. A client has a queue for each, so that its leases and its short requests do
/// not wait behind its own bulk data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Class {
    /// No program waits for it. Even an idle mount sends such requests.
    Upkeep,
    /// A program waits for it.
    #[default]
    Short,
    /// It moves much data, or a batch of changes.
    Bulk,
    /// It follows or reports the work of others, who must not be delayed for its sake.
    Background,
}

pub(crate) const CLASSES: usize = 4;

/// Whether requests are likely to wait for a processor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Load {
    Busy,
    Spare,
}

/// The requests of one client in one class: a leaky bucket.
#[derive(Clone, Copy, Debug, Default)]
struct Flow {
    /// Cost of its requests in this window.
    spent: Duration,
    /// Cost that the limit has not covered yet.
    debt: Duration,
}

#[derive(Debug)]
struct Account {
    flows: [Flow; CLASSES],
    /// When the debts were last reduced.
    updated: Instant,
    /// One of its requests had to wait in this window.
    was_delayed: bool,
    /// Moving average of its cost in earlier windows.
    average: Duration,
    last_charged: Instant,
}

impl Account {
    fn repay(&mut self, now: Instant, limit: Option<Duration>) {
        let windows = now.duration_since(self.updated).div_duration_f64(WINDOW);
        let repaid = limit.map_or(Duration::MAX, |limit| limit.mul_f64(windows));
        self.updated = self.updated.max(now);
        for flow in &mut self.flows {
            flow.debt = flow.debt.saturating_sub(repaid);
        }
    }

    fn spent(&self) -> Duration {
        self.flows.iter().map(|flow| flow.spent).max().unwrap_or_default()
    }

    fn is_active(&self) -> bool {
        let has_spent = |class| !self.flows[class as usize].spent.is_zero();
        has_spent(Class::Short) || has_spent(Class::Bulk)
    }
}

/// What the clients of one server have cost it. `C` identifies a client.
#[derive(Debug)]
pub(super) struct Rule<C> {
    /// Only clients that have sent a request within [`LINGER`], or have debts.
    accounts: BTreeMap<C, Account>,
    window_began: Instant,
    /// Cost that each flow may cause in a window.
    limit: Option<Duration>,
    floor: Duration,
    /// When a light client was last seen, what the lightest cost in that window, and which it was.
    light: Option<(Instant, (Duration, C))>,
    is_contended: bool,
}

impl<C: Ord + Copy> Rule<C> {
    pub(super) fn new(now: Instant, threads: u32) -> Self {
        Self {
            accounts: BTreeMap::new(),
            window_began: now,
            limit: None,
            floor: WINDOW * threads * FLOOR_PERCENT / 100,
            light: None,
            is_contended: false,
        }
    }

    /// Whether several clients used the server in the last window.
    pub(super) const fn is_contended(&self) -> bool {
        self.is_contended
    }

    /// Charges `cost` if the request may begin now.
    ///
    /// # Errors
    /// The time after which to ask again.
    pub(super) fn admit(&mut self, now: Instant, (client, class): (C, Class), cost: Duration) -> Result<(), Duration> {
        if let Some(limit) = self.limit {
            let account = self.account(now, client);
            // A client that has been quiet may spend the limit of a whole window at once.
            let excess = account.flows[class as usize].debt.saturating_sub(limit);
            if !excess.is_zero() {
                account.was_delayed = true;
                return Err(WINDOW
                    .mul_f64(excess.div_duration_f64(limit))
                    .clamp(PAUSE_MIN, WINDOW / 2));
            }
        }
        self.charge(now, (client, class), cost);
        Ok(())
    }

    /// Charges a cost that became known after the request began.
    pub(super) fn charge(&mut self, now: Instant, (client, class): (C, Class), cost: Duration) {
        let most = self.limit.map_or(Duration::ZERO, |limit| limit + DEBT_MAX);
        let is_lightest = self.light.is_some_and(|(_, (_, lightest))| lightest == client);
        let debt = if is_lightest { cost / LIGHT_HEADROOM } else { cost };
        let account = self.account(now, client);
        account.last_charged = now;
        let flow = &mut account.flows[class as usize];
        flow.spent += cost;
        flow.debt = (flow.debt + debt).min(most);
    }

    fn account(&mut self, now: Instant, client: C) -> &mut Account {
        let account = self.accounts.entry(client).or_insert_with(|| Account {
            flows: Default::default(),
            updated: now,
            was_delayed: false,
            average: Duration::ZERO,
            last_charged: now,
        });
        account.repay(now, self.limit);
        account
    }

    /// Begins the next window if this one is over. `load` is called only if its answer matters.
    pub(super) fn advance(&mut self, now: Instant, load: impl FnOnce() -> Load) {
        if now.duration_since(self.window_began) < WINDOW {
            return;
        }
        self.window_began = now;
        let is_present = |account: &&Account| account.was_delayed || !account.spent().is_zero();
        self.is_contended = self.accounts.values().filter(is_present).count() > 1;
        let limit = self.next_limit(now, load);
        let before = std::mem::replace(&mut self.limit, limit);
        self.accounts.retain(|_, account| {
            account.repay(now, before);
            account.was_delayed = false;
            account.average = (account.average * (AVERAGE_WINDOWS - 1) + account.spent()) / AVERAGE_WINDOWS;
            for flow in &mut account.flows {
                flow.spent = Duration::ZERO;
            }
            now.duration_since(account.last_charged) < LINGER || account.flows.iter().any(|flow| !flow.debt.is_zero())
        });
    }

    fn next_limit(&mut self, now: Instant, load: impl FnOnce() -> Load) -> Option<Duration> {
        let accounts = || self.accounts.values();
        let heaviest = accounts().map(Account::spent).max().unwrap_or_default();
        let is_delaying = accounts().any(|account| account.was_delayed);
        let lightest = (self.accounts.iter())
            .filter(|(_, account)| account.is_active() && !account.was_delayed)
            .map(|(&client, account)| (account.spent().max(account.average), client))
            .filter(|&(spent, _)| is_delaying || spent * LIGHT_DIVISOR <= heaviest)
            .min();
        self.light = lightest.map(|lightest| (now, lightest)).or(self.light);
        let (_, (lightest, _)) = self.light.filter(|&(seen, _)| now.duration_since(seen) < LINGER)?;
        // The light client keeps room to grow without being delayed itself.
        let floor = self.floor.max(lightest * 3 / 2);
        if heaviest <= floor && !is_delaying {
            return self.limit;
        }
        let limit = match load() {
            Load::Busy => self.limit.unwrap_or(heaviest).min(heaviest) / 2,
            Load::Spare if is_delaying => self.limit? * 9 / 8,
            Load::Spare => self.limit?,
        };
        Some(limit.max(floor))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STEP: Duration = Duration::from_micros(100);
    const STEPS_PER_SECOND: u32 = 10_000;

    /// A client, the class of its requests, and the steps between two of them.
    type Demand = (u8, Class, u32);
    const GREEDY: Demand = (1, Class::Short, 1);
    const LIGHT: Demand = (2, Class::Short, 100);

    /// A server whose requests cost one step each. It is busy above `capacity` of them a window.
    struct Server {
        rule: Rule<u8>,
        now: Instant,
        capacity: u32,
    }

    impl Server {
        fn new(capacity: u32) -> Self {
            let now = Instant::now();
            let rule = Rule::new(now, 1);
            Self { rule, now, capacity }
        }

        /// Runs for two seconds. Returns the percentage of each demand that was met in the second.
        fn run<const N: usize>(&mut self, demands: [Demand; N]) -> [u32; N] {
            let (mut met, mut in_window) = ([0; N], 0);
            for step in 0..2 * STEPS_PER_SECOND {
                self.now += STEP;
                let load = if in_window > self.capacity {
                    Load::Busy
                } else {
                    Load::Spare
                };
                self.rule.advance(self.now, || load);
                if self.rule.window_began == self.now {
                    in_window = 0;
                }
                for (met, (client, class, every)) in met.iter_mut().zip(demands) {
                    if step % every == 0 && self.rule.admit(self.now, (client, class), STEP).is_ok() {
                        in_window += 1;
                        *met += every * u32::from(step >= STEPS_PER_SECOND);
                    }
                }
            }
            met.map(|met| (met * 100 + STEPS_PER_SECOND / 2) / STEPS_PER_SECOND)
        }
    }

    #[test]
    fn nobody_waits_unless_a_light_client_gains_by_it() {
        assert_eq!(Server::new(0).run([GREEDY]), [100], "alone");
        assert_eq!(Server::new(0).run([GREEDY, (2, Class::Bulk, 1)]), [100; 2], "equals");
        assert_eq!(
            Server::new(0).run([GREEDY, (2, Class::Upkeep, 100)]),
            [100; 2],
            "an idle mount"
        );
        assert_eq!(
            Server::new(0).run([GREEDY, (2, Class::Background, 100)]),
            [100; 2],
            "a feed"
        );
        assert_eq!(Server::new(u32::MAX).run([GREEDY, LIGHT]), [100; 2], "time to spare");
    }

    #[test]
    fn a_greedy_client_gets_the_spare_time_and_everything_when_it_is_alone_again() {
        let mut server = Server::new(500);
        let [greedy, light] = server.run([GREEDY, LIGHT]);
        assert!((30..=50).contains(&greedy) && light == 100, "{greedy} %, {light} %");
        assert_eq!(server.run([GREEDY]), [100]);
        server.run([]);
        assert!(server.rule.accounts.is_empty());
    }

    #[test]
    fn a_light_client_whose_demand_jumps_is_not_paced_with_the_greedy_one() {
        let mut server = Server::new(0);
        server.run([GREEDY, LIGHT]);
        // From 1 % of the server's time to 16 %.
        for step in 0..STEPS_PER_SECOND {
            server.now += STEP;
            server.rule.advance(server.now, || Load::Busy);
            let _ = server.rule.admit(server.now, (GREEDY.0, GREEDY.1), STEP);
            if step % 6 == 0 {
                assert_eq!(
                    server.rule.admit(server.now, (LIGHT.0, LIGHT.1), STEP),
                    Ok(()),
                    "{step}"
                );
            }
        }
    }

    #[test]
    fn a_paced_client_keeps_the_floor_and_its_leases() {
        let leases = (GREEDY.0, Class::Upkeep, 100);
        assert_eq!(Server::new(0).run([GREEDY, leases, LIGHT]), [FLOOR_PERCENT, 100, 100]);
    }

    #[test]
    fn a_flood_of_upkeep_is_paced_too() {
        assert_eq!(Server::new(0).run([(1, Class::Upkeep, 1), LIGHT]), [FLOOR_PERCENT, 100]);
    }

    #[test]
    fn the_greedy_client_never_gets_less_than_the_light_one() {
        assert_eq!(Server::new(0).run([GREEDY, (2, Class::Short, 5)]), [30, 100]);
    }

    #[test]
    fn equal_clients_are_not_paced_when_one_of_them_stalls() {
        let mut server = Server::new(0);
        server.run([(1, Class::Bulk, 5), (2, Class::Bulk, 5)]);
        for step in 0..STEPS_PER_SECOND {
            server.now += STEP;
            server.rule.advance(server.now, || Load::Busy);
            let is_stalled = step < STEPS_PER_SECOND / 4;
            for (client, every) in [(1, 5), (2, if is_stalled { 200 } else { 5 })] {
                if step % every == 0 {
                    assert_eq!(
                        server.rule.admit(server.now, (client, Class::Bulk), STEP),
                        Ok(()),
                        "{step}"
                    );
                }
            }
        }
    }
}
