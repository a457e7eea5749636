//! Which key comes next: a new one, or one of a fixed number of them.

use std::collections::HashSet;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use rand::Rng as _;
use rand_distr::Distribution as _;

use crate::error::Error;
use crate::keys::Rng;

/// The exponent of `zipf` where none is given: that of the YCSB benchmark.
const THETA: f64 = 0.99;
/// The largest exponent: with it, one key takes 999 of 1,000 draws.
const MAX_THETA: f64 = 10.0;

/// How the next key is chosen from a fixed set.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Distribution {
    /// In turn, again and again.
    Sequential,
    /// Every key with the same probability.
    Uniform,
    /// The n-th most popular key with a probability proportional to `n^-theta`.
    Zipf(f64),
}

/// Why text is not a [`Distribution`].
#[derive(Debug, thiserror::Error)]
pub enum ParseDistributionError {
    /// The text is not `sequential`, `uniform`, `zipf` or `zipf:THETA`.
    #[error("{0:?} is not a distribution: write sequential, uniform, zipf or zipf:1.2")]
    Unknown(String),
    /// The exponent is out of range.
    #[error("the exponent of zipf is above 0 and at most {MAX_THETA}")]
    Exponent,
}

impl FromStr for Distribution {
    type Err = ParseDistributionError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let wrong = || ParseDistributionError::Unknown(text.to_owned());
        match text.split_once(':') {
            None if text == "sequential" => Ok(Self::Sequential),
            None if text == "uniform" => Ok(Self::Uniform),
            None if text == "zipf" => Ok(Self::Zipf(THETA)),
            Some(("zipf", theta)) => {
                let theta: f64 = theta.parse().map_err(|_| wrong())?;
                match theta > 0.0 && theta <= MAX_THETA {
                    true => Ok(Self::Zipf(theta)),
                    false => Err(ParseDistributionError::Exponent),
                }
            }
            _ => Err(wrong()),
        }
    }
}

impl fmt::Display for Distribution {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Sequential => f.write_str("sequential"),
            Self::Uniform => f.write_str("uniform"),
            Self::Zipf(theta) => write!(f, "zipf:{theta}"),
        }
    }
}

/// Chooses the numbers of keys. Clones share their state.
#[derive(Debug, Clone)]
pub(crate) enum Choice {
    /// The next number; all clients share the counter.
    Next(Arc<AtomicU64>),
    /// Any number below this one.
    Uniform(u64),
    /// A rank; the second field is how many there are.
    Zipf(Zipf, u64),
}

impl Choice {
    /// New numbers from `first` on.
    pub(crate) fn new_from(first: u64) -> Self {
        Self::Next(Arc::new(AtomicU64::new(first)))
    }

    /// Numbers below `keys`, or numbers that [`super::keys::KeySpace`] takes modulo `keys`.
    pub(crate) fn of(keys: u64, distribution: Distribution) -> Result<Self, Error> {
        Ok(match distribution {
            Distribution::Sequential => Self::new_from(0),
            Distribution::Uniform => Self::Uniform(keys),
            Distribution::Zipf(theta) => Self::Zipf(Zipf::new(keys, theta)?, keys),
        })
    }

    /// `count` different numbers; there must be that many. A number that was drawn before is replaced by the next higher one
    /// that was not.
    pub(crate) fn numbers(&self, count: u32, rng: &mut Rng) -> Vec<u64> {
        match self {
            Self::Next(next) => {
                let first = next.fetch_add(u64::from(count), Ordering::Relaxed);
                (0..u64::from(count)).map(|step| first.wrapping_add(step)).collect()
            }
            Self::Uniform(keys) => distinct(count, *keys, || rng.next_u64() % keys),
            Self::Zipf(law, keys) => distinct(count, *keys, || law.draw(rng)),
        }
    }
}

fn distinct(count: u32, keys: u64, mut draw: impl FnMut() -> u64) -> Vec<u64> {
    let mut taken = HashSet::new();
    let mut one = || {
        let mut number = draw();
        while !taken.insert(number) {
            number = (number + 1) % keys;
        }
        number
    };
    (0..count).map(|_| one()).collect()
}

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
    use std::collections::BTreeSet;

    use rand::SeedableRng as _;

    use super::*;

    #[test]
    fn distributions_are_read_and_written_alike() {
        for (text, shown) in [
            ("sequential", "sequential"),
            ("uniform", "uniform"),
            ("zipf", "zipf:0.99"),
            ("zipf:1.2", "zipf:1.2"),
        ] {
            assert_eq!(Distribution::from_str(text).unwrap().to_string(), shown);
        }
        for text in ["", "zip", "zipf:", "zipf:x", "zipf:0", "zipf:-1", "zipf:NaN", "zipf:inf", "uniform:1"] {
            assert!(Distribution::from_str(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_transaction_never_has_a_key_twice() {
        let mut rng = Rng::seed_from_u64(3);
        for text in ["sequential", "uniform", "zipf:0.5", "zipf:5"] {
            let choice = Choice::of(100, Distribution::from_str(text).unwrap()).unwrap();
            for count in [1, 7, 100] {
                let numbers: BTreeSet<u64> = choice.numbers(count, &mut rng).into_iter().collect();
                assert_eq!(numbers.len(), count as usize, "{text}");
            }
        }
    }

    #[test]
    fn clones_share_an_order_and_uniform_reaches_every_number() {
        let mut rng = Rng::seed_from_u64(5);
        let choice = Choice::new_from(u64::MAX);
        assert_eq!(choice.clone().numbers(2, &mut rng), [u64::MAX, 0]);
        assert_eq!(choice.numbers(1, &mut rng), [1]);
        let uniform = Choice::of(10, Distribution::Uniform).unwrap();
        let seen: BTreeSet<u64> = (0..200).flat_map(|_| uniform.numbers(1, &mut rng)).collect();
        assert_eq!(seen, (0..10).collect());
    }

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
