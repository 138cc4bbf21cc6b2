//! Lists the checks of clients that a listener or rule makes, and those that it is freed from.

use std::sync::Arc;

use torii_gateway_api::edge::{AttachedPolicy, Defeat, MergedPolicies, PolicyLevel};
use torii_ir::edge::{
    AccessCheck, Authentication, AuthenticationMethod, HiddenCredential, KeyLocation, Protection,
};
use torii_resource::edge::FieldRole;

/// Returns the checks of the `merged` policies and of those from which the rule is `exempt`, if any.
/// `of_gateway` is that of the Gateway itself.
pub(super) fn of(
    merged: &MergedPolicies<'_>,
    exempt: &[AttachedPolicy],
    of_gateway: Option<Arc<AccessCheck>>,
) -> Option<Arc<Protection>> {
    let mut protection = Protection::default();
    protection.checks.extend(of_gateway);
    for entry in exempt {
        protection.waived.extend(entry.policy.check.clone());
    }
    for lost in &merged.lost {
        if lost.field.role == FieldRole::Restriction {
            let list = match lost.defeat {
                // The rule fails, and no other may serve its requests without either check.
                Defeat::Irreconcilable => &mut protection.checks,
                _ => &mut protection.waived,
            };
            list.extend(lost.policy.check.clone());
        }
    }
    for check in merged
        .selected
        .iter()
        .filter_map(|entry| entry.policy.check.as_ref())
    {
        if !protection.waived.contains(check) && !protection.checks.contains(check) {
            protection.checks.push(check.clone());
        }
    }
    (protection != Protection::default()).then(|| Arc::new(protection))
}

/// Returns the credentials of the listener's policies that are not in effect for a rule. Its clients send them
/// anyway, and its backend could use them on the other routes. `in_effect` is the rule's authentication.
pub(super) fn hidden_credentials(
    of_listener: &[AttachedPolicy],
    merged: &MergedPolicies<'_>,
    in_effect: Option<&Authentication>,
) -> Vec<HiddenCredential> {
    let mut hidden = Vec::new();
    for entry in of_listener
        .iter()
        .filter(|entry| entry.level < PolicyLevel::Route)
    {
        let mut selected = merged.selected.iter();
        if selected.any(|other| other.policy.source == entry.policy.source) {
            continue;
        }
        for credential in &entry.policy.hidden_credentials {
            let mut methods = in_effect.iter().flat_map(|policy| &policy.methods);
            if !hidden.contains(credential) && !methods.any(|method| forwards(method, credential)) {
                hidden.push(credential.clone());
            }
        }
    }
    hidden
}

/// Returns whether a method gives backends a token that would be taken for `credential`.
fn forwards(method: &AuthenticationMethod, credential: &HiddenCredential) -> bool {
    let HiddenCredential::At(place, scheme) = credential else {
        return false;
    };
    let is_forwarded = match (method, place) {
        (AuthenticationMethod::Oidc(login), KeyLocation::Header(name)) => {
            login.forwards_access_token && name == "authorization"
        }
        _ => method.forwards_credential() && method.locations().contains(place),
    };
    is_forwarded && "bearer ".starts_with(scheme)
}
