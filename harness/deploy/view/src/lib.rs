//! The *view*: the user's machine as programs see it. It has the caller's files and mounts, and discards all writes.
//!
//! The root is a tmpfs, and each of the machine's directories is the lower layer of an overlay. Programs run in a nested
//! user namespace, which gives them the caller's ID again. None of this needs privileges.
//!
//! 1. A sandbox [mounts](View::mount) the view below a staging directory.
//! 2. On `local`, each process enters it through its host's [`HostEntry`]. A simulation [enters](enter_root) it as a whole.
//! 3. A program that belongs to no host, such as a checker, is [confined](confine) to a view of its own.
//!
//! The view prevents accidents, and is no security boundary.

mod confine;
mod entry;
mod layer;
mod mounts;
mod ownership;
mod places;
mod tree;
mod user;
mod view;

pub use confine::confine;
pub use entry::{HostEntry, drop_root, drop_root_in, enter_root, has_ordinary_user, own_tmp};
pub use layer::can_hold_layer;
pub use mounts::{MountTable, bind, bind_read_only, mount_tmpfs};
pub use user::caller;
pub use view::{MACHINE_SHARED_MEMORY, SPARE_LAYERS, View, cover_file, kept_path, mount_own_tmp, staged};
