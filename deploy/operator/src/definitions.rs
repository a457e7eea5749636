//! The CustomResourceDefinitions, as YAML.

use anyhow::Result;
use kube::CustomResourceExt as _;
use serde_json::json;

use crate::api::backup::{QuorateBackup, QuorateScheduledBackup};
use crate::api::cluster::QuorateCluster;

pub(crate) fn yaml() -> Result<String> {
    let mut text =
        "# Written by `quorate-operator crds`. Change deploy/operator/src/api instead.\n".to_owned();
    // What is left of the longest name of a Service, a Job and a CronJob, beside their suffixes.
    for (definition, longest) in
        [(QuorateCluster::crd(), 45), (QuorateBackup::crd(), 56), (QuorateScheduledBackup::crd(), 45)]
    {
        let mut definition = json!(definition);
        definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["x-kubernetes-validations"] = json!([{
            "rule": format!("self.metadata.name.matches('^[a-z][a-z0-9-]*$') && size(self.metadata.name) <= {longest}"),
            "message": format!(
                "metadata.name must begin with a letter and have no dots and at most {longest} characters: other names are made of it"
            ),
        }]);
        text += &format!("---\n{}", serde_saphyr::to_string(&definition)?);
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_chart_has_the_present_definitions() {
        let shipped = std::fs::read_to_string("../kubernetes/chart/crds/quorate.yaml").unwrap();
        assert!(shipped == super::yaml().unwrap(), "they differ: run deploy/kubernetes/render");
    }
}
