//! Lets the many holders of equal values share one copy.

use std::collections::BTreeSet;
use std::sync::Arc;

/// Returns the same `Arc` for equal values. It forgets the values that nobody else holds whenever it
/// has doubled in size, so the cost is constant for each value.
#[derive(Debug)]
pub struct Interner<T: ?Sized> {
    values: BTreeSet<Arc<T>>,
    /// The number of values that were in use at the last check.
    used: usize,
}

impl<T: ?Sized> Default for Interner<T> {
    fn default() -> Self {
        Self {
            values: BTreeSet::new(),
            used: 0,
        }
    }
}

/// A clone starts empty. Otherwise each of the two would keep the other's unused values.
impl<T: ?Sized> Clone for Interner<T> {
    fn clone(&self) -> Self {
        Self::default()
    }
}

impl<T: ?Sized + Ord> Interner<T> {
    /// Returns the shared copy of a value.
    pub fn intern(&mut self, value: impl Into<Arc<T>>) -> Arc<T> {
        let value = value.into();
        if let Some(shared) = self.values.get(&value) {
            return Arc::clone(shared);
        }
        if self.values.len() > 2 * self.used {
            self.values.retain(|own| Arc::strong_count(own) > 1);
            self.used = self.values.len();
        }
        self.values.insert(Arc::clone(&value));
        value
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn used_values_stay_shared_and_unused_ones_are_dropped() {
        let mut interner = Interner::<str>::default();
        let kept = interner.intern("kept");
        for number in 0..1000 {
            assert_eq!(*interner.intern(number.to_string()), number.to_string());
            assert!(interner.values.len() <= 3);
        }
        assert!(Arc::ptr_eq(&kept, &interner.intern("kept")));
    }
}
