//! What ranges mean, as docs/incidents.md and docs/reference/advisories.md describe it.

use std::ops::Bound::{Excluded, Included, Unbounded};

use quorate_versions::{Coverage, Doubt, Range, RangeError, is_range};

use crate::package_managers::Random;

/// The rows of a table whose columns are separated by two or more spaces.
fn rows<const N: usize>(table: &str) -> impl Iterator<Item = [&str; N]> {
    table.trim().lines().map(|line| {
        let cells: Vec<_> = line.split("  ").map(str::trim).filter(|cell| !cell.is_empty()).collect();
        cells.try_into().unwrap()
    })
}

/// `versions` are separated by spaces. A version begins with `-` if it is outside, with `?` if it is incomparable, and with `:`
/// if only its missing epoch leaves that open.
fn check(ecosystem: &str, range: &Range, versions: &str) {
    check_round_trips(ecosystem, range);
    for version in versions.split(' ') {
        let (expected, version) = match version.split_at(1) {
            ("-", version) => (Coverage::Outside, version),
            ("?", version) => (Coverage::Doubtful(Doubt::Version), version),
            (":", version) => (Coverage::Doubtful(Doubt::Epoch), version),
            _ => (Coverage::Inside, version),
        };
        assert_eq!(range.coverage(version), expected, "{version} in {}", range.as_vers());
    }
}

fn check_round_trips(ecosystem: &str, range: &Range) {
    assert_eq!(Range::from_vers(ecosystem, range.as_vers()).as_ref(), Ok(range));
    assert_eq!(Range::parse(ecosystem, &range.short()).as_ref(), Ok(range));
    assert!(is_range(ecosystem, &range.short()), "{range:?}");
}

