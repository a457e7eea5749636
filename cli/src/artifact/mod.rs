//! Artifacts: files, folders, commits, images, packages and bare hashes, identified by their SHA-256.
//!
//! Contract: an artifact is hashed on this machine, and only its digest and a [`Record`] about it go into the ledger,
//! under a key of 64 lowercase hex digits. The digest of a file is that of its bytes; the digest of a commit is that of the
//! commit object's bytes (what `git cat-file commit` prints), which name its tree and parents. Two artifacts with the same
//! bytes are one: they have one key. `folder`, `image`, `package` and `sbom` say what is hashed of the others.
//!
//! Everything is hashed before anything is written, so that an unreadable file stops the command before it has done
//! anything.

mod collect;
mod digest;
mod exclude;
mod folder;
mod git;
mod hash_list;
mod image;
mod ledger;
mod package;
mod receipts;
mod record;
mod sbom;
mod source;
mod wrapper_key;

pub(crate) use collect::{collect, collect_one};
pub(crate) use digest::{Artifact, Found, Kind, digest_all, sha256_of_file};
pub(crate) use ledger::{NewRecord, read_records, wrapper_record, write_records};
pub(crate) use receipts::{receipt_file, save_receipts};
pub(crate) use record::{Record, Status};
pub(crate) use sbom::{Attachment, Sbom, package_of};
pub(crate) use source::{Source, parse_attribute};
