//! The URLs of a bucket and of the token service.

use reqwest::Url;

use super::environment::Environment;
use crate::settings::is_true;

pub(super) const DEFAULT_REGION: &str = "us-east-1";

/// Where a bucket is, in whichever region.
pub(super) struct Endpoint {
    /// `None` stands for Amazon S3.
    pub(super) configured: Option<Url>,
    bucket: String,
    style: Style,
    is_dual_stack: bool,
}

#[derive(PartialEq, Eq)]
enum Style {
    Path,
    Host,
    /// The configured URL already names the bucket, which is a convention of `object_store`.
    Complete,
}

impl Endpoint {
    pub(super) fn of(environment: &Environment, bucket: &str) -> Result<Self, String> {
        let configured = configured(environment, "s3")?;
        if environment.is_on("use_fips_endpoint") {
            return Err("use_fips_endpoint (AWS_USE_FIPS_ENDPOINT) is not supported, because the \
                cryptography of this program is not validated; unset it"
                .to_owned());
        }
        if environment.setting("s3.use_accelerate_endpoint").is_some_and(is_true) {
            return Err("use_accelerate_endpoint is not supported; choose another profile".to_owned());
        }
        if let Some(url) = configured.as_ref().filter(|url| url.scheme() == "http")
            && !environment.variable("AWS_ALLOW_HTTP").is_some_and(is_true)
        {
            let origin = url.origin().ascii_serialization();
            return Err(format!("the endpoint {origin} has no TLS, and AWS_ALLOW_HTTP=true is not set"));
        }
        let is_virtual = environment.variable("AWS_VIRTUAL_HOSTED_STYLE_REQUEST").is_some_and(is_true);
        let style = match environment.setting("s3.addressing_style") {
            _ if is_virtual && configured.is_some() => Style::Complete,
            style if is_virtual || style == Some("virtual") => Style::Host,
            _ => Style::Path,
        };
        let is_dual_stack = environment.is_on("use_dualstack_endpoint")
            || environment.setting("s3.use_dualstack_endpoint").is_some_and(is_true);
        Ok(Self { configured, bucket: bucket.to_owned(), style, is_dual_stack })
    }

    /// The URL of the bucket, without a slash at its end.
    pub(super) fn url(&self, region: &str) -> Result<String, String> {
        let url = match &self.configured {
            Some(url) => url.clone(),
            None => of_amazon(if self.is_dual_stack { "s3.dualstack" } else { "s3" }, region)?,
        };
        let (base, bucket) = (url.as_str().trim_end_matches('/'), &self.bucket);
        Ok(match self.style {
            Style::Complete => base.to_owned(),
            Style::Host if url.domain().is_some() && is_label(bucket) => {
                base.replacen("://", &format!("://{bucket}."), 1)
            }
            _ => format!("{base}/{bucket}"),
        })
    }
}

/// The service that exchanges a web identity for credentials.
pub(super) fn token_service(environment: &Environment) -> Result<Url, String> {
    match configured(environment, "sts")? {
        Some(url) if url.scheme() == "https" => Ok(url),
        Some(_) => {
            Err("a web identity is sent only over TLS; set AWS_ENDPOINT_URL_STS to an https:// URL"
                .to_owned())
        }
        None => of_amazon("sts", environment.region().unwrap_or(DEFAULT_REGION)),
    }
}

fn configured(environment: &Environment, service: &str) -> Result<Option<Url>, String> {
    let text = environment
        .variable(&format!("AWS_ENDPOINT_URL_{}", service.to_ascii_uppercase()))
        .or(environment.variable("AWS_ENDPOINT_URL"))
        .or(environment.variable("AWS_ENDPOINT").filter(|_| service == "s3"))
        .or(environment.services.get(&format!("{service}.endpoint_url")).map(String::as_str))
        .or(environment.setting("endpoint_url"));
    let Some(text) = text.filter(|_| !environment.is_on("ignore_configured_endpoint_urls")) else {
        return Ok(None);
    };
    let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
    url.map(Some).ok_or_else(|| format!("the endpoint {text} is not an https:// or http:// URL"))
}

fn of_amazon(service: &str, region: &str) -> Result<Url, String> {
    let domain = match region.split('-').next() {
        _ if !is_label(region) => return Err(format!("{region:?} is not the name of a region")),
        _ if region.contains("-iso") => return Err(format!("the region {region} needs AWS_ENDPOINT_URL")),
        Some("cn") => "amazonaws.com.cn",
        Some("eusc") => "amazonaws.eu",
        _ => "amazonaws.com",
    };
    Url::parse(&format!("https://{service}.{region}.{domain}")).map_err(|error| error.to_string())
}

