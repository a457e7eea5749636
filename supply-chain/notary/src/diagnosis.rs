//! The kind, the reason and the next step of each [`Error`].

use quorate_core::failure::{Diagnose, Diagnosis, Kind};

use crate::error::{AdvisoryError, Error, GitError, ImageError, ReleaseError, SourceError};

impl Diagnose for Error {
    fn diagnose(&self) -> Diagnosis<'_> {
        match self {
            Self::Client(error) => error.diagnose(),
            Self::File(error) => error.diagnose(),
            Self::Authorship(error) => error.diagnose(),
            Self::Source(error) => error.diagnose(),
            Self::Git(error) => error.diagnose(),
            Self::Image(error) => error.diagnose(),
            Self::Advisory(error) => error.diagnose(),
            Self::Release(error) => error.diagnose(),
            Self::Repository { .. } => Kind::Failed.advise(
                "name a suite as apt://DIR/dists/SUITE, or a yum repository as yum://DIR; DIR may be an https URL",
            ),
            Self::KeyringNeeded { .. } => Kind::Invalid.advise(
                "give the publisher's public key with --keyring FILE, or vouch for the metadata with --no-signature-check",
            ),
            Self::RepositorySignature { .. } => Kind::Unverified.advise(
                "check that --keyring has the publisher's current key, and that the mirror is complete and up to date",
            ),
            Self::Receipt { .. } => {
                Kind::Unverified.advise("`quorate policy show` shows whose signatures are required")
            }
            Self::SbomWithoutSubject => Kind::Invalid.advise("also name the artifact that it describes"),
            Self::RetrustRequired { .. } => Kind::Refused.diagnosis().because("retrust_required").advise(
                "`quorate explain ARTIFACT` shows who untrusted it; a notary trusts it again with `quorate notarize ARTIFACT --retrust`",
            ),
            Self::LiftDenied { .. } => Kind::Refused.diagnosis().because("lift_denied").advise(
                "`quorate explain ARTIFACT` shows why; only a notary or an administrator can lift it, with `quorate notarize ARTIFACT --retrust`",
            ),
            Self::TooLarge { .. } => Kind::Refused
                .advise("a notary removes the excess with `quorate retract` (docs/notarizing.md#limits)")
                .because("invalid_argument"),
            Self::NoSuchDocument { .. } => Kind::NotFound.advise("`quorate explain ARTIFACT` lists its documents"),
            Self::SbomChanged(_) => Kind::Unverified.advise("`quorate history KEY` shows when; `quorate notarize ARTIFACT --sbom FILE` attaches it again"),
            Self::Incomplete { source, .. } => incomplete(source),
            Self::UnknownLeaf(_) | Self::FeatureDisabled(_) | Self::Internal(_) => Kind::Failed.diagnosis(),
        }
    }
}

/// Running the command again does not help if the caller lacks the authority, so such errors keep their own advice.
fn incomplete(source: &Error) -> Diagnosis<'_> {
    const REPEAT: &str = "fix the cause and run the same command again; artifacts that are already recorded get a second \
                          record, which is harmless";
    const SEALED: &str = "ask an administrator for the role builder to notarize, or ask a notary to untrust, unsupport or \
                          change a sealed record. If a record is sealed although `quorate explain ARTIFACT` shows no \
                          untrust, a notary removes the seal with `quorate notarize ARTIFACT --retrust`";
    match source {
        Error::Client(error) if error.is_sealed() => source.diagnose().advise(SEALED),
        Error::Client(error) if error.lacks_authority() => source.diagnose(),
        Error::LiftDenied { .. } => source.diagnose(),
        _ => source.diagnose().advise(REPEAT),
    }
}

impl Diagnose for AdvisoryError {
    fn diagnose(&self) -> Diagnosis<'_> {
        let diagnosis = match self {
            Self::LiftDenied(_) => Kind::Refused.diagnosis().because("lift_denied"),
            Self::NotCovered { .. } => Kind::NotFound.diagnosis(),
            _ => Kind::Invalid.diagnosis().because("invalid_argument"),
        };
        diagnosis.advise("nothing was changed")
    }
}

