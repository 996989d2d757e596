//! A valid verdict covers only what was examined.
