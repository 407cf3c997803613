//! What calls are working on. Kubernetes repeats a call that takes long, and sends many at once.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

use crate::status::{Answer, Code};

/// How many calls have each thing. Clones share the state.
#[derive(Clone, Debug, Default)]
pub(crate) struct Turns(Arc<(Mutex<BTreeMap<String, usize>>, Condvar)>);

#[derive(Debug)]
pub(crate) struct Turn(Turns, String);

impl Turns {
    /// For this call alone.
    pub(crate) fn take(&self, what: impl Display) -> Answer<Turn> {
        self.wait(what, 1, Duration::ZERO)
    }

    /// Waits until fewer than `most` calls have it.
    pub(crate) fn wait(&self, what: impl Display, most: usize, patience: Duration) -> Answer<Turn> {
        let (what, (counts, freed), until) = (what.to_string(), &*self.0, Instant::now() + patience);
        let mut counts = counts.lock();
        while counts.get(&what).is_some_and(|&count| count >= most) {
            if freed.wait_until(&mut counts, until).timed_out() {
                return Err(Code::Aborted.because(format!("other calls are still working on {what}")));
            }
        }
        *counts.entry(what.clone()).or_default() += 1;
        Ok(Turn(self.clone(), what))
    }

    pub(crate) fn is_taken(&self, what: impl Display) -> bool {
        self.0.0.lock().contains_key(&what.to_string())
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let (counts, freed) = &*self.0.0;
        let mut counts = counts.lock();
        match counts.get_mut(&self.1) {
            Some(count @ 2..) => *count -= 1,
            _ => drop(counts.remove(&self.1)),
        }
        freed.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_turn_refuses_or_waits() {
        let turns = Turns::default();
        let both = [(); 2].map(|()| turns.wait("a", 2, Duration::ZERO).unwrap());
        assert_eq!(turns.wait("a", 2, Duration::ZERO).unwrap_err().code, Code::Aborted);
        assert!(turns.take("b").is_ok() && !turns.is_taken("b"));
        std::thread::scope(|scope| {
            let waiter = scope.spawn(|| turns.wait("a", 1, Duration::from_mins(1)).map(drop));
            drop(both);
            waiter.join().unwrap().unwrap();
        });
        assert!(!turns.is_taken("a"));
    }
}
