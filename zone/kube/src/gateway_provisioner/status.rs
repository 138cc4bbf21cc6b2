//! Computes what the Deployment and the Service contribute to a Gateway's status.

use std::net::IpAddr;

use super::desired::DesiredGateway;
use crate::gateway_api::InfrastructureProblem;
use crate::gateway_instance::{
    InstanceError, ObservedInstance, ServiceType, rollout_failure, service_addresses,
    unavailable_message,
};

/// Returns the addresses at which clients reach a Gateway. `nodes` are those of its DaemonSet, if it
/// has one, and only a load balancer takes precedence over them.
pub(super) fn addresses(observed: &ObservedInstance, nodes: Option<&[String]>) -> Vec<String> {
    match (&observed.service, nodes) {
        (Some(service), _)
            if nodes.is_none() || service.spec.r#type == ServiceType::LoadBalancer =>
        {
            service_addresses(service.spec.r#type, service)
        }
        _ => nodes.unwrap_or_default().to_vec(),
    }
}

/// Returns why the Deployment `name` cannot create or start its current pods, if so.
pub(super) fn stuck_rollout(name: &str, observed: &ObservedInstance) -> Option<String> {
    rollout_failure(observed.deployment.as_ref()?)?;
    let cause = unavailable_message(observed);
    Some(format!(
        "Deployment {name} cannot start new pods, so changes of its parameters wait: {cause}"
    ))
}

impl DesiredGateway<'_> {
    /// Returns why the Gateway cannot serve, if so. `error` is that of applying its objects.
    pub(super) fn problem(
        &self,
        observed: &ObservedInstance,
        addresses: &[String],
        error: Option<&InstanceError>,
    ) -> Option<InfrastructureProblem> {
        let is_missing =
            |ip: &&IpAddr| !addresses.iter().any(|address| address.parse() == Ok(**ip));
        let deployment = observed.deployment.as_ref();
        let ready = deployment.and_then(|deployment| deployment.status.ready_replicas);
        let name = &self.workload.name;
        let (reason, message) = if let Some(error) = error {
            (
                "NoResources",
                format!("failed to deploy {name}: {}", error.message("Gateway")),
            )
        } else if self.definition.ports.is_empty() {
            (
                "NoResources",
                "no listener has a supported protocol".to_owned(),
            )
        } else if let Some(port) = self.unreachable_port() {
            let message = format!(
                "port {port} is not open on the nodes. Change the listener, or ask an administrator to add the port to spec.daemonSet.hostPorts in the parameters of the class"
            );
            ("NoResources", message)
        } else if let Some(missing) = self.requested.iter().find(is_missing) {
            ("AddressNotUsable", self.unusable_message(*missing))
        } else if addresses.is_empty() && self.host_ports().is_none() {
            let message = format!(
                "Service {name} has no address yet. If the cluster has no load balancers, set serviceType in GatewayParameters, or use a class with host ports"
            );
            ("AddressNotAssigned", message)
        } else if ready.unwrap_or_default() == 0 || addresses.is_empty() {
            let cause = unavailable_message(observed);
            let kind = match self.daemon_set {
                Some(_) => "DaemonSet",
                None => "Deployment",
            };
            (
                "Pending",
                format!("{kind} {name} has no ready pod: {cause}"),
            )
        } else {
            return None;
        };
        Some(InfrastructureProblem {
            is_rejection: false,
            reason,
            message,
        })
    }

    /// Returns the ports of the nodes, if clients connect to those.
    fn host_ports(&self) -> Option<&[i32]> {
        let is_direct = self.workload.spec.service_type != ServiceType::LoadBalancer;
        is_direct.then_some(&self.daemon_set.as_ref()?.host_ports)
    }

    fn unreachable_port(&self) -> Option<u16> {
        let open = self.host_ports()?;
        let mut ports = self.definition.ports.iter().map(|port| port.number);
        ports.find(|number| !open.contains(&i32::from(*number)))
    }

    fn unusable_message(&self, address: IpAddr) -> String {
        if self.host_ports().is_some() {
            return format!("spec.addresses: no node with a ready pod has the address {address}");
        }
        let advice = if self.workload.spec.service_type != ServiceType::LoadBalancer {
            "Only a Service of the type LoadBalancer can request an address"
        } else if self.requested.first() == Some(&address) {
            "Its events show whether the load balancer refused it"
        } else {
            "A Service can request only the first address. Request others with an annotation that your load balancer supports"
        };
        let name = &self.workload.name;
        format!("spec.addresses: Service {name} does not have the address {address}. {advice}")
    }
}
