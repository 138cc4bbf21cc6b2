//! Converts one edge policy into IR nodes, with the Secrets and ConfigMaps that it refers to.

mod authorization;

use std::collections::BTreeMap;
use std::sync::Arc;

use ipnet::IpNet;
use torii_ir::edge as ir;
use torii_ir::tls::CaBundle;
use torii_ir::{Duration, PathRewrite, ResourceRef, Source};
use torii_resource::Resource;
use torii_resource::edge::{
    self as spec, Exemptions, KeyRef, NameRef, PolicyFields, PolicySpec, values,
};
use torii_resource::gateway_api::status::ApiCondition;
use torii_resource::gateway_api::{CorsFilter, NamespacedName, SourceMeta};
use torii_resource::json_kind::{GoDuration, IntOrString};

use super::table::CheckedEdgePolicy;
use super::{
    BackendTraffic, ClosedRequests, GlobalTraffic, PolicyContent, PolicyFailure, ResolvedPolicy,
    check,
};
use crate::reference::{ApiFailure, ObjectReader, resolved_refs};
use authorization::{authorization, external};

const DEFAULT_MIN_COMPRESSED_BYTES: u64 = 1_024;

/// Reads the objects that one policy refers to. They must have been written in the same place as the
/// policy, so that a zone cannot replace the credentials of a global policy, nor read them with its own.
pub(super) struct PolicyReader<'a, 'b> {
    pub(super) reader: &'a mut ObjectReader<'b>,
    pub(super) resource: &'a Resource,
    pub(super) meta: &'a SourceMeta,
    pub(super) source: Source,
    /// Faults that leave the policy in effect.
    pub(super) warnings: Vec<ApiCondition>,
}

/// Resolves a stored policy of the kind `kind`.
pub(crate) fn policy(
    kind: &'static str,
    resource: &Resource,
    reader: &mut ObjectReader<'_>,
) -> CheckedEdgePolicy {
    let meta = SourceMeta::of(resource);
    let reference = ResourceRef {
        kind,
        mesh: Arc::default(),
        name: resource.key.name.as_str().into(),
    };
    let mut reader = PolicyReader {
        reader,
        resource,
        meta: &meta,
        source: reference.field("spec"),
        warnings: Vec::new(),
    };
    let spec = PolicySpec::parse(kind, &resource.spec)
        .map_err(|violations| invalid(violations.to_string()));
    let is_overridable =
        matches!(&spec, Ok(PolicySpec::Authentication(policy)) if policy.overridable);
    let identity_headers = match &spec {
        Ok(PolicySpec::Authentication(policy)) => super::authentication::identity_headers(policy),
        Ok(PolicySpec::Authorization(policy)) => {
            policy.external.iter().flat_map(identity_headers).collect()
        }
        _ => Vec::new(),
    };
    let credential_locations = match &spec {
        Ok(PolicySpec::Authentication(policy)) if policy.selects_credential() => policy
            .methods()
            .iter()
            .flat_map(super::authentication::locations)
            .collect(),
        _ => Vec::new(),
    };
    let mut hidden_credentials = Vec::new();
    if let Ok(PolicySpec::Authentication(policy)) = &spec {
        for method in policy.methods() {
            hidden_credentials.extend(super::authentication::hidden_credentials(&method));
        }
    } else if kind == "AuthenticationPolicy" {
        // It may have been a login until it became invalid.
        hidden_credentials.push(torii_ir::edge::HiddenCredential::LoginCookies);
    }
    let exemptions = match &spec {
        Ok(spec) => Exemptions::of(spec, &meta.name.namespace),
        Err(_) => Exemptions::default(),
    };
    let fields = PolicyFields::of(resource);
    let check = check::of_policy(&reader.source, spec.as_ref().ok(), &fields, &exemptions);
    let mut content = spec.and_then(|spec| reader.content(spec));
    let mut failure = content.as_ref().err().cloned();
    if let Some(cause) = reader.reader.objects.budgets.policy_rejection(&meta.key) {
        let why = ApiFailure::over_budget(&cause);
        failure = Some(why.clone());
        content = content.and_then(|content| content.into_maintenance().ok_or(why));
    }
    let resolved = ResolvedPolicy {
        source: reader.source,
        kind,
        fields,
        check,
        precedence: meta.precedence(),
        is_overridable,
        exemptions,
        identity_headers,
        credential_locations,
        hidden_credentials,
        content: content.map_err(|why| PolicyFailure {
            is_pending: why.is_pending(),
            message: why.message,
        }),
    };
    CheckedEdgePolicy {
        closed: ClosedRequests::of_policy(&resolved.source, reader.reader.objects),
        resolved: Arc::new(resolved),
        targets: spec::targets(resource),
        is_tenant: spec::is_tenant(resource),
        failure,
        warnings: reader.warnings,
        meta,
    }
}

