//! A model test: what a customer sees after each step of a random sequence, including restores.

use std::collections::BTreeMap;

use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::{Config, RngSeed};
use quorate_memory::MemoryCluster;
use quorate_notary::Claim;

use crate::support::{Vendor, release};

type Name = &'static str;

#[derive(Debug, Clone, Copy)]
enum Step {
    Approve(Name),
    Withdraw(Name, Option<Name>),
    /// What a stolen build key can do: label a file, and untrust one.
    AddLate(Name),
    UntrustFile(Name),
    Lift(Name),
    /// Loses everything but the approval of `shop@1`.
    Restore,
}

/// One release. Its file has the same name.
#[derive(Default)]
struct Modelled {
    is_approved: bool,
    /// With the public reason.
    withdrawal: Option<Option<Name>>,
    is_file_untrusted: bool,
    /// What customers were told, which nothing takes back.
    announced: Option<Option<Name>>,
}

impl Modelled {
    fn expected(&mut self, name: Name) -> String {
        self.announced = self.withdrawal.filter(|_| self.is_approved).or(self.announced);
        match self.announced {
            Some(reason) => ["withdrawn", name].into_iter().chain(reason).collect::<Vec<_>>().join(" "),
            None if self.is_approved && !self.is_file_untrusted => format!("published {name}"),
            None => "unknown".to_owned(),
        }
    }
}

fn step() -> impl Strategy<Value = Step> {
    let name = || select(vec!["shop@1", "shop@2", "shop@3"]);
    prop_oneof![
        4 => name().prop_map(Step::Approve),
        2 => (name(), select(vec![None, Some("Upgrade")])).prop_map(|(name, reason)| Step::Withdraw(name, reason)),
        2 => name().prop_map(Step::AddLate),
        1 => name().prop_map(Step::UntrustFile),
        2 => name().prop_map(Step::Lift),
        1 => Just(Step::Restore),
    ]
}

/// Skips a step that the notary would refuse.
async fn perform(vendor: &mut Vendor, model: &mut BTreeMap<Name, Modelled>, step: Step) {
    match step {
        Step::Approve(name) => {
            let it = model.entry(name).or_default();
            if it.withdrawal.is_none() && !it.is_file_untrusted {
                vendor.approve(name, &[name]).await;
                it.is_approved = true;
            }
        }
        Step::Withdraw(name, reason) => {
            vendor.notary().await.withdraw_release(&release(name), &Claim::default(), reason).await.unwrap();
            let it = model.entry(name).or_default();
            it.withdrawal = Some(reason.or(it.withdrawal.flatten()));
        }
        Step::AddLate(name) => {
            if model.entry(name).or_default().withdrawal.is_none() {
                vendor.build(name, &[&format!("late {name}")]).await;
            }
        }
        Step::UntrustFile(name) => {
            vendor.untrust(name).await;
            model.entry(name).or_default().is_file_untrusted = true;
        }
        Step::Lift(name) => {
            let it = model.entry(name).or_default();
            if it.is_approved && it.withdrawal.take().is_some() {
                vendor.lift(&format!("pkg:release/{name}")).await;
            }
        }
        Step::Restore => {
            vendor.cluster = MemoryCluster::new();
            vendor.approve("shop@1", &["shop@1"]).await;
            for it in model.values_mut() {
                *it = Modelled { announced: it.announced, ..Modelled::default() };
            }
            model.entry("shop@1").or_default().is_approved = true;
        }
    }
}

async fn check(steps: &[Step]) {
    let (mut vendor, mut model, mut restores) = (Vendor::new(), BTreeMap::new(), 0);
    for &step in [Step::Restore].iter().chain(steps) {
        perform(&mut vendor, &mut model, step).await;
        // Another status ledger stands for the new origin after a restore.
        let is_restored = matches!(step, Step::Restore);
        restores += u32::from(is_restored);
        let ledger = Some(format!("status{restores}"));
        vendor.run(|it| (it.status_ledger, it.new_trust_file) = (ledger, is_restored)).await.unwrap();
        for (name, it) in &mut model {
            assert_eq!(vendor.sees(name).await, it.expected(name), "after {step:?}");
            assert_eq!(vendor.sees(&format!("late {name}")).await, "unknown", "after {step:?}");
        }
    }
}

proptest! {
    #![proptest_config(Config { cases: 8, max_shrink_iters: 50, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Config::default() })]

    #[test]
    fn customers_see_what_the_model_says(steps in prop::collection::vec(step(), 10..16)) {
        tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(check(&steps));
    }
}
