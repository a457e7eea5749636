//! Tests of a real gateway in front of an in-memory cluster. `tests/scenarios` has those that need real nodes or other tools.
#![expect(clippy::unwrap_used, reason = "a panic fails the test")]

mod admission;
mod admission_exits;
mod admission_paths;
mod admission_registries;
mod api;
mod api_attestations;
mod api_conditions;
mod api_fields;
mod api_replay;
mod console;
mod full_disk;
mod harness;
mod limits;
mod mock;
mod otlp;
mod ranges;
mod rekor;
mod routing;
mod trail_name;
