//! Markov chains by brute force: the long-term results of a loss model, and how far a sample may be
//! off. No closed formulas are used here; `loss.rs` compares both.

/// A chain, and the states in which a packet is lost.
pub(crate) struct Chain {
    /// The probability of changing from state i to state j.
    pub(crate) to: Vec<Vec<f64>>,
    pub(crate) lost: Vec<bool>,
}

/// The number of steps after which the initial state has no effect: the slowest eigenvalue of all
/// chains here is below 0.95, and 0.95^1000 is 5e-23.
const STEPS: usize = 1_000;

impl Chain {
    /// The Gilbert-Elliott model: the good and the bad state, each split into arriving and lost.
    pub(crate) fn gilbert_elliott(p: f64, r: f64, bad: f64, good: f64) -> Self {
        let by_state = [good, bad];
        let change = [[1.0 - p, p], [r, 1.0 - r]];
        let row = |from: usize| {
            let way = |to: usize| {
                let lost = if to % 2 == 1 { by_state[to / 2] } else { 1.0 - by_state[to / 2] };
                change[from / 2][to / 2] * lost
            };
            (0..4).map(way).collect()
        };
        Self { to: (0..4).map(row).collect(), lost: vec![false, true, false, true] }
    }

    /// netem's four states, in the order of its manual.
    pub(crate) fn markov([p13, p31, p32, p23, p14]: [f64; 5]) -> Self {
        let to = vec![
            vec![1.0 - p13 - p14, 0.0, p13, p14],
            vec![0.0, 1.0 - p23, p23, 0.0],
            vec![p31, p32, 1.0 - p31 - p32, 0.0],
            vec![1.0, 0.0, 0.0, 0.0],
        ];
        Self { to, lost: vec![false, false, true, true] }
    }

    fn len(&self) -> usize {
        self.to.len()
    }

    /// The share of time in each state.
    pub(crate) fn stationary(&self) -> Vec<f64> {
        let mut now = vec![1.0 / self.len() as f64; self.len()];
        for _ in 0..STEPS {
            now = (0..self.len())
                .map(|j| (0..self.len()).map(|i| now[i] * self.to[i][j]).sum())
                .collect();
        }
        now
    }

    /// The mean of a property of two successive packets, given by their states, and the standard
    /// deviation of its share among n pairs: the sum of the variance and all covariances, over n.
    pub(crate) fn share(&self, n: f64, is: impl Fn(usize, usize) -> bool) -> (f64, f64) {
        let all = 0..self.len();
        let stationary = self.stationary();
        let value = |i: usize, j: usize| if is(i, j) { self.to[i][j] } else { 0.0 };
        let next: Vec<f64> = all.clone().map(|i| all.clone().map(|j| value(i, j)).sum()).collect();
        let mean: f64 = all.clone().map(|i| stationary[i] * next[i]).sum();
        // The state at the end of each pair that has the property.
        let ends: Vec<f64> =
            all.clone().map(|j| all.clone().map(|i| stationary[i] * value(i, j)).sum()).collect();
        let mut later = next;
        let mut variance = mean * (1.0 - mean);
        for _ in 0..STEPS {
            let both: f64 = all.clone().map(|j| ends[j] * later[j]).sum();
            variance += 2.0 * (both - mean * mean);
            later =
                all.clone().map(|i| all.clone().map(|j| self.to[i][j] * later[j]).sum()).collect();
        }
        (mean, (variance / n).sqrt())
    }

    /// The share of lost packets, and its deviation.
    pub(crate) fn rate(&self, n: f64) -> (f64, f64) {
        self.share(n, |_, j| self.lost[j])
    }

    /// The share of packets that start a run of losses, and its deviation.
    pub(crate) fn runs(&self, n: f64) -> (f64, f64) {
        self.share(n, |i, j| !self.lost[i] && self.lost[j])
    }
}
