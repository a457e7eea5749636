//! Random ranks by Zipf's law: a few keys most of the time.

use rand_distr::Distribution as _;

use crate::error::Error;
use crate::keys::Rng;

/// Draws rank `r`, counted from 0, with a probability proportional to `(r + 1)^-theta`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Zipf {
    distribution: rand_distr::Zipf<f64>,
    ranks: u64,
}

impl Zipf {
    pub(crate) fn new(ranks: u64, theta: f64) -> Result<Self, Error> {
        let distribution = rand_distr::Zipf::new(ranks as f64, theta).ok().filter(|_| theta.is_finite());
        Ok(Self { distribution: distribution.ok_or(Error::OutOfRange("distribution"))?, ranks })
    }

    #[expect(clippy::cast_possible_truncation, reason = "samples are whole numbers")]
    pub(crate) fn draw(&self, rng: &mut Rng) -> u64 {
        // Rounding can push a sample past the last rank.
        (self.distribution.sample(rng) as u64).clamp(1, self.ranks) - 1
    }
}

#[cfg(test)]
#[expect(clippy::float_arithmetic, reason = "statistics")]
mod tests {
    use rand::SeedableRng as _;

    use super::*;

    const DRAWS: u32 = 200_000;

    /// How often each rank comes, and how often the law says it does.
    fn counted(ranks: u64, theta: f64) -> Vec<(f64, f64)> {
        let (law, mut rng) = (Zipf::new(ranks, theta).unwrap(), Rng::seed_from_u64(7));
        let mut counts = vec![0_u32; usize::try_from(ranks).unwrap()];
        for _ in 0..DRAWS {
            counts[usize::try_from(law.draw(&mut rng)).unwrap()] += 1;
        }
        let weight = |rank: usize| ((rank + 1) as f64).powf(-theta);
        let total: f64 = (0..counts.len()).map(weight).sum();
        let expected = |rank| weight(rank) / total * f64::from(DRAWS);
        counts.iter().enumerate().map(|(rank, count)| (f64::from(*count), expected(rank))).collect()
    }

    /// Chi-squared over the ranks that are expected at least ten times, the others together: its mean is the degrees of
    /// freedom, and six standard deviations above are never seen of a true sampler.
    fn distance(counted: &[(f64, f64)]) -> (f64, f64) {
        let often = counted.iter().copied().filter(|(_, expected)| *expected >= 10.0);
        let seldom = counted.iter().filter(|(_, expected)| *expected < 10.0);
        let rest = seldom.fold((0.0, 0.0), |sum, one| (sum.0 + one.0, sum.1 + one.1));
        let cells = often.chain((rest.1 >= 10.0).then_some(rest));
        let (mut sum, mut freedom) = (0.0, -1.0);
        for (count, expected) in cells {
            sum += (count - expected).powi(2) / expected;
            freedom += 1.0;
        }
        (sum, freedom)
    }

    #[test]
    fn ranks_come_as_often_as_the_law_says() {
        for (ranks, theta) in [(2, 0.99), (10, 0.5), (1_000, 0.99), (1_000, 1.0), (300, 1.3), (100_000, 0.8)]
        {
            let (sum, freedom) = distance(&counted(ranks, theta));
            assert!(
                sum < freedom + 6.0 * (2.0 * freedom).sqrt() + 6.0,
                "{ranks}, {theta}: {sum} of {freedom}"
            );
        }
    }

    /// The check above tells laws apart that are close to each other.
    #[test]
    fn another_exponent_is_noticed() {
        let near: Vec<_> = counted(1_000, 0.99);
        let far = counted(1_000, 0.95);
        let mixed: Vec<_> =
            near.iter().zip(&far).map(|((count, _), (_, expected))| (*count, *expected)).collect();
        let (sum, freedom) = distance(&mixed);
        assert!(sum > freedom + 6.0 * (2.0 * freedom).sqrt() + 6.0, "{sum} of {freedom}");
    }

    #[test]
    fn one_rank_and_very_many_are_drawn_too() {
        let mut rng = Rng::seed_from_u64(1);
        assert!((0..100).all(|_| Zipf::new(1, 0.99).unwrap().draw(&mut rng) == 0));
        let law = Zipf::new(u64::MAX >> 12, 0.5).unwrap();
        assert!((0..1_000).all(|_| law.draw(&mut rng) < u64::MAX >> 12));
        assert!((0..1_000).any(|_| law.draw(&mut rng) > 1 << 40), "the tail is reached");
    }
}
