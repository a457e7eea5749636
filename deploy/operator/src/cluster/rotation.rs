//! Puts issued certificates into use, so that a change of the certificate authority never splits the cluster.
//!
//! Certificates are renewed one by one, and each comes with only its own authority. So Pods mount copies, which also hold every
//! authority that is issuing or in use. A certificate from a new authority is copied only after that authority has been trusted for
//! the overlap, and an authority is dropped when it has been unused for as long.

use anyhow::{Context as _, Result};
use k8s_openapi::api::core::v1::Secret;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::api::cluster::QuorateCluster;
use crate::authority::{self, Pair};
use crate::clock;
use crate::kubernetes::{Kubernetes, entry};
use crate::objects::names::{AUTHORITIES, in_use};

const DEFAULT_OVERLAP: i64 = 24 * 60 * 60;
/// The overlap for a certificate with other names, which somebody is waiting for. It covers the members, if not all clients.
const SHORT_OVERLAP: i64 = 5 * 60;

/// The content of a TLS Secret.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Issued {
    pub(super) pair: Pair,
    pub(super) authority: String,
}

impl Issued {
    pub(super) fn read(secret: &Secret) -> Result<Self> {
        Ok(Self { pair: pair(secret)?, authority: entry(secret, "ca.crt")? })
    }

    pub(super) fn secret(&self, metadata: &Value) -> Value {
        let data =
            json!({"tls.crt": self.pair.certificate, "tls.key": self.pair.key, "ca.crt": self.authority});
        json!({"apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/tls", "metadata": metadata, "stringData": data})
    }
}

pub(super) fn pair(secret: &Secret) -> Result<Pair> {
    Ok(Pair { certificate: entry(secret, "tls.crt")?, key: entry(secret, "tls.key")? })
}

/// The trusted authorities, oldest first. Times are seconds since the Unix epoch.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Trust(Vec<Authority>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Authority {
    pem: String,
    trusted_since: i64,
    unused_since: Option<i64>,
}

impl Trust {
    fn update(&mut self, used: &[&str], overlap: i64, now: i64) {
        for pem in used {
            if self.0.iter().all(|known| known.pem != *pem) {
                self.0.push(Authority { pem: (*pem).to_owned(), trusted_since: now, unused_since: None });
            }
        }
        for known in &mut self.0 {
            known.unused_since =
                (!used.contains(&known.pem.as_str())).then(|| known.unused_since.unwrap_or(now));
        }
        self.0.retain(|known| known.unused_since.is_none_or(|since| now < since + overlap));
    }

    fn may_replace(&self, old: &Issued, new: &Issued, overlap: i64, now: i64) -> bool {
        let Some(Authority { trusted_since, .. }) = self.0.iter().find(|known| known.pem == new.authority)
        else {
            return false;
        };
        let [old_names, new_names] = [old, new].map(|issued| authority::names(&issued.pair.certificate));
        let overlap = if old_names == new_names { overlap } else { overlap.min(SHORT_OVERLAP) };
        let ends =
            [&old.pair.certificate, &old.authority].into_iter().filter_map(|pem| authority::expiry(pem));
        // The old certificate must not expire meanwhile.
        let overlap = ends.map(|end| (end - trusted_since) / 2).fold(overlap, i64::min);
        old.authority == new.authority || now >= trusted_since + overlap
    }

    fn bundle(&self) -> String {
        self.0.iter().map(|known| format!("{}\n", known.pem.trim_end())).collect()
    }
}

