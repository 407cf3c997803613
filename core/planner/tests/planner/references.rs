//! Figures that SciPy 1.17.1 computed, in another way than the planner does.
//!
//! - `binom.sf(n - k, n, q)` is the probability that more than n - k of n nodes are down.
//! - For the Markov model, `m` is the matrix of its rates. `numpy.linalg.solve` gives the long-run
//!   distribution p with p m = 0 and sum(p) = 1, and the mean times t until all are down with
//!   -m t = 1 over the states before that.
//! - For domains, the sum over all states of all domains and nodes.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use dfs_planner::{Availability, Crews, Domain, Hours, Repair, Share, k_of_n, unavailability};

#[track_caller]
fn assert_same(found: f64, expected: f64) {
    let error = ((found - expected) / expected).abs();
    assert!(error < 1e-9, "{found} instead of {expected}: off by {error:e}");
}

#[test]
fn k_of_n_is_the_binomial_distribution() {
    for (needed, count, down, expected) in [
        (2, 3, 0.01, 0.000_298_000_000_000_000_03),
        (1, 2, 0.01, 0.0001),
        (3, 4, 0.01, 0.000_592_029_999_999_999_9),
        (7, 10, 0.01, 2.001_276_156_940_840_3e-6),
        (3, 5, 0.001, 9.985_006e-9),
        (11, 20, 0.2, 0.002_594_827_400_674_02),
    ] {
        let found = k_of_n(needed, count, Availability::from_down(down));
        assert_same(found.down(), expected);
    }
}

#[test]
fn the_markov_model_has_the_solution_of_its_equations() {
    for (count, needed, mttf, mttr, crews, down, hours) in [
        (
            3,
            2,
            990.0,
            10.0,
            Crews::One,
            0.000_599_818_854_705_881_2,
            1_684_319.999_998_971_4,
        ),
        (
            3,
            2,
            990.0,
            10.0,
            Crews::ForEach,
            0.000_298_000_000_000_000_9,
            3_350_489.999_995_972,
        ),
        (
            4,
            3,
            990.0,
            10.0,
            Crews::One,
            0.001_199_390_662_532_04,
            42_121_860.000_192_67,
        ),
        (
            4,
            3,
            990.0,
            10.0,
            Crews::ForEach,
            0.000_592_030_000_000_006_7,
            250_850_490.005_072_24,
        ),
        (
            5,
            3,
            1000.0,
            50.0,
            Crews::One,
            0.006_334_616_817_786_629,
            1_841_616.666_666_833_7,
        ),
        (
            5,
            3,
            1000.0,
            50.0,
            Crews::ForEach,
            0.001_004_137_752_714_743_6,
            41_369_949.999_745_57,
        ),
    ] {
        let repair = Repair {
            mttf: Hours::new(mttf).unwrap(),
            mttr: Hours::new(mttr).unwrap(),
            crews,
        };
        assert_same(repair.k_of_n(needed, count).down(), down);
        assert_same(repair.until_all_are_down(count).unwrap().get(), hours);
    }
}

#[test]
fn domains_fail_as_the_sum_over_all_states_says() {
    let node = Availability::from_down(0.01);
    let beta = Share::try_from(0.1).unwrap();
    for (domains, needed, expected) in [
        (&[3][..], 2, 0.001_241_782_322_863_403_4),
        (&[2, 1], 2, 0.001_259_459_459_459_459_5),
        (&[1, 1, 1], 2, 0.000_298_000_000_000_000_03),
        (&[4], 3, 0.001_480_662_547_134_425_2),
    ] {
        let domains: Vec<_> = domains.iter().map(|&nodes| Domain::new(nodes, node, beta)).collect();
        assert_same(unavailability(&domains, needed).down(), expected);
    }
}
