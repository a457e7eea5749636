//! The fuzz target of the reader.

use crate::affected::Affected;
use crate::record::Record;
use crate::values::Values;

/// Returns whether `input` has a record that is completely understood.
///
/// # Panics
/// If a range changes when it is stored, because readers would then refuse or pass other versions than the record names.
pub fn accepts(input: &[u8]) -> bool {
    let Ok(mut values) = Values::new(input) else { return false };
    let mut is_accepted = false;
    while let Ok(Some((_, text))) = values.next() {
        for record in Record::parse("input", text.unwrap_or_default()).records.into_iter().flatten() {
            let affected = Affected::read(&record, &[]);
            for range in &affected.ranges {
                let stored = serde_json::to_value(range)
                    .and_then(serde_json::from_value::<quorate_notary::PackageRange>);
                assert_eq!(stored.ok().map(|it| it.versions()), Some(range.versions()), "{range}");
            }
            is_accepted |= record.flaws.is_empty() && affected.flaws.is_empty();
        }
    }
    is_accepted
}
