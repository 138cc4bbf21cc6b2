//! Converts the filters of rules and backends. A filter that cannot be applied makes its rule
//! invalid, because skipping it could bypass a check.

use std::sync::Arc;

use torii_ir::header::{validate_name, validate_text};
use torii_ir::{
    HeaderAction, HeaderEdit, HeaderEdits, PathMatch, PathRewrite, RedirectStatus, ResourceRef,
};
use torii_resource::gateway_api::matches::literal_path;
use torii_resource::{ResourceKey, edge, gateway_api as api, hostname};

use crate::backend::RouteBackends;
use crate::dependencies::ResolverInput;
use crate::edge::table::{CheckedEdgePolicy, stored_key};
use crate::edge::{AttachedPolicy, PolicyLevel, compile};
use crate::model::{
    BackendTarget, BackendUse, ResolvedBackend, ResolvedMirror, ResolvedRedirect, ResolvedRule,
    RouteKind,
};
use crate::reference::ApiFailure;

const MILLION: u64 = 1_000_000;

/// Adds the policies of all filters that are valid, and returns why the first other one is not.
pub(super) fn add_policies(
    rule: &mut ResolvedRule,
    filters: &[api::Filter],
    field: &str,
    backends: &mut RouteBackends<'_, '_>,
) -> Result<(), String> {
    let mut policies = Vec::new();
    let mut first_error = None;
    for (index, filter) in filters.iter().enumerate() {
        let attach = match filter.r#type.as_str() {
            "ExternalAuth" => external_auth,
            "ExtensionRef" => extension,
            _ => continue,
        };
        match attach(filter, &format!("{field}.filters[{index}]"), backends) {
            Ok(policy) => policies.push(policy),
            Err(cause) if first_error.is_none() => first_error = Some(cause),
            Err(_) => {}
        }
    }
    rule.policies = policies.into();
    first_error.map_or(Ok(()), Err)
}

fn external_auth(
    filter: &api::Filter,
    field: &str,
    backends: &mut RouteBackends<'_, '_>,
) -> Result<AttachedPolicy, String> {
    let (spec, field) = required(&filter.external_auth, field, "externalAuth")?;
    let service = spec
        .to_service()
        .map_err(|cause| format!("{field}.{cause}"))?;
    let route = backends.route;
    let resource = ResourceRef {
        kind: RouteKind::of(&route.key).map_or("", RouteKind::name),
        mesh: Arc::default(),
        name: route.key.name.as_str().into(),
    };
    let policy = compile::filter(&service, resource.field(field), route);
    Ok(backends.attach(&policy, route, PolicyLevel::Filter))
}

fn extension(
    filter: &api::Filter,
    field: &str,
    backends: &mut RouteBackends<'_, '_>,
) -> Result<AttachedPolicy, String> {
    let (spec, field) = required(&filter.extension_ref, field, "extensionRef")?;
    let policy = find_policy(spec, backends).map_err(|failure| {
        let failure = failure.at(&field);
        backends.failures.push(failure.clone());
        failure.message
    })?;
    Ok(backends.attach(&policy.resolved, &policy.meta, PolicyLevel::Filter))
}

/// Adds the filters that are no [policies](add_policies).
pub(super) fn add_to_rule(
    rule: &mut ResolvedRule,
    filters: &[api::Filter],
    field: &str,
    backends: &mut RouteBackends<'_, '_>,
) -> Result<(), String> {
    let mut set_host = None;
    for (index, filter) in filters.iter().enumerate() {
        let field = format!("{field}.filters[{index}]");
        let is_first_of = |types: &[&str]| {
            !filters[..index]
                .iter()
                .any(|other| types.contains(&&*other.r#type))
        };
        match filter.r#type.as_str() {
            "RequestMirror" => {
                let (spec, field) = required(&filter.request_mirror, &field, "requestMirror")?;
                let per_million = share(spec, &field)?;
                let target = backends.resolve(&spec.backend_ref, &format!("{field}.backendRef"));
                if target != BackendTarget::Invalid && per_million > 0 {
                    rule.mirrors.push(ResolvedMirror {
                        index,
                        target,
                        per_million,
                    });
                }
            }
            "RequestRedirect" | "URLRewrite"
                if !is_first_of(&["RequestRedirect", "URLRewrite"]) =>
            {
                return Err(format!(
                    "{field}: a rule can have only one RequestRedirect or URLRewrite"
                ));
            }
            "RequestRedirect" => {
                let (spec, field) = required(&filter.request_redirect, &field, "requestRedirect")?;
                rule.redirect = Some(Box::new(redirect(spec, &field)?));
                rule.path = path(rule, spec.path.as_ref(), &field)?;
            }
            "URLRewrite" => {
                let (spec, field) = required(&filter.url_rewrite, &field, "urlRewrite")?;
                rule.host = host(spec.hostname.as_deref(), &field)?;
                rule.path = path(rule, spec.path.as_ref(), &field)?;
            }
            "CORS" if !is_first_of(&["CORS"]) => {
                return Err(format!("{field}: a rule can have only one CORS filter"));
            }
            "CORS" => {
                let (spec, field) = required(&filter.cors, &field, "cors")?;
                let lists = [
                    &spec.allow_origins,
                    &spec.allow_methods,
                    &spec.allow_headers,
                    &spec.expose_headers,
                ];
                let is_valid = |text: &String| {
                    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_graphic())
                };
                if !lists.into_iter().flatten().all(is_valid) {
                    return Err(format!(
                        "{field}: origins, methods and headers must be printable ASCII without spaces"
                    ));
                }
                rule.cors = Some(Box::new(spec.clone()));
            }
            "ExternalAuth" | "ExtensionRef" => {}
            _ => {
                let host = edit_headers(
                    &mut rule.request,
                    &mut rule.response,
                    filter,
                    &field,
                    backends,
                )?;
                set_host = host.or(set_host);
            }
        }
    }
    rule.host = rule.host.take().or(set_host);
    Ok(())
}

