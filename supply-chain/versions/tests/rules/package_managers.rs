//! The orders agree with the real tools on generated versions. `QUORATE_TEST_VERSIONS` sets their number.
//!
//! The versions are sorted by this crate, and the tool compares each with the next. The orders are transitive, so they then agree
//! on every pair.

use std::cmp::Ordering;
use std::env;
use std::process::Command;

use quorate_versions::compare;

/// SplitMix64, so that every run has the same versions.
pub(crate) struct Random(pub(crate) u64);

impl Random {
    pub(crate) fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        usize::try_from(mixed >> 33).unwrap() % limit
    }

    pub(crate) fn pick<'a>(&mut self, choices: &[&'a str]) -> &'a str {
        choices[self.below(choices.len())]
    }

    pub(crate) fn join(&mut self, most: usize, choices: &[&str]) -> String {
        (0..self.below(most + 1)).map(|_| self.pick(choices)).collect()
    }
}

/// Neighbours in the order, and how this crate compares them. Few distinct parts make many versions that differ only slightly.
fn neighbours(ecosystem: &str, own_parts: &[&str]) -> Vec<(String, String, Ordering)> {
    let common =
        ["0", "1", "00", "01", "9", "10", "18446744073709551616", ".", ".", "+", "~", "a", "b", "Z", "rc"];
    let (parts, mut random) = ([&common, own_parts].concat(), Random(1));
    let count = env::var("QUORATE_TEST_VERSIONS").map_or(300, |count| count.parse().unwrap());
    let mut generate = || {
        let start = random.pick(&["1", "1", "1", "0", "0:1", "1:1", "01:1", "10:1"]);
        let (upstream, revision) = (random.join(4, &parts), random.join(2, &parts));
        match random.pick(&["", "-0", "-1", "-a"]) {
            "" => format!("{start}{upstream}"),
            separator => format!("{start}{upstream}{separator}{revision}"),
        }
    };
    ascending(ecosystem, (0..count).map(|_| generate()).collect())
}

/// It adds the versions in `ECOSYSTEM.txt` of the directory `VERSION_LISTS`, if that is set.
fn ascending(ecosystem: &str, mut versions: Vec<String>) -> Vec<(String, String, Ordering)> {
    if let Ok(directory) = env::var("VERSION_LISTS") {
        let real = std::fs::read_to_string(format!("{directory}/{ecosystem}.txt")).unwrap_or_default();
        versions.extend(real.lines().filter(|it| compare(ecosystem, it, it).is_some()).map(str::to_owned));
    }
    let order = |a: &String, b: &String| compare(ecosystem, a, b).unwrap();
    versions.sort_by(order);
    versions.windows(2).map(|pair| (pair[0].clone(), pair[1].clone(), order(&pair[0], &pair[1]))).collect()
}

/// If `program` is missing, the test is reported as skipped, or fails under `QUORATE_NO_SKIP`.
fn is_installed(program: &str) -> bool {
    let found = Command::new(program).arg("--version").output().is_ok();
    if !found {
        let mut skip = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../tools/skip"));
        skip.arg(format!("the order of versions: {program} is not installed")).arg("QUORATE_NO_SKIP");
        assert!(skip.status().unwrap().success(), "{program} is not installed, and QUORATE_NO_SKIP is set");
    }
    found
}

#[test]
fn dpkg_agrees() {
    if !is_installed("dpkg") {
        return;
    }
    for (a, b, order) in neighbours("deb", &["-1"]) {
        let relation = if order.is_eq() { "eq" } else { "lt" };
        let output = Command::new("dpkg").args(["--compare-versions", &a, relation, &b]).output().unwrap();
        assert!(output.status.success() && output.stderr.is_empty(), "{a} {relation} {b}: {output:?}");
    }
}

