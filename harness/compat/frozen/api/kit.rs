//! The public API of `duress_kit` at release bdcf270, generated from rustdoc JSON. Never edit this file.

macro_rules! paths { ($($root:ident)::+) => { const _: () = {
{ use $($root)::+::{AsMachines, AsPrograms, Hosts, Image, Kit, Machines, Place, Program, Said, Simulated, Start}; }
}; } }
paths!(duress_kit);
paths!(duress::kit);

members!([<This: duress_kit::AsMachines>()] <This as duress_kit::AsMachines>: config run_node explored simulated);
members!([<This: duress_kit::AsPrograms>()] <This as duress_kit::AsPrograms>: node images contained clients may_end
    attend run_clients);
call!(<'a>(it: &duress_kit::Hosts<'a>) { use duress_kit::Hosts as It; match it { It { nodes, clients } => {} } });
shape!(duress_kit::Image: It { node, image, build, names });
members!([<This: duress_kit::Kit>()] <This as duress_kit::Kit>: target machines programs starts);
members!([<P>()] <duress_kit::Machines<P>>: new);
call!(<'a>(it: &duress_kit::Place<'a>) { use duress_kit::Place as It; match it { It { hosts, node, data } => {} } });
shape!(duress_kit::Program: It { program, args, env, working_dir, attendant, stop, stops_within, contained });
shape!(duress_kit::Said: It::Ready, It::Report(_), It::Fact(_), It::Sent(_));
members!([<This: duress_kit::Simulated>()] <This as duress_kit::Simulated>: fleet);
shape!(duress_kit::Start: It { kind, about, folder, files });
