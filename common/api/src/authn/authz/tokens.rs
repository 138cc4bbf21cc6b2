//! Authorizes requests for tokens. A token must not give its holder more than its issuer has. Pure.

use jiff::Timestamp;
use torii_api_types::tokens::{DataplaneTokenRequest, UserTokenRequest, ZoneTokenRequest};
use torii_auth::rbac::Grant;
use torii_auth::{
    AccessPolicy, AccessVerb, DataplaneRole, Identity, PermissionDenied, Permissions, Principal,
    Target, ZoneScope,
};
use torii_resource::{Mode, tags};

/// Checks a request for a dataplane token.
pub(crate) fn check_dataplane(
    permissions: &Permissions,
    mode: &Mode,
    body: &DataplaneTokenRequest,
) -> Result<(), PermissionDenied> {
    const VERB: AccessVerb = AccessVerb::GenerateDataplaneToken;
    let mut target = Target::other().in_mesh(&body.mesh);
    target.name = Some(if body.name.is_empty() {
        "*"
    } else {
        &body.name
    });
    let zones = body.tags.as_ref().and_then(|tags| tags.get(tags::ZONE));
    target.zone = match (mode, zones.map(Vec::as_slice)) {
        (_, Some([zone])) => Some(zone.as_str()),
        (Mode::Zone(zone), _) => Some(zone.as_str()),
        (Mode::Global, _) => None,
    };
    target.token_tags = body.tags.as_ref();
    permissions.require(VERB, &target, "generate this dataplane token")?;
    let is_sidecar = matches!(
        DataplaneRole::parse(&body.r#type),
        Some(DataplaneRole::Sidecar | DataplaneRole::DelegatedGateway)
    );
    // If a rule allows only this service, its author has decided which keys the token gets.
    let mut other_tags = body.tags.clone().unwrap_or_default();
    other_tags.remove(tags::SERVICE);
    let mut any_service = target.clone();
    any_service.token_tags = Some(&other_tags);
    if is_sidecar || !permissions.allows(VERB, &any_service) {
        return Ok(());
    }
    let action =
        "generate a token that can get the private keys of gateways (use `--proxy-type sidecar`)";
    require_secrets(permissions, &body.mesh, action)
}

/// Checks a request for a zone token.
pub(crate) fn check_zone(
    permissions: &Permissions,
    body: &ZoneTokenRequest,
) -> Result<(), PermissionDenied> {
    let mut scopes = body.scope.iter().flatten();
    let (verb, action) = if scopes.any(|scope| scope == ZoneScope::ControlPlane.as_str()) {
        let action = "generate a zone token with the scope `cp`, which gets the CA keys of meshes";
        (AccessVerb::GenerateZoneCpToken, action)
    } else {
        (AccessVerb::GenerateZoneToken, "generate this zone token")
    };
    let mut target = Target::other();
    target.zone = Some(&body.zone);
    permissions.require(verb, &target, action)?;
    require_secrets(
        permissions,
        "*",
        "generate a zone token, which gets the secrets of its zone",
    )
}

fn require_secrets(
    permissions: &Permissions,
    mesh: &str,
    action: &str,
) -> Result<(), PermissionDenied> {
    Target::gateway_secrets(mesh)
        .iter()
        .try_for_each(|secrets| permissions.require(AccessVerb::Use, secrets, action))
}

/// Checks a request for a user token that expires at `expires`.
///
/// Bindings can change while a token is valid, so it is not enough that the token allows no more
/// today. Its name and groups must also be the issuer's to give.
pub(crate) fn check_user(
    policy: &AccessPolicy,
    issuer: &Principal,
    body: &UserTokenRequest,
    expires: Timestamp,
) -> Result<(), PermissionDenied> {
    const VERB: AccessVerb = AccessVerb::GenerateUserToken;
    let permissions = policy.permissions(issuer.identity());
    let action = format!("generate a token for user {}", body.name);
    let Identity::User { name, groups } = issuer.identity() else {
        return Err(permissions.denied(&action, "requires a user token"));
    };
    if permissions.is_admin() {
        return Ok(());
    }
    let mut target = Target::other();
    target.name = Some(&body.name);
    let is_listed = |grant: &Grant| grant.limits_names() && grant.matches(VERB, &target);
    if !(body.name == *name && permissions.allows(VERB, &target)
        || permissions.grants().any(is_listed))
    {
        return Err(permissions.missing_rule(&VERB.to_string(), &target, &action));
    }
    let requested = body.groups.clone().unwrap_or_default();
    if let Some(group) = requested.iter().find(|group| !groups.contains(group)) {
        let hint = format!("only an admin or a member may give the group {group:?}");
        return Err(permissions.denied(&action, hint));
    }
    if !permissions.includes(&policy.permissions(&Identity::user(body.name.clone(), requested))) {
        return Err(permissions.denied(&action, "requires every rule that is bound to that user"));
    }
    match issuer.expires() {
        Some(caller_expiry) if expires > caller_expiry => {
            let hint = format!(
                "only an admin may issue a token that outlasts their own, which expires at {caller_expiry}: use a shorter `--valid-for`"
            );
            Err(permissions.denied(&action, hint))
        }
        _ => Ok(()),
    }
}
