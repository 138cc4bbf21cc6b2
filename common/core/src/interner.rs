//! Lets the many holders of equal values share one copy.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::hash::Hash;
use std::sync::Arc;

#[expect(
    clippy::disallowed_types,
    reason = "the order of the values has no effect"
)]
type Values<T> = std::collections::HashSet<Arc<T>>;

/// Returns the same `Arc` for equal values. It forgets the values that have no other reference whenever it
/// has doubled in size, so the cost is constant for each value.
#[derive(Debug)]
pub struct Interner<T: ?Sized> {
    values: Values<T>,
    /// The number of values that were in use at the last check.
    used: usize,
}

impl<T: ?Sized> Default for Interner<T> {
    fn default() -> Self {
        Self {
            values: Values::default(),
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

impl<T: ?Sized + Eq + Hash> Interner<T> {
    /// Returns the shared copy of a value. Allocates only if the value is new.
    pub fn intern(&mut self, value: impl Borrow<T> + Into<Arc<T>>) -> Arc<T> {
        if let Some(shared) = self.values.get(value.borrow()) {
            return Arc::clone(shared);
        }
        let value = value.into();
        if self.values.len() > 2 * self.used {
            self.values
                .retain(|interned| Arc::strong_count(interned) > 1);
            self.used = self.values.len();
            self.values.shrink_to(2 * self.used);
        }
        self.values.insert(Arc::clone(&value));
        value
    }
}

/// Compares like [`Ord::cmp`], but reads no text that is shared or empty. An empty `String` points to no
/// memory, and with AVX-512 glibc's `memcmp` takes twenty times as long for such a pointer.
#[inline]
pub fn cmp_text(left: &str, right: &str) -> Ordering {
    if std::ptr::eq(left, right) || left.is_empty() || right.is_empty() {
        left.len().cmp(&right.len())
    } else {
        left.cmp(right)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_ordered_as_by_ord() {
        let shared = "abc";
        let copy = String::from("abc");
        let all = ["", &shared[..0], &shared[..2], shared, &copy, "b"];
        for left in all {
            for right in all {
                assert_eq!(cmp_text(left, right), left.cmp(right), "{left} {right}");
            }
        }
    }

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
