//! The decoded objects, indexed by the names that references use.

mod table;

use std::convert::identity;
use std::ops::RangeInclusive;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use torii_ir::tls::CaBundle;
use torii_ir::{ResourceRef, Source};
use torii_resource::edge::{self, ACMECertificate, ACMEStatus, IssuerMetadata, RetainedMatches};
use torii_resource::gateway_api::budget::{BudgetResource, GatewayCost};
use torii_resource::gateway_api::{self as api, NamespacedName, SourceMeta, UnknownFields};
use torii_resource::meta::label;
use torii_resource::{JsonKind, Resource, ResourceKey};

use crate::budget::BudgetIndex;
use crate::dependencies::ResolverInput;
use crate::edge::closed::policy_key;
use crate::failover::FailoverTable;
use crate::model::RouteKind;
use crate::multimap::MultiMap;
use crate::parent::ParentTable;
use crate::route::RouteSpec;
use crate::secret::ParsedSecret;
use table::ObjectTable;

/// A decoded object.
#[derive(Clone, Debug)]
pub(crate) struct ApiObject<T> {
    pub(crate) meta: SourceMeta,
    pub(crate) resource: ResourceRef,
    pub(crate) spec: T,
    pub(crate) unknown: UnknownFields,
}

impl<T> ApiObject<T> {
    fn new<K: JsonKind>(resource: &Resource, spec: T) -> Self {
        Self {
            meta: SourceMeta::of(resource),
            resource: ResourceRef {
                kind: K::DESCRIPTOR.name,
                mesh: resource.key.mesh.as_str().into(),
                name: resource.key.name.as_str().into(),
            },
            spec,
            unknown: UnknownFields::of(resource),
        }
    }

    pub(crate) fn field(&self, field: impl Into<String>) -> Source {
        self.resource.field(field.into())
    }
}

impl ApiObject<RouteSpec> {
    /// Decodes a route of this kind, or returns why that is not possible.
    pub(crate) fn route(kind: RouteKind, resource: &Resource) -> Result<Self, String> {
        fn decode<K: JsonKind>(resource: &Resource) -> Result<ApiObject<RouteSpec>, String>
        where
            RouteSpec: From<K::Spec>,
        {
            let spec = K::decode(&resource.spec).map_err(|error| error.to_string())?;
            Ok(ApiObject::new::<K>(resource, RouteSpec::from(spec)))
        }

        match kind {
            RouteKind::Http => decode::<api::HTTPRoute>(resource),
            RouteKind::Grpc => decode::<api::GRPCRoute>(resource),
            RouteKind::Tls => decode::<api::TLSRoute>(resource),
            RouteKind::Tcp => decode::<api::TCPRoute>(resource),
            RouteKind::Udp => decode::<api::UDPRoute>(resource),
        }
    }
}

/// What the spec and the labels of a GatewayClass say.
#[derive(Debug)]
pub(crate) struct ConfiguredClass {
    /// Whether Torii is its controller.
    pub(crate) is_own: bool,
    pub(crate) has_parameters: bool,
    pub(crate) allows_external_name: bool,
}

/// A Gateway and the mesh of its proxies.
#[derive(Debug)]
pub(crate) struct MeshedGateway {
    pub(crate) spec: api::Gateway,
    pub(crate) mesh: Arc<str>,
    /// The ports that the ListenerSets of tenants may add.
    pub(crate) tenant_ports: Vec<RangeInclusive<u32>>,
    /// What each other namespace may use.
    pub(crate) budget: GatewayCost,
    pub(crate) invalid_budget: Option<BudgetResource>,
}

