//! Child processes that exit with their parent, however the parent exits.
//!
//! On Linux, a child starts through `torii exec-child`, which sets the parent-death signal and then
//! executes the program under the same process ID. On other platforms, children survive a parent
//! that is killed with SIGKILL.

mod child;
pub mod parent_death;
mod spawner;

pub use child::Child;
pub use parent_death::Launcher;