/// Whether it can be one part of a host name.
fn is_label(name: &str) -> bool {
    !name.is_empty() && name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'))
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONFIG: &str = "[default]\nregion = eu-west-1\n\
        [profile own]\nendpoint_url = https://profile.example\n\
        [profile split]\nendpoint_url = https://profile.example\nservices = local\n\
        [services local]\ns3 =\n  endpoint_url = https://service.example/base/\n\
        [profile \"by host\"]\ns3 =\n  addressing_style = virtual\n\
        [profile dangling]\nservices = absent\n\
        [profile fast]\ns3 =\n  use_accelerate_endpoint = true\n";

    /// The URLs of the bucket and of the token service, or the error. Nothing is sent.
    fn resolved(variables: &str) -> Result<String, String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, CONFIG).unwrap();
        let variables = format!("AWS_CONFIG_FILE={},{variables}", file.path().display());
        let pairs = variables.split(',').filter_map(|pair| pair.split_once('='));
        let environment =
            Environment::read(pairs.map(|(name, value)| (name.into(), value.into())).collect())?;
        let url = Endpoint::of(&environment, "b")?.url(environment.region().unwrap_or(DEFAULT_REGION))?;
        Ok(format!("{url} {}", token_service(&environment)?))
    }

    #[test]
    fn the_endpoint_is_that_of_the_aws_cli() {
        for (variables, expected) in [
            (
                "AWS_ENDPOINT_URL=",
                "https://s3.eu-west-1.amazonaws.com/b https://sts.eu-west-1.amazonaws.com/",
            ),
            ("AWS_DEFAULT_REGION=us-west-2", "https://s3.us-west-2.amazonaws.com/b"),
            (
                "AWS_REGION=cn-north-1,AWS_DEFAULT_REGION=us-west-2",
                "https://s3.cn-north-1.amazonaws.com.cn/b",
            ),
            ("AWS_USE_DUALSTACK_ENDPOINT=true", "https://s3.dualstack.eu-west-1.amazonaws.com/b"),
            ("AWS_PROFILE=own", "https://profile.example/b https://profile.example/"),
            ("AWS_PROFILE=split", "https://service.example/base/b https://profile.example/"),
            ("AWS_PROFILE=split,AWS_ENDPOINT_URL=https://all", "https://all/b https://all/"),
            ("AWS_ENDPOINT_URL_S3=https://s3,AWS_ENDPOINT_URL=https://all", "https://s3/b https://all/"),
            (
                "AWS_PROFILE=own,AWS_IGNORE_CONFIGURED_ENDPOINT_URLS=true",
                "https://s3.us-east-1.amazonaws.com/b",
            ),
            ("AWS_PROFILE=by host,AWS_ENDPOINT_URL=https://all:9", "https://b.all:9 "),
            ("AWS_PROFILE=by host,AWS_ENDPOINT_URL=https://127.0.0.1", "https://127.0.0.1/b"),
            ("AWS_VIRTUAL_HOSTED_STYLE_REQUEST=true,AWS_ENDPOINT_URL=https://b.all", "https://b.all "),
            ("AWS_ENDPOINT_URL_S3=http://s3,AWS_ALLOW_HTTP=TRUE", "http://s3/b"),
        ] {
            let found = resolved(variables);
            assert!(found.as_ref().is_ok_and(|it| it.starts_with(expected)), "{variables}: {found:?}");
        }
    }

    #[test]
    fn a_setting_that_cannot_be_followed_is_an_error() {
        for (variables, expected) in [
            ("AWS_PROFILE=onw", "the profile onw (AWS_PROFILE) is neither in"),
            ("AWS_PROFILE=dangling", "no section [services absent]"),
            ("AWS_PROFILE=fast", "use_accelerate_endpoint is not supported"),
            ("AWS_USE_FIPS_ENDPOINT=true", "(AWS_USE_FIPS_ENDPOINT) is not supported"),
            ("AWS_ENDPOINT_URL=minio.example:9000", "is not an https:// or http:// URL"),
            ("AWS_ENDPOINT_URL=HTTP://minio.example:9000", "http://minio.example:9000 has no TLS"),
            ("AWS_ENDPOINT_URL=http://minio.example,AWS_ALLOW_HTTP=requester", "has no TLS"),
            ("AWS_ENDPOINT_URL=http://minio.example,AWS_ALLOW_HTTP=true", "only over TLS"),
            ("AWS_REGION=other.example/", "is not the name of a region"),
        ] {
            let found = resolved(variables);
            assert!(found.as_ref().is_err_and(|it| it.contains(expected)), "{variables}: {found:?}");
        }
    }
}
