//! Admits documents, and compares what a zone computes from two versions of a resource.

use std::collections::BTreeMap;
use std::sync::Arc;

use prost::Message as _;
use serde_json::Value;

use torii_auth::rbac::{AccessPolicy, AccessVerb, Identity, Target};
use torii_index::{Index, ProxyId};
use torii_pipeline::{
    render_egress, render_gateway, render_ingress, render_sidecar, service_probes,
};
use torii_proto::kuma::mesh::v1alpha1::Mesh;
use torii_render::{AgentTelemetry, DEFAULT_SYSTEM_CA, DataplaneFeatures, DnsMode};
use torii_resource::format::{self, FormatError, ReadOptions};
use torii_resource::kinds::access_role;
use torii_resource::{Mode, Resource, ResourceKey, Stamp, Violations};
use torii_resource::{defaults, membership, mesh_ca};

use super::fixture::Case;
use crate::support::changes;

/// Returns the resource that `torii apply` would store.
pub(super) fn admit(document: &Value) -> Result<Arc<Resource>, Violations> {
    let text = document.to_string();
    let parsed = match format::from_json(text.as_bytes(), "fixture", &ReadOptions::default()) {
        Ok(document) => document.resource,
        Err(FormatError::Invalid(mut documents)) => return Err(documents.remove(0).violations),
        Err(error) => panic!("{error}"),
    };
    let admitted = torii_resource::admit(&parsed, None, &Mode::Global)?;
    Ok(Arc::new(Resource {
        key: parsed.key,
        labels: admitted.labels,
        spec: admitted.spec,
        created: Stamp::default(),
        modified: Stamp::default(),
    }))
}

/// Something that a zone computes from its resources.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Output {
    /// The xDS resources of a proxy, and the health checks of its application.
    Proxy(ProxyId),
    /// What the control planes derive from a Mesh: its CA, default policies and members.
    Mesh,
    /// Which resources the user `alice` may create, and whether she may issue a dataplane token.
    Permissions,
}

impl Output {
    /// Returns the outputs of the zone of `case`.
    pub(super) fn all(case: &Case) -> Vec<Self> {
        let subject = admit(&case.variants[0]).ok();
        let keys = case.zone.iter().chain(&subject).map(|one| &one.key);
        let mut all = Vec::new();
        for ResourceKey { kind, mesh, name } in keys {
            let output = match kind.as_str() {
                "Dataplane" => Self::Proxy(ProxyId {
                    mesh: mesh.clone(),
                    name: name.clone(),
                }),
                "ZoneIngress" => Self::Proxy(ProxyId::ingress(name)),
                "ZoneEgress" => Self::Proxy(ProxyId::egress(name)),
                "Mesh" if case.kind() == "Mesh" => Self::Mesh,
                "AccessRoleBinding" => Self::Permissions,
                _ => continue,
            };
            if !all.contains(&output) {
                all.push(output);
            }
        }
        all
    }
}

/// The resources of a case with one version of its subject.
struct Zone<'a> {
    case: &'a Case,
    subject: Arc<Resource>,
    index: Index,
}

impl<'a> Zone<'a> {
    fn new(case: &'a Case, subject: Arc<Resource>) -> Self {
        let all = changes(&case.zone).chain([(subject.key.clone(), Some(subject.clone()))]);
        let mut index = Index::new("east").with_placeholders();
        index.apply(all.collect::<BTreeMap<_, _>>());
        Self {
            case,
            subject,
            index,
        }
    }

    /// Returns a text that changes exactly when the output does.
    fn digest(&self, output: &Output) -> String {
        match output {
            Output::Proxy(id) => self.proxy(id).unwrap_or_default(),
            Output::Mesh => self.mesh(),
            Output::Permissions => self.permissions(),
        }
    }

