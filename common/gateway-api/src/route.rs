//! Attaches routes to listeners.

use std::collections::BTreeSet;
use std::sync::Arc;

use torii_resource::ResourceKey;
use torii_resource::gateway_api::acceptance::intersection;
use torii_resource::gateway_api::{self as api, ParentRef};
use torii_resource::hostname;

use crate::dependencies::ResolverInput;
use crate::listener::AttachmentRules;
use crate::model::RouteKind;
use crate::objects::ApiObject;
use crate::parent::RouteParent;
use crate::reference::{ApiFailure, ObjectReader};

/// A route of any kind.
#[derive(Clone, Debug)]
pub(crate) struct RouteSpec {
    pub(crate) kind: RouteKind,
    pub(crate) parents: Vec<ParentRef>,
    /// The valid hostnames, or `*` if the route lists none.
    pub(crate) hostnames: Vec<Arc<str>>,
    /// The indexes of the other hostnames.
    pub(crate) invalid_hostnames: Vec<usize>,
    pub(crate) rules: RuleSpecs,
}

/// The rules of a route.
#[derive(Clone, Debug)]
pub(crate) enum RuleSpecs {
    Http(Vec<api::HttpRule>),
    Grpc(Vec<api::GrpcRule>),
    Stream(Vec<api::StreamRule>),
}

impl RouteSpec {
    fn new(
        kind: RouteKind,
        parents: Vec<ParentRef>,
        hostnames: &[String],
        rules: RuleSpecs,
    ) -> Self {
        let mut valid = BTreeSet::<Arc<str>>::new();
        let mut invalid_hostnames = Vec::new();
        for (index, name) in hostnames.iter().enumerate() {
            match hostname::normalize(name) {
                Some(name) => drop(valid.insert(name.into())),
                None => invalid_hostnames.push(index),
            }
        }
        valid.extend(hostnames.is_empty().then(|| "*".into()));
        Self {
            kind,
            parents,
            hostnames: valid.into_iter().collect(),
            invalid_hostnames,
            rules,
        }
    }
}

impl From<api::HTTPRoute> for RouteSpec {
    fn from(route: api::HTTPRoute) -> Self {
        let rules = route
            .rules
            .unwrap_or_else(|| vec![api::HttpRule::default()]);
        Self::new(
            RouteKind::Http,
            route.parent_refs,
            &route.hostnames,
            RuleSpecs::Http(rules),
        )
    }
}

impl From<api::GRPCRoute> for RouteSpec {
    fn from(route: api::GRPCRoute) -> Self {
        Self::new(
            RouteKind::Grpc,
            route.parent_refs,
            &route.hostnames,
            RuleSpecs::Grpc(route.rules),
        )
    }
}

impl From<api::TLSRoute> for RouteSpec {
    fn from(route: api::TLSRoute) -> Self {
        Self::new(
            RouteKind::Tls,
            route.parent_refs,
            &route.hostnames,
            RuleSpecs::Stream(route.rules),
        )
    }
}

impl From<api::TCPRoute> for RouteSpec {
    fn from(route: api::TCPRoute) -> Self {
        Self::new(
            RouteKind::Tcp,
            route.parent_refs,
            &[],
            RuleSpecs::Stream(route.rules),
        )
    }
}

impl From<api::UDPRoute> for RouteSpec {
    fn from(route: api::UDPRoute) -> Self {
        Self::new(
            RouteKind::Udp,
            route.parent_refs,
            &[],
            RuleSpecs::Stream(route.rules),
        )
    }
}

/// Identifies a listener: the key of its Gateway or ListenerSet, and its name.
pub type ListenerKey = (ResourceKey, Arc<str>);

/// The result of one `parentRef`.
#[derive(Debug)]
pub(crate) struct ParentAttachment<'a> {
    pub(crate) reference: &'a ParentRef,
    pub(crate) parent: &'a RouteParent,
    /// Never empty.
    pub(crate) listeners: Result<Vec<&'a AttachmentRules>, ApiFailure>,
}

/// Returns the result of each `parentRef` that names a stored object. Others belong to another
/// controller, or to nothing.
pub(crate) fn attach<'a, 'b: 'a>(
    route: &'a ApiObject<RouteSpec>,
    reader: &mut ObjectReader<'b>,
) -> Vec<ParentAttachment<'a>> {
    let objects = reader.objects;
    let attachments = route.spec.parents.iter().filter_map(|reference| {
        let (kind, name) = reference.target(&route.meta.name.namespace)?;
        let kind = ["Gateway", "ListenerSet"]
            .into_iter()
            .find(|known| *known == kind)?;
        reader
            .inputs
            .insert(ResolverInput::Parent(kind, name.clone()));
        let parent = objects.parents.find(kind, &name, &route.meta)?;
        Some(ParentAttachment {
            reference,
            parent,
            listeners: select(route, reference, parent, reader),
        })
    });
    attachments.collect()
}

/// Says why no route attaches to a parent that is rejected as a whole.
pub(crate) fn not_accepted(parent: &RouteParent) -> ApiFailure {
    let RouteParent { kind, name, .. } = parent;
    let message = format!("{kind} {name} is not accepted: see its conditions");
    ApiFailure::new("NoMatchingParent", message)
}

fn select<'a>(
    route: &ApiObject<RouteSpec>,
    reference: &ParentRef,
    parent: &'a RouteParent,
    reader: &mut ObjectReader<'_>,
) -> Result<Vec<&'a AttachmentRules>, ApiFailure> {
    let name = &parent.name;
    let fail = |reason, cause: &str| {
        Err(ApiFailure::new(
            reason,
            format!("{} {name} {cause}", parent.key.kind),
        ))
    };
    let Ok(all) = &parent.listeners else {
        return Err(not_accepted(parent));
    };
    let mut listeners: Vec<_> = all.iter().collect();
    listeners.retain(|listener| {
        reference
            .section_name
            .as_deref()
            .is_none_or(|name| *name == *listener.name)
            && reference.port.is_none_or(|port| port == listener.port)
    });
    if listeners.is_empty() {
        return fail(
            "NoMatchingParent",
            "has no listener with this sectionName and port",
        );
    }
    listeners.retain(|listener| listener.kinds.contains(&route.spec.kind));
    if listeners.is_empty() {
        let cause = format!(
            "has no matching listener that allows {}s",
            route.spec.kind.name()
        );
        return fail("NotAllowedByListeners", &cause);
    }
    listeners.retain(|listener| {
        reader.selects(
            listener.namespaces.as_ref(),
            "Same",
            &name.namespace,
            &route.meta,
        )
    });
    if listeners.is_empty() {
        let cause = format!(
            "does not allow routes from namespace {}: add it to the listener's allowedRoutes",
            route.meta.name.namespace
        );
        return fail("NotAllowedByListeners", &cause);
    }
    let hostnames = &route.spec.hostnames;
    listeners.retain(|listener| {
        hostnames
            .iter()
            .any(|hostname| intersection(&listener.hostname, hostname).is_some())
    });
    if listeners.is_empty() {
        return fail(
            "NoMatchingListenerHostname",
            "has no listener whose hostname matches spec.hostnames",
        );
    }
    Ok(listeners)
}
