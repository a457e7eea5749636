//! What lifts an untrust, and how far an untrust reaches.

use quorate_client::{ReadOptions, Revision, Transaction};
use quorate_notary::{Claim, Error, NotarizeOptions, Notice, Verdict};

use crate::support::Fixture;

const PACKAGE: &str = "pkg:npm/Left@1.0.0";
const OTHER_SPELLING: &str = "pkg:npm/left@1.0.0";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    Notarize,
    Retrust,
    Untrust,
    Unsupport,
    Delete,
    Erase,
}

/// What `docs/notarizing.md` says about one record.
struct Model {
    /// The last status that was recorded. A deletion does not change it.
    status: Verdict,
    verdict: Verdict,
    /// The revision of the current value, unless it was deleted or erased.
    current: Option<Revision>,
    /// Only a withdrawal writes the alias entry that leads other spellings to the record.
    was_withdrawn: bool,
}

impl Model {
    async fn record(&mut self, fixture: &Fixture, step: Step) {
        let (result, verdict) = match step {
            Step::Untrust => (Ok(fixture.untrust(PACKAGE).await), Verdict::Untrusted),
            Step::Unsupport => (fixture.unsupport(PACKAGE).await, Verdict::Unsupported),
            _ => (fixture.notarize_with(PACKAGE, retrust(step == Step::Retrust)).await, Verdict::Trusted),
        };
        let is_accidental =
            step != Step::Retrust && self.status.is_withdrawn() && verdict.outcome() < self.status.outcome();
        if is_accidental {
            assert!(matches!(result, Err(Error::RetrustRequired { .. })), "{step:?}: {result:?}");
            return;
        }
        let recorded = result.unwrap();
        assert_eq!(recorded.artifacts.notices(), [], "{step:?} when {:?}", self.verdict);
        self.status = verdict;
        self.verdict = verdict;
        self.was_withdrawn |= verdict.is_withdrawn();
        self.current = recorded.position(&recorded.artifacts.all()[0]).map(|(_, revision)| revision);
    }

    async fn remove(&mut self, fixture: &Fixture, step: Step) {
        let Some(revision) = self.current.take() else { return };
        let key = fixture.key(PACKAGE).await;
        if step == Step::Erase {
            fixture.commit(Transaction::new().erase(key, revision)).await;
            (self.verdict, self.status) = (Verdict::Untrusted, Verdict::Untrusted);
        } else {
            fixture.commit(Transaction::new().delete(key)).await;
            if self.verdict != Verdict::Untrusted {
                self.verdict = Verdict::Unknown;
            }
        }
    }
}

fn retrust(retrust: bool) -> NotarizeOptions {
    NotarizeOptions { retrust, ..NotarizeOptions::default() }
}

/// Applies every step to a record in every state.
#[tokio::test]
async fn only_a_retrust_weakens_a_withdrawal() {
    use Step::{Delete, Erase, Notarize, Retrust, Unsupport, Untrust};
    let prefixes: [&[Step]; 6] =
        [&[], &[Retrust], &[Untrust], &[Unsupport], &[Untrust, Delete], &[Retrust, Erase]];
    for prefix in prefixes {
        for last in [Notarize, Retrust, Untrust, Unsupport, Delete, Erase] {
            let fixture = Fixture::new().await;
            let mut model = Model {
                status: Verdict::Unknown,
                verdict: Verdict::Unknown,
                current: None,
                was_withdrawn: false,
            };
            for &step in prefix.iter().chain([&last]) {
                match step {
                    Delete | Erase => model.remove(&fixture, step).await,
                    _ => model.record(&fixture, step).await,
                }
            }
            // The other spelling has no record, and only an untrust is more severe than that.
            let spreads = model.was_withdrawn && model.verdict == Verdict::Untrusted;
            let other = if spreads { Verdict::Untrusted } else { Verdict::Unknown };
            let verdicts = fixture.verdicts(&format!("{PACKAGE} {OTHER_SPELLING}")).await;
            assert_eq!(verdicts, [model.verdict, other], "{prefix:?}, then {last:?}");
        }
    }
}

