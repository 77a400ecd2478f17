//! The loss models: the solver that gives the expected rates and bursts, and their defaults.

use super::chain::Chain;
use super::{SEED, SIGMAS, draws, share};
use raftq_core::engine::random::lost;
use raftq_core::rules::table::Loss;

const N: u32 = 1_000_000;

/// p, r, 1-h, 1-k: the Gilbert-Elliott model, Gilbert's, the simple one, and netem's defaults for a
/// p.
const GILBERT_ELLIOTT: [[f64; 4]; 4] =
    [[0.03, 0.2, 0.7, 0.01], [0.05, 0.25, 0.6, 0.0], [0.02, 0.3, 1.0, 0.0], [0.1, 0.9, 1.0, 0.0]];

/// p13, p31, p32, p23, p14: four states, three, single losses in addition to bursts, two, and
/// netem's defaults for a p13.
const MARKOV: [[f64; 5]; 5] = [
    [0.05, 0.3, 0.1, 0.4, 0.01],
    [0.02, 0.1, 0.2, 0.15, 0.0],
    [0.03, 0.25, 0.0, 1.0, 0.04],
    [0.02, 0.3, 0.0, 1.0, 0.0],
    [0.1, 0.9, 0.0, 1.0, 0.0],
];

/// Whether each packet is lost.
fn run(model: &Loss) -> Vec<bool> {
    let mut state = 0;
    draws(N).map(|draw| lost(model, &mut state, SEED, draw)).collect()
}

#[test]
fn the_solver_agrees_with_the_closed_forms() {
    let near = |a: f64, b: f64| (a - b).abs() < 1e-12;
    for [p, r, bad, good] in GILBERT_ELLIOTT {
        let chain = Chain::gilbert_elliott(p, r, bad, good);
        let rate = (r * good + p * bad) / (p + r);
        assert!(near(chain.rate(1.0).0, rate), "{rate}");
        if good == 0.0 {
            // A loss implies the bad state: the run continues if this state remains and loses
            // again.
            let goes_on = (1.0 - r) * bad;
            assert!(near(rate / chain.runs(1.0).0, 1.0 / (1.0 - goes_on)), "{goes_on}");
        }
        // The covariances decrease by the factor 1 - p - r per packet; their sum gives the variance
        // of the rate.
        let (falls, apart) = (1.0 - p - r, bad - good);
        let states = p * r / (p + r).powi(2) * apart * apart;
        let variance = rate * (1.0 - rate) + 2.0 * states * falls / (1.0 - falls);
        assert!(near(chain.rate(1.0).1, variance.sqrt()), "{variance}");
    }
    for [p13, p31, p32, p23, p14] in MARKOV {
        let chain = Chain::markov([p13, p31, p32, p23, p14]);
        // Each state is entered as often as it is left: 3 from 2 and 1, 2 from 3, 4 from 1.
        let weights = [1.0, p13 * p32 / (p31 * p23), p13 / p31, p14];
        let sum: f64 = weights.iter().sum();
        for (found, weight) in chain.stationary().iter().zip(weights) {
            assert!(near(*found, weight / sum), "{found}, not {}", weight / sum);
        }
        let begins = (p13 + p14 + weights[1] * p23) / sum;
        assert!(near(chain.runs(1.0).0, begins), "{begins}");
    }
}

#[test]
fn what_is_left_out_makes_losses_independent() {
    for model in [
        Loss::gilbert_elliott(share(0.1), None, None, None),
        Loss::markov(share(0.1), None, None, None, None),
    ] {
        let losses = run(&model);
        let lost = losses.iter().filter(|lost| **lost).count() as f64;
        let both = losses.windows(2).filter(|two| two[0] && two[1]).count() as f64;
        // After a tenth of independent losses there is another one: a binomial share.
        let deviation = (0.1 * 0.9 / lost).sqrt();
        assert!((both / lost - 0.1).abs() < SIGMAS * deviation, "{model:?}: {both} of {lost}");
    }
}
