//! Clock faults reach every process of a host and leave timed waits intact.