#[tokio::test]
async fn a_refused_notarization_writes_nothing() {
    let fixture = Fixture::new().await;
    fixture.write("a", "a");
    fixture.write("b", "b");
    fixture.write("sbom", "pkg:npm/right@1.0.0\n");
    fixture.untrust(&format!("a {PACKAGE}")).await;
    fixture.commit(Transaction::new().delete(fixture.key("a").await)).await;
    let size = async || fixture.ledger.get("any", ReadOptions::new()).await.unwrap().size;
    let before = size().await;
    for result in [
        fixture.notarize_with("b a", retrust(false)).await,
        fixture.unsupport("b a").await,
        fixture.notarize_with(&format!("b {OTHER_SPELLING}"), retrust(false)).await,
        fixture.notarize_with("a", fixture.attaching("sbom")).await,
    ] {
        assert!(matches!(result, Err(Error::RetrustRequired { others: 0, .. })), "{result:?}");
    }
    assert_eq!(size().await, before);
    assert_eq!(fixture.verdicts("b a").await, [Verdict::Unknown, Verdict::Untrusted]);

    let all = format!("a b {OTHER_SPELLING} {PACKAGE}");
    assert_eq!(fixture.notarize_with(&all, retrust(true)).await.unwrap().artifacts.notices(), []);
    assert_eq!(fixture.verdicts(&all).await, [Verdict::Trusted; 4]);
}

#[tokio::test]
async fn a_retrust_lifts_the_own_record_first_and_drops_an_alias_only_then() {
    let fixture = Fixture::new().await;
    let file = format!("hash:{}", "ab".repeat(32));
    let claim = Claim { attributes: vec![("purl".to_owned(), PACKAGE.to_owned())], ..Claim::default() };
    fixture.notarize_with(&file, NotarizeOptions { claim, ..retrust(false) }).await.unwrap();
    fixture.untrust(&format!("{file} {PACKAGE}")).await;

    let first = fixture.notarize_with(&file, retrust(true)).await.unwrap();
    assert!(matches!(first.artifacts.notices(), [Notice::StillWithdrawn { .. }]), "{first:?}");
    assert_eq!(fixture.verdicts(&file).await, [Verdict::Untrusted]);
    let second = fixture.notarize_with(&file, retrust(true)).await.unwrap();
    assert!(matches!(second.artifacts.notices(), [Notice::AliasDropped { .. }]), "{second:?}");
    assert_eq!(fixture.verdicts(&format!("{file} {PACKAGE}")).await, [Verdict::Trusted, Verdict::Untrusted]);
}

#[tokio::test]
async fn concurrent_writers_lose_no_alias_and_overwrite_no_untrust_silently() {
    let fixture = Fixture::new().await;
    // All versions of a package share one alias entry.
    let writers = (0..8).map(async |version| fixture.untrust(&format!("pkg:npm/Left@{version}.0.0")).await);
    futures::future::join_all(writers).await;
    let (claim, options) = (Claim::default(), NotarizeOptions::default());
    for version in 0..8 {
        assert_eq!(fixture.verdicts(&format!("pkg:npm/left@{version}.0.0")).await, [Verdict::Untrusted]);

        let artifacts = fixture.hash(&format!("pkg:npm/raced@{version}.0.0")).await;
        let (untrusted, notarized) = tokio::join!(
            fixture.notary.untrust(&artifacts, &claim),
            fixture.notary.notarize(&artifacts, &options)
        );
        untrusted.unwrap();
        let refused = match notarized {
            Err(Error::Incomplete { source, .. }) => Some(*source),
            result => result.err(),
        };
        assert!(matches!(refused, None | Some(Error::RetrustRequired { .. })), "{refused:?}");
        assert_eq!(fixture.verdicts(&format!("pkg:npm/raced@{version}.0.0")).await, [Verdict::Untrusted]);
    }
}
