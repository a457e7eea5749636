//! Exit codes and advice for the errors of `quorate-notary`.

use quorate_notary::authorship::AuthorshipError;
use quorate_notary::{AdvisoryError, Error, GitError, ImageError, SourceError};

use super::{CliError, Exit};
use crate::output::text;

impl From<Error> for CliError {
    fn from(error: Error) -> Self {
        match error {
            Error::Client(error) => error.into(),
            Error::File(error) => error.into(),
            Error::Authorship(error) => error.into(),
            Error::Source(error) => source_error(&error),
            Error::Git(error) => git_error(&error),
            Error::Image(error) => image_error(&error),
            Error::Repository { .. } => Self::message(
                Exit::Error,
                error,
                "name a suite as apt://DIR/dists/SUITE, or a yum repository as yum://DIR; DIR may be an https URL",
            ),
            Error::KeyringNeeded { .. } => Self::usage(
                error,
                "give the publisher's public key with --keyring FILE, or vouch for the metadata with --no-signature-check",
            ),
            Error::RepositorySignature { .. } => Self::unverified(
                error,
                "check that --keyring has the publisher's current key, and that the mirror is complete and up to date",
            ),
            Error::Receipt { .. } => {
                Self::unverified(error, "`quorate policy show` shows whose signatures are required")
            }
            Error::SbomWithoutSubject => Self::usage(
                "--sbom has nothing to be attached to",
                "also name the artifact that it describes",
            ),
            Error::RetrustRequired { .. } => Self::message(
                Exit::NotFound,
                error,
                "`quorate explain ARTIFACT` shows who untrusted it; a notary trusts it again with `quorate notarize ARTIFACT --retrust`",
            ),
            Error::LiftDenied { .. } => Self::message(
                Exit::NotFound,
                error,
                "`quorate explain ARTIFACT` shows why; only a notary or an administrator can lift it, with `quorate notarize ARTIFACT --retrust`",
            ),
            Error::TooLarge { .. } => Self::message(
                Exit::NotFound,
                error,
                "a notary removes the excess with `quorate retract` (docs/verdicts.md#limits)",
            ),
            Error::NoSuchDocument { .. } => {
                Self::message(Exit::NotFound, error, "`quorate explain ARTIFACT` lists its documents")
            }
            Error::Advisory(AdvisoryError::LiftDenied(_) | AdvisoryError::NotCovered { .. }) => {
                Self::message(Exit::NotFound, error, "nothing was changed")
            }
            Error::Advisory(_) => Self::usage(error.to_string(), "nothing was changed"),
            Error::SbomChanged(_) => Self::unverified(
                error,
                "`quorate history KEY` shows when; `quorate notarize ARTIFACT --sbom FILE` attaches it again",
            ),
            Error::Incomplete { recorded, total, source } => incomplete(recorded, total, *source),
            Error::UnknownLeaf(_) | Error::FeatureDisabled(_) | Error::Internal(_) => Self::other(error),
        }
    }
}

/// Running the command again does not help if the caller lacks the authority, so such errors keep their own advice.
fn incomplete(recorded: usize, total: usize, source: Error) -> CliError {
    const REPEAT: &str = "fix the cause and run the same command again; artifacts that are already recorded get a second \
                          record, which is harmless";
    const SEALED: &str = "ask a notary or an administrator: the role builder cannot untrust, unsupport or change a sealed \
                          record. If `quorate explain ARTIFACT` shows no untrust, an earlier client left its seal behind, \
                          which a notary removes with `quorate notarize ARTIFACT --retrust`";
    let is_sealed = matches!(&source, Error::Client(error) if error.is_sealed());
    let keeps_advice = match &source {
        Error::Client(error) => error.lacks_authority(),
        source => matches!(source, Error::LiftDenied { .. }),
    };
    let source = CliError::from(source);
    let next = match source.exit().1 {
        _ if is_sealed => SEALED.to_owned(),
        Some(advice) if keeps_advice => advice,
        _ => REPEAT.to_owned(),
    };
    let done =
        format!("{} of {} are certainly recorded", text::thousands(recorded), text::count(total, "artifact"));
    CliError::Partly { done, next, source: Box::new(source) }
}

impl From<AuthorshipError> for CliError {
    fn from(error: AuthorshipError) -> Self {
        match error {
            AuthorshipError::Origin(_) => Self::other(error),
            AuthorshipError::Forged { .. } => Self::unverified(
                error,
                "the nodes certified a forged signature: keep the receipt, and stop relying on this cluster until it is explained",
            ),
        }
    }
}

