//! `duress validate` reads configuration files as their own products do.