/// Converts the `ExternalAuth` filter at `source` of a route.
pub(crate) fn filter(
    service: &spec::ExternalService,
    source: Source,
    route: &SourceMeta,
) -> Arc<ResolvedPolicy> {
    let content = PolicyContent::Authorization {
        addresses: None,
        identity: None,
        external: Some(external(service, source.clone(), false)),
    };
    Arc::new(ResolvedPolicy {
        check: Some(check::of_filter(&source, service, route)),
        source,
        kind: "AuthorizationPolicy",
        fields: PolicyFields::default(),
        precedence: route.precedence(),
        is_overridable: false,
        exemptions: Exemptions::default(),
        identity_headers: identity_headers(service),
        credential_locations: Vec::new(),
        hidden_credentials: Vec::new(),
        content: Ok(content),
    })
}

pub(super) fn invalid(message: impl Into<String>) -> ApiFailure {
    ApiFailure::new("Invalid", message)
}

/// Returns the headers that a service sets, except the client's own credentials, which the policies must see.
fn identity_headers(service: &spec::ExternalService) -> Vec<String> {
    let mut names = lowercase(
        service
            .http
            .iter()
            .flat_map(|http| &http.allowed_response_headers),
    );
    names.retain(|name| !["authorization", "cookie"].contains(&name.as_str()));
    names
}

