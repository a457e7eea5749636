//! Gives `tests/fuzz` what the webhooks read from an `AdmissionReview`.

use quorate_notary::RegistryImage;

use super::images::digest_in;
use super::review::{Request, spec_pointer};

/// The images that the webhooks find in a review, each as a JSON pointer into its object and a reference.
///
/// # Panics
/// If an image that the old object lacks counts as kept, or if the digest of a reference has two readings.
pub fn fuzz_admission_review(body: &[u8]) -> Option<Vec<(String, String)>> {
    let request = Request::parse(body).ok()?;
    assert!(request.describe().starts_with(request.kind()));
    let change = request.change_of(None).ok()?;
    assert!(!request.is_pod() || !(request.is_copy() || change.scales_down));

    let old = change.old_spec.images();
    let (kept, added) = change.spec.kept_and_added(&change.old_spec);
    assert!(kept.iter().all(|image| old.iter().any(|it| it.reference == image.reference)));
    let mut found = Vec::new();
    for image in kept.iter().chain(&added) {
        assert!(image.earlier_pin(&old).is_none_or(|pin| pin.starts_with(image.reference)));
        let digest = RegistryImage::parse(image.reference).ok().and_then(|it| it.digest());
        assert!(digest.is_none() || digest == digest_in(image.reference));
        let pointer = format!("{}{}", spec_pointer(request.kind()), image.pointer());
        found.push((pointer, image.reference.to_owned()));
    }
    Some(found)
}