impl Diagnose for ReleaseError {
    fn diagnose(&self) -> Diagnosis<'_> {
        match self {
            Self::NotAnArtifact(_) => Kind::Invalid.advise("name its file, and attach an SBOM with --sbom"),
            Self::Withdrawn(release) => Kind::Refused.diagnosis().because("retrust_required").advise(format!(
                "use another version, or have a notary lift the withdrawal with `quorate notarize {} --retrust`",
                release.package()
            )),
            Self::NotAMember { release, .. } => Kind::NotFound.advise(format!(
                "check that these are the files that were built; `quorate release explain {release}` lists them, and \
                 `quorate notarize FILE --release {release}` adds one"
            )),
            Self::ApprovedOtherwise(release) => Kind::Refused.advise(format!(
                "`quorate release explain {release}` lists them; to change them, add --replace"
            )),
            Self::Size => Kind::Invalid.advise("notarize an archive of the files, or split the product"),
            Self::ReasonTooLong => Kind::Invalid.advise("shorten it, and link to the details; nothing was changed"),
            Self::Denied(_) | Self::NotAnnounced(_) => Kind::Refused.diagnosis().because("lift_denied").advise("ask a notary or an administrator"),
        }
    }
}

impl Diagnose for SourceError {
    fn diagnose(&self) -> Diagnosis<'_> {
        let next: &str = match self {
            Self::InvalidHash { .. } => "write a hash as hash: and the 64 hex digits of a SHA-256",
            Self::InvalidCommit(_) => {
                "write a commit as git://PATH@REV, such as git://.@HEAD or git://.@v1.0..v1.1"
            }
            Self::InvalidRevision(_) => "name a commit, a branch, a tag, or a range such as v1.0..v1.1",
            Self::InvalidPackage(_) => "write pkg:TYPE/NAME@VERSION, such as pkg:pypi/six@1.16.0",
            Self::InvalidRange { .. } => {
                "correct the range and keep it in quotes; docs/incidents.md lists the forms"
            }
            Self::MissingPath(scheme) => &format!("write {scheme}://PATH"),
            Self::NothingFound(_) => {
                "name files, directories that hold files, git://PATH@REV, --git RANGE, hash:HEX, or --hashes LIST"
            }
            Self::NotSingle(_) => {
                "name a single one: a file, git://PATH@REV, oci://PATH@sha256:HEX, or hash:HEX"
            }
            Self::NotFileOrDirectory(_) => {
                "name regular files; to record something else, hash it yourself and give hash:HEX"
            }
            Self::SpecialFileInDirectory(_) => "leave it out with --exclude",
            Self::EmptyDirectory(_) => "check the path",
            Self::UnreadablePackage { sha256, .. } => &format!(
                "download or build it again; to name only its bytes, give hash:{sha256}, and in a directory use --exclude"
            ),
            Self::EmptySbom(_) => "check what the tool that generated it scanned",
            Self::Sbom { .. } => {
                "give CycloneDX as JSON or XML, or SPDX as JSON, YAML or tag-value; it may be inside an attestation"
            }
            Self::Keyring(_) => {
                "--keyring takes public keys as `gpg --export` writes them, and needs gpgv (the package gpgv or gnupg2)"
            }
            Self::HashList { .. } => {
                "write the list with `sha256sum FILE... > LIST`: an artifact is known by its SHA-256 alone"
            }
        };
        Kind::Invalid.advise(next)
    }
}