impl<'b> PolicyReader<'_, 'b> {
    fn name(&self, name: &str) -> NamespacedName {
        NamespacedName::new(&self.meta.name.namespace, name)
    }

    fn not_found(&self, field: &str, kind: &str, name: &NamespacedName) -> ApiFailure {
        let place = if self.meta.is_global {
            " at the global control plane"
        } else {
            ""
        };
        invalid(format!(
            "spec.{field}: {kind} {name} not found: create it{place}"
        ))
    }

    /// Returns what `parse` makes of the entries of a Secret. Offline, a missing one gives the default.
    pub(super) fn secret<T: Default>(
        &mut self,
        field: &str,
        name: &str,
        parse: impl FnOnce(&'b BTreeMap<String, String>) -> Result<T, String>,
    ) -> Result<T, ApiFailure> {
        let name = self.name(name);
        let objects = self.reader.objects;
        self.reader.depend_on("OpaqueSecret", &name);
        match objects.opaque_secrets.written_with(&name, self.meta) {
            Some(found) => parse(&found.spec.data).map_err(|cause| {
                invalid(format!("spec.{field}: invalid Secret {name}: {cause}"))
                    .caused_by("OpaqueSecret", &name)
            }),
            None if objects.has_placeholders => Ok(T::default()),
            None => Err(self.not_found(field, "Secret", &name)),
        }
    }

    pub(super) fn ca(
        &mut self,
        field: &str,
        reference: Option<&NameRef>,
    ) -> Result<Option<Arc<CaBundle>>, ApiFailure> {
        let Some(name) = reference.map(|reference| self.name(&reference.name)) else {
            return Ok(None);
        };
        self.reader.depend_on("CABundle", &name);
        let bundle = match self
            .reader
            .objects
            .ca_bundles
            .written_with(&name, self.meta)
        {
            Some(found) => found.spec.clone().map_err(|cause| {
                invalid(format!(
                    "spec.{field}: invalid ca.crt in ConfigMap {name}: {cause}"
                ))
                .caused_by("CABundle", &name)
            })?,
            None if self.reader.objects.has_placeholders => Arc::new(CaBundle::placeholder()),
            None => return Err(self.not_found(field, "ConfigMap", &name)),
        };
        Ok(Some(bundle))
    }

    fn body(
        &mut self,
        field: &str,
        body: &spec::ResponseBody,
        limit: usize,
    ) -> Result<Arc<str>, ApiFailure> {
        let Some(reference @ KeyRef { name, .. }) = &body.config_map_ref else {
            return Ok(body.inline.as_deref().unwrap_or_default().into());
        };
        let field = format!("{field}.configMapRef");
        let name = self.name(name);
        self.reader.depend_on("ConfigMapData", &name);
        match self
            .reader
            .objects
            .config_maps
            .written_with(&name, self.meta)
        {
            Some(found) => {
                let text = reference.select(&found.spec.data);
                text.and_then(|text| values::check_length(text, limit).map(|()| text.into()))
                    .map_err(|cause| {
                        invalid(format!("spec.{field}: invalid ConfigMap {name}: {cause}"))
                            .caused_by("ConfigMapData", &name)
                    })
            }
            None if self.reader.objects.has_placeholders => Ok(Arc::default()),
            None => Err(self.not_found(&field, "ConfigMap", &name)),
        }
    }

    fn content(&mut self, spec: PolicySpec) -> Result<PolicyContent, ApiFailure> {
        let source = self.source.clone();
        Ok(match spec {
            PolicySpec::Authentication(spec) => {
                PolicyContent::Authentication(self.authentication(&spec)?)
            }
            PolicySpec::Authorization(spec) => authorization(&spec, &source.resource),
            PolicySpec::BackendTraffic(spec) => {
                PolicyContent::BackendTraffic(Box::new(BackendTraffic::new(*spec, &source)))
            }
            PolicySpec::BodyLimit(spec) => {
                PolicyContent::BodyLimit(size(spec.max_request_size.as_ref()).unwrap_or_default())
            }
            PolicySpec::ClientTraffic(spec) => {
                PolicyContent::ClientTraffic(Box::new(self.client_traffic(*spec)?))
            }
            PolicySpec::Compression(spec) => {
                PolicyContent::Compression(Arc::new(compression(*spec, source)))
            }
            PolicySpec::Cors(spec) => PolicyContent::Cors(CorsFilter {
                allow_origins: spec.allow_origins,
                allow_credentials: Some(spec.allow_credentials),
                allow_methods: spec.allow_methods,
                allow_headers: spec.allow_headers,
                expose_headers: spec.expose_headers,
                max_age: spec.max_age,
            }),
            PolicySpec::ErrorPage(spec) => {
                PolicyContent::ErrorPages(Arc::new(self.error_pages(&spec)))
            }
            PolicySpec::GlobalTraffic(spec) => {
                PolicyContent::GlobalTraffic(Arc::new(GlobalTraffic::new(*spec, source)))
            }
            PolicySpec::RateLimit(spec) => rate_limit(&spec, source),
            PolicySpec::RouteFilter(spec) => match spec.path_rewrite {
                Some(spec::RegexRewrite {
                    pattern,
                    substitution,
                }) => PolicyContent::Rewrite(PathRewrite::Regex {
                    pattern,
                    substitution,
                }),
                None => {
                    let response = spec.direct_response.unwrap_or_default();
                    PolicyContent::Respond(Arc::new(ir::DirectResponse {
                        source,
                        status: response.status_code.unwrap_or(200),
                        body: self.body(
                            "directResponse.body",
                            &response.body.unwrap_or_default(),
                            spec::MAX_RESPONSE_BYTES,
                        )?,
                        content_type: response
                            .content_type
                            .unwrap_or_else(|| "text/plain".to_owned()),
                    }))
                }
            },
            PolicySpec::SessionPersistence(spec) => {
                PolicyContent::Session(ir::SessionPersistence {
                    source,
                    cookie: spec
                        .session_name
                        .unwrap_or_else(|| "torii-session".to_owned()),
                    endpoint_cookies: Vec::new(),
                    lifetime: spec.absolute_timeout.map(duration),
                    same_site: match spec.same_site.unwrap_or_default() {
                        spec::SameSite::Lax => "Lax",
                        spec::SameSite::Strict => "Strict",
                        spec::SameSite::None => "None",
                    },
                    is_secure: spec.same_site == Some(spec::SameSite::None),
                })
            }
        })
    }

    /// A missing page must not end maintenance mode, so it is only left out.
    fn error_pages(&mut self, spec: &spec::ErrorPagePolicy) -> ir::ErrorPages {
        let mut pages = Vec::new();
        let mut failures = Vec::new();
        for (index, page) in spec.pages.iter().enumerate() {
            match self.body(
                &format!("pages[{index}].body"),
                &page.body,
                spec::MAX_PAGE_BYTES,
            ) {
                Ok(body) => pages.push(ir::ErrorPage {
                    statuses: page.statuses.clone(),
                    replaces_backends: page.from == Some(spec::PageSource::Any),
                    content_type: page
                        .content_type
                        .clone()
                        .unwrap_or_else(|| "text/html".to_owned()),
                    body,
                }),
                Err(failure) => failures.push(failure),
            }
        }
        self.warnings
            .extend((!failures.is_empty()).then(|| resolved_refs(&failures)));
        ir::ErrorPages {
            source: self.source.clone(),
            pages,
            maintenance: spec
                .maintenance
                .as_ref()
                .map(|maintenance| ir::Maintenance {
                    source: self.source.clone(),
                    retry_after: maintenance
                        .retry_after
                        .and_then(GoDuration::to_std)
                        .map(|time| time.as_secs()),
                    except: ranges(&maintenance.except_source_ips),
                }),
        }
    }
}

