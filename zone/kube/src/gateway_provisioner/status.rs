//! Computes what the Deployment and the Service contribute to a Gateway's status.

use std::net::IpAddr;

use super::desired::DesiredGateway;
use crate::gateway_api::InfrastructureProblem;
use crate::gateway_instance::{
    InstanceError, ObservedInstance, ServiceType, service_addresses, unavailable_message,
};

/// Returns the addresses at which clients reach a Gateway.
pub(super) fn addresses(observed: &ObservedInstance) -> Vec<String> {
    let service = observed.service.as_ref();
    service.map_or_else(Vec::new, |service| {
        service_addresses(service.spec.r#type, service)
    })
}

impl DesiredGateway<'_> {
    /// Returns why the Gateway cannot serve, if so. `error` is that of applying its objects.
    pub(super) fn problem(
        &self,
        observed: &ObservedInstance,
        error: Option<&InstanceError>,
    ) -> Option<InfrastructureProblem> {
        let addresses = addresses(observed);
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
        } else if let Some(missing) = self.requested.iter().find(is_missing) {
            ("AddressNotUsable", self.unusable_message(*missing))
        } else if addresses.is_empty() {
            let message = format!(
                "Service {name} has no address yet. If the cluster has no load balancers, set serviceType in GatewayParameters"
            );
            ("AddressNotAssigned", message)
        } else if ready.unwrap_or_default() == 0 {
            let cause = unavailable_message(observed);
            (
                "Pending",
                format!("Deployment {name} has no ready pod: {cause}"),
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

    fn unusable_message(&self, address: IpAddr) -> String {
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
