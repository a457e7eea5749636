//! What the name of a file says about its place among the rotated files. Names only order files; they never identify one.

/// Only gzip can be read. The others are listed so that they cause an error, instead of being skipped silently.
pub(super) const COMPRESSED: [&str; 4] = [".gz", ".zst", ".xz", ".bz2"];
/// A shorter number is a count, such as the 2 in `app.log.2`.
const DATE_DIGITS: usize = 8;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Name {
    /// The name with a slash in place of each number that rotation changes, and without the extension for compression.
    pub(super) scheme: String,
    pub(super) key: Key,
    pub(super) kinship: Kinship,
    pub(super) is_compressed: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Key {
    /// The numbers of a date that begins with the year, or of a Unix time, and any that follow it.
    Date(Vec<u128>),
    Count(u64),
    None,
}

/// How a name relates to that of the log file, here `app.log`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kinship {
    Unrelated,
    /// `app-2.log` or `app.log.old`.
    Similar,
    /// `app.1.log` or `app.log.1.old`. Logrotate can be told to use these, but the first could also be the log of another process.
    Likely,
    /// `app.log.1`, `app.log-20270101` or `app-2027-01-01T10-00-00.log`.
    Rotated,
}

impl Name {
    /// `base` is the name of the log file.
    pub(super) fn parse(base: &str, name: &str) -> Self {
        let plain = without_compression(name);
        let kinship = kinship(base, plain);
        let stem = base.rsplit_once('.').map_or(base, |(stem, _)| stem);
        // Digits in the log file's own name are not part of a count or a date.
        let fixed = [base, stem].into_iter().find(|it| plain.starts_with(it)).map_or(0, str::len);
        let mut runs = digit_runs(plain);
        runs.retain(|(offset, _)| *offset >= fixed);
        // In `20-01-2027-10-30`, the year is followed by a time.
        let follows_day = |at: usize| at >= 2 && runs[at - 2..at].iter().all(|(_, run)| run.len() == 2);
        let key = if let Some(first) = (0..runs.len()).find(|at| !follows_day(*at) && is_date(&runs[*at..])) {
            runs.drain(..first);
            Key::Date(runs.iter().map(|(_, run)| run.parse().unwrap_or(u128::MAX)).collect())
        } else {
            match runs[..] {
                [(_, run)] if run.len() < DATE_DIGITS => run.parse().map_or(Key::None, Key::Count),
                _ => Key::None,
            }
        };
        let mut scheme = plain.to_owned();
        for (offset, run) in runs.iter().rev() {
            scheme.replace_range(*offset..offset + run.len(), "/");
        }
        Self { scheme, key, kinship, is_compressed: plain != name }
    }

    /// The digits of the date as one number, or zero.
    pub(super) fn date(&self) -> u64 {
        let Key::Date(numbers) = &self.key else { return 0 };
        numbers.iter().map(|number| format!("{number:02}")).collect::<String>().parse().unwrap_or_default()
    }

    /// Whether the name changes with each rotation, in a way that is not understood.
    pub(super) fn is_opaque(&self) -> bool {
        self.key == Key::None && self.scheme.contains('/')
    }
}

pub(super) fn without_compression(name: &str) -> &str {
    COMPRESSED.iter().find_map(|extension| name.strip_suffix(extension)).unwrap_or(name)
}

fn kinship(base: &str, name: &str) -> Kinship {
    let (stem, extension) = base.split_at(base.rfind('.').unwrap_or(base.len()));
    let is_stamp = |text: &str, least_digits: usize| {
        text.starts_with(['.', '-', '_'])
            && text.chars().filter(char::is_ascii_digit).count() >= least_digits
            && text.chars().all(|c| c.is_ascii_digit() || ".-_:TZ".contains(c))
    };
    let Some(rest) = name.strip_prefix(stem) else { return Kinship::Unrelated };
    let (after, inside) = (rest.strip_prefix(extension), rest.strip_suffix(extension));
    let before_extension = after.and_then(|after| after.rsplit_once('.'));
    if after.is_some_and(|it| is_stamp(it, 1)) || inside.is_some_and(|it| is_stamp(it, DATE_DIGITS)) {
        Kinship::Rotated
    } else if before_extension.is_some_and(|(stamp, added)| is_stamp(stamp, 1) && added != "tmp")
        || inside.is_some_and(|it| it.starts_with('.') && is_stamp(it, 1))
    {
        Kinship::Likely
    } else {
        Kinship::Similar
    }
}

/// Each run of digits, with its offset.
fn digit_runs(text: &str) -> Vec<(usize, &str)> {
    let mut runs = Vec::new();
    let mut offset = 0;
    for bytes in text.as_bytes().chunk_by(|a, b| a.is_ascii_digit() == b.is_ascii_digit()) {
        if bytes[0].is_ascii_digit() {
            runs.push((offset, &text[offset..offset + bytes.len()]));
        }
        offset += bytes.len();
    }
    runs
}

/// A year followed by a month or a week, or a Unix time in seconds or smaller units.
fn is_date(runs: &[(usize, &str)]) -> bool {
    let first = runs[0].1;
    let month = first.get(4..6).or_else(|| runs.get(1).map(|(_, run)| *run).filter(|_| first.len() == 4));
    let limit = if first.len() == 4 { 53 } else { 12 };
    let is_month =
        month.and_then(|month| month.parse().ok()).is_some_and(|month| (0..=limit).contains(&month));
    (first.starts_with("20") && is_month)
        || (first.starts_with('1') && matches!(first.len(), 10 | 13 | 16 | 19))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_classified() {
        let date = |numbers: &[u128]| Key::Date(numbers.to_vec());
        for (name, scheme, key, kinship) in [
            ("app2.log.10.gz", "app2.log./", Key::Count(10), Kinship::Rotated),
            ("app2.log-20270101", "app2.log-/", date(&[20_270_101]), Kinship::Rotated),
            ("app2.log-1800000000", "app2.log-/", date(&[1_800_000_000]), Kinship::Rotated),
            ("app2-2027-01-02T10.log", "app2-/-/-/T/.log", date(&[2027, 1, 2, 10]), Kinship::Rotated),
            ("app2.log-20-01-2027-10", "app2.log-/-/-/-/", Key::None, Kinship::Rotated),
            ("app2.log-20102027", "app2.log-/", Key::None, Kinship::Rotated),
            ("app2.1.log", "app2./.log", Key::Count(1), Kinship::Likely),
            ("app2.log.1.old", "app2.log./.old", Key::Count(1), Kinship::Likely),
            ("app2-8080.log", "app2-/.log", Key::Count(8080), Kinship::Similar),
            ("app2.log.1.tmp", "app2.log./.tmp", Key::Count(1), Kinship::Similar),
            ("app2.log.gz", "app2.log", Key::None, Kinship::Similar),
            ("pg15-2027-01.log", "pg15-/-/.log", date(&[2027, 1]), Kinship::Unrelated),
        ] {
            let parsed = Name::parse("app2.log", name);
            assert_eq!((&parsed.scheme[..], parsed.key, parsed.kinship), (scheme, key, kinship), "{name}");
        }
    }
}