#[test]
fn typed_ranges_are_stored_with_their_meaning() {
    let table = "
        npm     <1.2.0                      <1.2.0                       1.1.9 1.2.0-rc.1 -1.2.0 ?latest ?1.2 ?
        npm     >=2.0,<2.15                 >=2.0.0-0|<2.15.0            2.0.0-beta.9 2.15.0-rc.1 -1.9.9 -2.15.0
        npm     >= 2.0.0, < 2.15.0          >=2.0.0|<2.15.0              2.0.0 -2.0.0-beta.9
        npm     >=2.0.0 <2.15.0             >=2.0.0|<2.15.0              2.14.1+build
        npm     >=2.0.0<2.15.0!=2.1.0       >=2.0.0|!=2.1.0|<2.15.0      2.0.1 -2.1.0 2.1.1
        npm     >=1.0.0|<1.2.0|2.0.0        >=1.0.0|<1.2.0|2.0.0         1.1.0 2.0.0 -2.0.1
        npm     3.0.0 || <1.0.0 || 0.5.0    <1.0.0|3.0.0                 0.1.0 -2.0.0 3.0.0
        npm     2.x || 1.x                  >=1.0.0-0|<3.0.0-0           1.0.0-a 2.9.0 -3.0.0-a
        npm     1.0,1.1                     >=1.0.0-0|<1.2.0-0           1.1.7 -1.2.0
        npm     1.0.1,v1.0.0                1.0.0|1.0.1                  1.0.0 -1.0.2 -1.0.1-rc.1 ?next
        npm     <=1.9                       <1.10.0-0                    1.9.9 -1.10.0-a
        npm     >1.2                        >=1.3.0-0                    -1.2.9 1.3.0-a
        npm     1.0.0 - 2.0                 >=1.0.0|<2.1.0-0             2.0.5
        npm     ^1.0                        >=1.0.0-0|<2.0.0-0           1.1.0 -2.0.0-rc.1
        npm     ^0.0.3                      >=0.0.3|<0.0.4-0             0.0.3
        cargo   ^0.2.3, <0.2.9              >=0.2.3|<0.2.9               0.2.8
        cargo   ~1.2                        >=1.2.0-0|<1.3.0-0           1.2.9
        cargo   ^99999999999999999999.0.0   >=99999999999999999999.0.0|<100000000000000000000.0.0-0  -1.0.0
        golang  >=go1.21,<go1.21.5          >=1.21.0-0|<1.21.5           go1.21rc2 go1.21 -go1.21.5 ?0123456789ab
        golang  v2.x                        >=v2.0.0-0|<v3.0.0-0         v2.0.0-20240101000000-0123456789ab v2.1.0+incompatible
        pypi    ~=1.4                       >=1.4.dev0|<2.dev0           1.4a1 1.9 -2.0a1
        pypi    ~=1.4.5,!=1.4.7.*           >=1.4.5|<1.4.7.dev0|>=1.4.8.dev0|<1.5.dev0  1.4.6 -1.4.7.post1 1.4.8
        pypi    ==1.0                       1.0                          1.0.0 1.0+cu118 -1.0.1 -1.0.post1 ?1.0-final
        pypi    <=1!2.0                     <=1%212.0                    2024.1 1!2 -1!2.0.1
        pypi    !=1.0                       !=1.0                        0.9 -1.0 1.1
        maven   [2.0,2.15)                  >=2.0-alpha|<2.15            2.0-beta9 2.15.0-rc1 -2.15.0 -1.2.17 ?LATEST ?${v}
        maven   (,1.0], [1.2.0,)            <=1.0|>=1.2.0                1.0 -1.1 1.2
        maven   [1.5]                       1.5                          1.5.0.Final -1.5.1
        maven   1.2.*                       >=1.2-alpha|<1.3-alpha       1.2-SNAPSHOT 1.2.9-jre -1.3-rc1
        maven   1.x                         1.x                          1.x -1.2
        deb     << 5.6.1-2                  <5.6.1-2                     5.6.1-1+b1 5.6.1-2~bpo1 -5.6.1-2
        deb     5.6.0 - 5.6.1               >=5.6.0|<=5.6.1              5.6.1-1 5.6.1+dfsg2-1 5.6.1+deb12u1 -5.6.1+really5.4.5-1
        deb     5.6.1,5.6.0                 5.6.0|5.6.1                  5.6.0-0.2 1:5.6.1-1 -5.6.10-1
        deb     >5.6.1                      >5.6.1                       -5.6.1-1 5.6.2-1
        deb     >=2.0,<3.0                  >=2.0~|<3.0                  2.0~rc1-1 1:2.5-1 -1:1.0-1 -1:3.0-1
        deb     >=1:2.0.0,<1:3.0            >=1:2.0.0|<1:3.0             1:2.5-1 :2.5-1 -0:2.5-1 -2:2.5-1 -3.1-1
        deb     >=9.0.0                     >=9.0.0                      1:1.0-1 -1.0-1
        rpm     <=5.6.1                     <=5.6.1                      5.6.1-3.fc40 -5.6.1^git1-1
        rpm     >=1.0-3,<1.0-5              >=1.0-3|<1.0-5               1.0-4.el9 -1.0-2 ?1.0 -1.1
        apk     1.2.x                       >=1.2_alpha|<1.3_alpha       1.2_rc1-r0 1.2.9-r3 -1.3_rc1-r0
        apk     =5.6.1                      5.6.1                        5.6.1-r2 -5.6.1_p1-r0
        gem     ~> 1.4                      >=1.4.A|<2.A                 1.4.0.rc1 1.9-java -2.0.0.alpha
        nuget   [1.0.0,2.0)                 >=1.0.0|<2.0                 1.9.9.9 2.0.0-RC1 -2.0.0.0
        composer  ~1.2                      >=1.2-dev|<2-dev             v1.9.0 -2.0.0-beta1 ?dev-main ?1.x-dev
        github  <46.0.1                     <46.0.1                      v45 v46.0.0 -v47 ?v46 ?main ?1234567
        github  vers:github/0a1b2c3         0a1b2c3                      0a1b2c3 -4d5e6f7 -v1
        bitnami  >=16.0.0,<16.4.0           >=16.0.0|<16.4.0             16.0.0-3 16.4.0-rc1 -16.4.0-0 -16.4.0-3
        conan   1.1, ==1.0 || 1.x           1.0|1.1|1.x                  1.0 -1.2 ?
        conan   *                           *                            anything
    ";
    for [ecosystem, typed, stored, versions] in rows(table) {
        let range = Range::parse(ecosystem, typed).unwrap();
        assert_eq!(range.as_vers(), format!("vers:{ecosystem}/{stored}"), "{typed}");
        check(ecosystem, &range, versions);
    }
}

