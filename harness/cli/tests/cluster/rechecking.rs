//! Checking a stored run gives one result, whatever the output options.