/// Updates the copies of the Secrets with these names. Returns a message for the administrator if an authority is new.
pub(super) async fn install(
    kube: &Kubernetes,
    cluster: &QuorateCluster,
    names: &[String],
) -> Result<Option<String>> {
    let overlap = cluster.spec.tls.authority_overlap_seconds.map_or(DEFAULT_OVERLAP, i64::from);
    let now = clock::now().as_second();
    let mut slots = Vec::new();
    for name in names {
        let issued = kube.get(name).await?.as_ref().map(Issued::read).transpose()?;
        let copy = kube.get::<Secret>(&in_use(name)).await?;
        let bundle = copy.as_ref().and_then(|copy| entry(copy, AUTHORITIES).ok());
        slots.push((in_use(name), copy.and_then(|copy| Issued::read(&copy).ok()), bundle, issued));
    }
    let before = load(kube, cluster).await?;
    let used = slots
        .iter()
        .flat_map(|(_, old, _, new)| old.iter().chain(new))
        .map(|issued| issued.authority.as_str());
    let mut trust = before.clone();
    trust.update(&used.collect::<Vec<_>>(), overlap, now);
    if trust != before {
        let metadata = cluster.owned(&cluster.child("trust"), None);
        let data = json!({"authorities": serde_json::to_string(&trust)?});
        kube.apply(&json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": data}))
            .await?;
    }
    for (name, old, bundle, new) in &slots {
        let due = new
            .as_ref()
            .filter(|new| old.as_ref().is_none_or(|old| trust.may_replace(old, new, overlap, now)));
        let Some(chosen) = due.or(old.as_ref()) else { continue };
        if old.as_ref() != Some(chosen) || *bundle != Some(trust.bundle()) {
            let mut secret = chosen.secret(&cluster.owned(name, None));
            secret["stringData"][AUTHORITIES] = trust.bundle().into();
            kube.apply(&secret).await?;
        }
    }
    let is_new = |now: &Authority| before.0.iter().all(|known| known.pem != now.pem);
    Ok((!before.0.is_empty() && trust.0.iter().any(is_new)).then(|| {
        format!(
            "members will use certificates from a new authority within {overlap} s: before that, restart clients with authority.crt \
             from the ConfigMap {}",
            cluster.child("client")
        )
    }))
}

async fn load(kube: &Kubernetes, cluster: &QuorateCluster) -> Result<Trust> {
    let name = cluster.child("trust");
    let Some(secret) = kube.get(&name).await? else { return Ok(Trust::default()) };
    serde_json::from_str(&entry(&secret, "authorities")?)
        .with_context(|| format!("the Secret {name} is damaged: delete it"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::authority::Subject;

    const DAY: i64 = 24 * 60 * 60;
    const START: i64 = 20_000 * DAY;

    fn issue(authority: &Pair, host: &str) -> Issued {
        let subject = Subject { hosts: vec![host.to_owned()], uri: None };
        Issued {
            pair: authority::issue(authority, "a", &subject, None, START).unwrap(),
            authority: authority.certificate.clone(),
        }
    }

    #[test]
    fn an_authority_is_trusted_before_and_after_its_use() {
        let [first, second] = [(); 2].map(|()| authority::create("example", START).unwrap());
        let (old, new) = (issue(&first, "a"), issue(&second, "a"));
        let mut trust = Trust::default();
        trust.update(&[&old.authority], DAY, START);
        assert!(trust.may_replace(&old, &issue(&first, "a"), DAY, START));
        assert!(!trust.may_replace(&old, &new, DAY, START + 9 * DAY));

        let changed = START + 10 * DAY;
        trust.update(&[&old.authority, &new.authority], DAY, changed);
        assert_eq!(trust.bundle(), format!("{}{}", old.authority, new.authority));
        assert!(!trust.may_replace(&old, &new, DAY, changed + DAY - 1));
        assert!(trust.may_replace(&old, &new, DAY, changed + DAY));
        assert!(trust.may_replace(&old, &issue(&second, "b"), DAY, changed + SHORT_OVERLAP));
        // The old certificate has 355 days left.
        assert!(!trust.may_replace(&old, &new, 365 * DAY, changed + 177 * DAY));
        assert!(trust.may_replace(&old, &new, 365 * DAY, changed + 178 * DAY));

        for (now, trusted) in [(changed + DAY, 2), (changed + 2 * DAY - 1, 2), (changed + 2 * DAY, 1)] {
            trust.update(&[&new.authority], DAY, now);
            assert_eq!(trust.0.len(), trusted);
        }
        assert_eq!(trust.bundle(), new.authority);
    }
}
