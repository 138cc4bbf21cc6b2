//! Tracks whether a modification changed anything, so that ineffective ones can be reported.

/// The effect of a modification. Effects on several resources are combined by taking the maximum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Effect {
    /// The modification matched nothing.
    NoMatch,
    /// The matched resources already had the requested values.
    Unchanged,
    Changed,
}

impl Effect {
    /// Returns `Changed` if `changed` is true, and `Unchanged` otherwise.
    pub(super) fn from_changed(changed: bool) -> Self {
        if changed {
            Self::Changed
        } else {
            Self::Unchanged
        }
    }

    /// Returns why the modification had no effect, or `None` if it had one.
    pub(super) fn reason(self) -> Option<&'static str> {
        match self {
            Self::NoMatch => Some(
                "has no effect: 'match' selects no resource of this gateway. Run `torii inspect proxy MESH/NAME` to list its resources",
            ),
            Self::Unchanged => {
                Some("has no effect: the matched resources already have these values")
            }
            Self::Changed => None,
        }
    }
}
