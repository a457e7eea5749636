//! Where the members run, and whether a majority survives the loss of one zone or machine.

use std::collections::BTreeMap;

use anyhow::Result;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::discovery::v1::EndpointSlice;

use crate::api::cluster::{HOSTNAME, Placement, QuorateCluster, ZONE};
use crate::api::status::Condition;
use crate::kubernetes::Kubernetes;
use crate::plan::state::{Id, quorum};

pub(super) const SPREAD: &str = "Spread";

#[derive(Debug, Clone)]
pub(super) struct Location {
    machine: Option<String>,
    pub(super) zone: Option<String>,
}

/// Reads EndpointSlices, because an operator that is confined to a namespace may not read Nodes.
pub(super) async fn locate(
    kube: &Kubernetes,
    cluster: &QuorateCluster,
    pods: &BTreeMap<Id, Pod>,
) -> Result<BTreeMap<Id, Location>> {
    let service = format!("kubernetes.io/service-name={}", cluster.child("members"));
    let slices: Vec<EndpointSlice> = kube.list(&[&service]).await?;
    let located = slices.into_iter().flat_map(|slice| slice.endpoints).filter_map(|endpoint| {
        let uid = endpoint.target_ref?.uid;
        let (id, _) = pods.iter().find(|(_, pod)| pod.metadata.uid == uid)?;
        Some((*id, Location { machine: endpoint.node_name, zone: endpoint.zone }))
    });
    Ok(located.collect())
}

pub(super) fn condition(
    placement: &Placement,
    voters: &[Id],
    locations: &BTreeMap<Id, Location>,
) -> Condition {
    if voters.len() == 1 {
        return Condition::new(SPREAD, Some(true), "SingleMember", "there is only one member to place");
    }
    type Part = fn(&Location) -> &Option<String>;
    let domains: [(&str, &str, Part); 2] =
        [(ZONE, "SameZone", |at| &at.zone), (HOSTNAME, "SameMachine", |at| &at.machine)];
    let is_wanted =
        |key: &str| placement.spread_over.iter().chain(&placement.never_share).any(|wanted| wanted == key);
    for (key, reason, part) in domains.into_iter().filter(|(key, ..)| is_wanted(key)) {
        let mut groups = BTreeMap::<&String, Vec<Id>>::new();
        for id in voters {
            if let Some(name) = locations.get(id).and_then(|location| part(location).as_ref()) {
                groups.entry(name).or_default().push(*id);
            }
        }
        if let Some((name, ids)) =
            groups.iter().find(|(_, ids)| voters.len() - ids.len() < quorum(voters.len()))
        {
            let message = format!(
                "members {ids:?} share {name}, and there is no majority without them: make room elsewhere and put one of them \
                 into spec.replace, or remove {key} from spec.placement"
            );
            return Condition::new(SPREAD, Some(false), reason, &message);
        }
    }
    match voters.iter().find(|id| !locations.contains_key(id)) {
        Some(id) => Condition::new(SPREAD, None, "Unknown", &format!("member {id} is not running")),
        None => Condition::new(
            SPREAD,
            Some(true),
            "Spread",
            "no zone or machine that spec.placement names is needed for a majority",
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each place is a machine, whose first letter is its zone. `-` is a machine without a zone.
    fn judge(placement: &Placement, voters: Id, places: &[&str]) -> String {
        let locate = |place: &&str| Location {
            machine: Some((*place).to_owned()),
            zone: Some(place[..1].to_owned()).filter(|zone| zone != "-"),
        };
        let locations = (1..).zip(places.iter().map(locate)).collect();
        condition(placement, &Vec::from_iter(1..=voters), &locations).reason
    }

    #[test]
    fn a_spread_is_bad_if_one_failure_takes_the_majority() {
        let default = Placement::default();
        assert_eq!(judge(&default, 3, &["a1", "b1", "c1"]), "Spread");
        assert_eq!(judge(&default, 3, &["a1", "a2", "c1"]), "SameZone");
        assert_eq!(judge(&default, 3, &["a1", "a2"]), "SameZone");
        assert_eq!(judge(&default, 3, &["a1", "b1"]), "Unknown");
        assert_eq!(judge(&default, 5, &["a1", "a2", "b1", "b1", "c1"]), "Spread");
        assert_eq!(judge(&default, 3, &["-1", "-2", "-3"]), "Spread");
        assert_eq!(judge(&default, 3, &["-1", "-2", "-2"]), "SameMachine");
        let one_zone = Placement { spread_over: vec![HOSTNAME.to_owned()], ..default };
        assert_eq!(judge(&one_zone, 3, &["a1", "a2", "a3"]), "Spread");
    }
}
