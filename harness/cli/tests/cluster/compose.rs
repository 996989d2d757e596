//! Compose files are run as the Compose specification defines them.
