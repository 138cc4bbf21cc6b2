//! Lets a zone ingress or egress accept the destinations of a rollout's candidate too (decision 049).
//! Whatever the stable version has stays as it is, because all clients share these proxies.

use std::sync::Arc;

use crate::view::{EgressMesh, EgressView, IngressView};

impl IngressView {
    /// Adds the services and subsets that only `candidate` has.
    pub fn add_destinations(&mut self, candidate: &Self) {
        for mesh in &mut self.meshes {
            let other = candidate
                .meshes
                .iter()
                .find(|other| other.name == mesh.name);
            let Some(other) = other.filter(|other| !Arc::ptr_eq(other, mesh)) else {
                continue;
            };
            let services = &mut Arc::make_mut(mesh).services;
            for added in &other.services {
                match services.binary_search_by(|service| service.name.cmp(&added.name)) {
                    Ok(index) => services[index].subsets.extend(added.subsets.clone()),
                    Err(index) => services.insert(index, added.clone()),
                }
            }
        }
    }
}

impl EgressView {
    /// Adds the meshes, services and subsets that only `candidate` has. In a mesh that both have, the
    /// stable permissions decide who may use them.
    pub fn add_destinations(&mut self, candidate: Self) {
        for other in candidate.meshes {
            let name = &other.sidecar.mesh.name;
            match self
                .meshes
                .binary_search_by(|mesh| mesh.sidecar.mesh.name.cmp(name))
            {
                Ok(index) => self.meshes[index].add_destinations(other),
                Err(index) => self.meshes.insert(index, other),
            }
        }
    }
}

impl EgressMesh {
    fn add_destinations(&mut self, candidate: Self) {
        let (Some(outbound), Some(other)) =
            (&mut self.sidecar.outbound, candidate.sidecar.outbound)
        else {
            return;
        };
        let upstreams = &mut outbound.upstreams;
        let mut other = other.upstreams;
        for added in candidate.services {
            match self
                .services
                .binary_search_by(|service| service.name.cmp(&added.name))
            {
                Ok(index) => self.services[index].subsets.extend(added.subsets),
                Err(index) => {
                    let name = &added.name;
                    upstreams
                        .externals
                        .extend(other.externals.remove_entry(name));
                    upstreams
                        .backends
                        .extend(other.backends.remove_with_key(name));
                    upstreams
                        .remote_services
                        .extend(other.remote_services.remove_with_key(name));
                    self.services.insert(index, added);
                }
            }
        }
        for (name, secret) in other.secrets {
            upstreams.secrets.entry(name).or_insert(secret);
        }
    }
}