    fn proxy(&self, id: &ProxyId) -> Option<String> {
        let mut probes = Vec::new();
        let rendered = if id.is_ingress() {
            render_ingress(&self.index.ingress(id)?, None)
        } else if id.is_egress() {
            let view = self.index.egress(id)?;
            render_egress(&view, &BTreeMap::new(), Some(DEFAULT_SYSTEM_CA))
        } else if let Some(view) = self.index.view(id) {
            render_gateway(&view)
        } else {
            let view = self.index.sidecar(id)?;
            probes = service_probes(&view.proxy.spec, &[]).encode_to_vec();
            let features = DataplaneFeatures {
                log_pipe: Some("/run/logs".into()),
                dns: Some(DnsMode::Socket("/run/dns".into())),
                ipv6: true,
                system_ca: Some(DEFAULT_SYSTEM_CA.into()),
                telemetry: AgentTelemetry::ASSUMED,
                ..DataplaneFeatures::default()
            };
            render_sidecar(&view, None, &features)
        };
        let resources = rendered.resources.iter();
        let versions = resources.map(|(_, resource)| resource.version.as_str());
        Some(format!("{} {probes:?}", versions.collect::<String>()))
    }

    fn mesh(&self) -> String {
        let name = &self.subject.key.name;
        let spec = &self.subject.spec;
        let mesh = Mesh::decode(spec.clone()).unwrap();
        let ca = mesh_ca::enabled_backend(&mesh).map(|backend| {
            let parsed = mesh_ca::parse_backend(name, 0, backend).ok();
            (parsed, mesh_ca::certificate_lifetime(backend))
        });
        let policies = defaults::default_policies(name, &mesh.skip_creating_initial_policies);
        let is_member =
            |one: &Arc<Resource>| membership::check(&one.key, &one.labels, &one.spec, spec).is_ok();
        let members: Vec<_> = self.case.zone.iter().map(is_member).collect();
        format!("{ca:?} {policies:?} {members:?}")
    }

    fn permissions(&self) -> String {
        let others = self
            .case
            .zone
            .iter()
            .filter(|one| one.key != self.subject.key);
        let all = others.chain([&self.subject]);
        let access = all.filter(|one| access_role::is_kind(one.key.kind.as_str()));
        let policy = AccessPolicy::new(access.map(|one| (&one.key, &*one.spec)));
        let alice = policy.permissions(&Identity::user("alice".to_owned(), Vec::new()));
        let zone = Mode::Zone("east".to_owned());
        let tags = BTreeMap::from([("team".to_owned(), vec!["a".to_owned()])]);
        let may_create = |one: &Arc<Resource>| {
            let target = Target::written(&one.key, &one.labels, &one.spec, &zone);
            alice.allows(AccessVerb::Create, &target)
        };
        let resources: Vec<_> = self.case.zone.iter().map(may_create).collect();
        let mut token = Target::other();
        token.token_tags = Some(&tags);
        let may_issue = alice.allows(AccessVerb::GenerateDataplaneToken, &token);
        format!("{resources:?} {may_issue}")
    }
}

/// The outputs for an unedited document, each computed when it is first needed.
pub(super) struct Baseline<'a> {
    case: &'a Case,
    subject: Arc<Resource>,
    zone: Option<Zone<'a>>,
    digests: BTreeMap<Output, String>,
}

impl<'a> Baseline<'a> {
    pub(super) fn new(case: &'a Case, subject: Arc<Resource>) -> Self {
        Self {
            case,
            subject,
            zone: None,
            digests: BTreeMap::new(),
        }
    }

    /// Returns whether any of `outputs` differs with `edited`. Moves that one to the front, because
    /// it is likely to show the next edit too.
    pub(super) fn differs(&mut self, edited: Arc<Resource>, outputs: &mut [Output]) -> bool {
        let before = self
            .zone
            .get_or_insert_with(|| Zone::new(self.case, self.subject.clone()));
        let after = Zone::new(self.case, edited);
        let position = outputs.iter().position(|output| {
            let digest = self.digests.entry(output.clone());
            *digest.or_insert_with(|| before.digest(output)) != after.digest(output)
        });
        position
            .inspect(|position| outputs[..=*position].rotate_right(1))
            .is_some()
    }
}
