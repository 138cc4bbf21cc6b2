//! Tells a writer what a write removes, and refuses what the writer has not confirmed.

use torii_api_types::plan::RemovedRestrictions;
use torii_auth::Principal;
use torii_resource::edge::Confirmations;
use torii_resource::gateway_api::label::ALLOW_UNPROTECTED;

use crate::resources::batch::truncate_list;
use crate::server::problem::{Parameter, Problem};

/// How many side effects a refusal lists. A plan has more.
const MAX_REFUSED: usize = 10;

/// Something that a write does only if the writer confirms it.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SideEffect {
    /// Completes the words "the change".
    pub(super) text: String,
    /// What a confirmation must name.
    pub(super) name: String,
    pub(super) path: Option<String>,
    /// Sentences with an example and the fix, if the writer may read what they name.
    pub(super) advice: Option<String>,
}

impl SideEffect {
    pub(crate) fn new(text: String, name: &str) -> Self {
        Self {
            text,
            name: name.to_owned(),
            ..Self::default()
        }
    }

    fn is_confirmed(&self, principal: &Principal) -> bool {
        principal
            .confirmations()
            .contains(&self.name, self.path.as_deref())
    }
}

/// What a write takes from requests.
#[derive(Clone, Debug, Default)]
pub(crate) struct Removals {
    /// What needs no confirmation. Each completes the words "the change".
    pub(super) deliberate: Vec<String>,
    pub(crate) side_effects: Vec<SideEffect>,
}

impl Removals {
    /// Returns the side effects, each once, in words that complete "the change".
    pub(super) fn side_effect_lines(&self) -> Vec<String> {
        shorten(
            self.side_effects
                .iter()
                .map(|effect| effect.text.clone())
                .collect(),
        )
    }

    /// Returns the side effects, and then the rest.
    pub(crate) fn lines(&self) -> Vec<String> {
        [self.side_effect_lines(), shorten(self.deliberate.clone())].concat()
    }

    /// Returns what a plan shows.
    pub(crate) fn summary(&self, principal: &Principal) -> RemovedRestrictions {
        let mut effects = self.side_effects.iter();
        let confirmation = if effects.all(|effect| effect.is_confirmed(principal)) {
            Confirmations::default()
        } else {
            needed(principal, &self.side_effects)
        };
        RemovedRestrictions {
            deliberate: shorten(self.deliberate.clone()),
            side_effects: self.side_effect_lines(),
            confirmation: confirmation.to_string(),
        }
    }
}

fn shorten(mut lines: Vec<String>) -> Vec<String> {
    lines.dedup();
    truncate_list(&mut lines, |omitted| {
        format!("has {omitted} more such effects")
    });
    lines
}

/// Returns what the writer has confirmed, and what the side effects need besides.
fn needed(principal: &Principal, side_effects: &[SideEffect]) -> Confirmations {
    let mut all = principal.confirmations().clone();
    let mut missing: Vec<_> = side_effects.iter().collect();
    missing.retain(|effect| !effect.is_confirmed(principal));
    // A list of all paths would be too long to read.
    let names_paths = missing.len() <= MAX_REFUSED;
    for effect in missing {
        all.insert(
            &effect.name,
            if names_paths {
                effect.path.as_deref()
            } else {
                None
            },
        );
    }
    all
}

/// Checks that the caller has confirmed each of `side_effects`.
///
/// # Errors
/// Returns 409 with the first of the others, an example, the fix, and the way to confirm them.
pub(crate) fn require_confirmation(
    principal: &Principal,
    side_effects: &[SideEffect],
) -> Result<(), Problem> {
    let mut missing: Vec<_> = side_effects.iter().collect();
    missing.retain(|effect| !effect.is_confirmed(principal));
    if missing.is_empty() {
        return Ok(());
    }
    let advice = missing.iter().find_map(|effect| effect.advice.as_deref());
    let advice = advice.unwrap_or("Correct the routes or the policy");
    let mut lines: Vec<_> = missing.iter().map(|effect| effect.text.as_str()).collect();
    lines.dedup();
    let more = if lines.len() > MAX_REFUSED {
        "; `torii plan` lists more"
    } else {
        ""
    };
    lines.truncate(MAX_REFUSED);
    let listed = lines.join("; it ");
    let value = needed(principal, side_effects).to_string();
    let mut problem = Problem::conflict(format!(
        "the change {listed}{more}. Nothing was stored. {advice}. To make the change as it is, pass --allow-unprotected={value} (which is audited), or give the policy's label {ALLOW_UNPROTECTED} a new value"
    ));
    // By this field, the console knows to ask, and what to send.
    problem.parameters.push(Parameter {
        field: Confirmations::HEADER.to_owned(),
        reason: value,
        ..Parameter::default()
    });
    Err(problem)
}
