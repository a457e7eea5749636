//! Presents what an import of advisories would stop.

use std::collections::BTreeSet;

use quorate_mirror::{Effect, Preview};

use super::impact::{component, coverage};
use super::{Output, Table, text};

/// One row for each covered component, and the totals.
pub(crate) fn layout(preview: &Preview, output: Output) -> String {
    let mut table = Table::new(["EFFECT", "ADVISORY", "SEVERITY", "ARTIFACT", "DIGEST", "COMPONENT"]);
    for it in &preview.matches {
        let effect = match it.effect {
            Effect::Stops => "stops",
            Effect::AlreadyStopped => "already stopped",
            Effect::Exempt => "exempt",
            Effect::NotImported => "not imported",
        };
        let (name, digest) = (it.name.as_deref().unwrap_or("-"), it.digest.get(..12).unwrap_or(&it.digest));
        for component in it.findings.iter().map(component).collect::<BTreeSet<_>>() {
            table.row([effect, &it.advisory, it.severity.word(), name, digest, &component]);
        }
    }
    let artifacts = |effect| {
        let digests = preview.matches.iter().filter(|it| it.effect == effect).map(|it| &it.digest);
        digests.collect::<BTreeSet<_>>().len()
    };
    let others = match artifacts(Effect::NotImported) {
        0 => String::new(),
        count => {
            format!("; vulnerabilities that it does not import affect {}", text::count(count, "artifact"))
        }
    };
    let stopped = text::count(artifacts(Effect::Stops), "artifact");
    format!("{table}this import would stop {stopped}{others}\n{}\n", coverage(&preview.coverage, output))
}