/// Returns the edge policy that a filter names. The rule is never served without it.
fn find_policy<'a>(
    reference: &api::ObjectRef,
    backends: &mut RouteBackends<'a, '_>,
) -> Result<&'a CheckedEdgePolicy, ApiFailure> {
    let kind = reference
        .kind
        .as_deref()
        .and_then(edge::policy_kind)
        .filter(|kind| {
            reference.group == api::EDGE_GROUP
                && !["ClientTrafficPolicy", "GlobalTrafficPolicy"].contains(kind)
        })
        .ok_or_else(|| {
            ApiFailure::new(
                "InvalidKind",
                "must be an HTTPRouteFilter or a policy for routes in the group torii.io",
            )
        })?;
    let name = api::NamespacedName::new(&backends.route.name.namespace, &reference.name);
    let key = stored_key(
        ResourceKey::new(kind, "", &name.resource_name()),
        backends.route,
    );
    let found = backends.edge.get(&key);
    backends.reader.inputs.insert(ResolverInput::Policy(key));
    found.ok_or_else(|| {
        ApiFailure::new(
            "BackendNotFound",
            format!("{kind} {name} not found: create it where the route was written"),
        )
    })
}

pub(super) fn add_to_backend(
    backend: &mut ResolvedBackend,
    filters: &[api::Filter],
    field: &str,
    backends: &mut RouteBackends<'_, '_>,
) -> Result<(), String> {
    filters.iter().enumerate().try_for_each(|(index, filter)| {
        let field = format!("{field}.filters[{index}]");
        match edit_headers(&mut backend.request, &mut backend.response, filter, &field, backends)? {
            Some(_) => Err(format!("{field}: a backend's filter cannot set the Host header: set it in a filter of the rule")),
            None => Ok(()),
        }
    })
}

/// Adds a header filter, and rejects any other. Returns the Host header if the filter sets it, which Envoy
/// allows only as a rewrite.
fn edit_headers(
    request: &mut HeaderEdits,
    response: &mut HeaderEdits,
    filter: &api::Filter,
    field: &str,
    backends: &RouteBackends<'_, '_>,
) -> Result<Option<String>, String> {
    if let Some((path, cause)) =
        api::acceptance::host_edit(filter, backends.usage == BackendUse::Grpc)
    {
        return Err(format!("{field}.{path}: {cause}"));
    }
    let (edits, (spec, field)) = match filter.r#type.as_str() {
        "RequestHeaderModifier" => (
            request,
            required(
                &filter.request_header_modifier,
                field,
                "requestHeaderModifier",
            )?,
        ),
        "ResponseHeaderModifier" => (
            response,
            required(
                &filter.response_header_modifier,
                field,
                "responseHeaderModifier",
            )?,
        ),
        other => return Err(format!("{field}.type: {other:?} is not supported here")),
    };
    let check_name = |name: &str, field: String| {
        validate_name(name).map_err(|cause| format!("{field}: {cause}"))
    };
    let mut host = None;
    for (list, headers, action) in [
        ("set", &spec.set, HeaderAction::Set),
        ("add", &spec.add, HeaderAction::Add),
    ] {
        for (index, header) in headers.iter().enumerate() {
            // Gateway API ignores later entries with an equivalent name.
            if headers[..index]
                .iter()
                .any(|earlier| earlier.name.eq_ignore_ascii_case(&header.name))
            {
                continue;
            }
            if api::acceptance::is_host(&header.name) {
                let is_valid = !header.value.is_empty()
                    && header
                        .value
                        .bytes()
                        .all(|byte| byte.is_ascii_alphanumeric() || b".-_:[]".contains(&byte));
                host = Some(is_valid.then(|| header.value.clone()).ok_or_else(|| {
                    format!("{field}.{list}[{index}].value: must be HOST or HOST:PORT")
                })?);
                continue;
            }
            check_name(&header.name, format!("{field}.{list}[{index}].name"))?;
            // Envoy would expand format operators, which can read the proxy's environment.
            let edit = HeaderEdit::new(&header.name, &header.value.replace('%', "%%"), action)
                .map_err(|(part, cause)| format!("{field}.{list}[{index}].{part}: {cause}"));
            edits.values.push(edit?);
        }
    }
    for (index, name) in spec.remove.iter().enumerate() {
        check_name(name, format!("{field}.remove[{index}]"))?;
        edits.remove.push(name.clone());
    }
    Ok(host)
}