impl Diagnose for GitError {
    fn diagnose(&self) -> Diagnosis<'_> {
        let (kind, next) = match self {
            Self::Failed { .. } => {
                (Kind::Failed, "`git -C PATH rev-parse REV` shows whether git knows the revision")
            }
            Self::Ambiguous { .. } => {
                (Kind::Invalid, "write refs/tags/NAME for the tag, or refs/heads/NAME for the branch")
            }
            Self::MissingSubmodule(_) => (Kind::Failed, "`git submodule update --init` checks it out"),
            Self::MissingHistory { .. } => (
                Kind::Failed,
                "`git fetch --unshallow` completes a shallow clone; git://PATH@REV needs only the commit itself",
            ),
            Self::WrongObject { .. } => {
                (Kind::Unverified, "`git fsck` checks the repository; a fresh clone has the right commit")
            }
        };
        kind.advise(next)
    }
}

impl Diagnose for ImageError {
    fn diagnose(&self) -> Diagnosis<'_> {
        let piped = |program: &str, image: &str| {
            format!("or pipe `{program} save {image}` into the same command with oci://-")
        };
        match self {
            Self::InvalidName { program, .. } => Kind::Invalid.advise(
                format!("write {program}://NAME:TAG, {program}://NAME@sha256:HEX or {program}://ID"),
            ),
            Self::UnsupportedHost { program, image, .. } => {
                Kind::Invalid.advise(format!("set it to unix://PATH, {}", piped(program, image)))
            }
            Self::Export { program, variable, image, .. } => {
                let next = format!(
                    "the daemon must run and have the image (`{program} pull`); name another socket with \
                     {variable}=unix://PATH, {}",
                    piped(program, image)
                );
                Kind::Failed.advise(next)
            }
            Self::InvalidReference(_) => Kind::Invalid.advise(
                "write registry://HOST/NAME:TAG or registry://HOST/NAME@sha256:HEX; credentials come from `docker login`",
            ),
            Self::NotInRegistry(_) => {
                Kind::Failed.advise("check the name and the tag, and that the image was pushed")
            }
            Self::Denied { registry, .. } => {
                let next =
                    format!("check the name, and run `docker login {registry}` or `podman login {registry}`");
                Kind::Failed.advise(next)
            }
            Self::Registry { .. } => Kind::Failed.advise(
                "check the host, the port and HTTPS_PROXY; a private certificate authority belongs in \
                 /etc/docker/certs.d/HOST/ca.crt or SSL_CERT_FILE",
            ),
            Self::RegistrySettings { .. } => Kind::Failed.advise(
                "correct the file; DOCKER_CONFIG and REGISTRY_AUTH_FILE select other credential files",
            ),
            Self::Archive { .. } => Kind::Invalid.advise(
                "`docker save` and `podman save` write one; it may be compressed with gzip, zstd, xz or bzip2",
            ),
            Self::NotFound { .. } => {
                Kind::Invalid.advise("write oci://PATH:TAG or oci://PATH@sha256:HEX; oci://PATH means all")
            }
            Self::Malformed { .. } => Kind::Invalid.advise(
                "name a container image: in a registry, an OCI layout, a skopeo directory, or an archive that \
                 `docker save` or `podman save` wrote; oci://PATH:TAG takes one image of a layout",
            ),
            Self::Corrupt { .. } => {
                Kind::Unverified.advise("do not run it; fetch it again from its source")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_keep_their_kinds_and_advice() {
        let failed = || GitError::Failed { repository: ".".into(), message: String::new() };
        assert_eq!(Error::from(SourceError::NothingFound(None)).diagnose().kind, Kind::Invalid);
        assert_eq!(Error::from(failed()).diagnose().kind, Kind::Failed);
        let shallow = GitError::MissingHistory { revision: "HEAD".into(), source: Box::new(failed()) };
        assert!(Error::from(shallow).diagnose().next.unwrap().contains("--unshallow"));
    }

    #[test]
    fn a_refusal_keeps_its_reason_after_some_records_were_written() {
        let source = Box::new(Error::RetrustRequired { name: "a".into(), others: 0 });
        let error = Error::Incomplete { recorded: 1, total: 2, source };
        assert_eq!((error.diagnose().kind, error.diagnose().reason), (Kind::Refused, "retrust_required"));
        assert!(error.to_string().ends_with("; 1 of 2 artifacts are certainly recorded"), "{error}");
    }
}
