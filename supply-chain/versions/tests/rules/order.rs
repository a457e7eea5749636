//! Examples of each order.

use quorate_versions::compare;

/// Each line ascends. Versions joined by `=` are equal.
const ASCENDING: &str = "
    npm 0.9.0 1.0.0-0 1.0.0-2 1.0.0-10 1.0.0-RC 1.0.0-alpha 1.0.0-alpha.1 1.0.0-alpha.beta 1.0.0-rc 1.0.0=v1.0.0+b=1.0 1.10.0
    cargo 18446744073709551615.0.0 18446744073709551616.0.0 99999999999999999999999.0.0
    golang v0.0.0-20240101000000-0123456789ab v0.0.0-20250101000000-00000000000a v1.2.3 v1.2.4-0.20240101000000-0123456789ab v1.2.4
    golang go1.20=v1.20.0 go1.21beta1 go1.21rc2=1.21.0-rc.2 go1.21rc10 go1.21.0 go1.21.1-X:a=1.21.1 v2.0.0+incompatible=v2.0.0
    pypi 0.9 1.dev0 1.0a1.dev1 1.0a1=1.0-ALPHA.1 1.0b 1.0rc1=1c1 1.0=1=v1.0.0 1.0+a 1.0+a.1 1.0+2 1.0+10
    pypi 1.0+10 1.0.post1.dev0 1.0.post1=1.0-1 1.0.1 10 1!0
    maven 2.0-alpha 2.0-alpha1=2.0-a1 2.0-beta9=2.0.0.Beta9 2.0-beta10 2.0-M1 2.0-rc1=2-CR1 2.0-SNAPSHOT
    maven 2.0-SNAPSHOT 2.0=2.0.0.RELEASE 2.0-sp 2.0-jre 2.0-1 2.0.1
    deb 1.0~~ 1.0~ 1.0~rc1 1.0-0~1 1.0=0:1.00-0 1.0-1~bpo 1.0-1 1.0-1+b1 1.0A 1.0a 1.0+dfsg 1.0.1 1:0.1
    rpm 1.0~rc1 1.0=1_0 1.0-0.1.rc1 1.0-1 1.0-1.el9 1.0-10 1.0^git1 1.0A 1.0a 1.0.1 1:0.1
    apk 1.0_alpha 1.0_alpha2 1.0_rc1 1.0=1.0-r0 1.0-r2 1.0-r10 1.0_git1 1.0_p1 1.0a 1.0.0 1.01 1.010 1.02 1.1 1.10
    gem 1.0.A 1.0.a.0.b 1.0.a=1.a.0 1.0.a.0.1 1.0.a1 1.0.pre.1=1.0-1 1.0.rc1 1=1.0.0=1.0-java 1.0.0.1 1.1 1.10
    nuget 1.0.0-2 1.0.0-alpha=1.0-ALPHA 1.0.0-alpha.1 1.0=1.00.0.0+a 1.0.0.1 1.0.1
    composer 1.0-dev 1.0-alpha1=1.0.0a1 1.0-beta-dev 1.0-beta 1.0-b2 1.0-beta10 1.0RC1 1=v1.0.0.0=1.0+a 1.0-p1=1.0-patch1 1.0.0.1
    bitnami 1.0.0-rc1 1.0.0=1.0.0-0 1.0.0-2 1.0.0-10 1.0.1
    pub 1.0.0-pre 1.0.0-pre+a 1.0.0 1.0.0+2 1.0.0+10 1.0.0+a
    cran 0.9 0.75 1.0=1-0 1.0.0 1.0-1
    hackage 1.0 1.0.0 1.0.0.1 1.10
    opam 1.0~rc1 1.0 1.0-1 1.0.1 1.10
";

#[test]
fn versions_ascend_as_their_ecosystem_orders_them() {
    for (ecosystem, line) in ASCENDING.lines().filter_map(|line| line.trim().split_once(' ')) {
        let ranked = || {
            line.split(' ').enumerate().flat_map(|(rank, equal)| equal.split('=').map(move |it| (rank, it)))
        };
        for (rank_a, a) in ranked() {
            for (rank_b, b) in ranked() {
                assert_eq!(compare(ecosystem, a, b), Some(rank_a.cmp(&rank_b)), "{ecosystem}: {a} and {b}");
            }
        }
    }
}

#[test]
fn an_invalid_version_has_no_place_in_the_order() {
    let long = "1".repeat(256);
    for (ecosystem, versions) in [
        ("npm", "latest 1.2.3.4 1.0.0- 1.0.0-a..b 1..0"),
        ("golang", "master 0123456789ab 012345678901"),
        ("pypi", "1.0. 1.0-final 1.0+ !1 2004d"),
        ("maven", "${revision} [1.0] 1.0é"),
        ("deb", "v1.0 1.0- 1_0 1:2:a-: 99999999999999999999:1"),
        ("rpm", "sha256:ab 1.0/2"),
        ("apk", "1.0_foo 1.0-1 1.0ab 1.0-r"),
        ("gem", "v1.0 1..0 1.0_a"),
        ("composer", "dev-main 1.x-dev 1.0-foo 1.2.3.4.5"),
        ("conan", "1.0"),
    ] {
        for version in versions.split(' ').chain(["", &long]) {
            assert_eq!(compare(ecosystem, version, "1"), None, "{ecosystem}: {version}");
        }
    }
}
