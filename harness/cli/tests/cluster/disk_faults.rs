//! Disk faults behave like real file systems and last as long as scheduled.
