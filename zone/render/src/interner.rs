//! Parts that many proxies have alike, kept once: clients of one service get the same cluster for it, byte for byte.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use crate::resource::{TypeUrl, XdsResource, XdsResourceVersion, XdsSnapshot};

/// Fewer parts than this are never looked through for those that nobody has any more.
const FEW: usize = 1_024;

/// Knows the parts that proxies have. Cheap to clone: all clones are one.
#[derive(Clone, Debug, Default)]
pub struct XdsInterner(Arc<Mutex<InternedParts>>);

#[derive(Debug, Default)]
struct InternedParts {
    parts: BTreeMap<(TypeUrl, XdsResourceVersion), Weak<XdsResource>>,
    /// Number of parts above which they are looked through.
    most: usize,
}

impl XdsInterner {
    /// The part that somebody has already, if it is the same in everything; else this one.
    pub(crate) fn one(&self, of: TypeUrl, part: Arc<XdsResource>) -> Arc<XdsResource> {
        // A map is whole after every statement.
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let key = (of, part.version.clone());
        let same = known.parts.get(&key).and_then(Weak::upgrade);
        if let Some(same) = same.filter(|same| **same == *part) {
            return same;
        }
        known.parts.insert(key, Arc::downgrade(&part));
        if known.parts.len() > known.most.max(FEW) {
            known.parts.retain(|_, part| part.strong_count() > 0);
            known.most = 2 * known.parts.len();
        }
        part
    }

    /// The same parts, each as somebody has it already.
    pub(crate) fn all(&self, parts: &XdsSnapshot) -> XdsSnapshot {
        parts.map(|of, part| self.one(of, Arc::clone(part)))
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn part(name: &str, body: &'static [u8]) -> Arc<XdsResource> {
        Arc::new(XdsResource::from_body(name, Bytes::from_static(body)))
    }

    #[test]
    fn what_is_alike_is_kept_once_and_as_long_as_anybody_has_it() {
        let interner = XdsInterner::default();
        let first = interner.one(TypeUrl::Cluster, part("a", b"1"));
        let again = interner.one(TypeUrl::Cluster, part("a", b"1"));
        assert!(Arc::ptr_eq(&first, &again));
        // The same bytes for another name, or of another type, are something else.
        for (of, name) in [(TypeUrl::Cluster, "b"), (TypeUrl::Route, "a")] {
            let other = interner.one(of, part(name, b"1"));
            assert_eq!(other.name, name);
            assert!(!Arc::ptr_eq(&first, &other));
        }
        for number in 0..3 * FEW {
            let name = number.to_string();
            let body = Bytes::from(name.clone());
            drop(interner.one(
                TypeUrl::Cluster,
                Arc::new(XdsResource::from_body(name, body)),
            ));
        }
        let known = interner.0.lock().unwrap().parts.len();
        assert!(known <= FEW + 1, "{known} of parts that nobody has");
    }
}
