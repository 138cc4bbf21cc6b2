//! Finds the fields of a policy that none of the listeners of a target can use.

use torii_resource::edge::ListenerTraffic;

use super::{ResolvedClientTraffic, ResolvedPolicy};

impl ResolvedPolicy {
    /// Returns why some fields have no effect on a target with these `listeners`, if that is so.
    pub fn why_unused(&self, listeners: &[ListenerTraffic]) -> Option<String> {
        if self.kind != ResolvedClientTraffic::KIND {
            return None;
        }
        let mut causes = Vec::new();
        for (path, needs) in self.fields.unused_on(listeners) {
            causes.push(format!("spec.{path} needs {needs}"));
        }
        (!causes.is_empty()).then(|| {
            format!(
                "{}, and the target has none: remove it, or change targetRefs",
                causes.join("; ")
            )
        })
    }
}
