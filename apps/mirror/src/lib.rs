//! Keeps a verified copy of a ledger in SQLite or PostgreSQL.
