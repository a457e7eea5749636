//! What each principal has in flight, how fast it was of late, and whether it may have more.
//!
//! Contract: a request is charged to its principal and to the total, or to neither. There is an account only for names that the
//! cluster knows.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard},
    time::Duration,
};

use tonic::Status;

use super::rate::Rate;
use crate::{
    api::errors::Reason,
    config::{Quota, Quotas},
    store::{
        faults::StoreFault,
        state::{ReadView, Usage},
    },
    sync::lock,
};

/// What quotas are of, in the order of [`Usage::amounts`].
pub(in crate::api) const AMOUNTS: [&str; 3] = ["operations", "bytes", "keys"];

const RATES: [&str; 3] = ["operations_per_second", "bytes_per_second", "reads_per_second"];

/// Stands for all principals together: none can have this name.
pub(in crate::api) const TOTAL: &str = "*";

/// What a request costs.
#[derive(Debug, Clone, Copy, Default)]
pub(in crate::api) struct Cost {
    pub(in crate::api) writes: Usage,
    pub(in crate::api) reads: u64,
}

/// A limit that a request would pass.
#[derive(Debug)]
pub(in crate::api) struct Over {
    pub(in crate::api) limit: &'static str,
    pub(in crate::api) reason: Reason,
    message: String,
}

impl Over {
    pub(in crate::api) fn refuse(self) -> Status {
        metrics::counter!("quorate_over_limit_total", "limit" => self.limit).increment(1);
        self.reason.refuse(self.message)
    }
}

#[derive(Debug, Clone, Copy, Default)]
struct Account {
    in_flight: Usage,
    /// What `rates` were counted by.
    quota: Quota,
    rates: [Rate; 3],
}

impl Account {
    /// The account with one more request. `used` is what is applied.
    fn charged(
        mut self,
        who: &str,
        quota: Quota,
        used: Usage,
        cost: Cost,
        now: Duration,
    ) -> Result<Self, Over> {
        if std::mem::replace(&mut self.quota, quota) != quota {
            self.rates = Default::default();
        }
        self.in_flight = self.in_flight + cost.writes;
        let [alone, with_others, used, wanted] =
            [used + cost.writes, used + self.in_flight, used, cost.writes].map(Usage::amounts);
        for (at, most) in [quota.operations, quota.bytes, quota.keys].into_iter().enumerate() {
            let (limit, used, wanted) = (AMOUNTS[at], used[at], wanted[at]);
            let Some(most) = most.filter(|most| wanted > 0 && with_others[at] > *most) else { continue };
            let (reason, next) = match alone[at] > most {
                true => (Reason::QuotaExceeded, "an operator can raise it, in [quota] of every node"),
                false => {
                    (Reason::RateLimited, "writes in flight may take the rest, so try again in a moment")
                }
            };
            let message = format!(
                "the quota of {who} is {most} {limit}; {used} are used, and this write needs {wanted}: {next}"
            );
            return Err(Over { limit, reason, message });
        }
        let rates = [
            (quota.operations_per_second, cost.writes.operations),
            (quota.bytes_per_second, cost.writes.bytes),
            (quota.reads_per_second, cost.reads),
        ];
        for (((most, amount), limit), rate) in rates.into_iter().zip(RATES).zip(&mut self.rates) {
            let Some(most) = most.filter(|_| amount > 0) else { continue };
            if let Some(wait) = rate.wait(now) {
                let ms = wait.as_millis() + 1;
                let message =
                    format!("too fast for the quota of {who} ({limit} = {most}): try again in {ms} ms");
                return Err(Over { limit, reason: Reason::RateLimited, message });
            }
            rate.spend(amount, most, now);
        }
        Ok(self)
    }
}

#[derive(Debug, Default)]
pub(in crate::api) struct Accounts(Mutex<BTreeMap<String, Account>>);

/// Writes in flight, which count until this is dropped.
#[derive(Debug)]
pub(in crate::api) struct Reserved<'a> {
    accounts: &'a Accounts,
    principal: &'a str,
    writes: Usage,
}

impl Accounts {
    pub(in crate::api) fn charge<'a>(
        &'a self,
        principal: &'a str,
        cost: Cost,
        (quotas, view): (&Quotas, &ReadView),
        now: Duration,
    ) -> Result<Result<Reserved<'a>, Over>, StoreFault> {
        let mut accounts = self.lock();
        let charged = |whose: Option<&str>| {
            let quota = quotas.of(whose);
            let counts =
                cost.writes.operations > 0 && quota.operations.or(quota.bytes).or(quota.keys).is_some();
            // Read under the lock: a write is applied before it stops being in flight, so it is never in neither.
            let used = if counts { view.usage(whose)? } else { Usage::default() };
            let account = accounts.get(whose.unwrap_or(TOTAL)).copied().unwrap_or_default();
            Ok::<_, StoreFault>(account.charged(whose.unwrap_or("the cluster"), quota, used, cost, now))
        };
        Ok(match (charged(Some(principal))?, charged(None)?) {
            (Ok(own), Ok(total)) => {
                accounts.extend([(principal.to_owned(), own), (TOTAL.to_owned(), total)]);
                Ok(Reserved { accounts: self, principal, writes: cost.writes })
            }
            (Err(over), _) | (_, Err(over)) => Err(over),
        })
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Account>> {
        lock(&self.0)
    }
}

impl Drop for Reserved<'_> {
    fn drop(&mut self) {
        let mut accounts = self.accounts.lock();
        for name in [self.principal, TOTAL] {
            if let Some(account) = accounts.get_mut(name) {
                account.in_flight = account.in_flight.without(self.writes);
            }
        }
    }
}
