//! Kernel memory settings of the process.

/// Disables transparent huge pages for this process and its children. One used byte pins a whole 2
/// MB page, which inflates the memory usage of an idle process.
pub fn disable_huge_pages() {
    // Kernels without huge pages fail the call, which is harmless.
    let _ = rustix::thread::disable_transparent_huge_pages(true);
}

/// Returns to the host's setting for transparent huge pages.
pub(crate) fn reset_huge_pages() {
    let _ = rustix::thread::disable_transparent_huge_pages(false);
}
