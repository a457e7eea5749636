//! The settings of `object_store` that the requests which it does not send itself must follow too.

use object_store::aws::AmazonS3Builder;

pub(crate) struct Settings {
    pub(crate) is_request_payer: bool,
    /// The headers of a new object. `None` with a key of the customer (SSE-C), which only the library handles.
    pub(crate) encryption: Option<Vec<(&'static str, String)>>,
}

impl Settings {
    pub(crate) fn of(builder: &AmazonS3Builder) -> Self {
        let get = |key: &str| builder.get_config_value(&key.parse().ok()?);
        let headers = [
            ("x-amz-server-side-encryption", get("server_side_encryption")),
            ("x-amz-server-side-encryption-aws-kms-key-id", get("sse_kms_key_id")),
            (
                "x-amz-server-side-encryption-bucket-key-enabled",
                get("sse_bucket_key_enabled").map(|value| is_true(&value).to_string()),
            ),
        ];
        let headers = headers.into_iter().filter_map(|(name, value)| Some((name, value?)));
        Self {
            is_request_payer: get("request_payer")
                .is_some_and(|value| is_true(&value) || value.eq_ignore_ascii_case("requester")),
            encryption: get("sse_customer_key_base64").is_none().then(|| headers.collect()),
        }
    }
}

/// The spellings that the library accepts.
pub(crate) fn is_true(value: &str) -> bool {
    ["true", "1", "on", "yes", "y"].contains(&value.to_ascii_lowercase().as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encryption_is_that_of_the_library() {
        let kms = Settings::of(
            &AmazonS3Builder::new().with_sse_kms_encryption("alias/backups").with_request_payer(true),
        );
        let values: Vec<_> = kms.encryption.unwrap().into_iter().map(|(_, value)| value).collect();
        assert_eq!(values, ["aws:kms", "alias/backups"]);
        assert!(kms.is_request_payer);
        assert_eq!(Settings::of(&AmazonS3Builder::new()).encryption, Some(Vec::new()));
        assert_eq!(Settings::of(&AmazonS3Builder::new().with_ssec_encryption("a2V5")).encryption, None);
    }
}
