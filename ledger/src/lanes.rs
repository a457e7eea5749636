//! SHA-256 of eight inputs at once, each in one lane of the processor's vectors (FIPS 180-4 §6.2).
//!
//! Intel's servers before Ice Lake have no instructions for SHA-256. There, eight inputs take less time this way than three do one after
//! the other, and with AVX-512 than two. `sha2` and ring take one input at a time (docs/design/ledger.md).

use fearless_simd::{Level, dispatch, prelude::*, u8x32, u32x8};
use multiversion::{multiversion, target::match_target};
use quorate_core::hash::{Hash, sha256};

const LANES: usize = 8;
/// Inputs that keep fewer lanes busy are quicker one by one.
pub(crate) const FEWEST: usize = 3;

const BLOCK: usize = 64;
type Block = [u8; BLOCK];
/// The eight words of a hash, each for all lanes.
type State = [[u32; LANES]; 8];

/// §5.3.3.
const INITIAL: [u32; 8] =
    [0x6a09_e667, 0xbb67_ae85, 0x3c6e_f372, 0xa54f_f53a, 0x510e_527f, 0x9b05_688c, 0x1f83_d9ab, 0x5be0_cd19];

/// §4.2.2.
#[rustfmt::skip]
const ROUND_CONSTANTS: [u32; 64] = [
    0x428a_2f98, 0x7137_4491, 0xb5c0_fbcf, 0xe9b5_dba5, 0x3956_c25b, 0x59f1_11f1, 0x923f_82a4, 0xab1c_5ed5,
    0xd807_aa98, 0x1283_5b01, 0x2431_85be, 0x550c_7dc3, 0x72be_5d74, 0x80de_b1fe, 0x9bdc_06a7, 0xc19b_f174,
    0xe49b_69c1, 0xefbe_4786, 0x0fc1_9dc6, 0x240c_a1cc, 0x2de9_2c6f, 0x4a74_84aa, 0x5cb0_a9dc, 0x76f9_88da,
    0x983e_5152, 0xa831_c66d, 0xb003_27c8, 0xbf59_7fc7, 0xc6e0_0bf3, 0xd5a7_9147, 0x06ca_6351, 0x1429_2967,
    0x27b7_0a85, 0x2e1b_2138, 0x4d2c_6dfc, 0x5338_0d13, 0x650a_7354, 0x766a_0abb, 0x81c2_c92e, 0x9272_2c85,
    0xa2bf_e8a1, 0xa81a_664b, 0xc24b_8b70, 0xc76c_51a3, 0xd192_e819, 0xd699_0624, 0xf40e_3585, 0x106a_a070,
    0x19a4_c116, 0x1e37_6c08, 0x2748_774c, 0x34b0_bcb5, 0x391c_0cb3, 0x4ed8_aa4a, 0x5b9c_ca4f, 0x682e_6ff3,
    0x748f_82ee, 0x78a5_636f, 0x84c8_7814, 0x8cc7_0208, 0x90be_fffa, 0xa450_6ceb, 0xbef9_a3f7, 0xc671_78f2,
];

/// The vector instructions of this processor.
#[derive(Debug, Clone, Copy)]
pub struct Lanes(Level);

impl Lanes {
    pub(crate) fn new() -> Self {
        Self(Level::new())
    }

    /// With AVX2, and without instructions for SHA-256. Other processors were not measured.
    pub fn if_quicker() -> Option<Self> {
        #[cfg(target_arch = "x86_64")]
        let is_quicker = is_x86_feature_detected!("avx2") && !is_x86_feature_detected!("sha");
        #[cfg(not(target_arch = "x86_64"))]
        let is_quicker = false;
        is_quicker.then(Self::new)
    }

    /// Gives `each` the position of every input, and its hash. Each takes as long as the longest of its eight.
    pub(crate) fn hash(self, inputs: &[impl AsRef<[u8]>], mut each: impl FnMut(usize, Hash)) {
        for (first, group) in (0..).step_by(LANES).zip(inputs.chunks(LANES)) {
            if group.len() < FEWEST {
                (first..).zip(group).for_each(|(at, input)| each(at, sha256(&[input.as_ref()])));
            } else {
                self.hash_group(group, |lane, hash| each(first + lane, hash));
            }
        }
    }