/// All objects that the resolver reads.
#[derive(Clone, Debug, Default)]
pub(crate) struct ApiObjects {
    pub(crate) classes: ObjectTable<ConfiguredClass>,
    pub(crate) gateways: ObjectTable<MeshedGateway>,
    pub(crate) listener_sets: ObjectTable<api::ListenerSet>,
    pub(crate) sets_by_gateway: MultiMap<NamespacedName, ResourceKey>,
    /// The ListenerSets that a tenant wrote outside Kubernetes. There a port belongs to a whole host.
    pub(crate) sets_of_tenants: OrdSet<ResourceKey>,
    /// Shared with the store. A route is decoded only while it is resolved.
    pub(crate) routes: OrdMap<Arc<ResourceKey>, Arc<Resource>>,
    pub(crate) grants: ObjectTable<api::ReferenceGrant>,
    pub(crate) policies: ObjectTable<api::BackendTLSPolicy>,
    pub(crate) namespaces: ObjectTable<api::KubernetesNamespace>,
    pub(crate) services: ObjectTable<api::BackendService>,
    pub(crate) secrets: ObjectTable<ParsedSecret>,
    pub(crate) ca_bundles: ObjectTable<Result<Arc<CaBundle>, String>>,
    /// Not decoded, because an invalid policy must still close its routes.
    pub(crate) edge_policies: OrdMap<ResourceKey, Resource>,
    pub(crate) opaque_secrets: ObjectTable<api::OpaqueSecret>,
    pub(crate) config_maps: ObjectTable<api::ConfigMapData>,
    pub(crate) issuers: ObjectTable<IssuerMetadata>,
    pub(crate) certificates: ObjectTable<Result<ACMECertificate, String>>,
    /// The valid ACMECertificates by the TLSSecret that they write.
    pub(crate) certificates_by_secret: MultiMap<NamespacedName, ResourceKey>,
    pub(crate) acme_statuses: ObjectTable<ACMEStatus>,
    pub(crate) retained: ObjectTable<RetainedMatches>,
    pub(crate) retained_by_policy: MultiMap<ResourceKey, ResourceKey>,
    pub(crate) failover: FailoverTable,
    pub(crate) parents: ParentTable,
    pub(crate) budgets: BudgetIndex,
    /// Whether Services, Secrets and ConfigMaps that are not stored are assumed to exist.
    pub(crate) has_placeholders: bool,
    /// Whether every reference is assumed to be permitted, and every Service to be in the zone.
    pub(crate) is_for_admission: bool,
}

/// What a changed object affects.
#[derive(Debug, Default)]
pub(crate) struct ObjectChange {
    pub(crate) inputs: Vec<ResolverInput>,
    /// Gateways and ListenerSets.
    pub(crate) owners: Vec<ResourceKey>,
    /// Services whose endpoints may have changed.
    pub(crate) services: Vec<NamespacedName>,
    pub(crate) edge_policies: Vec<ResourceKey>,
    /// Why the object cannot be decoded. It is then treated as removed.
    pub(crate) error: Option<String>,
}

impl ObjectChange {
    fn decode<K: JsonKind, T>(
        &mut self,
        resource: Option<&Resource>,
        convert: impl FnOnce(K::Spec) -> T,
    ) -> Option<ApiObject<T>> {
        let resource = resource?;
        let spec = K::decode(&resource.spec)
            .map_err(|error| self.error = Some(error.to_string()))
            .ok()?;
        Some(ApiObject::new::<K>(resource, convert(spec)))
    }

    /// Stores an object that others refer to by name.
    fn put<K: JsonKind, T>(
        &mut self,
        table: &mut ObjectTable<T>,
        key: &ResourceKey,
        resource: Option<&Resource>,
        convert: impl FnOnce(K::Spec) -> T,
    ) {
        let new = self.decode::<K, T>(resource, convert);
        for version in table.put(key, new).into_iter().flatten() {
            let name = version.meta.name.clone();
            self.inputs
                .push(ResolverInput::Object(K::DESCRIPTOR.name, name));
        }
    }
}

