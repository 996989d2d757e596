//! The released names of `duress-kit`. New code uses `duress_adapter`.

pub use duress_adapter::{
    AsMachines, AsPrograms, Hosts, Image, Kit, Machines, Notice, Place, Program, Said, Simulated, Start,
};
