//! Tests of selection, order and merging.