pub(super) fn ranges(valid: &[String]) -> Vec<IpNet> {
    valid
        .iter()
        .filter_map(|text| values::range(text).ok())
        .collect()
}

pub(super) fn size(valid: Option<&IntOrString>) -> Option<u64> {
    values::size(valid?).ok()
}

pub(super) fn duration(valid: GoDuration) -> Duration {
    Duration::from_millis((valid.nanos / 1_000_000).try_into().unwrap_or_default())
}

fn lowercase<'a>(names: impl IntoIterator<Item = &'a String>) -> Vec<String> {
    names
        .into_iter()
        .map(|name| name.to_ascii_lowercase())
        .collect()
}

fn rate_limit(spec: &spec::RateLimitPolicy, source: Source) -> PolicyContent {
    let key = spec
        .key
        .iter()
        .filter_map(|part| match (&part.header, &part.claim) {
            (Some(name), _) => Some(ir::LimitKey::Header(name.to_ascii_lowercase())),
            (_, Some(claim)) => Some(ir::LimitKey::Claim(claim.clone())),
            _ => part.client_address.then_some(ir::LimitKey::ClientAddress),
        });
    PolicyContent::RateLimit {
        limit: ir::SharedRateLimit {
            source,
            requests: spec.requests,
            interval: duration(spec.interval.unwrap_or_default()),
            key: key.collect(),
            is_shadow: spec.mode == Some(spec::LimitMode::Shadow),
            fails_closed: spec.on_error == Some(spec::FailureAction::Deny),
        },
        is_by_client: spec.key.iter().any(|part| part.client),
    }
}

fn compression(spec: spec::CompressionPolicy, source: Source) -> ir::Compression {
    let encodings = spec.encodings.iter().map(|encoding| match encoding {
        spec::Encoding::Br => ir::Encoding::Br,
        spec::Encoding::Gzip => ir::Encoding::Gzip,
        spec::Encoding::Zstd => ir::Encoding::Zstd,
    });
    ir::Compression {
        source,
        encodings: encodings.collect(),
        min_bytes: size(spec.min_size.as_ref())
            .unwrap_or(DEFAULT_MIN_COMPRESSED_BYTES)
            .try_into()
            .unwrap_or(u32::MAX),
        content_types: spec.content_types,
    }
}