impl ApiObjects {
    /// Adds, replaces or removes an object that is not a route.
    pub(crate) fn put(
        &mut self,
        key: &ResourceKey,
        resource: Option<&Resource>,
        last_known_good: Option<&[u8]>,
    ) -> ObjectChange {
        let mut change = ObjectChange::default();
        match key.kind.as_str() {
            "GatewayClass" => {
                let setting =
                    resource.and_then(|class| class.label(api::label::ALLOW_EXTERNAL_NAME));
                change.put::<api::GatewayClass, _>(&mut self.classes, key, resource, |spec| {
                    ConfiguredClass {
                        is_own: spec.controller_name == api::CONTROLLER,
                        has_parameters: spec.parameters_ref.is_some(),
                        allows_external_name: setting == Some("true"),
                    }
                });
            }
            "KubernetesNamespace" => {
                change.put::<api::KubernetesNamespace, _>(
                    &mut self.namespaces,
                    key,
                    resource,
                    |spec| spec,
                );
            }
            "BackendTLSPolicy" => {
                change.put::<api::BackendTLSPolicy, _>(&mut self.policies, key, resource, |spec| {
                    spec
                });
            }
            "TLSSecret" => {
                let decoded = change.decode::<api::TLSSecret, _>(resource, identity);
                let new = decoded.map(|secret| ParsedSecret::parse(secret, last_known_good));
                for version in self.secrets.put(key, new).into_iter().flatten() {
                    change.inputs.push(ResolverInput::Object(
                        "TLSSecret",
                        version.meta.name.clone(),
                    ));
                }
            }
            "CABundle" => {
                change.put::<api::CABundle, _>(&mut self.ca_bundles, key, resource, |spec| {
                    // There is no fallback, because the update may have been meant to withdraw trust.
                    CaBundle::parse(spec.certificates.as_bytes()).map(Arc::new)
                })
            }
            "Gateway" => {
                let mesh = resource.and_then(|gateway| gateway.label(label::MESH));
                let new = change.decode::<api::Gateway, _>(resource, |spec| MeshedGateway {
                    spec,
                    mesh: mesh.unwrap_or("default").into(),
                    tenant_ports: resource
                        .and_then(|gateway| gateway.label(api::label::LISTENER_SET_PORTS))
                        .and_then(|ports| api::acceptance::parse_ports(ports).ok())
                        .unwrap_or_default(),
                    budget: resource
                        .map(|gateway| GatewayCost::limit(&gateway.labels))
                        .unwrap_or_default(),
                    invalid_budget: BudgetResource::ALL.into_iter().find(|limited| {
                        resource.is_some_and(|gateway| limited.is_invalid_in(&gateway.labels))
                    }),
                });
                change.owners.push(key.clone());
                for gateway in self.gateways.put(key, new).into_iter().flatten() {
                    change
                        .owners
                        .extend(self.owners_of(&gateway.meta.name).cloned());
                }
            }
            "ListenerSet" => self.put_listener_set(key, resource, &mut change),
            "ReferenceGrant" => {
                let mut new = change.decode::<api::ReferenceGrant, _>(resource, |spec| spec);
                // The field could narrow the grant.
                if let Some(cause) = new.as_ref().and_then(|grant| grant.unknown.in_object()) {
                    change.error = Some(cause.to_owned());
                    new = None;
                }
                for grant in self.grants.put(key, new).into_iter().flatten() {
                    let namespace = grant.meta.name.namespace.clone();
                    change.inputs.push(ResolverInput::Grants(namespace));
                }
            }
            "BackendService" => self.put_service(key, resource, &mut change),
            "OpaqueSecret" => change.put::<api::OpaqueSecret, _>(
                &mut self.opaque_secrets,
                key,
                resource,
                identity,
            ),
            "ConfigMapData" => {
                change.put::<api::ConfigMapData, _>(&mut self.config_maps, key, resource, identity)
            }
            "IssuerMetadata" => {
                change.put::<IssuerMetadata, _>(&mut self.issuers, key, resource, identity)
            }
            "ACMEStatus" => {
                change.put::<ACMEStatus, _>(&mut self.acme_statuses, key, resource, identity)
            }
            "RetainedMatches" => self.put_retained(key, resource, &mut change),
            "ACMECertificate" => self.put_certificate(key, resource, &mut change),
            kind if edge::policy_kind(kind).is_some() => {
                match resource {
                    Some(policy) => self.edge_policies.insert(key.clone(), policy.clone()),
                    None => self.edge_policies.remove(key),
                };
            }
            _ => {}
        }
        change
    }

