//! The default retention of a bucket with Object Lock.
//!
//! A store locks each object for one period after its creation. A backup needs its oldest objects for longer than that, and replaces its
//! lock and its manifest too often to keep every version for a period. So the former are renewed, and the latter are locked briefly.

use std::io;

use chrono::{DateTime, SecondsFormat};
use object_store::{PutMode, signer::Method};
use quorate_archive::ArchiveError;
use quorate_base::time::clock::{self, Stopwatch};
use reqwest::StatusCode;
use serde::Deserialize;

use crate::{
    objects::{Objects, seconds},
    signed::Request,
};

const DAY: u64 = 86_400;
/// The seconds of a brief lock. They are ample for a request to arrive, because the store refuses a date that has passed.
pub(crate) const BRIEF: u64 = 120;
/// A lock is renewed once this part of its period has passed.
const RENEWAL_DIVISOR: u64 = 20;

const PUT_PERMISSION: &str = "s3:PutObjectRetention";

/// What a bucket does with new objects.
pub(crate) enum Protection {
    None,
    Retention(Retention),
    /// The credentials may not ask.
    Unknown(String),
}

pub(crate) struct Retention {
    objects: Objects,
    mode: String,
    /// In seconds.
    pub(crate) period: u64,
    /// A time by the store's clock, and the time since.
    clock: (u64, Stopwatch),
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Configuration {
    rule: Option<Rule>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Rule {
    default_retention: Option<DefaultRetention>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct DefaultRetention {
    mode: String,
    days: Option<u64>,
    years: Option<u64>,
}

/// The lock of an object.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Lock {
    mode: String,
    retain_until_date: String,
}

impl Protection {
    pub(crate) fn of(objects: &Objects) -> Result<Self, ArchiveError> {
        let response =
            Request { query: vec![("object-lock", String::new())], ..Request::default() }.send(objects)?;
        // Stores without the feature respond in all of these ways.
        if matches!(response.status.as_u16(), 400 | 404 | 405 | 501) {
            return Ok(Self::None);
        }
        let failed = || ArchiveError::io("read the bucket's retention", objects.path(""));
        let response = match response.require("s3:GetBucketObjectLockConfiguration") {
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
                return Ok(Self::Unknown(error.to_string()));
            }
            response => response.map_err(failed())?,
        };
        let configuration: Configuration = response.parse().map_err(failed())?;
        let Some(DefaultRetention { mode, days, years }) =
            configuration.rule.and_then(|rule| rule.default_retention)
        else {
            return Ok(Self::None);
        };
        let period =
            days.unwrap_or(0).saturating_add(years.unwrap_or(0).saturating_mul(365)).saturating_mul(DAY);
        let now = response.time().unwrap_or_else(|| clock::now().as_secs());
        Ok(Self::Retention(Retention {
            objects: objects.clone(),
            mode,
            period,
            clock: (now, Stopwatch::start()),
        }))
    }

    pub(crate) const fn retention(&self) -> Option<&Retention> {
        if let Self::Retention(retention) = self { Some(retention) } else { None }
    }
}

impl Retention {
    /// The seconds after which [`Retention::renew`] has work again.
    pub(crate) const fn interval(&self) -> u64 {
        self.period / RENEWAL_DIVISOR
    }

    /// Locks the current version of an object for a whole period, unless that was done recently.
    pub(crate) fn renew(&self, name: &str) -> Result<(), ArchiveError> {
        let failed = || ArchiveError::io("renew the retention lock of", self.objects.path(name));
        let query = vec![("retention", String::new())];
        let response =
            Request { query: query.clone(), ..Request::of(Method::GET, name) }.send(&self.objects)?;
        let lock: Lock = match response.status {
            // For an object without a lock, MinIO responds with the former, and Amazon S3 with the latter.
            StatusCode::BAD_REQUEST | StatusCode::NOT_FOUND => Lock::default(),
            _ => response.require("s3:GetObjectRetention").and_then(|it| it.parse()).map_err(failed())?,
        };
        let until =
            DateTime::parse_from_rfc3339(&lock.retain_until_date).map_or(0, |date| seconds(date.to_utc()));
        let left = until.saturating_sub(self.now());
        if left >= self.period - self.interval() {
            return Ok(());
        }
        // A running lock cannot change its mode.
        let mode = if left > 0 { &lock.mode } else { &self.mode };
        let body = format!(
            r#"<Retention xmlns="http://s3.amazonaws.com/doc/2006-03-01/"><Mode>{mode}</Mode><RetainUntilDate>{}</RetainUntilDate></Retention>"#,
            self.date_in(self.period)
        );
        let request = Request { query, body: body.into(), ..Request::of(Method::PUT, name) };
        request.send(&self.objects)?.require(PUT_PERMISSION).map(drop).map_err(failed())
    }

    /// Like [`Objects::put`], with a lock of [`BRIEF`] seconds.
    pub(crate) fn put_briefly(&self, name: &str, bytes: &[u8], mode: PutMode) -> Result<bool, ArchiveError> {
        let Some(mut headers) = self.objects.connection().settings.encryption.clone() else {
            return self.objects.put(name, bytes, mode);
        };
        let condition = match mode {
            PutMode::Update(version) => ("if-match", version.e_tag.unwrap_or_default()),
            _ => ("if-none-match", "*".to_owned()),
        };
        headers.extend([
            condition,
            ("x-amz-object-lock-mode", self.mode.clone()),
            ("x-amz-object-lock-retain-until-date", self.date_in(BRIEF)),
        ]);
        let response = Request { headers, body: bytes.to_vec(), ..Request::of(Method::PUT, name) }
            .send(&self.objects)?;
        if matches!(response.status, StatusCode::PRECONDITION_FAILED | StatusCode::NOT_FOUND) {
            return self.objects.holds(name, bytes);
        }
        response
            .require(PUT_PERMISSION)
            .map(|_| true)
            .map_err(ArchiveError::io("write", self.objects.path(name)))
    }

    pub(crate) fn now(&self) -> u64 {
        self.clock.0 + self.clock.1.elapsed().as_secs()
    }

    fn date_in(&self, seconds: u64) -> String {
        let time = i64::try_from(self.now().saturating_add(seconds))
            .ok()
            .and_then(|time| DateTime::from_timestamp(time, 0));
        time.unwrap_or_default().to_rfc3339_opts(SecondsFormat::Secs, true)
    }
}
