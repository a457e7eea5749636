//! Who calls without a known key while the cluster is open: they would be shut out if it were closed.

use std::{collections::BTreeMap, net::IpAddr, sync::Mutex};

use quorate_core::position::Micros;
use quorate_proto::v1;

use crate::sync::lock;

/// Callers without a name are remembered up to this many addresses.
const MAX_UNNAMED: usize = 1_000;

/// Who called without a known key while the cluster was open.
#[derive(Debug, Default)]
pub(in crate::api) struct UnnamedCallers(Mutex<BTreeMap<IpAddr, (u64, Micros)>>);

impl UnnamedCallers {
    pub(in crate::api) fn note(&self, address: IpAddr, now: Micros) {
        let mut known = lock(&self.0);
        if known.len() < MAX_UNNAMED || known.contains_key(&address) {
            let (calls, last) = known.entry(address).or_default();
            (*calls, *last) = (calls.saturating_add(1), now);
        }
    }

    pub(in crate::api) fn now(&self) -> Vec<v1::UnnamedCaller> {
        let known = lock(&self.0);
        let row = |(address, (calls, last)): (&IpAddr, &(u64, Micros))| v1::UnnamedCaller {
            address: address.to_string(),
            calls: *calls,
            last_call: last.get(),
        };
        known.iter().map(row).collect()
    }
}