    fn hash_group(self, inputs: &[impl AsRef<[u8]>], mut each: impl FnMut(usize, Hash)) {
        let mut state = INITIAL.map(|word| [word; LANES]);
        for number in 0..inputs.iter().map(|input| blocks(input.as_ref().len())).max().unwrap_or(0) {
            let mut padded = [[0; BLOCK]; LANES];
            for (block, input) in padded.iter_mut().zip(inputs) {
                fill(block, number, input.as_ref());
            }
            compress_quickest(self.0, &mut state, &padded);
            for lane in (0..inputs.len()).filter(|lane| blocks(inputs[*lane].as_ref().len()) == number + 1) {
                let mut hash = [0; Hash::LEN];
                let words = hash.as_chunks_mut().0.iter_mut().zip(&state);
                words.for_each(|(bytes, words)| *bytes = words[lane].to_be_bytes());
                each(lane, Hash::new(hash));
            }
        }
    }
}

/// For each item, the hash of its parts. In lanes, items of similar length go side by side.
pub fn hash_all<T, const N: usize>(
    lanes: Option<Lanes>,
    items: &[T],
    parts: impl Fn(&T) -> [&[u8]; N],
) -> Vec<Hash> {
    let Some(lanes) = lanes.filter(|_| items.len() >= FEWEST) else {
        return items.iter().map(|item| sha256(&parts(item))).collect();
    };
    let length = |item| parts(item).iter().map(|part| part.len()).sum();
    let mut by_length: Vec<(usize, usize)> = items.iter().map(length).zip(0..).collect();
    by_length.sort_unstable();
    let mut hashes = vec![Hash::ZERO; items.len()];
    let mut joined: [Vec<u8>; LANES] = Default::default();
    for group in by_length.chunks(LANES) {
        let work = group.iter().map(|(length, _)| blocks(*length));
        if work.clone().sum::<usize>() < FEWEST * work.max().unwrap_or(0) {
            group.iter().for_each(|(_, at)| hashes[*at] = sha256(&parts(&items[*at])));
            continue;
        }
        for (input, (length, at)) in joined.iter_mut().zip(group) {
            input.clear();
            input.reserve(*length);
            parts(&items[*at]).iter().for_each(|part| input.extend_from_slice(part));
        }
        lanes.hash_group(&joined[..group.len()], |lane, hash| hashes[group[lane].1] = hash);
    }
    hashes
}

/// How many blocks an input of this length has with its padding: a byte, and the length (§5.1.1).
fn blocks(length: usize) -> usize {
    (length + 1 + size_of::<u64>()).div_ceil(BLOCK)
}

/// Makes a block of zeros the one with this number, if the input has so many.
#[inline(always)]
fn fill(block: &mut Block, number: usize, input: &[u8]) {
    if number + 1 == blocks(input.len()) {
        let bits = 8 * input.len() as u64;
        block[BLOCK - size_of::<u64>()..].copy_from_slice(&bits.to_be_bytes());
    }
    let Some(rest) = input.get(number * BLOCK..) else { return };
    if let Some(front) = rest.first_chunk() {
        *block = *front;
    } else {
        block[..rest.len()].copy_from_slice(rest);
        block[rest.len()] = 0x80;
    }
}

/// AVX-512 rotates with one instruction and combines three vectors with another, also those of AVX2's width, which do not lower the
/// processor's clock. `fearless_simd` leaves it alone before Ice Lake, so its code for AVX2 is compiled once more. The target must
/// include all features of [`fearless_simd::Avx2`], or that code is not inlined and takes many times as long.
#[multiversion(targets("x86_64+avx512vl+bmi1+bmi2+cmpxchg16b+f16c+fma+lzcnt+movbe+popcnt+xsave"))]
fn compress_quickest(level: Level, state: &mut State, blocks: &[Block; LANES]) {
    match_target! {
        "x86_64+avx512vl" => compress(level.as_avx2().expect("the target includes AVX2"), state, blocks),
        _ => compress_portably(level, state, blocks),
    }
}

fn compress_portably(level: Level, state: &mut State, blocks: &[Block; LANES]) {
    dispatch!(level, simd => compress(simd, state, blocks));
}

