//! The components of SBOMs. A component, and a whole list of them, is held once, however many SBOMs repeat it.
//!
//! A *listing* is the hash of everything that a verdict takes from an SBOM. SBOMs that differ only in their serial number, their time
//! or the order of their components have the same one.

use std::collections::BTreeMap;

use quorate_core::hash::{Hash, sha256};

use super::footprint;
use crate::artifact::Artifact;
use crate::identity::Identity;

/// Records state listings. Change the version whenever the parsers take something else from a document, so that an SBOM which was
/// recorded before is not taken for another. A test with real SBOMs fails until then.
const LISTING: &[u8] = b"quorate listing v1\n";

/// The components of one SBOM, with their hashes.
#[derive(Debug)]
pub(super) struct Hashed {
    pub(super) listing: Hash,
    components: Vec<(Hash, Artifact)>,
    unnamed: Vec<String>,
}

#[derive(Debug)]
pub(super) struct Listing {
    /// Positions in [`Listings::components`].
    pub(super) components: Vec<usize>,
    pub(super) unnamed: Vec<String>,
}

#[derive(Debug, Default)]
pub(super) struct Listings {
    pub(super) listings: BTreeMap<Hash, Listing>,
    pub(super) components: Vec<Artifact>,
    positions: BTreeMap<Hash, usize>,
    pub(super) footprint: usize,
}

impl Hashed {
    pub(super) fn new(components: Vec<Artifact>, unnamed: Vec<String>) -> Self {
        let components: Vec<_> = components.into_iter().map(|it| (hash_of(&it), it)).collect();
        let mut hashes: Vec<_> = components.iter().map(|(hash, _)| *hash).collect();
        hashes.extend(unnamed.iter().map(|text| sha256(&[b"unnamed\n", text.as_bytes()])));
        hashes.sort_unstable();
        let parts: Vec<&[u8]> =
            [LISTING].into_iter().chain(hashes.iter().map(|it| &it.as_bytes()[..])).collect();
        Self { listing: sha256(&parts), components, unnamed }
    }
}

impl Listings {
    pub(super) fn insert(&mut self, Hashed { listing, components, unnamed }: Hashed) {
        if self.listings.contains_key(&listing) {
            return;
        }
        self.footprint +=
            8 * components.len() + unnamed.iter().map(|text| 64 + 2 * text.len()).sum::<usize>();
        let position = |(hash, component)| {
            *self.positions.entry(hash).or_insert_with(|| {
                self.footprint += footprint::of_artifact(&component);
                self.components.push(component);
                self.components.len() - 1
            })
        };
        let components = components.into_iter().map(position).collect();
        self.listings.insert(listing, Listing { components, unnamed });
    }
}

fn hash_of(component: &Artifact) -> Hash {
    let mut bytes = Vec::with_capacity(256);
    let mut add = |tag: u8, field: &[u8]| {
        bytes.push(tag);
        bytes.extend((field.len() as u64).to_be_bytes());
        bytes.extend(field);
    };
    add(0, component.sha256.as_bytes());
    // The name of a subject has the digest of its SBOM.
    if !component.is_sbom_subject() {
        add(1, component.name.as_bytes());
    }
    for (name, value) in &component.metadata {
        add(2, name.as_bytes());
        add(2, value.as_bytes());
    }
    for alias in &component.aliases {
        match alias {
            Identity::Digest(digest) => add(3, digest.as_bytes()),
            Identity::Commit(id) => add(4, id.as_bytes()),
            Identity::Package(package) => package.fields().iter().for_each(|field| add(5, field.as_bytes())),
        }
    }
    sha256(&[&bytes])
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::sbom::Sbom;

    fn listing(document: &[u8]) -> Hash {
        let Sbom { components, subject, unnamed, .. } = Sbom::parse(document).unwrap();
        let subject = Artifact { aliases: subject, ..Artifact::sbom_subject("it") };
        Hashed::new(components.into_iter().chain([subject]).collect(), unnamed).listing
    }

    #[test]
    fn a_listing_depends_on_what_a_verdict_reads_and_on_nothing_else() {
        let of = |serial: u8, subject: &str, components: Value| {
            let metadata = json!({"component": {"purl": subject}});
            let document = json!({"bomFormat": "CycloneDX", "serialNumber": serial, "metadata": metadata, "components": components});
            listing(document.to_string().as_bytes())
        };
        let (app, one) = ("pkg:npm/app@1", json!({"purl": "pkg:npm/a@1"}));
        let deb = |qualifiers: &str| json!({"purl": format!("pkg:deb/debian/b@1{qualifiers}")});
        assert_eq!(of(1, app, json!([one, deb("")])), of(2, app, json!([deb(""), one])));
        let different = [
            of(1, app, json!([one, deb("")])),
            of(1, "pkg:npm/app@2", json!([one, deb("")])),
            of(1, app, json!([one])),
            of(1, app, json!([one, {}])),
            of(1, app, json!([one, deb("?epoch=2")])),
            of(1, app, json!([one, deb("?distro=debian-12")])),
            of(1, app, json!([one, deb("?upstream=c")])),
        ];
        assert_eq!(std::collections::BTreeSet::from(different).len(), different.len());
    }

    /// If this fails, change [`LISTING`] together with the expected hash.
    #[test]
    fn the_listings_of_real_sboms_keep_their_meaning() {
        macro_rules! listings {
            ($($name:literal),*) => { [$(*listing(include_bytes!(concat!("../../tests/sboms/image/", $name))).as_bytes()),*] };
        }
        let mut listings = listings!(
            "syft.cdx.json",
            "syft.cdx.xml",
            "syft.github.json",
            "syft.json",
            "syft.purls",
            "syft.spdx",
            "syft.spdx.json",
            "trivy.cdx.json",
            "trivy.cosign-vuln.json",
            "trivy.github.json",
            "trivy.json",
            "trivy.spdx",
            "trivy.spdx.json"
        );
        listings.sort_unstable();
        assert_eq!(
            sha256(&[listings.as_flattened()]).to_string(),
            "844426d936ad8eb13f85035ced8d53bb0d8f8c7fb08690ac8cbbebf9bb7e857a"
        );
    }
}