    /// Returns the keys of the Gateways with this name, and of the ListenerSets that refer to it.
    pub(crate) fn owners_of(&self, name: &NamespacedName) -> impl Iterator<Item = &ResourceKey> {
        self.gateways
            .by_name
            .get(name)
            .chain(self.sets_by_gateway.get(name))
    }

    fn put_listener_set(
        &mut self,
        key: &ResourceKey,
        resource: Option<&Resource>,
        change: &mut ObjectChange,
    ) {
        if resource.is_some_and(|set| edge::is_tenant(set) && set.label(label::CLUSTER).is_none()) {
            self.sets_of_tenants.insert(key.clone());
        } else {
            self.sets_of_tenants.remove(key);
        }
        let new = change.decode::<api::ListenerSet, _>(resource, |spec| spec);
        for (set, is_current) in self
            .listener_sets
            .put(key, new)
            .into_iter()
            .zip([false, true])
        {
            let parent = set
                .as_ref()
                .and_then(|set| set.spec.parent_ref.target(&set.meta.name.namespace));
            let Some(("Gateway", gateway)) = parent else {
                continue;
            };
            self.sets_by_gateway.set(gateway, key.clone(), is_current);
        }
        change.owners.push(key.clone());
    }

    fn put_retained(
        &mut self,
        key: &ResourceKey,
        resource: Option<&Resource>,
        change: &mut ObjectChange,
    ) {
        let new = change.decode::<RetainedMatches, _>(resource, identity);
        let versions = self.retained.put(key, new);
        let [old, new] =
            versions.map(|version| version.map(|version| policy_key(&version.spec, &version.meta)));
        if let Some(policy) = old {
            self.retained_by_policy.remove(policy.clone(), key.clone());
            change.edge_policies.push(policy);
        }
        if let Some(policy) = new {
            self.retained_by_policy.insert(policy.clone(), key.clone());
            change.edge_policies.push(policy);
        }
    }

    fn put_certificate(
        &mut self,
        key: &ResourceKey,
        resource: Option<&Resource>,
        change: &mut ObjectChange,
    ) {
        let new = resource.map(|resource| {
            ApiObject::new::<ACMECertificate>(resource, ACMECertificate::parse(resource))
        });
        for (certificate, is_current) in self
            .certificates
            .put(key, new)
            .into_iter()
            .zip([false, true])
        {
            let secret = certificate.and_then(|certificate| {
                let spec = certificate
                    .spec
                    .as_ref()
                    .ok()
                    .filter(|spec| spec.mesh.is_none())?;
                Some(NamespacedName::new(
                    &certificate.meta.name.namespace,
                    &spec.secret_name,
                ))
            });
            let Some(secret) = secret else {
                continue;
            };
            if is_current {
                self.certificates_by_secret
                    .insert(secret.clone(), key.clone());
            } else {
                self.certificates_by_secret
                    .remove(secret.clone(), key.clone());
            }
            change.inputs.push(ResolverInput::Orders(secret));
        }
    }

    fn put_service(
        &mut self,
        key: &ResourceKey,
        resource: Option<&Resource>,
        change: &mut ObjectChange,
    ) {
        let new = change.decode::<api::BackendService, _>(resource, |mut spec| {
            spec.ports.shrink_to_fit();
            spec.ports
                .iter_mut()
                .for_each(|port| port.endpoints.shrink_to_fit());
            spec
        });
        let versions = self.services.put(key, new);
        let [before, after] = versions.each_ref().map(|version| {
            let service = version.as_ref()?;
            let ports = service
                .spec
                .ports
                .iter()
                .map(|port| (&port.name, port.port, &port.protocol));
            Some((
                &service.meta.name,
                &service.spec.external_name,
                ports.collect::<Vec<_>>(),
            ))
        });
        for service in versions.iter().flatten() {
            let name = &service.meta.name;
            change.services.push(name.clone());
            change.inputs.push(ResolverInput::Endpoints(name.clone()));
            if before != after {
                change
                    .inputs
                    .push(ResolverInput::Object("BackendService", name.clone()));
            }
        }
    }
}
