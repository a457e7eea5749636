//! Keeps the TLS Secrets valid, with the cluster's own authority or through cert-manager. Both fill `tls.crt`, `tls.key` and
//! `ca.crt`. [`rotation`] puts them into use, and nodes read renewed files without a restart.

use anyhow::{Context as _, Result};
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt as _;
use serde_json::{Value, json};

use super::found::Identity;
use super::rotation::{self, Issued, pair};
use crate::api::cluster::QuorateCluster;
use crate::authority::{self, Pair, Subject};
use crate::clock;
use crate::kubernetes::{Kubernetes, entry};
use crate::objects::names::in_use;
use crate::plan::state::Id;

fn secret(metadata: &Value, pair: &Pair, authority: &Pair) -> Value {
    Issued { pair: pair.clone(), authority: authority.certificate.clone() }.secret(metadata)
}

/// Only before a cluster is founded: later, no client would trust a new authority.
pub(super) async fn create_authority(kube: &Kubernetes, cluster: &QuorateCluster) -> Result<()> {
    let name = cluster.child("authority");
    if cluster.spec.tls.issuer_ref.is_some() || kube.get::<Secret>(&name).await?.is_some() {
        return Ok(());
    }
    let authority = authority::create(&cluster.spec.origin, clock::now().as_second())?;
    kube.create(&secret(&cluster.kept(&name, None), &authority, &authority)).await
}

/// Provides the certificates of the operator and of these members. Returns a message for the administrator if an authority is new.
pub(super) async fn provide(
    kube: &Kubernetes,
    cluster: &QuorateCluster,
    identity: &Identity,
    ids: &[Id],
) -> Result<Option<String>> {
    let subjects = subjects(cluster, identity, ids);
    let issued = issue(kube, cluster, &subjects).await;
    // Also if nothing can be issued: a restarted Pod needs the copy of the certificate that it has.
    let names: Vec<String> = subjects.into_iter().map(|(name, _)| name).collect();
    issued.and(rotation::install(kube, cluster, &names).await)
}

async fn issue(kube: &Kubernetes, cluster: &QuorateCluster, subjects: &[(String, Subject)]) -> Result<()> {
    if cluster.spec.tls.issuer_ref.is_some() {
        for (name, subject) in subjects {
            let asked = kube.apply(&request(cluster, name, subject)).await;
            asked.context("spec.tls.issuerRef needs cert-manager, and a Certificate cannot be made")?;
        }
        return Ok(());
    }
    let name = cluster.child("authority");
    let missing =
        || format!("the Secret {name} is missing, so no certificate can be made or renewed: put it back");
    let authority = pair(&kube.get(&name).await?.with_context(missing)?)?;
    let now = clock::now().as_second();
    for (name, subject) in subjects {
        let found = kube.get::<Secret>(name).await?;
        let is_good = found.as_ref().is_some_and(|found| {
            entry(found, "ca.crt").is_ok_and(|trusted| trusted == authority.certificate)
                && pair(found).is_ok_and(|pair| authority::is_good(&pair.certificate, subject, now))
        });
        if !is_good {
            let key =
                found.filter(|_| keeps_key(cluster, name)).and_then(|found| entry(&found, "tls.key").ok());
            let issued = authority::issue(&authority, name, subject, key.as_deref(), now)?;
            kube.apply(&secret(&cluster.owned(name, None), &issued, &authority)).await?;
        }
    }
    Ok(())
}

/// The policy files of clients name the operator's key, so a renewal must not change it.
fn keeps_key(cluster: &QuorateCluster, name: &str) -> bool {
    name == cluster.child("operator")
}

/// Deletes those of a former member.
pub(super) async fn delete(kube: &Kubernetes, cluster: &QuorateCluster, id: Id) -> Result<()> {
    for name in cluster.tls_secrets(id) {
        if cluster.spec.tls.issuer_ref.is_some() {
            kube.delete(&request(cluster, &name, &Subject::default())).await?;
        }
        kube.delete_secret(&name).await?;
        kube.delete_secret(&in_use(&name)).await?;
    }
    Ok(())
}

/// By the name of their Secret.
fn subjects(cluster: &QuorateCluster, identity: &Identity, ids: &[Id]) -> Vec<(String, Subject)> {
    let named = |uri| Subject { hosts: Vec::new(), uri: Some(uri) };
    let mut subjects = vec![(cluster.child("operator"), named(format!("quorate:operator:{}", identity.id)))];
    let service = cluster.service_host();
    let short = service.trim_end_matches(".svc").to_owned();
    let shared =
        [format!("{service}.cluster.local"), service, short, cluster.name_any(), "localhost".to_owned()];
    for id in ids {
        let external = [None, Some(*id)].into_iter().filter_map(|id| cluster.external_host(id));
        let hosts = [cluster.host(*id)].into_iter().chain(shared.clone()).chain(external).collect();
        let [server, peer] = cluster.tls_secrets(*id);
        subjects.push((server, Subject { hosts, uri: None }));
        subjects.push((peer, named(format!("quorate:node:{}:{id}", identity.id))));
    }
    subjects
}

fn request(cluster: &QuorateCluster, name: &str, subject: &Subject) -> Value {
    let rotation = if keeps_key(cluster, name) { "Never" } else { "Always" };
    let mut usages = vec!["digital signature", "server auth"];
    usages.extend(subject.uri.as_ref().map(|_| "client auth"));
    json!({
        "apiVersion": "cert-manager.io/v1",
        "kind": "Certificate",
        "metadata": cluster.owned(name, None),
        "spec": {
            "secretName": name,
            "secretTemplate": {"labels": cluster.child_labels(None)},
            "issuerRef": cluster.spec.tls.issuer_ref,
            "commonName": name,
            "dnsNames": subject.hosts,
            "uris": subject.uri.as_slice(),
            "usages": usages,
            // Nodes warn 30 days before the end, which is when cert-manager would renew by default.
            "renewBeforePercentage": 50,
            "privateKey": {"algorithm": "ECDSA", "encoding": "PKCS8", "rotationPolicy": rotation},
        },
    })
}
