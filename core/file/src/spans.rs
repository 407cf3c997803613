//! The epochs between which a chain has lost no acknowledged write.

use dfs_common::Epoch;

/// Spans of epochs that are remembered, per chain and level.
const MAX_SPANS: usize = 8;

/// The spans of epochs in which a chain is known to have kept everything that it had acknowledged
/// at one level.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeptSpans(Vec<(Epoch, Epoch)>);

impl KeptSpans {
    /// Records what a routing table shows: in `epoch` the chain still had everything that it had
    /// acknowledged since `from`.
    pub fn learn(&mut self, from: Epoch, epoch: Epoch) {
        match self.0.last_mut() {
            Some(last) if last.0 == from => last.1 = epoch.max(last.1),
            _ => self.0.push((from, epoch)),
        }
        if self.0.len() > MAX_SPANS {
            self.0.remove(0);
        }
    }

    /// Whether the chain is known to have lost nothing between these epochs. Within one epoch a
    /// chain loses nothing.
    pub fn cover(&self, from: Epoch, to: Epoch) -> bool {
        from == to || self.0.iter().any(|span| span.0 <= from && from <= to && to <= span.1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_chain_kept_is_known_from_the_tables_of_that_time() {
        let mut spans = KeptSpans::default();
        let covers = |spans: &KeptSpans, from, to| spans.cover(Epoch(from), Epoch(to));
        assert!(covers(&spans, 4, 4), "within an epoch nothing is lost");
        assert!(!covers(&spans, 4, 5));
        spans.learn(Epoch(3), Epoch(5));
        spans.learn(Epoch(3), Epoch(7));
        // The chain was revived. In epoch 8 it may have kept everything or not.
        spans.learn(Epoch(9), Epoch(9));
        spans.learn(Epoch(9), Epoch(12));
        assert!(covers(&spans, 3, 7) && covers(&spans, 6, 7) && covers(&spans, 9, 12));
        for (from, to) in [(2, 7), (7, 8), (6, 9), (8, 9), (8, 12), (9, 13), (7, 6)] {
            assert!(!covers(&spans, from, to), "{from} to {to}");
        }
        for lost in 20..40 {
            spans.learn(Epoch(lost), Epoch(lost));
        }
        assert_eq!(spans.0.len(), MAX_SPANS);
    }
}
