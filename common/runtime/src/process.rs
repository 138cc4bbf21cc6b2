//! Child processes that end with their parent, whatever ends the parent.
//!
//! On Linux a child is started through `torii exec-bound`, which asks the kernel to kill it when the parent dies and
//! then becomes the program itself (same process id). Elsewhere a parent that is killed with SIGKILL leaves its
//! children running.

mod child;
pub mod parent_death;
mod spawner;

pub use child::Child;
pub use parent_death::Launcher;
