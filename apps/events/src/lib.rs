//! Appends events from pipes, files and OpenTelemetry to a ledger.
