//! Generates the pages in `docs/reference` that come from the code. Each test fails if its page is
//! out of date. `make docs` sets `TORII_WRITE_PAGES`, which makes the tests write their pages.

mod cli;
mod configuration;
mod helm_values;
mod metrics;
mod openapi;
mod resources;
