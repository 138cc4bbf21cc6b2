//! Kernel memory settings of the process.

/// Disables transparent huge pages for this process and its children. One used byte pins a whole 2
/// MB page, which inflates the memory usage of an idle process.
pub fn disable_huge_pages() {
    if let Err(error) = rustix::thread::disable_transparent_huge_pages(true) {
        tracing::debug!(%error, "failed to disable transparent huge pages");
    }
}