#[test]
fn rpm_agrees() {
    if !is_installed("rpm") {
        return;
    }
    for pairs in neighbours("rpm", &["^", "_"]).chunks(500) {
        // Since rpm 4.16, this function compares the epoch and the release too.
        let calls: String =
            pairs.iter().map(|(a, b, _)| format!("print(rpm.vercmp('{a}', '{b}') .. ' ') ")).collect();
        let output = Command::new("rpm").args(["--eval", &format!("%{{lua: {calls}}}")]).output().unwrap();
        let results = String::from_utf8_lossy(&output.stdout);
        assert_eq!(results.split_whitespace().count(), pairs.len(), "{output:?}");
        for ((a, b, order), result) in pairs.iter().zip(results.split_whitespace()) {
            assert_eq!(*order, result.parse::<i8>().unwrap().cmp(&0), "{a} and {b}");
        }
    }
}

/// The command gets pairs of versions as its arguments, and prints -1, 0 or 1 for each.
fn judge(ecosystem: &str, parts: &[&str], command: &[&str]) {
    let mut random = Random(2);
    let versions = (0..3000).map(|_| format!("1.{}{}", random.below(2), random.join(3, parts)));
    let pairs = ascending(ecosystem, versions.filter(|it| compare(ecosystem, it, it).is_some()).collect());
    let output = Command::new(command[0])
        .args(&command[1..])
        .args(pairs.iter().flat_map(|(a, b, _)| [a, b]))
        .output()
        .unwrap();
    let results = String::from_utf8_lossy(&output.stdout);
    assert!(pairs.len() > 500 && results.lines().count() == pairs.len(), "{ecosystem}: {output:?}");
    for ((a, b, order), result) in pairs.iter().zip(results.lines()) {
        assert_eq!(*order, result.parse::<i8>().unwrap().cmp(&0), "{ecosystem}: {a} and {b}");
    }
}

#[test]
#[ignore = "needs Ruby, Debian's Composer, pip, npm and Maven: see docs/reference/tests.md"]
fn the_package_managers_of_languages_agree() {
    let ruby = "ARGV.each_slice(2) { |a, b| puts Gem::Version.new(a) <=> Gem::Version.new(b) }";
    judge("gem", &[".0", ".1", ".10", "0", ".a", ".B", "rc", "-1", "-pre"], &["ruby", "-e", ruby]);
    let php = r#"require "Composer/Semver/autoload.php"; $parser = new Composer\Semver\VersionParser();
        foreach (array_chunk(array_slice($argv, 1), 2) as [$a, $b]) echo version_compare($parser->normalize($a), $parser->normalize($b)), "\n";"#;
    judge("composer", &[".0", ".1", "2", "-dev", "-alpha", "b", "-RC", "-p", "-patch1"], &["php", "-r", php]);
    let python = "import sys; from pip._vendor.packaging.version import Version; v = [*map(Version, sys.argv[1:])]\n\
        for a, b in zip(v[::2], v[1::2]): print((a > b) - (a < b))";
    judge("pypi", &[".0", ".1", "2", "a", "rc1", ".post1", ".dev0", "-1", "+x"], &["python3", "-c", python]);
    let node = "const root = require('child_process').execSync('npm root -g').toString().trim(), v = process.argv.slice(1)
        const semver = require(root + '/npm/node_modules/semver'), full = it => it.replace(/^\\d+\\.\\d+(?![.\\d])/, '$&.0')
        for (let i = 0; i < v.length; i += 2) console.log(String(semver.compare(full(v[i]), full(v[i + 1]), true)))";
    judge("npm", &[".1", ".10", "-a", "-B", "-2", ".rc"], &["node", "-e", node]);
    let maven = r#"java -cp "$(mvn -v | sed -n 's/^Maven home: //p')/lib/*" org.apache.maven.artifact.versioning.ComparableVersion "$@" |
        awk '/^ / && ++n % 2 { print ($2 == "<" ? -1 : $2 == ">") }'"#;
    judge("maven", &[".0", ".1", "0", "-alpha", "-rc1", "-SNAPSHOT", "-sp"], &["sh", "-c", maven, "sh"]);
}