#[test]
fn a_range_with_no_single_meaning_is_refused_with_advice() {
    let table = "
        npm     >=                      incomplete
        npm     1.0.0,                  incomplete
        npm     <1.0.0 ||               incomplete
        npm     =>1.0.0                 not a comparator
        npm     <banana                 not a valid npm version
        npm     1.x.3                   not a valid npm version
        npm     <*                      not a valid npm version
        npm     <1.0,>=2.0              with ||
        npm     2.0.0 - 1.0.0           lower version first
        npm     1.0.0,>=2.0.0           separate a single version
        npm     1.0.0 1.1.0             or a list
        npm     2.0 up to 2.15          or a list
        npm     2.0-2.15                or a list
        pypi    2.0..2.15               or a list
        npm     [1.0.0,2.0.0]           brackets are for Maven
        pypi    ~=1                     both bounds
        maven   [2.0,2.15               in brackets
        maven   >=1.x                   '1.*' for a series
        deb     <2.0 || <1:1.0          overlap
        conan   <1.0                    order of conan versions is not known
        conan   1.*                     order of conan versions is not known
        conan   vers:conan/<1.0           order of conan versions is not known
        npm     vers:pypi/<1.0          begin it with vers:npm/
        npm     vers:npm/<2.0|>=1.0     must ascend
        npm     vers:npm/>1.0|>2.0      must alternate
        npm     vers:npm/^1.0           no wildcards
        npm     vers:npm/>=1.0,<2.0     one comparator
        npm     vers:npm/1.0|!=2.0      cannot be combined
        npm     vers:npm/               needs a version
    ";
    for [ecosystem, typed, advice] in rows(table) {
        assert!(is_range(ecosystem, typed), "{typed}");
        let message = Range::parse(ecosystem, typed).unwrap_err().to_string();
        assert!(message.contains(advice), "{typed}: {message}");
    }
    assert_eq!(Range::parse("npm", " "), Err(RangeError::Incomplete));
}

#[test]
fn an_exact_version_is_not_a_range() {
    let table = "
        deb     1.0~rc1;1:2.3-4+b1;1.x;2.0-2.15;1..2;2.3-4 b1;1.0+
        rpm     1.0^git1;1.X
        maven   1.x;2.0-2.15;LATEST
        pypi    1!2.0;1.0-1;1.0+x
        npm     1.2;1.0.0-2.0.0;1.0.0-a.x;1.0.0-x
        golang  (devel);go1.24.2 X:a;v2.0.0+incompatible
        oci     sha256:ab;1.x
    ";
    for [ecosystem, versions] in rows(table) {
        for version in versions.split(';').chain([""]) {
            assert!(!is_range(ecosystem, version), "{ecosystem}: {version}");
        }
    }
}

#[test]
fn an_interval_of_an_advisory_follows_the_ecosystem_exactly() {
    for (ecosystem, semver, lower, upper, stored, versions) in [
        ("maven", false, Included("2.0"), Excluded("2.15"), "maven/>=2.0|<2.15", "-2.0-beta9 2.0"),
        ("npm", true, Included("0"), Included("1.2"), "npm/<=1.2", "0.0.0-a 1.2.0 -1.2.1"),
        ("deb", false, Unbounded, Included("5.6.1"), "deb/<=0:5.6.1-0", "5.6.1 -5.6.1-1 -1:1.0"),
        ("deb", false, Included("0"), Excluded("1:2.0-1"), "deb/<1:2.0-1", "1:1.0-1 1.0-1 :3.0-1 -1:3.0-1"),
        ("rpm", false, Excluded("1.0"), Unbounded, "rpm/>0:1.0-", "1.0-0 -0.9-1"),
        ("apk", false, Unbounded, Included("1.0"), "apk/<=1.0-r0", "1.0-r0 -1.0-r1"),
        (
            "hex",
            true,
            Included("1.0.0"),
            Excluded("2.0.0"),
            "semver/>=1.0.0|<2.0.0",
            "2.0.0-a -2.0.0 ?1.0.0.1",
        ),
        ("gem", false, Included("0"), Unbounded, "gem/*", "1"),
        ("conan", false, Included("1.a"), Included("1.a"), "conan/1.a", "1.a -1"),
    ] {
        let range = Range::interval(ecosystem, semver, lower, upper).unwrap();
        assert_eq!(range.as_vers(), format!("vers:{stored}"));
        check(ecosystem, &range, versions);
    }
    assert_eq!(Range::interval("npm", true, Included("1.0.0"), Excluded("1.0.0")), Err(RangeError::Empty));
    assert!(matches!(
        Range::interval("conan", false, Unbounded, Excluded("1")),
        Err(RangeError::Unordered(_))
    ));
}

#[test]
fn a_list_of_an_advisory_is_literal() {
    let range = Range::list("npm", &["1.10.0", "*", "1.x", "1.9.0", "<2|a b", "1.9.0"]).unwrap();
    assert_eq!(range.as_vers(), "vers:npm/1.9.0|1.10.0|%2A|1%2E%78|%3C2%7Ca%20b");
    check("npm", &range, "1.9.0 * 1.x -1.2.0 ?other");
    check("deb", &Range::list("deb", &["5.6.1"]).unwrap(), "5.6.1 -5.6.1-1");
    assert_eq!(Range::list("npm", &[""]), Err(RangeError::Incomplete));
}

#[test]
fn large_ranges_work_up_to_the_limits() {
    let versions: Vec<_> = (0..5000).rev().map(|number| format!("1.{number}")).collect();
    let range = Range::list("maven", &versions.iter().map(String::as_str).collect::<Vec<_>>()).unwrap();
    check("maven", &range, "1.4999.0 -1.5000");
    let exclusions = |count, separator| format!("!={}", versions[..count].join(separator));
    check("pypi", &Range::parse("pypi", &exclusions(1000, "|!=")).unwrap(), "-1.4000 1.3999 1.4500.1");
    for text in [exclusions(1001, "|!="), exclusions(101, ",!="), "1".repeat(2 << 20)] {
        assert!(matches!(Range::parse("pypi", &text), Err(RangeError::TooLarge { .. })));
    }
}

#[test]
fn whatever_is_accepted_can_be_stored_and_typed_again() {
    let ecosystems =
        ["npm", "golang", "pypi", "maven", "deb", "rpm", "apk", "gem", "conan", "nuget", "bitnami", "github"];
    let starts = ["", "", "<", "<=", ">", ">=", "=", "!=", "^", "~", "~=", "[", "(", "v", "1:"];
    let parts =
        [".0", ".1", ".9", ".x", ".*", "-1", "-rc", "a", "~", "+b", "!", ".", "%", "é", ")", "]", "-r0"];
    let (mut random, mut accepted) = (Random(1), 0);
    for _ in 0..4000 {
        let (ecosystem, mut text) = (random.pick(&ecosystems), String::new());
        for number in 0..=random.below(3) {
            text += if number == 0 { "" } else { random.pick(&[",", ",", " ", "||", "||", "|", " - "]) };
            text += &[random.pick(&starts), random.pick(&["0", "1", "2"]), &random.join(2, &parts)].concat();
        }
        let literal = Range::list(ecosystem, &[&text]).unwrap();
        check_round_trips(ecosystem, &literal);
        assert_eq!(literal.coverage(&text), Coverage::Inside, "{literal:?}");
        if let Ok(range) = Range::parse(ecosystem, &text) {
            check_round_trips(ecosystem, &range);
            assert!(range.coverage("").is_covered(), "{text}");
            accepted += 1;
        }
    }
    assert!(accepted > 400, "{accepted}");
}