fn source_error(error: &SourceError) -> CliError {
    let next: &str = match error {
        SourceError::InvalidHash { .. } => "write a hash as hash: and the 64 hex digits of a SHA-256",
        SourceError::InvalidCommit(_) => {
            "write a commit as git://PATH@REV, such as git://.@HEAD or git://.@v1.0..v1.1"
        }
        SourceError::InvalidRevision(_) => "name a commit, a branch, a tag, or a range such as v1.0..v1.1",
        SourceError::InvalidPackage(_) => "write pkg:TYPE/NAME@VERSION, such as pkg:pypi/six@1.16.0",
        SourceError::InvalidRange { .. } => {
            "correct the range and keep it in quotes; docs/version-ranges.md lists the forms"
        }
        SourceError::MissingPath(scheme) => &format!("write {scheme}://PATH"),
        SourceError::NothingFound(_) => {
            "name files, directories that hold files, git://PATH@REV, --git RANGE, hash:HEX, or --hashes LIST"
        }
        SourceError::NotSingle(_) => {
            "name a single one: a file, git://PATH@REV, oci://PATH@sha256:HEX, or hash:HEX"
        }
        SourceError::NotFileOrDirectory(_) => {
            "name regular files; to record something else, hash it yourself and give hash:HEX"
        }
        SourceError::SpecialFileInDirectory(_) => "leave it out with --exclude",
        SourceError::EmptyDirectory(_) => "check the path",
        SourceError::UnreadablePackage { sha256, .. } => &format!(
            "download or build it again; to name only its bytes, give hash:{sha256}, and in a directory use --exclude"
        ),
        SourceError::EmptySbom(_) => "check what the tool that generated it scanned",
        SourceError::Sbom { .. } => {
            "give CycloneDX as JSON or XML, or SPDX as JSON, YAML or tag-value; it may be inside an attestation"
        }
        SourceError::Keyring(_) => {
            "--keyring takes public keys as `gpg --export` writes them, and needs gpgv (the package gpgv or gnupg2)"
        }
        SourceError::HashList { .. } => {
            "write the list with `sha256sum FILE... > LIST`: an artifact is known by its SHA-256 alone"
        }
    };
    CliError::usage(error, next)
}

fn git_error(error: &GitError) -> CliError {
    let (exit, next) = match error {
        GitError::Failed { .. } => {
            (Exit::Error, "`git -C PATH rev-parse REV` shows whether git knows the revision")
        }
        GitError::Ambiguous { .. } => {
            (Exit::Usage, "write refs/tags/NAME for the tag, or refs/heads/NAME for the branch")
        }
        GitError::MissingSubmodule(_) => (Exit::Error, "`git submodule update --init` checks it out"),
        GitError::MissingHistory { .. } => (
            Exit::Error,
            "`git fetch --unshallow` completes a shallow clone; git://PATH@REV needs only the commit itself",
        ),
        GitError::WrongObject { .. } => {
            (Exit::Unverified, "`git fsck` checks the repository; a fresh clone has the right commit")
        }
    };
    CliError::message(exit, error, next)
}

fn image_error(error: &ImageError) -> CliError {
    let piped = |program: &str, image: &str| {
        format!("or pipe `{program} save {image}` into the same command with oci://-")
    };
    match error {
        ImageError::InvalidName { program, .. } => CliError::usage(
            error,
            format!("write {program}://NAME:TAG, {program}://NAME@sha256:HEX or {program}://ID"),
        ),
        ImageError::UnsupportedHost { program, image, .. } => {
            CliError::usage(error, format!("set it to unix://PATH, {}", piped(program, image)))
        }
        ImageError::Export { program, variable, image, .. } => {
            let next = format!(
                "the daemon must run and have the image (`{program} pull`); name another socket with \
                 {variable}=unix://PATH, {}",
                piped(program, image)
            );
            CliError::message(Exit::Error, error, next)
        }
        ImageError::InvalidReference(_) => CliError::usage(
            error,
            "write registry://HOST/NAME:TAG or registry://HOST/NAME@sha256:HEX; credentials come from `docker login`",
        ),
        ImageError::NotInRegistry(_) => {
            CliError::message(Exit::Error, error, "check the name and the tag, and that the image was pushed")
        }
        ImageError::Denied { registry, .. } => {
            let next =
                format!("check the name, and run `docker login {registry}` or `podman login {registry}`");
            CliError::message(Exit::Error, error, next)
        }
        ImageError::Registry { .. } => CliError::message(
            Exit::Error,
            error,
            "check the host, the port and HTTPS_PROXY; a private certificate authority belongs in \
             /etc/docker/certs.d/HOST/ca.crt or SSL_CERT_FILE",
        ),
        ImageError::RegistrySettings { .. } => CliError::message(
            Exit::Error,
            error,
            "correct the file; DOCKER_CONFIG and REGISTRY_AUTH_FILE select other credential files",
        ),
        ImageError::Archive { .. } => CliError::usage(
            error,
            "`docker save` and `podman save` write one; it may be compressed with gzip, zstd, xz or bzip2",
        ),
        ImageError::NotFound { .. } => {
            CliError::usage(error, "write oci://PATH:TAG or oci://PATH@sha256:HEX; oci://PATH means all")
        }
        ImageError::Malformed { .. } => CliError::usage(
            error,
            "name a container image: in a registry, an OCI layout, a skopeo directory, or an archive that \
             `docker save` or `podman save` wrote; oci://PATH:TAG takes one image of a layout",
        ),
        ImageError::Corrupt { .. } => {
            CliError::unverified(error, "do not run it; fetch it again from its source")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_keep_their_exit_codes_and_advice() {
        let exit = |error: Error| CliError::from(error).exit();
        let failed = || GitError::Failed { repository: ".".into(), message: String::new() };
        assert_eq!(exit(SourceError::NothingFound(None).into()).0.code(), 2);
        assert_eq!(exit(failed().into()).0.code(), 1);
        let shallow = GitError::MissingHistory { revision: "HEAD".into(), source: Box::new(failed()) };
        assert!(exit(shallow.into()).1.unwrap().contains("--unshallow"));
    }
}
