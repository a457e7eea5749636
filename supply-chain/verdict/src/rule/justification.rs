//! Why an advisory does not affect an artifact, in the terms that OpenVEX and CSAF share.

use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// A standard reason for which a vulnerability cannot be exploited.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "&'static str")]
pub enum Justification {
    /// The artifact does not contain the component, although an SBOM lists it.
    ComponentNotPresent,
    /// The component was built without the vulnerable code.
    VulnerableCodeNotPresent,
    /// The artifact never runs the vulnerable code.
    VulnerableCodeNotInExecutePath,
    /// An attacker cannot influence the vulnerable code.
    VulnerableCodeCannotBeControlledByAdversary,
    /// The artifact has a protection that users cannot disable.
    InlineMitigationsAlreadyExist,
}

impl Justification {
    /// All justifications.
    pub const ALL: [Self; 5] = [
        Self::ComponentNotPresent,
        Self::VulnerableCodeNotPresent,
        Self::VulnerableCodeNotInExecutePath,
        Self::VulnerableCodeCannotBeControlledByAdversary,
        Self::InlineMitigationsAlreadyExist,
    ];

    /// Its label in OpenVEX, which is also the stored form.
    pub const fn word(self) -> &'static str {
        match self {
            Self::ComponentNotPresent => "component_not_present",
            Self::VulnerableCodeNotPresent => "vulnerable_code_not_present",
            Self::VulnerableCodeNotInExecutePath => "vulnerable_code_not_in_execute_path",
            Self::VulnerableCodeCannotBeControlledByAdversary => {
                "vulnerable_code_cannot_be_controlled_by_adversary"
            }
            Self::InlineMitigationsAlreadyExist => "inline_mitigations_already_exist",
        }
    }
}

impl FromStr for Justification {
    type Err = &'static str;

    fn from_str(word: &str) -> Result<Self, Self::Err> {
        Self::ALL.into_iter().find(|it| it.word() == word).ok_or("expected a justification of OpenVEX")
    }
}

impl TryFrom<String> for Justification {
    type Error = &'static str;

    fn try_from(word: String) -> Result<Self, Self::Error> {
        word.parse()
    }
}

impl From<Justification> for &'static str {
    fn from(justification: Justification) -> Self {
        justification.word()
    }
}
