//! How a declaration is applied.

/// What happens to access that is not declared.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Undeclared {
    /// It stays, and is reported in the plan. The caller must check [`Plan::excess_access`](super::Plan::excess_access).
    #[default]
    Report,
    /// It is removed.
    Prune,
    /// Declared objects become exactly as declared, and no others are examined. This suits a controller that manages only some.
    Ignore,
}

/// How a declaration is applied.
#[derive(Debug, Clone, Copy, Default)]
pub struct Options {
    /// What happens to access that is not declared.
    pub undeclared: Undeclared,
    /// Whether the declaration may restore roles, rules and settings that were revoked.
    pub restore_revoked: bool,
    /// Whether the client has an operator certificate, whose access no declaration can end.
    pub is_operator: bool,
}
