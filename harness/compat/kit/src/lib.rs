//! The released names of `duress-kit`. New code uses `duress_adapter`.

pub use duress_adapter::{
    HostAddresses as Hosts, MachineAdapter as AsMachines, Machines, MonitorNotice as Notice, MonitorReport as Said,
    NodeImage as Image, NodePlacement as Place, Program, ProgramAdapter as AsPrograms, ScenarioTemplate as Start,
    SimulatedTarget as Simulated, TargetAdapter as Kit,
};
