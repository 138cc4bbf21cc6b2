//! HTML that several pages share. Maud escapes every value, and nothing here bypasses it.

pub(crate) mod chart;
pub(crate) mod code;
pub(crate) mod layout;
pub(crate) mod widgets;
