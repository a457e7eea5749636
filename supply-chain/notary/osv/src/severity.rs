//! The severity that an OSV record states. It is only shown, and never decides what is blocked.

use cvss::Cvss;
use quorate_notary::rule::Severity;
use serde_json::Value;

/// The database's own rating, or else the highest that the record's scores yield. Text that is not understood counts for nothing.
pub(crate) fn of_record(database_specific: &Value, scores: &Value) -> Severity {
    let texts = || scores.as_array().into_iter().flatten().filter_map(|entry| entry["score"].as_str());
    let of_vector = |text: &str| of_word(text.parse::<Cvss>().ok()?.severity().as_str());
    // Ubuntu gives its own rating as a score.
    let own = database_specific["severity"].as_str().into_iter().chain(texts()).find_map(of_word);
    own.or_else(|| texts().filter_map(of_vector).max()).unwrap_or(Severity::Unknown)
}

fn of_word(word: &str) -> Option<Severity> {
    Some(match word.to_ascii_lowercase().as_str() {
        "critical" => Severity::Critical,
        "high" | "important" => Severity::High,
        "medium" | "moderate" => Severity::Medium,
        "low" | "negligible" | "none" => Severity::Low,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    // Their base scores are 10.0, 5.3 and 9.3.
    const V3_CRITICAL: &str = "CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:C/C:H/I:H/A:H";
    const V3_MEDIUM: &str = "CVSS:3.0/AV:N/AC:L/PR:N/UI:N/S:U/C:L/I:N/A:N";
    const V4_CRITICAL: &str = "CVSS:4.0/AV:N/AC:L/AT:N/PR:N/UI:N/VC:H/VI:H/VA:H/SC:N/SI:N/SA:N";

    #[test]
    fn a_rating_takes_precedence_over_the_highest_score() {
        for (rating, scores, expected) in [
            (None, &[V3_MEDIUM][..], Severity::Medium),
            (None, &[V3_MEDIUM, V4_CRITICAL], Severity::Critical),
            (None, &["CVSS:3.1/AV:?", V3_CRITICAL], Severity::Critical),
            (None, &[V3_CRITICAL, "low"], Severity::Low),
            (Some("MODERATE"), &[V3_CRITICAL], Severity::Medium),
            (Some("unrated"), &["7"], Severity::Unknown),
        ] {
            let scores: Value = scores.iter().map(|score| json!({"score": score})).collect();
            assert_eq!(of_record(&json!({"severity": rating}), &scores), expected, "{rating:?} {scores}");
        }
        assert_eq!(of_record(&json!(1), &json!("high")), Severity::Unknown);
    }
}