/// §6.2.2, with its names. Only what is inlined here is compiled for the processor's vectors, so it has loops instead of closures.
#[inline(always)]
fn compress<S: Simd>(simd: S, state: &mut State, blocks: &[Block; LANES]) {
    let mut w = [u32x8::splat(simd, 0); 64];
    for (half, w) in w[..16].as_chunks_mut().0.iter_mut().enumerate() {
        let mut rows = [u32x8::splat(simd, 0); LANES];
        for (row, block) in rows.iter_mut().zip(blocks) {
            *row =
                u8x32::from_slice(simd, &block.as_chunks::<32>().0[half]).bitcast::<u32x8<S>>().swap_bytes();
        }
        *w = transposed(rows);
    }
    let mut before = [u32x8::splat(simd, 0); 8];
    for (words, stored) in before.iter_mut().zip(&*state) {
        *words = u32x8::from_slice(simd, stored);
    }
    let mut working = before;
    // Four at a time, so that fewer variables are moved from register to register. Each round waits for the one before, and
    // meanwhile the processor computes later words.
    for first in (0..w.len()).step_by(4) {
        if let Some(w) = w[first..].first_chunk_mut::<20>() {
            for t in 16..w.len() {
                let (x, y) = (w[t - 15], w[t - 2]);
                w[t] = w[t - 16]
                    + (rotr(x, 7) ^ rotr(x, 18) ^ (x >> 3))
                    + w[t - 7]
                    + (rotr(y, 17) ^ rotr(y, 19) ^ (y >> 10));
            }
        }
        for (w, k) in w[first..first + 4].iter().zip(&ROUND_CONSTANTS[first..first + 4]) {
            working = round(working, *w + *k);
        }
    }
    for (at, stored) in state.iter_mut().enumerate() {
        (before[at] + working[at]).store_slice(stored);
    }
}

/// From a vector for each lane to one for each word. If words were copied one by one, the compiler would gather them with AVX-512's
/// widest vectors, which do lower the clock.
#[inline(always)]
fn transposed<S: Simd>(mut rows: [u32x8<S>; LANES]) -> [u32x8<S>; LANES] {
    for _ in 0..LANES.ilog2() {
        let before = rows;
        for at in 0..LANES / 2 {
            (rows[2 * at], rows[2 * at + 1]) = before[at].interleave(before[at + LANES / 2]);
        }
    }
    rows
}

/// Step 3, for the sum of a word and its constant. `Maj` is written so that the next round has one of its terms already.
#[inline(always)]
fn round<S: Simd>([a, b, c, d, e, f, g, h]: [u32x8<S>; 8], sum: u32x8<S>) -> [u32x8<S>; 8] {
    let t1 = h + (rotr(e, 6) ^ rotr(e, 11) ^ rotr(e, 25)) + (g ^ (e & (f ^ g))) + sum;
    let t2 = (rotr(a, 2) ^ rotr(a, 13) ^ rotr(a, 22)) + (b ^ ((a ^ b) & (b ^ c)));
    [t1 + t2, a, b, c, d + t1, e, f, g]
}

#[inline(always)]
fn rotr<S: Simd>(words: u32x8<S>, bits: u32) -> u32x8<S> {
    (words >> bits) | (words << (u32::BITS - bits))
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*, test_runner::RngSeed};

    use super::*;

    #[test]
    fn inputs_of_any_lengths_side_by_side_have_their_own_hashes() {
        let lanes = Lanes::new();
        let bytes: Vec<u8> = (0..64_u8).flat_map(|seed| *sha256(&[&[seed]]).as_bytes()).collect();
        for (count, step) in (0..=2 * LANES + FEWEST).flat_map(|count| [0, 1, 61].map(|step| (count, step))) {
            for shortest in 0..=200 {
                let inputs: Vec<_> =
                    (0..count).map(|at| &bytes[at..][..shortest + at * 7 % count * step]).collect();
                let mut found = vec![Vec::new(); count];
                lanes.hash(&inputs, |at, hash| found[at].push(hash));
                let expected: Vec<_> = inputs.iter().map(|input| vec![sha256(&[input])]).collect();
                assert_eq!(found, expected, "{count} inputs from {shortest} bytes on, {step} apart");
            }
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 64, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        /// The other tests see only the quickest code that their processor has.
        #[test]
        fn processors_without_avx_512_get_the_same_state(before: State, blocks: [Block; LANES]) {
            let (mut quickest, mut portable) = (before, before);
            compress_quickest(Level::new(), &mut quickest, &blocks);
            compress_portably(Level::new(), &mut portable, &blocks);
            prop_assert_eq!(quickest, portable);
        }

        /// A few long items among short ones make groups that are hashed one by one.
        #[test]
        fn items_keep_their_order_whatever_their_lengths(
            items in vec((any::<[u8; 3]>(), prop_oneof![8 => vec(any::<u8>(), 0..130), 1 => vec(any::<u8>(), 0..3_000)]), 0..40),
        ) {
            let expected: Vec<_> = items.iter().map(|(head, rest)| sha256(&[head, rest])).collect();
            for lanes in [None, Some(Lanes::new())] {
                prop_assert_eq!(&hash_all(lanes, &items, |(head, rest)| [head, rest]), &expected);
            }
        }
    }
}
