//! Mean times between failures and to repair, and what so few failures allow anybody to claim.

use serde::Serialize;

#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Failures {
    pub count: u64,
    pub up_hours: f64,
    /// `None`: there was no failure, which does not make it infinite.
    pub mtbf_hours: Option<f64>,
    /// The 90 % confidence interval, if failures are independent and their rate is constant
    /// (NIST/SEMATECH e-Handbook, 8.4.5.1). So the lower bound alone has 95 %.
    pub mtbf_at_least_hours: f64,
    pub mtbf_at_most_hours: Option<f64>,
    pub mttr_seconds: Option<f64>,
}

impl Failures {
    #[must_use]
    pub fn new(count: u64, up_seconds: f64, down_seconds: f64) -> Self {
        let (up_hours, any) = (up_seconds / 3_600.0, count > 0);
        Self {
            count,
            up_hours,
            mtbf_hours: any.then(|| up_hours / count as f64),
            mtbf_at_least_hours: up_hours / mean_for(count, 0.05),
            mtbf_at_most_hours: any.then(|| up_hours / mean_for(count - 1, 0.95)),
            mttr_seconds: any.then(|| down_seconds / count as f64),
        }
    }
}

/// The mean of the Poisson distribution that has at most `count` events with this probability.
fn mean_for(count: u64, probability: f64) -> f64 {
    let at_most = |mean: f64| {
        // In logarithms, because the terms overflow.
        let (mut term, mut sum) = (-mean, (-mean).exp());
        for events in 1..=count {
            term += (mean / events as f64).ln();
            sum += term.exp();
        }
        sum
    };
    let (mut low, mut high) = (0.0, 2.0 * count as f64 + 10.0);
    for _ in 0..64 {
        let middle = f64::midpoint(low, high);
        (low, high) = if at_most(middle) > probability {
            (middle, high)
        } else {
            (low, middle)
        };
    }
    low
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bounds_are_those_of_the_chi_square_table() {
        for (count, probability, chi_square) in [
            (0, 0.05, 5.991),
            (4, 0.05, 18.307),
            (4, 0.95, 3.940),
            (49, 0.05, 124.342),
        ] {
            assert!(
                (2.0 * mean_for(count, probability) - chi_square).abs() < 1e-3,
                "{count}"
            );
        }
        let none = Failures::new(0, 3_600.0, 0.0);
        assert!(none.mtbf_hours.is_none() && (none.mtbf_at_least_hours - 0.3338).abs() < 1e-4);
    }
}
