//! PURE: which instances serve the same MeshGateway. That may be meant, and it may be a copy that somebody has forgotten.

use std::collections::{BTreeMap, BTreeSet};

use super::cache::Id;

/// Instances by the gateway that they serve, as it stands in their status.
#[derive(Default)]
pub(super) struct InstancesByGateway {
    served: BTreeMap<Id, String>,
    instances: BTreeMap<String, BTreeSet<Id>>,
}

impl InstancesByGateway {
    /// Takes which gateway an instance serves now; returns those that may have another instance beside them than before.
    pub(super) fn take(&mut self, id: &Id, gateway: Option<&str>) -> BTreeSet<Id> {
        if self.served.get(id).map(String::as_str) == gateway {
            return BTreeSet::new();
        }
        let mut touched = BTreeSet::from_iter(self.before(id).cloned());
        if let Some(old) = self.served.remove(id)
            && let Some(instances) = self.instances.get_mut(&old)
            && instances.remove(id)
            && instances.is_empty()
        {
            self.instances.remove(&old);
        }
        if let Some(new) = gateway {
            self.served.insert(id.clone(), new.to_owned());
            let instances = self.instances.entry(new.to_owned()).or_default();
            instances.insert(id.clone());
            touched.insert(id.clone());
            touched.extend(self.before(id).cloned());
        }
        touched
    }

    /// Another instance that serves the same gateway: the next by name, and for the last one the first. So only one is told of each, and
    /// has its status written anew when that goes.
    pub(super) fn beside(&self, id: &Id) -> Option<&Id> {
        let instances = self.instances.get(self.served.get(id)?)?;
        let mut around = instances.range(id..).chain(instances.range(..id));
        around.find(|other| *other != id)
    }

    /// The instance that has this one beside it.
    fn before(&self, id: &Id) -> Option<&Id> {
        let instances = self.instances.get(self.served.get(id)?)?;
        let mut around = instances.range(id..).chain(instances.range(..id));
        around.rfind(|other| *other != id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_knows_of_one_other_and_hears_when_that_is_another_one() {
        let id = |name: &str| ("shop".to_owned(), name.to_owned());
        let names = |touched: BTreeSet<Id>| -> Vec<String> {
            touched.into_iter().map(|(_, name)| name).collect()
        };
        let mut company = InstancesByGateway::default();
        assert_eq!(names(company.take(&id("a"), Some("m/edge"))), ["a"]);
        assert_eq!(names(company.take(&id("b"), Some("m/other"))), ["b"]);
        assert_eq!(company.beside(&id("a")), None);
        assert_eq!(names(company.take(&id("b"), Some("m/edge"))), ["a", "b"]);
        assert_eq!(company.beside(&id("a")), Some(&id("b")));
        assert_eq!(company.beside(&id("b")), Some(&id("a")));
        assert_eq!(names(company.take(&id("c"), Some("m/edge"))), ["b", "c"]);
        assert_eq!(company.beside(&id("b")), Some(&id("c")));
        assert_eq!(company.beside(&id("c")), Some(&id("a")));
        assert_eq!(names(company.take(&id("a"), None)), ["c"]);
        assert_eq!(company.beside(&id("c")), Some(&id("b")));
        assert_eq!(company.beside(&id("a")), None);
    }

    /// A namespace is emptied in this order.
    #[test]
    fn many_that_go_by_name_cost_one_status_each() {
        let ids = (0..100).map(|number| ("shop".to_owned(), format!("{number:03}")));
        let mut company = InstancesByGateway::default();
        for id in ids.clone() {
            assert!(company.take(&id, Some("m/edge")).len() <= 2);
        }
        let written: usize = ids.map(|id| company.take(&id, None).len()).sum();
        assert_eq!(written, 99);
    }
}