/// Returns the settings of a filter, and their path.
fn required<'a, T>(
    value: &'a Option<T>,
    filter: &str,
    name: &str,
) -> Result<(&'a T, String), String> {
    let field = format!("{filter}.{name}");
    match value {
        Some(value) => Ok((value, field)),
        None => Err(format!("{field}: is required for this filter type")),
    }
}

/// Returns the share of requests that are mirrored, in millionths.
fn share(spec: &api::MirrorFilter, field: &str) -> Result<u32, String> {
    let (numerator, denominator) = match &spec.fraction {
        Some(fraction) => (fraction.numerator, fraction.denominator.unwrap_or(100)),
        None => (spec.percent.unwrap_or(100), 100),
    };
    let share = (u64::from(numerator) * MILLION)
        .checked_div(denominator.into())
        .filter(|share| *share <= MILLION)
        .and_then(|share| u32::try_from(share).ok());
    share.ok_or_else(|| format!("{field}: the share must be from 0 to 100 percent"))
}

fn redirect(spec: &api::RedirectFilter, field: &str) -> Result<ResolvedRedirect, String> {
    let status = RedirectStatus::from_code(spec.status_code.unwrap_or(302))
        .ok_or_else(|| format!("{field}.statusCode: must be 301, 302, 303, 307 or 308"))?;
    if !matches!(spec.scheme.as_deref(), None | Some("http" | "https")) {
        return Err(format!("{field}.scheme: must be http or https"));
    }
    if spec.port.is_some_and(|port| !(1..=65_535).contains(&port)) {
        return Err(format!("{field}.port: must be from 1 to 65535"));
    }
    Ok(ResolvedRedirect {
        status,
        scheme: spec.scheme.clone(),
        host: host(spec.hostname.as_deref(), field)?,
        port: spec.port,
    })
}

fn host(name: Option<&str>, field: &str) -> Result<Option<String>, String> {
    let checked = name.map(|name| {
        let name = hostname::normalize(name).filter(|name| !name.starts_with('*'));
        name.ok_or_else(|| format!("{field}.hostname: must be a DNS name"))
    });
    checked.transpose()
}

fn path(
    rule: &ResolvedRule,
    spec: Option<&api::PathModifier>,
    field: &str,
) -> Result<Option<PathRewrite>, String> {
    let (Some(spec), field) = (spec, format!("{field}.path")) else {
        return Ok(None);
    };
    let replacement = |value, name| {
        let (path, field): (&String, _) = required(value, &field, name)?;
        validate_text(path).map_err(|cause| format!("{field}: {cause}"))?;
        literal_path(if path.is_empty() { "/" } else { path }.to_owned(), &field)
    };
    match spec.r#type.as_str() {
        "ReplaceFullPath" => Ok(Some(PathRewrite::Full(replacement(
            &spec.replace_full_path,
            "replaceFullPath",
        )?))),
        "ReplacePrefixMatch" => {
            if !rule
                .matches
                .iter()
                .all(|each| matches!(each.matcher.path, PathMatch::Prefix(_)))
            {
                return Err(format!(
                    "{field}: ReplacePrefixMatch needs a PathPrefix match"
                ));
            }
            let prefix = replacement(&spec.replace_prefix_match, "replacePrefixMatch")?;
            Ok(Some(PathRewrite::Prefix(
                prefix.trim_end_matches('/').to_owned(),
            )))
        }
        other => Err(format!("{field}.type: unsupported value {other:?}")),
    }
}
